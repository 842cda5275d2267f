/* storage/engine.h: the state of a replica: ordered rows in one RocksDB instance a replica, under shards/<id>/ of the
 * data directory. No write-ahead log: the journal is it. The applied index is in the same atomic write as the rows that
 * follow from it, so an engine is always the state at exactly one index.
 *
 * An engine_shared is one cache, one Env, one budget of write buffers for all engines of a node; it must outlive them.
 * Threads: reads (get, iterators, snapshots, digest, verify) and engine_flush_run from any; writes of one engine, its
 * flush, close and install from one thread at a time. A failure inside RocksDB, also in the background, makes every
 * later call of that engine fail with IO or CORRUPT: stop the replica, or (CORRUPT) install another state in its place.
 *
 * A full disk is no failure as long as it is seen in time, so nothing is flushed but by engine_flush*, which look at
 * the free space first and say NO_SPACE: reads and writes go on, in memory, until engine_full says that it is time to
 * refuse more. A compaction that finds the disk full is tried again by RocksDB. Only a flush that does, because the
 * room went while it wrote, is a failure; the next process finds the engine as it was flushed last. */
#ifndef DOMICILE_STORAGE_ENGINE_H
#define DOMICILE_STORAGE_ENGINE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "base/status.h"

struct data_keys;
struct engine_shared;
struct engine;
struct engine_batch;
struct engine_iter;
struct engine_snapshot;
struct engine_install;

enum engine_space {
	ENGINE_SPACE_ENDS = 'e',     /* what ends when: made from the keys' rows, so in no snapshot and no digest */
	ENGINE_SPACE_KEYS = 'k',     /* what users wrote */
	ENGINE_SPACE_SESSIONS = 's', /* what was done for which client */
	ENGINE_SPACE_MARKS = 'm', /* small named rows: membership, fences, the applied position ("applied" is ours) */
};
enum { ENGINE_KEY_MAX = 8192, ENGINE_VALUE_MAX = 16 << 20 }; /* of one row; above what a user may write */

/* Zero means the default, where one is named. */
struct engine_options {
	const char *dir;	      /* the data directory; shards/ is made in it */
	uint64_t cache_size;	      /* bytes of blocks, index and filters in memory; default 64 MiB */
	uint64_t write_buffer_budget; /* bytes of all memtables; above it the largest wants a flush; default 64 MiB */
	uint64_t write_buffer_size;   /* of one engine; default a quarter of the budget, from 4 to 16 MiB */
	uint32_t threads;	      /* for flushes and compactions of all engines; default 2 */
	struct data_keys *keys;	      /* Must outlive the engines. NULL: files are plain text. */
};

struct engine_memory {
	uint64_t cache, memtables; /* bytes in use */
};

/* Deletes what crashes left over of removals and installs. */
enum status engine_shared_open(const struct engine_options *options, struct engine_shared **shared) MUST;
void engine_shared_close(struct engine_shared *shared); /* all engines are closed */
struct engine_memory engine_shared_memory(struct engine_shared *shared);
/* The ids that exist, rising; until the callback says false. The callback may open and remove engines. */
typedef bool engine_list_fn(void *arg, uint64_t id);
enum status engine_list(struct engine_shared *shared, engine_list_fn *fn, void *arg) MUST;
/* How many engines exist under engine_options.dir, without opening anything. 0 if they cannot be listed. */
size_t engine_count(const char *dir);
/* Physical: every file is unlinked and the directory synced when it returns. The engine is not open. NOT_FOUND. */
enum status engine_remove(struct engine_shared *shared, uint64_t id) MUST;

/* Everything whose name says that it is of this id, which is not open: removed if it is there, then looked for again.
 * *left: how many names are there still. */
enum status engine_leftovers(struct engine_shared *shared, uint64_t id, uint64_t *left) MUST;

/* create: CONFLICT if it exists. Otherwise NOT_FOUND if it does not, or if a crash cut its creation short, after which
 * engine_remove deletes the remains. CORRUPT: it can not be opened. */
enum status engine_open(struct engine_shared *shared, uint64_t id, bool create, struct engine **engine) MUST;
/* For one that cannot be opened, or read: a handle at position 0 for which everything says CORRUPT until an install
 * takes its place. Its files stay until then. */
enum status engine_open_damaged(struct engine_shared *shared, uint64_t id, struct engine **engine) MUST;
bool engine_damaged(const struct engine *engine); /* something that was read is not what was written; sticks */
void engine_close(struct engine *engine);	  /* does not flush; its iterators and snapshots are closed */
/* Its state is what was flushed last, its position that of it or a later one up to what was applied: all above is to be
 * applied again, by this thread; until then engine_get says BUSY to others. BUSY: iterators or snapshots are open, or
 * the disk has no space for the files that an open writes. */
enum status engine_reopen(struct engine *engine) MUST;
uint64_t engine_id(const struct engine *engine);
enum status engine_health(
	struct engine *engine) MUST; /* asks for background errors too; every second is often enough */

/* A few bytes beside the engine that say what it is, for when it cannot be read any more: replaced as a whole, gone
 * with engine_remove. NOT_FOUND: none was ever written. CORRUPT: it is damaged itself. NO_SPACE: the old one stands. */
enum status engine_label_write(struct engine_shared *shared, uint64_t id, struct bytes label) MUST;
enum status engine_label_read(struct engine_shared *shared, uint64_t id, struct buffer **label) MUST;

/* Rows to be written together. Keys and values are copied. The last word on a key wins. */
struct engine_batch *engine_batch_new(void) MUST; /* NULL: no memory */
void engine_batch_free(struct engine_batch *batch);
void engine_batch_clear(struct engine_batch *batch);
size_t engine_batch_size(const struct engine_batch *batch); /* bytes */
void engine_batch_put(struct engine_batch *batch, enum engine_space space, struct bytes key, struct bytes value);
void engine_batch_put_two(struct engine_batch *batch, enum engine_space space, struct bytes key, struct bytes head,
	struct bytes tail); /* the value is one after the other */
void engine_batch_delete(struct engine_batch *batch, enum engine_space space, struct bytes key);
void engine_batch_frees(struct engine_batch *batch, size_t size); /* Bytes of a deleted value, if known. */
/* Until it is cleared, the batch bypasses the row cache, which is faster for many rows in key order. It must then be
 * given to engine_apply only. */
void engine_batch_bulk(struct engine_batch *batch);

/* One atomic write of the rows and of the applied position, which never falls. The batch is left cleared if OK. */
enum status engine_apply(struct engine *engine, struct engine_batch *batch, uint64_t index, uint64_t term) MUST;
void engine_applied(const struct engine *engine, uint64_t *index, uint64_t *term); /* 0, 0: nothing yet */
/* The newest memtable to disk, synced; *flushed: the applied index that is durable now. NO_SPACE: nothing was flushed,
 * what was durable is. BUSY: one is under way. */
enum status engine_flush(struct engine *engine, uint64_t *flushed) MUST;
/* The same in three steps, so that the writer goes on while the disk is waited for: begin and end are the writer's, run
 * is any thread's. An engine is not closed between begin and end; `ran` is what run said, or CANCELLED if it did not
 * run. *flushed as above: what was applied when it began. */
enum status engine_flush_begin(struct engine *engine) MUST;
enum status engine_flush_run(struct engine *engine) MUST;
enum status engine_flush_end(struct engine *engine, enum status ran, uint64_t *flushed) MUST;
/* The memtable, or the sum of all and this one is the largest, has reached its limit. */
bool engine_flush_wanted(const struct engine *engine);
/* True once after a flush was wanted of an engine because another one was written: look at all of them. */
bool engine_shared_flush_wanted(struct engine_shared *shared);
/* So much is waiting for a flush that nothing more should be taken on. */
bool engine_full(const struct engine *engine);
/* Erases the KEYS and ENDS rows that were deleted or overwritten before begin: no file holds them when run returns OK.
 * It reads all rows, and rewrites only the ranges that hold such entries. BUSY (a snapshot or an iterator still needs
 * them) or NO_SPACE: retry later. The steps are those of a flush; begin is BUSY while a compaction is under way. cancel
 * may be called from any thread, and makes the current run and every later one return BUSY. */
enum status engine_compact_begin(struct engine *engine) MUST;
enum status engine_compact_run(struct engine *engine) MUST;
void engine_compact_end(struct engine *engine);
void engine_compact_cancel(struct engine *engine);
bool engine_compacting(const struct engine *engine);  /* True between begin and end. */
uint64_t engine_flushed(const struct engine *engine); /* known to be durable: as of the last flush that ended OK */

/* Bytes of the rows, about: of its files, and what was put since the last flush. What a copy of it would take, as far
 * as nothing was written over since files were last merged. */
uint64_t engine_size(struct engine *engine);
/* The same for the KEYS rows with this prefix that follow `after` (empty: all of them). Rows in memory are left out. */
uint64_t engine_size_after(struct engine *engine, struct bytes prefix, struct bytes after);
/* About a quarter of the bytes were deleted since the last compaction, or since the engine was opened. */
bool engine_reclaim_due(const struct engine *engine);

/* NOT_FOUND. The row is the caller's reference. */
enum status engine_get(struct engine *engine, enum engine_space space, struct bytes key, struct buffer **row) MUST;
/* The same without blocking: BUSY when it would have to read the disk. */
enum status engine_get_cached(
	struct engine *engine, enum engine_space space, struct bytes key, struct buffer **row) MUST;
/* A client's read of a key. Unless it `may_block`, it uses only the block cache and the kernel's page cache. While such
 * reads mostly miss the block cache they try neither, so BUSY does not mean that the row is on disk, and may be the
 * answer again after any read. */
enum status engine_lookup(struct engine *engine, struct bytes key, bool may_block, struct buffer **row) MUST;

/* Rows whose key begins with prefix, in bytewise order, behind `after` (empty: from the first), as of the call. On
 * failure *iter is NULL. */
enum status engine_iter_open(struct engine *engine, enum engine_space space, struct bytes prefix, struct bytes after,
	struct engine_iter **iter) MUST;
/* For a scan of all keys: the blocks that it reads do not enter the cache. */
enum status engine_iter_open_bulk(struct engine *engine, struct bytes after, struct engine_iter **iter) MUST;
/* For the event loop: engine_iter_next returns BUSY, from then on, when it would read the disk or has stepped over
 * ENGINE_ITER_STEPS entries, including tombstones. One call takes at most that many steps. */
enum { ENGINE_ITER_STEPS = 4096 };
enum status engine_iter_open_cached(struct engine *engine, enum engine_space space, struct bytes prefix,
	struct bytes after, struct engine_iter **iter) MUST;
/* The first call seeks, and may come from another thread than the open. END: no more. Views last until the next call.
 */
enum status engine_iter_next(struct engine_iter *iter, struct bytes *key, struct bytes *value) MUST;
/* The next row will be the first at or after `key`, which must have the iterator's prefix. */
void engine_iter_skip_to(struct engine_iter *iter, struct bytes key);
/* Before the first engine_iter_next(): only rows with from <= key < before are given, from the greatest down if
 * `reverse`. An empty bound is none. The iterator must have been opened without `after`. In reverse,
 * engine_iter_skip_to() leads to the last row at or before its key. */
enum status engine_iter_range(struct engine_iter *iter, struct bytes from, struct bytes before, bool reverse) MUST;
/* Before the first engine_iter_next(), and after any engine_iter_range(): the iterator seeks past the runs of
 * tombstones that others like it have found, and records those that it finds. It returns the same rows. */
void engine_iter_skip_gaps(struct engine_iter *iter);
void engine_iter_close(struct engine_iter *iter);
/* Rows one by one until `limit` rows or more than `size_max` bytes of keys and values were given (0: no such bound).
 * *more: there are others. A callback that says false ends it. */
typedef bool engine_scan_fn(void *arg, struct bytes key, struct bytes value);
enum status engine_scan(struct engine *engine, enum engine_space space, struct bytes prefix, struct bytes after,
	uint32_t limit, size_t size_max, engine_scan_fn *fn, void *arg, bool *more) MUST;

/* The whole state at one applied position, but for the ENDS, as chunks of rows that any later version can read. */
enum status engine_snapshot_open(struct engine *engine, struct engine_snapshot **snapshot) MUST;
void engine_snapshot_position(const struct engine_snapshot *snapshot, uint64_t *index, uint64_t *term);
/* At least one row, whatever its size; otherwise at most size_max bytes. END: there is no more, and the totals are
 * known. */
enum status engine_snapshot_next(struct engine_snapshot *snapshot, size_t size_max, struct buffer **chunk) MUST;
void engine_snapshot_total(const struct engine_snapshot *snapshot, uint64_t *rows, uint64_t *hash);
void engine_snapshot_close(struct engine_snapshot *snapshot);

/* Adds the ENDS of a row of the KEYS. NULL: there are none. */
typedef void engine_derive_fn(struct engine_batch *batch, struct bytes key, struct bytes value);
/* A snapshot comes in beside the engine of that id, in shards/<id>.incoming/, and takes its place at once in finish, or
 * not at all: a crash leaves the old or the new. An open engine keeps its handle and has the new state afterwards; its
 * iterators and snapshots must be closed (else BUSY). Without one, the engine exists afterwards and is not open.
 * CORRUPT: the bytes are not a snapshot's, or not the whole of this one; the old state stands. finish and abort free
 * the install, also when they fail. */
enum status engine_install_begin(
	struct engine_shared *shared, uint64_t id, engine_derive_fn *derive, struct engine_install **install) MUST;
enum status engine_install_chunk(struct engine_install *install, struct bytes chunk) MUST;
enum status engine_install_finish(
	struct engine_install *install, uint64_t index, uint64_t term, uint64_t rows, uint64_t hash) MUST;
void engine_install_abort(struct engine_install *install);
/* An install is waiting for the engine, and a long-lived iterator or a compaction would delay it. */
bool engine_install_pending(const struct engine *engine);

/* Of keys and sessions, in order: equal on replicas that applied the same. */
enum status engine_digest(struct engine *engine, uint64_t *digest) MUST;

#endif
