/* The feed rows in an online move (docs/internals/feeds.md): which ones a source reads, where it sends them, and
 * which ones a destination accepts. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_PLACEMENT_COPY_FEEDS_H
#define DOMICILE_SERVER_NODE_PLACEMENT_COPY_FEEDS_H

#include "server/node/placement/copy_stream.h"
#include "server/replica/feed/queue.h"

/* Names the feed rows that a log entry may have queued or removed. `writes`: it names a moving key. False: no memory.
 */
bool copy_feeds_name(struct move_read *read, const struct driver *driver, const struct entry *entry,
	const struct command *command, bool writes) MUST;
/* Queues the current state of a feed row for the destinations that need it. */
enum copy_result copy_feeds_queue(const struct queueing *queueing, const struct found_row *read) MUST;
/* Queues what the destinations must know about the feeds before they are closed. */
enum copy_result copy_feeds_queue_notices(const struct queueing *queueing) MUST;

/* Whether the destination may log this feed row. BUSY: it does not capture the feed yet. */
enum status copy_feeds_check(const struct node *node, const struct map_operation *operation,
	const struct map_shard *source, const struct map_shard *shard, const struct command_row *row) MUST;

#endif
