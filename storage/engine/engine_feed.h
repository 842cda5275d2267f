/* Keeps the rows of a feed whose consumer keeps up (base/feed_key.h) out of RocksDB: they are written, read and deleted
 * while they still wait in the row cache. Neither function changes what any reader sees. */
#ifndef DOMICILE_STORAGE_ENGINE_FEED_H
#define DOMICILE_STORAGE_ENGINE_FEED_H

#include "storage/engine/engine.h"

/* Promises that the key which was just put had no row. If it is deleted soon enough, it then needs no tombstone. */
void engine_batch_last_is_new(struct engine_batch *batch);
/* Like engine_iter_open() for a prefix of feed rows, but it does not hand the waiting rows over to RocksDB. The
 * iterator supports only engine_iter_next(). */
enum status engine_iter_open_feed(
	struct engine *engine, struct bytes prefix, struct bytes after, struct engine_iter **iter) MUST;

#endif
