/* Queues the changes of applied entries for the shard's feeds, in the batch that makes them. What is queued depends
 * only on the log, and a client's write needs no read for it. Runs on the event loop. See docs/internals/feeds.md. */
#ifndef DOMICILE_SERVER_REPLICA_FEED_CAPTURE_H
#define DOMICILE_SERVER_REPLICA_FEED_CAPTURE_H

#include "policy/map/subject.h"
#include "server/replica/feed/queue.h"

/* Lasts for one batch. Begin with `driver` and `batch` set and the rest zero. */
struct feed_batch {
	struct driver *driver;
	struct engine_batch *batch;
	uint64_t version;	      /* Of the entry being applied. */
	uint32_t order;		      /* Of its next row. */
	enum status status;	      /* The first failure. */
	struct marker_write *markers; /* Those that the batch has written, which the engine does not have yet. */
	uint32_t marker_count;
};

void feed_capture_begin_entry(struct feed_batch *capture, const struct entry *entry);
/* False for a subject's step that lacks the name because its proposer's map may not have had the feeds. */
bool feed_capture_admits(const struct feed_batch *capture, const struct command *command);
/* Borrows until feed_capture_end(). The value of a deleted row is empty. */
void feed_capture_row_written(struct feed_batch *capture, struct bytes key, struct bytes value);
void feed_capture_claim(struct feed_batch *capture, const struct command_guard *guard);
/* FQ3: a frozen subject's key may have been copied for the last time, so its expiry waits. Also works outside a batch,
 * with only `driver` set. */
bool feed_capture_holds_expiry(struct feed_batch *capture, struct bytes key);
void feed_capture_expiry(struct feed_batch *capture, struct bytes key);
/* For a command that did all that it says. */
void feed_capture_command(struct feed_batch *capture, const struct command *command);
void feed_capture_end(struct feed_batch *capture);

/* The next two may be called from any thread. */

/* Finds the key's binding among those of a SYNC. Sets only the prefix and the kind of subject. */
bool feed_binding_of(struct bytes bindings, struct bytes key, struct map_binding *binding);
struct feed_row feed_row_of_value(const struct stored_value *value);

#endif
