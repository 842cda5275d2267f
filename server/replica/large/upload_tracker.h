/* Notices writes that may leave an upload's chunks without an owner, and queues their keys for the collector
 * (server/node/large/collector.h). It is not replicated state, and is active only at a leader. Runs on the event loop.
 */
#ifndef DOMICILE_SERVER_REPLICA_UPLOAD_TRACKER_H
#define DOMICILE_SERVER_REPLICA_UPLOAD_TRACKER_H

#include "base/buffer.h"
#include "base/hash_table.h"

/* The time under which the expiry index lists upload rows. It is later than any expiry time. */
#define UPLOAD_INDEX_US ((uint64_t)1 << 63)

enum { UPLOAD_QUEUE_MAX = 4096 }; /* Keys. */

struct tracked_key;
struct upload_tracker {
	bool needed; /* The engine has had an upload row since it was loaded. Kept on every replica. */
	bool active;
	bool missed; /* A key could not be tracked or queued, so all uploads must be listed again. */
	struct hash_table
		keys; /* Every key that has an upload row, once they have been listed. Only its hash is compared. */
	struct tracked_key *first, *last; /* The queue. */
	uint32_t queued;
	uint64_t largest;	   /* Bytes of the largest value or upload that this leader has seen. */
	uint64_t key_writes;	   /* Of applications' keys, on any replica, since sharing_note() took the count. */
	uint64_t forwarded_writes; /* Rows stored since then that another replica had sent to the leader. */
};

/* Forgets every key. */
void upload_tracker_reset(struct upload_tracker *tracker, bool active);
/* Tracks an application's key and queues it. */
void upload_tracker_add(struct upload_tracker *tracker, struct bytes owner);
/* The caller's reference to the next queued key, or NULL. A later write queues the key again. */
struct buffer *upload_tracker_take(struct upload_tracker *tracker);
/* The key that was taken last has no upload row. It stays tracked if it has been queued again. */
void upload_tracker_forget(struct upload_tracker *tracker, struct bytes owner);

void upload_tracker_note_size(struct upload_tracker *tracker, uint64_t size);
/* Whether one value, with the chunks of those that it has replaced, could account for a shard of this size. */
bool upload_tracker_dominates(const struct upload_tracker *tracker, uint64_t shard_size);

/* The prefix of the expiry index's entries for upload rows. */
struct bytes upload_index_prefix(void);

struct driver;
struct upload_tracker *driver_upload_tracker(struct driver *driver);

#endif
