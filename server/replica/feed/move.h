/* What a shard's feeds do when it applies the steps of a move (docs/internals/feeds.md). Runs on the event loop.
 */
#ifndef DOMICILE_SERVER_REPLICA_FEED_MOVE_H
#define DOMICILE_SERVER_REPLICA_FEED_MOVE_H

#include "server/replica/feed/queue.h"
#include "server/replica/rows/overlay.h"

/* An imported row whose key has this version is not stored. If the key's order is an enum feed_loss, the source has
 * lost the feed. If it is 0, the value is a FILL, to be queued at the destination's own version. If it is
 * FEED_NOTICE_GENERATION (level 4), the value is a FILL whose version is the source's generation. */
enum { FEED_NOTICE_VERSION = 0, FEED_NOTICE_GENERATION = 256 };

/* Stores a feed row of an IMPORT, or deletes it if its version is 0. */
enum status feed_move_import(
	struct driver *driver, struct engine_batch *batch, struct overlay *overlay, const struct command_row *row) MUST;
/* Whether a SWEEP leaves this feed row, although its owner does not live here. */
bool feed_move_keeps(const struct driver *driver, const struct command *purge, struct bytes key);
/* A SWEEP or PURGE has deleted the key from the move's source. */
void feed_move_purged(struct driver *driver, struct engine_batch *batch, const struct command *purge, struct bytes key);
/* Fails the acknowledgements that were read before a fence, since the destination would not learn of them. */
void feed_move_fenced(struct driver *driver);

/* A scan of a prefix goes on with the feed rows. This is the prefix to open when it continues after `after`. */
struct bytes feed_scan_prefix(struct bytes prefix, struct bytes after);
/* Whether such a scan, when its iterator ends, must continue after FEED_KEY_MAGIC. */
bool feed_scan_follows(const struct driver *driver, struct bytes prefix, struct bytes after);

#endif
