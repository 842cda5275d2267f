/* storage/engine_shared.c: what all engines of a node share, and their directories. A directory's name says what it is:
 * <id> is an engine, <id>.incoming one that is being received, <id>.ready one that was received whole and is to take
 * the place of <id>, <id>.removing one that is being unlinked. The last three are what a crash can leave: at the next
 * start ready is put in its place, the others are unlinked. A file <id>.label says what <id> is (engine_label.c).
 * <id>.differing is an earlier state that is kept as evidence (engine_kept.c). */
#include "storage/engine/engine_internal.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/array.h"
#include "base/log.h"
#include "base/random.h"
#include "storage/engine/engine_kept.h"
#include "storage/engine/engine_live_files.h"
#include "storage/engine/engine_tables.h"
#include "storage/engine/table_files.h"

enum { ID_DIGITS = 16, MEMTABLE_ARENA_MIN = 64 << 10, ROWS_PART = 4 /* of the cache are rows */ };
enum {
	/* Every flush spans the whole key range, so each level 0 compaction rewrites the base level below it. Write
	 * amplification is low only if level 0 holds about as much as that level by then. */
	LEVEL0_FILES = 8,
	BASE_LEVEL_SIZE = 128 << 20,
	MEMTABLE_LIMIT_MIN = 4 << 20,
	MEMTABLE_LIMIT_MAX = 16 << 20,
	MEMTABLE_BUDGET_DIVISOR = 4,
	/* A get that misses the cache copies and verifies a whole block. A smaller one would be filled by the key of a
	 * single chunk or alias, and the index would repeat each of those keys. */
	TABLE_BLOCK_SIZE = 5 << 10,
	INDEX_RESTART_INTERVAL = 16,
	COMPACTION_READAHEAD = 256 << 10,
	/* Tables reach the disk in steps, so that the journal's syncs do not queue behind a whole file. */
	WRITEBACK_SLICE = 256 << 10,
	BLOB_VALUE_MIN = 32 << 10,
	BLOB_FILE_SIZE = 32 << 20,
};
#define ENGINES_DIR "shards"
static const uint64_t MEMTABLE_NEVER_FULL = UINT64_C(32) << 30; /* RocksDB flushes when it is asked to, and only then */

void engine_path(const struct engine_shared *shared, uint64_t id, const char *suffix, char path[ENGINE_PATH_MAX])
{
	int length = snprintf(path, ENGINE_PATH_MAX, "%s/%016llx%s", shared->dir, (unsigned long long)id, suffix);
	assert(length > 0);
	assert(length < ENGINE_PATH_MAX);
}

/* What has no function in the C API. Without the first a close would flush, whatever room the disk has. With the second
 * a row that comes behind its neighbour finds its place from there. */
static enum status set_options_by_name(struct engine_shared *shared)
{
	static const char by_name[] = "avoid_flush_during_shutdown=true;"
				      "memtable_insert_with_hint_prefix_extractor=rocksdb.FixedPrefix.1";
	char *message = NULL;
	rocksdb_options_t *options = rocksdb_options_create();
	rocksdb_get_options_from_string(shared->options, by_name, options, &message);
	if (message) {
		rocksdb_options_destroy(options);
		return engine_failed(NULL, message);
	}
	rocksdb_options_destroy(shared->options);
	shared->options = options;
	return STATUS_OK;
}

/* Late RocksDB 10 releases let the MANIFEST grow by this percentage whatever max_manifest_file_size says, which would
 * keep erased keys on disk. Earlier releases reject the option and do not need it. */
static void disable_manifest_growth(struct engine_shared *shared)
{
	char *message = NULL;
	rocksdb_options_t *options = rocksdb_options_create();
	rocksdb_get_options_from_string(shared->options, "max_manifest_space_amp_pct=0", options, &message);
	if (message) {
		rocksdb_free(message);
		rocksdb_options_destroy(options);
		return;
	}
	rocksdb_options_destroy(shared->options);
	shared->options = options;
}

static void set_options(struct engine_shared *shared)
{
	rocksdb_options_t *options = shared->options;
	rocksdb_options_set_env(options, shared->env);
	rocksdb_options_set_paranoid_checks(options, 1);
	rocksdb_options_set_write_buffer_size(options, (size_t)MEMTABLE_NEVER_FULL);
	rocksdb_options_set_arena_block_size(options, MEMTABLE_ARENA_MIN);
	rocksdb_options_set_max_write_buffer_number(options, 3);
	/* The default of 64 shards would leave each with a file or two, and evict long before the cache is full. */
	rocksdb_options_set_table_cache_numshardbits(options, 0);
	rocksdb_options_set_max_file_opening_threads(options, 1);
	rocksdb_options_set_skip_stats_update_on_db_open(options, 1);
	rocksdb_options_set_stats_dump_period_sec(options, 0);
	rocksdb_options_set_stats_persist_period_sec(options, 0);
	rocksdb_options_set_keep_log_file_num(options, 1);
	rocksdb_options_set_max_log_file_size(options, 64 << 10);
	rocksdb_options_set_info_log_level(options, 4); /* only what is fatal: its log may quote keys */
	rocksdb_options_set_recycle_log_file_num(options, 0);
	/* Anew with each change of the list of tables: it names keys, and those of tables that are gone go with it. */
	rocksdb_options_set_max_manifest_file_size(options, 0);
	rocksdb_options_set_manifest_preallocation_size(options, 0); /* else 4 MiB of the disk, each time */
	rocksdb_options_set_compression(options, rocksdb_lz4_compression);
	rocksdb_options_set_target_file_size_base(options, 16 << 20);
	rocksdb_options_set_max_bytes_for_level_base(options, BASE_LEVEL_SIZE);
	rocksdb_options_set_level0_file_num_compaction_trigger(options, LEVEL0_FILES);
	rocksdb_options_set_level0_slowdown_writes_trigger(options, 4 * LEVEL0_FILES);
	rocksdb_options_set_level0_stop_writes_trigger(options, 6 * LEVEL0_FILES);
	rocksdb_options_set_level_compaction_dynamic_level_bytes(options, 1);
	rocksdb_options_compaction_readahead_size(options, COMPACTION_READAHEAD);
	/* For engine_blobs.c, which turns blob files on. */
	rocksdb_options_set_min_blob_size(options, BLOB_VALUE_MIN);
	rocksdb_options_set_blob_file_size(options, BLOB_FILE_SIZE);
	rocksdb_options_set_blob_compression_type(options, rocksdb_lz4_compression);
	rocksdb_options_set_bytes_per_sync(options, WRITEBACK_SLICE);
	rocksdb_options_set_writable_file_max_buffer_size(options, WRITEBACK_SLICE);

	rocksdb_block_based_options_set_block_size(shared->table, TABLE_BLOCK_SIZE);
	/* Neighbouring index entries share their prefix. That of a chunk has 4 KiB. */
	rocksdb_block_based_options_set_index_block_restart_interval(shared->table, INDEX_RESTART_INTERVAL);
	rocksdb_block_based_options_set_block_cache(shared->table, shared->cache);
	rocksdb_block_based_options_set_cache_index_and_filter_blocks(shared->table, 1);
	rocksdb_block_based_options_set_pin_l0_filter_and_index_blocks_in_cache(shared->table, 0);
	rocksdb_block_based_options_set_filter_policy(shared->table, rocksdb_filterpolicy_create_bloom_full(10));
	rocksdb_block_based_options_set_format_version(shared->table, ENGINE_TABLE_FORMAT);
	rocksdb_options_set_block_based_table_factory(options, shared->table);

	rocksdb_readoptions_set_verify_checksums(shared->read, 1);
	rocksdb_readoptions_set_verify_checksums(shared->read_cached, 1);
	rocksdb_readoptions_set_verify_checksums(shared->read_once, 1);
	rocksdb_readoptions_set_fill_cache(shared->read_once, 0);
	rocksdb_readoptions_set_read_tier(shared->read_cached, 1); /* kBlockCacheTier */
	rocksdb_writeoptions_disable_WAL(shared->write, 1);
	rocksdb_flushoptions_set_wait(shared->flush, 1);
}

bool engine_name_parse(const char *name, uint64_t *id, const char **suffix)
{
	char digits[ID_DIGITS + 1], *end;
	if (strlen(name) < ID_DIGITS || strspn(name, "0123456789abcdef") < ID_DIGITS)
		return false;
	memcpy(digits, name, ID_DIGITS);
	digits[ID_DIGITS] = '\0';
	*id = strtoull(digits, &end, 16);
	*suffix = name + ID_DIGITS;
	return *end == '\0';
}

struct unlinking {
	const char *dir;
	enum status status;
};

static bool unlink_name(void *arg, const char *name)
{
	struct unlinking *unlinking = arg;
	char path[ENGINE_PATH_MAX];
	int length = snprintf(path, sizeof(path), "%s/%s", unlinking->dir, name);
	unlinking->status = length > 0 && (size_t)length < sizeof(path) ? disk_remove(path) : STATUS_TOO_LARGE;
	if (unlinking->status != STATUS_OK && unlinking->status != STATUS_NOT_FOUND)
		log_warn("cannot delete an engine's file; check the file system", LOG_S("path", path));
	return unlinking->status == STATUS_OK;
}

enum status engine_empty_dir(const char *path)
{
	struct unlinking unlinking = { path, STATUS_OK };
	enum status status = disk_list(path, unlink_name, &unlinking);
	if (status == STATUS_OK)
		status = unlinking.status;
	return status == STATUS_OK ? disk_sync_dir(path) : status;
}

enum status engine_erase_dir(struct engine_shared *shared, const char *path)
{
	enum disk_kind kind;
	if (disk_kind(path, &kind) == STATUS_NOT_FOUND)
		return STATUS_OK;
	enum status status = engine_empty_dir(path);
	if (status == STATUS_OK && rmdir(path) != 0)
		status = STATUS_IO;
	return status == STATUS_OK ? disk_sync_dir(shared->dir) : status;
}

struct listing {
	const char *suffix; /* only names that end so */
	uint64_t *ids;
	size_t count;
	enum status status;
};

static bool list_name(void *arg, const char *name)
{
	struct listing *listing = arg;
	uint64_t id;
	const char *suffix;
	if (!engine_name_parse(name, &id, &suffix) || strcmp(suffix, listing->suffix) != 0)
		return true;
	if (ARRAY_APPEND(listing->ids, listing->count, id))
		return true;
	listing->status = STATUS_NO_MEMORY;
	return false;
}

static int by_id(const void *a, const void *b)
{
	uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
	return (x > y) - (x < y);
}

/* The caller frees listing->ids, also after a failure. */
static enum status list_ids(const struct engine_shared *shared, const char *suffix, struct listing *listing)
{
	*listing = (struct listing){ .suffix = suffix, .status = STATUS_OK };
	enum status status = disk_list(shared->dir, list_name, listing);
	if (listing->count > 1)
		qsort(listing->ids, listing->count, sizeof(*listing->ids), by_id);
	return status == STATUS_OK ? listing->status : status;
}

enum status engine_list(struct engine_shared *shared, engine_list_fn *fn, void *arg)
{
	struct listing listing;
	enum status status = list_ids(shared, "", &listing);
	for (size_t i = 0; i < listing.count && status == STATUS_OK; i++)
		if (!fn(arg, listing.ids[i]))
			break;
	free(listing.ids);
	return status;
}

size_t engine_count(const char *dir)
{
	struct listing listing = { .suffix = "" };
	char path[DISK_PATH_MAX];

	snprintf(path, sizeof(path), "%s/" ENGINES_DIR, dir);
	const enum status status = disk_list(path, list_name, &listing);
	free(listing.ids);
	return status == STATUS_OK ? listing.count : 0;
}

enum status engine_dir_replace(struct engine_shared *shared, uint64_t id)
{
	char path[ENGINE_PATH_MAX], ready[ENGINE_PATH_MAX], removing[ENGINE_PATH_MAX];
	engine_path(shared, id, "", path);
	engine_path(shared, id, ".ready", ready);
	engine_path(shared, id, ".removing", removing);
	enum status status = engine_erase_dir(shared, removing);
	if (status == STATUS_OK) {
		engine_kept_take(shared, id);
		status = disk_rename(path, removing);
		if (status == STATUS_NOT_FOUND)
			status = STATUS_OK; /* there was none, it is kept, or a crash came between the two */
	}
	if (status == STATUS_OK)
		status = disk_rename(ready, path);
	if (status == STATUS_OK)
		status = disk_sync_dir(shared->dir);
	return status == STATUS_OK ? engine_erase_dir(shared, removing) : status;
}

/* Labels whose engine is gone. */
static enum status tidy_labels(struct engine_shared *shared)
{
	struct listing labels, engines;
	enum status status = list_ids(shared, ".label", &labels);
	enum status listed = list_ids(shared, "", &engines);
	if (status == STATUS_OK)
		status = listed;
	for (size_t i = 0, at = 0; i < labels.count && status == STATUS_OK; i++) {
		while (at < engines.count && engines.ids[at] < labels.ids[i])
			at++;
		if (at == engines.count || engines.ids[at] != labels.ids[i])
			status = engine_label_remove(shared, labels.ids[i]);
	}
	free(labels.ids);
	free(engines.ids);
	return status;
}

/* What crashes left: an install that was decided is completed, all else goes. */
static enum status tidy(struct engine_shared *shared)
{
	static const char *const leftovers[] = { ".ready", ".incoming", ".removing", ENGINE_KEPT_REMOVING_SUFFIX };
	struct listing kept;
	enum status status = list_ids(shared, ENGINE_KEPT_SUFFIX, &kept);
	shared->kept.ids = kept.ids;
	shared->kept.count = kept.count;
	if (status == STATUS_OK)
		status = engine_canary_remove(shared);
	for (unsigned kind = 0; kind < sizeof(leftovers) / sizeof(leftovers[0]) && status == STATUS_OK; kind++) {
		struct listing listing;
		status = list_ids(shared, leftovers[kind], &listing);
		for (size_t i = 0; i < listing.count && status == STATUS_OK; i++) {
			char path[ENGINE_PATH_MAX];
			engine_path(shared, listing.ids[i], leftovers[kind], path);
			status =
				kind == 0 ? engine_dir_replace(shared, listing.ids[i]) : engine_erase_dir(shared, path);
		}
		free(listing.ids);
	}
	return status == STATUS_OK ? tidy_labels(shared) : status;
}

static uint64_t memtable_limit(uint64_t budget)
{
	const uint64_t share = budget / MEMTABLE_BUDGET_DIVISOR;

	if (share < MEMTABLE_LIMIT_MIN)
		return MEMTABLE_LIMIT_MIN;
	return share < MEMTABLE_LIMIT_MAX ? share : MEMTABLE_LIMIT_MAX;
}

static void shared_free(struct engine_shared *shared)
{
	free(shared->kept.ids);
	pthread_mutex_destroy(&shared->kept.files);
	pthread_mutex_destroy(&shared->lock);
	free(shared);
}

enum status engine_shared_open(const struct engine_options *options, struct engine_shared **out)
{
	*out = NULL;
	struct engine_shared *shared = calloc(1, sizeof(*shared));
	if (!shared)
		return STATUS_NO_MEMORY;
	pthread_mutex_init(&shared->lock, NULL);
	pthread_mutex_init(&shared->kept.files, NULL);
	int length = snprintf(shared->dir, sizeof(shared->dir), "%s/" ENGINES_DIR, options->dir);
	enum status status =
		length > 0 && (size_t)length < sizeof(shared->dir) ? disk_make_dir(shared->dir) : STATUS_TOO_LARGE;
	if (status == STATUS_OK)
		status = disk_sync_dir(options->dir);
	if (status == STATUS_OK)
		status = tidy(shared);
	if (status != STATUS_OK) {
		shared_free(shared);
		return status;
	}
	list_init(&shared->engines);
	pthread_cond_init(&shared->released, NULL);
	shared->write_buffer_budget = options->write_buffer_budget ? options->write_buffer_budget : 64 << 20;
	shared->write_buffer_size =
		options->write_buffer_size ? options->write_buffer_size : memtable_limit(shared->write_buffer_budget);
	list_init(&shared->label_writers);
	pthread_cond_init(&shared->label_written, NULL);
	pthread_mutex_init(&shared->canary_lock, NULL);
	engine_keys_init(&shared->keys, options->keys);
	shared->env = rocksdb_create_default_env();
	shared->file_system = engine_env_attach(shared->env, shared);
	uint64_t cache_size = options->cache_size ? options->cache_size : 64 << 20;
	shared->cache = rocksdb_cache_create_lru((size_t)(cache_size - cache_size / ROWS_PART));
	shared->cache_blocks = (cache_size - cache_size / ROWS_PART) / TABLE_BLOCK_SIZE;
	shared->options = rocksdb_options_create();
	shared->table = rocksdb_block_based_options_create();
	shared->read = rocksdb_readoptions_create();
	shared->read_cached = rocksdb_readoptions_create();
	shared->read_once = rocksdb_readoptions_create();
	shared->write = rocksdb_writeoptions_create();
	shared->flush = rocksdb_flushoptions_create();
	int threads = (int)(options->threads ? options->threads : ENGINE_THREADS_DEFAULT);
	rocksdb_env_set_background_threads(shared->env, engine_compaction_threads(threads));
	rocksdb_env_set_high_priority_background_threads(shared->env, threads);
	shared->flush_threads = threads;
	rocksdb_options_set_max_background_jobs(shared->options, 2 * threads);
	struct rlimit files;
	if (getrlimit(RLIMIT_NOFILE, &files) == 0)
		shared->spare_files = table_files_pool(files.rlim_cur);
	set_options(shared);
	disable_manifest_growth(shared);
	status = shared->file_system ? set_options_by_name(shared) : STATUS_UNSUPPORTED;
	if (status == STATUS_OK && !engine_tables_attach(shared->options, shared->env))
		status = STATUS_UNSUPPORTED;
	uint64_t seed = 0;
	if (status == STATUS_OK)
		status = random_bytes(&seed, sizeof(seed));
	if (!rows_init(&shared->rows, cache_size / ROWS_PART, seed) && status == STATUS_OK)
		status = STATUS_NO_MEMORY;
	if (status != STATUS_OK) {
		engine_shared_close(shared);
		return status;
	}
	*out = shared;
	return STATUS_OK;
}

void engine_shared_close(struct engine_shared *shared)
{
	if (!shared)
		return;
	assert(list_empty(&shared->engines));
	engine_writer_stop(shared->writer);
	engine_release_wait(shared);
	pthread_cond_destroy(&shared->released);
	rocksdb_flushoptions_destroy(shared->flush);
	rocksdb_writeoptions_destroy(shared->write);
	rocksdb_readoptions_destroy(shared->read);
	rocksdb_readoptions_destroy(shared->read_cached);
	rocksdb_readoptions_destroy(shared->read_once);
	rocksdb_options_destroy(shared->options);
	rocksdb_block_based_options_destroy(shared->table);
	rocksdb_cache_destroy(shared->cache);
	rocksdb_env_destroy(shared->env);
	engine_env_free(shared->file_system);
	engine_keys_deinit(&shared->keys);
	pthread_mutex_destroy(&shared->canary_lock);
	pthread_cond_destroy(&shared->label_written);
	rows_deinit(&shared->rows);
	shared_free(shared);
}

struct engine *engine_find(struct engine_shared *shared, uint64_t id)
{
	struct engine *found = NULL;
	pthread_mutex_lock(&shared->lock);
	LIST_EACH_SAFE(link, &shared->engines)
	{
		struct engine *engine = LIST_ENTRY(link, struct engine, link);
		if (engine->id == id)
			found = engine;
	}
	pthread_mutex_unlock(&shared->lock);
	return found;
}

struct engine_memory engine_shared_memory(struct engine_shared *shared)
{
	pthread_mutex_lock(&shared->rows.lock);
	uint64_t rows = shared->rows.size;
	pthread_mutex_unlock(&shared->rows.lock);
	pthread_mutex_lock(&shared->lock);
	struct engine_memory memory = { .cache = rocksdb_cache_get_usage(shared->cache) + rows,
		.memtables = shared->memtables };
	pthread_mutex_unlock(&shared->lock);
	return memory;
}

enum status engine_remove(struct engine_shared *shared, uint64_t id)
{
	char path[ENGINE_PATH_MAX], removing[ENGINE_PATH_MAX];
	assert(!engine_find(shared, id));
	engine_keys_forget(&shared->keys, id);
	engine_path(shared, id, "", path);
	engine_path(shared, id, ".removing", removing);
	enum status status = engine_erase_dir(shared, removing); /* of a removal that failed half way */
	if (status == STATUS_OK)
		status = engine_kept_remove(shared, id, "the replica is being removed");
	if (status == STATUS_OK)
		status = disk_rename(path, removing);
	if (status == STATUS_OK)
		status = engine_label_remove(shared, id);
	if (status == STATUS_OK)
		status = disk_sync_dir(shared->dir);
	if (status != STATUS_OK)
		return status;
	struct engine_release *release = engine_release_hold(shared, removing);
	status = engine_erase_dir(shared, removing);
	engine_release_start(release);
	return status;
}
