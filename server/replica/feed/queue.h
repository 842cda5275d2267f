/* A shard's replicated state for feeds: which ones it captures, and how much each has queued. It is written to the
 * engine's marks in the batch that changes it, so snapshots and both halves of a split have it. Runs on the event loop.
 * See docs/internals/feeds.md. */
#ifndef DOMICILE_SERVER_REPLICA_FEED_QUEUE_H
#define DOMICILE_SERVER_REPLICA_FEED_QUEUE_H

#include "server/replica/group_driver.h"
#include "wire/command_feed.h"

struct feed_queue {
	uint64_t id;
	struct bytes prefix; /* Borrowed from the last SYNC. */
	bool one_home;	     /* As in the last SYNC that listed it; unknown once it is deleted. */
	uint64_t started;    /* The version from which the shard captures. */
	bool deleted;	     /* The last SYNC did not list it. The queue goes when it has been emptied. */
	uint8_t loss;	     /* enum feed_loss */
	bool emptied;	     /* It is lost, and its rows are gone. */
	uint64_t revision;   /* Rises with every REMOVE, LOSE, SCRUB, CLAIM and FENCE. */
	uint64_t generation; /* Of its newest consumer (wire/feed_page.h); 0 if none had one. */
	/* Readers with this cursor stamp start at this version, and so do not step over tombstones. */
	uint64_t head_stamp, head_version;

	/* Apply never depends on the next four. They include rows whose keys the shard does not own. */
	uint64_t rows, bytes;
	uint64_t oldest_version, newest_version; /* Bounds on the rows' versions. The oldest is 0 without rows. */
	bool dirty;				 /* Newer than its mark. */
};

/* This replica has had all its rows up to `version` since `at_ns`, by the monotonic clock. */
struct feed_age_sample {
	uint64_t version, at_ns;
};

struct feed_queues {
	struct feed_queue *at; /* By ascending ID. */
	uint32_t count;
	uint64_t map_epoch;    /* Of the last SYNC; 0: there was none. */
	struct feed_step sync; /* The last SYNC. Its lists are empty if there was none. */
	struct buffer *mark;   /* What `sync` borrows from. */
	bool pass_due;	       /* See driver_feeds_take_pass(). Not stored. */
	/* For feed/pacing.c. Not stored. */
	uint64_t heavy_index; /* Of the heavy entry that this replica has proposed and not flushed; 0 if there is none.
			       */
	uint64_t heavy_ns;    /* When that was proposed. Without one, when the next may be. */
	bool awaits_flush;    /* The next batch is heavy. */

	struct feed_age_sample *samples; /* Oldest first. Taken while versions are ahead of the clock. Not stored. */
	uint32_t sample_count;
};

static inline bool feed_queue_captures(const struct feed_queue *queue)
{
	return !queue->deleted && queue->loss == FEED_LOSS_NONE;
}

/* Both results are valid until the next entry is applied. The first is never NULL. */
const struct feed_queues *driver_feeds(const struct driver *driver);
const struct feed_queue *driver_feed(const struct driver *driver, uint64_t id);
/* Whether this leader is admitting heavy entries one at a time, so that a transaction's commits may be waiting. */
bool feed_pacing_is_active(const struct driver *driver, uint64_t now_ns);
/* True once after a row that owed an erasure pass has been removed. */
bool driver_feeds_take_pass(struct driver *driver);
/* Dates the present rows. Regular calls tell ages up to `limit_ms`, too low by at most 1/64 of that. */
void driver_feeds_sample_age(struct driver *driver, uint64_t limit_ms, uint64_t now_ns);

/* The rest is for the replica's own files. */

/* Every feed row is written and deleted by these two. A stored value is `record` followed by `tail`, behind the usual
 * head. `old_size` is that of the stored value that the key has, and 0 only if it has none. A put is ignored unless the
 * shard captures the feed. Whoever deletes also marks its entry as obsoleting data. */
void feed_row_put(struct driver *driver, struct engine_batch *batch, struct bytes key, struct bytes record,
	struct bytes tail, size_t old_size);
void feed_row_delete(struct driver *driver, struct engine_batch *batch, struct bytes key, size_t old_size);
/* A move imports a row with its source's version. It must not count as old, or the feed would be lost early. */
void feed_samples_exclude(struct driver *driver, uint64_t version);
/* Whoever deletes a row with such a stored value also calls feed_start_pass(). Any thread. */
bool feed_row_owes_pass(struct bytes stored);
void feed_start_pass(struct driver *driver);
/* Queues a new row. */
void feed_row_add(
	struct driver *driver, struct engine_batch *batch, const struct feed_key *key, const struct feed_row *row);
/* Like FEED_STEP_CLAIM. */
void feed_raise_generation(struct driver *driver, uint64_t feed, uint64_t generation);
/* Like FEED_STEP_LOSE. Feed 0 means all of them. */
void feed_mark_lost(struct driver *driver, struct engine_batch *batch, uint64_t feed, enum feed_loss loss);

#endif
