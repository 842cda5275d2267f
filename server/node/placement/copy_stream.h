/* Turns a source shard's rows and log into batches for its destinations (docs/internals/placement.md).
 *
 * The stream advances in rounds. A round reads the current state of the moving keys that the next log entries name,
 * and the next stretch of the scan. It is delivered once all its batches, and all earlier rounds, are acknowledged.
 * Runs on the event loop; rows are read on the block pool. */
#ifndef DOMICILE_SERVER_NODE_PLACEMENT_COPY_STREAM_H
#define DOMICILE_SERVER_NODE_PLACEMENT_COPY_STREAM_H

#include "server/node/placement/copy_link.h"
#include "server/node/placement/move_read.h"
#include "wire/command_copy.h"

struct copy_progress {
	struct copy_checkpoint at;
	struct buffer *after; /* The last key that the scan looked at, or NULL. */
	bool seeking;	      /* The scan is looking for at.cursor, and sends nothing until it has found it. */
	bool caught_up;	      /* The round ended at what was applied when it began. */
};

struct copy_stream {
	struct copy_link *links; /* Sorted by shard ID. */
	uint32_t link_count;
	/* The keys stay in their policy, so deduplication records and their floor go with them. No retry follows a key
	 * to another policy (docs/internals/replication.md). */
	bool sends_records;
	struct copy_progress queued, delivered;
	struct list rounds; /* Queued and not delivered, oldest first. */
	uint64_t last_round;
	struct move_read *read; /* Of the next round, or NULL. */
	uint64_t read_position; /* The applied index when that read began. */
	uint64_t read_upto;	/* The last log entry whose keys it names. */
};

/* A round while its rows are queued. */
struct queueing {
	struct copy_stream *stream;
	struct moves *moves;
	const struct cluster_map *map;
	const struct map_operation *operation;
	const struct map_shard *source;
	const struct driver *driver;
};

enum copy_result { COPY_FINE, COPY_RETRY, COPY_LOST, COPY_STUCK };

/* Returns false if out of memory. */
bool copy_stream_init(struct copy_stream *stream, const struct cluster_map *map, const struct map_operation *operation,
	const struct map_shard *source) MUST;
void copy_stream_free(struct copy_stream *stream, struct moves *moves);
void copy_stream_resume(struct copy_stream *stream, const struct copy_checkpoint *checkpoint);
/* Drops what has not been delivered, so that it is read again. */
void copy_stream_rewind(struct copy_stream *stream, struct moves *moves);
struct copy_link *copy_stream_link(const struct copy_stream *stream, uint64_t shard); /* NULL: no such destination. */
size_t copy_stream_queued_bytes(const struct copy_stream *stream);
/* Starts reading a round. COPY_LOST: the log no longer has the entries that it needs. */
enum copy_result copy_stream_read(struct copy_stream *stream, struct node *node, struct hosted *hosted,
	const struct map_operation *operation, bool scan) MUST;
/* Queues the round whose read is done. COPY_STUCK: a key has no destination. After COPY_RETRY, rewind. */
enum copy_result copy_stream_queue(struct copy_stream *stream, struct node *node, struct hosted *hosted,
	const struct map_operation *operation) MUST;
/* Advances `delivered` past the rounds that are fully acknowledged. */
void copy_stream_settle(struct copy_stream *stream);
struct copy_checkpoint copy_stream_checkpoint(const struct copy_stream *stream, const struct cluster_map *map);

#endif
