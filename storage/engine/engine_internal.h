/* storage/engine_internal.h: the engine's parts, by duty:
 *
 *   engine_shared.c    the cache, Env and budget of all engines; their directories: list, remove, leftovers
 *   engine.c           one engine: open, apply, get, health
 *   engine_damage.c    tells damage from other failures, and discards a damaged engine
 *   rows.c             rows in memory, in front of RocksDB
 *   engine_writer.c    moves those rows to RocksDB, on a thread
 *   engine_bulk.c      batches that bypass those rows
 *   engine_blobs.c     keeps the chunks of large values in blob files; engine_pacer.c paces their writing
 *   engine_flush.c     when and how memtables go to the disk, and what happens when it is full
 *   engine_compact.c   what was deleted leaves the disk, and what is left of an engine that was removed
 *   engine_obsolete.c  finds and compacts the ranges that hold deleted or overwritten rows
 *   engine_deletions.c remembers where rows were deleted, and decides when that is worth a compaction
 *   engine_levels.c    moves narrow ranges to the last level cheaply, with engine_tables.cc
 *   engine_iter.c      iterators, scan, digest
 *   engine_scrub.c     verifies the files on the disk, with engine_live_files.cc and file_checksums.c
 *   engine_kept.c      keeps a condemned engine's files as evidence
 *   engine_release.c   frees a removed engine's disk space in the background
 *   engine_threads.c   RocksDB's background threads
 *   engine_label.c     what an engine is, outside of it
 *   engine_snapshot.c  the state as a stream of chunks, out and in
 *   engine_env.cc      RocksDB's file system, which encrypts with engine_file.c
 *   engine_keys.c      the data keys of new and existing files
 *   engine_reencrypt.c replaces files that are under another key
 *   engine_canary.c    the self-test of encryption
 *
 * RocksDB's types and messages go no further than these files; engine_failed is the one place where a message becomes a
 * status. */
#ifndef DOMICILE_STORAGE_ENGINE_INTERNAL_H
#define DOMICILE_STORAGE_ENGINE_INTERNAL_H

#include <pthread.h>
#include <rocksdb/c.h>
#include <stdatomic.h>

#include "base/hash_table.h"
#include "base/list.h"
#include "storage/disk.h"
#include "storage/engine/engine.h"
#include "storage/engine/engine_damage.h"
#include "storage/engine/engine_encryption.h"
#include "storage/engine/engine_env.h"
#include "storage/engine/key_ranges.h"
#include "storage/engine/miss_tracker.h"
#include "storage/engine/rows.h"

struct engine_keys {
	struct data_keys *data;	    /* May be NULL. */
	pthread_mutex_t lock;	    /* Guards the next two fields. */
	struct hash_table policies; /* By engine ID. */
	bool incomplete;	    /* An entry found no memory, so only engines with a declared policy may encrypt. */
	pthread_rwlock_t headers;   /* Held for reading from the choice of a file's key until its header is written. */
};

#define ENGINE_KEPT_SUFFIX	    ".differing"
#define ENGINE_KEPT_REMOVING_SUFFIX ".differing.removing"
struct engine_kept {
	uint64_t *ids; /* Of the engines with a kept copy, in no order; under shared->lock. */
	size_t count;
	pthread_mutex_t files; /* Held while a copy is made or deleted. It is taken before shared->lock. */
};

struct engine_shared {
	char dir[DISK_PATH_MAX - 64]; /* .../shards */
	uint64_t write_buffer_budget, write_buffer_size;
	rocksdb_env_t *env;
	rocksdb_cache_t *cache;
	uint64_t cache_blocks;	    /* How many table blocks it holds when it is full. */
	rocksdb_options_t *options; /* of every engine */
	rocksdb_block_based_table_options_t *table;
	rocksdb_readoptions_t *read;
	rocksdb_readoptions_t *read_cached;
	rocksdb_readoptions_t *read_once;
	/* Like `read`, but its blocks do not enter the cache. */ /* never touches the disk */
	rocksdb_writeoptions_t *write;
	rocksdb_flushoptions_t *flush;
	pthread_mutex_t lock; /* engines, and what the fields below and in each engine name */
	struct list engines;
	uint64_t spare_files;	    /* Descriptors left in the pool (table_files.h); under the lock. */
	_Atomic uint64_t memtables; /* sum of engine->memtable; written under the lock */
	uint64_t wanted;	    /* sum of engine->memtable_wanted, under the lock */
	_Atomic bool asked;	    /* an engine other than the one being written was asked to be flushed */
	struct rows rows;	    /* its lock is taken last */

	uint32_t releases; /* Removed engines whose files are still open; under the lock. */
	pthread_cond_t released;
	int flush_threads;	/* As configured. */
	unsigned paced_threads; /* Added to them for paced flushes; under the lock. */

	_Atomic uint64_t unreadable_id; /* The engine that a read error last kept from opening, or closed; or 0. */

	struct engine_writer *writer; /* NULL unless engine_writer_start() was called. */

	struct engine_env *file_system; /* What `env` points to. */
	struct engine_keys keys;
	struct list label_writers; /* Under the lock. */
	pthread_cond_t label_written;
	pthread_mutex_t canary_lock; /* Held during the self-test. */
	_Atomic bool canary_due;     /* The self-test was asked for, and has not passed yet. */
	struct engine_kept kept;
};

struct engine_blobs {
	_Atomic uint64_t waiting;  /* Bytes of chunks that were applied since the last flush began. */
	uint64_t waiting_since_ns; /* When the first of them was; the writer's. */
	uint64_t flushing;	   /* Bytes of chunks in the running flush. */
	uint64_t filled_ns;	   /* How long those took to arrive. */
	_Atomic bool enabled;	   /* The instance writes blob files. */
};

/* Where the files may hold deleted KEYS rows other than those of feeds. */
struct engine_tombstones {
	bool complete;		  /* False after an open, until a compaction has covered all rows. */
	struct key_ranges recent; /* Deleted since the last compaction began; the writer's. */
	struct key_ranges taken;  /* Deleted before that, and not compacted yet. Constant during a compaction. */

	struct key_range recent_ends, taken_ends; /* The same for rows of the ENDS. Zeros if there are none. */
};

struct engine_levels {
	uint64_t flushed; /* Bytes since the levels were last looked at; the writer's. */
	_Atomic bool merge_due;
	_Atomic bool small_tables; /* See engine_use_small_tables(). */
};

/* An engine's sealed rows on their way to RocksDB; under shared->rows.lock. */
struct engine_transit {
	enum { TRANSIT_NONE, TRANSIT_SEALED, TRANSIT_QUEUED, TRANSIT_WRITING } state;
	struct list link; /* In the writer's queue while TRANSIT_QUEUED. */
	rocksdb_t *db;
	uint64_t index, term; /* The applied position when the rows were sealed. */
};

struct engine {
	struct engine_shared *shared;
	uint64_t id;
	struct list link;      /* shared->engines */
	pthread_rwlock_t swap; /* held for writing while an install puts another instance in */
	rocksdb_t *db;	       /* NULL: an install failed between the two */
	_Atomic uint64_t applied_index, applied_term;
	_Atomic uint64_t flushed;
	_Atomic uint32_t users;	      /* iterators and snapshots open */
	_Atomic int failure;	      /* enum status; OK: none; sticks */
	_Atomic int disk_error;	      /* enum engine_disk_error; the cause of `failure` or of a failed open. */
	uint64_t memtable;	      /* bytes not flushed, about; under shared->lock */
	uint64_t memtable_wanted;     /* of it, as of when the flush was wanted; under shared->lock */
	_Atomic bool flush_wanted;    /* written under shared->lock */
	_Atomic bool flushing;	      /* from flush_begin to flush_end */
	_Atomic bool compacting;      /* from compact_begin to compact_end */
	uint64_t flush_index;	      /* applied when the flush began; the writer's */
	_Atomic uint64_t errors_seen; /* RocksDB's background errors that were found bearable */
	_Atomic uint64_t behind; /* reopened, and not readable by others until this is applied again; 0: readable */
	pthread_t behind_by;
	_Atomic uint64_t unflushed; /* bytes put since what the last flush took; flushing_bytes: those it takes */
	uint64_t flushing_bytes;
	struct rows_ahead ahead; /* applied, and not in RocksDB yet; under shared->rows.lock */
	uint64_t handed_over;	 /* the applied index that RocksDB has; likewise */
	uint64_t grown;		 /* bytes since the memtable was measured; the writer's */
	uint32_t applies;	 /* likewise */
	uint64_t borrowed_files; /* Descriptors taken from shared->spare_files. */
	_Atomic bool compaction_cancelled;
	bool compaction_succeeded; /* Set by compact_run, read by compact_end. */

	uint64_t deleted, deleted_at_begin; /* Bytes not compacted yet: now, and at compact_begin. */
	bool reclaim_due, install_pending;
	struct engine_transit transit;
	struct miss_tracker misses; /* Of engine_lookup. */
	struct engine_blobs blobs;
	struct engine_tombstones tombstones;
	struct engine_levels levels;
	_Atomic bool condemned; /* See engine_condemn(). */
};

struct engine_batch {
	struct list rows; /* in the order of their writing */
	size_t size;
	uint64_t deleted; /* Estimated bytes that it frees. */
	bool deletes_ends;
	bool lacks;	      /* one found no memory */
	uint64_t chunk_bytes; /* Of large values, in `bulk`. */

	rocksdb_writebatch_t *bulk; /* Holds all rows, in place of `rows`, after engine_batch_bulk; otherwise NULL. */
};

enum { ENGINE_PATH_MAX = DISK_PATH_MAX, ENGINE_THREADS_DEFAULT = 2 };
int engine_compaction_threads(int threads); /* For engine_options.threads. */
/* "<dir>/<id as 16 hex digits><suffix>" */
void engine_path(const struct engine_shared *shared, uint64_t id, const char *suffix, char path[ENGINE_PATH_MAX]);
/* Splits a name that begins with an ID. */
bool engine_name_parse(const char *name, uint64_t *id, const char **suffix);
/* Frees the message. With an engine, it sticks. */
enum status engine_failed(struct engine *engine, char *message) MUST;
bool engine_message_spares_files(const char *message); /* It names a missing key, a shortage or a permission. */
enum engine_disk_error engine_message_disk_error(const char *message);
/* Like engine_failed(), for a failed open of existing files, which are CORRUPT unless the message names another cause.
 * The failure does not stick. */
enum status engine_open_failed(struct engine *engine, char *message) MUST;
/* The engine has no instance, and gets this one, which is durable at the given position. Ends any failure. */
void engine_attach_instance(struct engine *engine, rocksdb_t *db, uint64_t index, uint64_t term);
/* ENGINE_INSTALLS flushes by itself: it is not in service. ENGINE_EDITS exists, and starts no compaction. */
enum engine_use { ENGINE_NEW, ENGINE_EXISTS, ENGINE_INSTALLS, ENGINE_EDITS };
/* `owner` borrows descriptors for the instance; NULL for an install. */
enum status engine_db_open(
	struct engine_shared *shared, struct engine *owner, const char *path, enum engine_use use, rocksdb_t **db) MUST;
/* Aborts its running compactions and drops the queued ones. */
void engine_db_close(rocksdb_t *db);
/* OK: the live tables hold nothing that was deleted or overwritten before the call. Replaced files may remain. */
enum status engine_drop_obsolete(struct engine *engine) MUST;
/* The same, except that it may leave the overwritten values of KEYS rows that were never deleted. */
enum status engine_drop_deleted(struct engine *engine) MUST;
typedef enum status engine_drop_fn(struct engine *engine);
enum status engine_compact_with(struct engine *engine, engine_drop_fn *drop) MUST; /* See engine_compact_run(). */
uint64_t engine_table_size(struct engine *engine); /* Bytes after which an erasure's compaction ends a table. */
/* Has CompactRange() use that size too, until engine_table_size_restore(). False if nothing was changed. */
bool engine_table_size_apply(struct engine *engine) MUST;
void engine_table_size_restore(struct engine *engine);
/* Moves what the tables hold of these ranges to the last level. BUSY: cancelled, or other compactions are in the way.
 */
enum status engine_levels_sink(struct engine *engine, const struct key_ranges *ranges) MUST;
void engine_levels_flushed(struct engine *engine, uint64_t bytes);
void engine_deletions_add(struct engine *engine, uint64_t bytes);
void engine_deletions_note(struct engine *engine, const struct engine_batch *batch); /* Before it is applied. */
void engine_deletions_take(struct engine *engine);				     /* A compaction begins. */
void engine_deletions_flushed(struct engine *engine);
void engine_deletions_compacted(struct engine *engine);
/* Rewrites the tables that overlap the range, down to the last level. Empty bounds with NULL data are open. */
void engine_compact_range(struct engine *engine, struct bytes first, struct bytes last);
bool engine_blobs_supported(void);			 /* If not, chunks stay in tables. */
uint64_t engine_blobs_size(const struct engine *engine); /* Bytes of the live blob files. */
/* Estimates the blob bytes behind so many bytes of tables. RocksDB cannot size blobs by key range. */
uint64_t engine_blobs_share(const struct engine *engine, uint64_t table_bytes);
uint64_t engine_blobs_garbage(const struct engine *engine); /* Bytes in them that no table refers to any more. */
/* CORRUPT: a live blob file is missing or truncated. RocksDB checks only its tables when it opens. */
enum status engine_blobs_check_present(const struct engine *engine) MUST;
/* BUSY: a blob file that is no longer live is still on disk. */
enum status engine_blobs_check_deleted(const struct engine *engine) MUST;
/* OK: the live blob files hold no value that had left the tables before the call. */
enum status engine_blobs_drop_garbage(struct engine *engine) MUST;
/* OK: no blob file has a number up to `newest`. */
enum status engine_blobs_rewrite(struct engine *engine, uint64_t newest) MUST;
void engine_blobs_written(struct engine *engine, uint64_t bytes);
void engine_blobs_flush_begin(struct engine *engine);
/* Like rocksdb_flush(), but chunks go to a blob file. */
void engine_blobs_flush(struct engine *engine, char **message);
bool engine_room_to_compact(struct engine *engine);
bool engine_has_space_to_open(const char *dir);
enum status engine_delete_obsolete_files(struct engine *engine) MUST;
enum status engine_restart_manifest(struct engine *engine) MUST; /* Also replaces CURRENT. It flushes. */
/* Every iterator must be created with these options. */
rocksdb_readoptions_t *engine_iter_options(void);
/* RocksDB's counters for the calling thread, from zero. */
rocksdb_perfcontext_t *engine_counters_start(void);
void engine_counters_stop(rocksdb_perfcontext_t *counters);
/* `size` bytes were written: keeps memtables near their limits by asking for flushes. */
void engine_grown(struct engine *engine, size_t size);
/* The engine begins anew with an empty memtable. Under shared->lock. */
void engine_memtable_gone(struct engine *engine);
/* After RocksDB may have written more rows to files than `flushing_bytes` counted. Takes the shared lock. */
void engine_unflushed_recount(struct engine *engine);
/* There is no room for `size` bytes and a reserve. */
bool engine_disk_short(const struct engine_shared *shared, uint64_t size);
/* Reads the applied position of an instance; 0, 0 when it has none. */
enum status engine_position_read(
	struct engine *engine, rocksdb_t *db, const rocksdb_readoptions_t *read, uint64_t *index, uint64_t *term) MUST;
void engine_position_put(rocksdb_writebatch_t *batch, uint64_t index, uint64_t term);
void engine_row_put(rocksdb_writebatch_t *batch, const struct row *row);
/* `value` is a head and a tail, or NULL for a deletion. */
void engine_bulk_add(struct engine_batch *batch, enum engine_space space, struct bytes key, const struct bytes *value);
/* The caller holds the row cache's lock, and has passed all earlier rows to RocksDB. */
enum status engine_bulk_write(struct engine *engine, struct engine_batch *batch, uint64_t index, uint64_t term) MUST;
/* RocksDB gets what was applied. For whoever needs its order or its files; the swap lock is held, or the caller is the
 * writer. */
enum status engine_hand_over(struct engine *engine) MUST;
/* The same for a caller that holds the row cache's lock, which may be dropped meanwhile. Without `wait`, the writer
 * thread may still be at work when it returns. */
enum status engine_hand_over_locked(struct engine *engine, bool wait) MUST;
void engine_writer_stop(struct engine_writer *writer); /* Accepts NULL. */
/* Another instance, or none: what was known of rows is gone. Afterwards the writer thread does not use the instance. */
void engine_rows_forget(struct engine *engine);
enum status engine_empty_dir(const char *path) MUST; /* Durably unlinks its files. */
/* Every file in it, then itself; its parent is synced. */
enum status engine_erase_dir(struct engine_shared *shared, const char *path) MUST;
/* Holds the directory's table files open, as far as spare descriptors allow. NULL: out of memory. */
struct engine_release *engine_release_hold(struct engine_shared *shared, const char *dir) MUST;
void engine_release_start(struct engine_release *release); /* Closes them in the background. Accepts NULL. */
void engine_release_wait(struct engine_shared *shared);
void engine_kept_mark(const struct engine *engine); /* Its directory is to be kept when it is replaced. */
bool engine_kept_is_due(struct engine_shared *shared, uint64_t id); /* <id> has that mark. */
void engine_kept_flush(const struct engine *engine, rocksdb_t *db); /* Before its detached instance is closed. */
void engine_kept_take(struct engine_shared *shared, uint64_t id);   /* Moves <id> aside, if it is to be kept. */
/* <id>.ready takes the place of <id>; the old one is unlinked or kept. Neither is open. */
enum status engine_dir_replace(struct engine_shared *shared, uint64_t id) MUST;
enum status engine_label_remove(struct engine_shared *shared, uint64_t id) MUST;
struct engine *engine_find(struct engine_shared *shared, uint64_t id); /* NULL: not open */
enum status engine_usable(const struct engine *engine) MUST;	       /* to read */
enum status engine_writable(const struct engine *engine) MUST;	       /* NO_SPACE: until it is reopened */
bool engine_space_known(uint8_t space);

struct engine_file {
	const char *path, *name;
	uint64_t stored_size, size; /* Bytes with and without the header. */
	uint32_t key;		    /* DATA_KEY_NONE if it is plain or damaged. */
	bool damaged;		    /* Its header is damaged or cut short. */
	bool unreadable;	    /* It counts as damaged because the disk cannot read its header. */
};
enum status engine_file_inspect(const char *path, struct engine_file *found) MUST;
typedef enum status engine_file_fn(void *arg, const struct engine_file *file);
/* Both visit the files that are not empty, and stop at a failure other than NOT_FOUND. The second covers the label and
 * every directory that is named after the ID. */
enum status engine_files_each(const char *dir, engine_file_fn *fn, void *arg) MUST;
enum status engine_files_of(struct engine_shared *shared, uint64_t id, engine_file_fn *fn, void *arg) MUST;
/* The whole file, as it is on disk or decrypted. CORRUPT: its content is far above `size_max` bytes. */
enum status engine_file_read_stored(const char *path, size_t size_max, struct buffer **stored) MUST;
enum status engine_file_read(
	struct engine_shared *shared, const char *path, size_t size_max, struct buffer **content) MUST;
/* Atomic, and durable on return. It encrypts `content` in place. */
enum status engine_file_replace(struct engine_shared *shared, const char *dir, const char *name,
	const char *temporary_name, struct buffer *content) MUST;

void engine_keys_init(struct engine_keys *keys, struct data_keys *data);
void engine_keys_deinit(struct engine_keys *keys);
void engine_keys_forget(struct engine_keys *keys, uint64_t id); /* Undoes engine_protect(). */
/* The data key for a new file at this path. On a node that encrypts, DATA_KEY_NONE makes the write fail. */
uint32_t engine_key_for(struct engine_shared *shared, const char *path);
/* KEY_UNAVAILABLE: a file in the directory cannot be decrypted, or a new one cannot be encrypted. The directory need
 * not exist. An engine that engine_protect() has not named takes the policy of its files here. */
enum status engine_keys_check(struct engine_shared *shared, const char *dir) MUST;
enum status engine_keys_check_id(struct engine_shared *shared, uint64_t id) MUST;
enum status engine_label_reencrypt(struct engine_shared *shared, uint64_t id) MUST; /* Unless it is current. */
enum status engine_canary_remove(struct engine_shared *shared) MUST;

#endif
