/* What scans, erasure and reads cost in a large engine, counted in entries, bytes and descriptors. */
#define _GNU_SOURCE /* memmem, nftw */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/large_key.h"
#include "base/prng.h"
#include "storage/engine/descriptor_cache.h"
#include "storage/engine/engine_internal.h"
#include "storage/engine/engine_page_cache.h"
#include "storage/engine/table_files.h"
#include "tests/unit/storage/scrub_fixture.h"

enum { VALUE_SIZE = 1000, DESCRIPTOR_LIMIT = 4096, SECRET_SIZE = 24 };

static char dir[64];
static struct engine_shared *shared;
static struct engine *engine;
static struct prng prng;
static uint8_t last_value[VALUE_SIZE];

static unsigned cached_reads; /* So many more reads find their bytes in the page cache. */

static _Thread_local void (*during_read)(void); /* Runs once, in the next blocking read. */

/* NOLINTBEGIN(clang-diagnostic-reserved-identifier): the linker chooses the name. */
ssize_t __wrap_preadv2(int fd, const struct iovec *to, int count, off_t offset, int flags);
ssize_t __wrap_preadv2(int fd, const struct iovec *to, int count, off_t offset, int flags)
{
	assert_int_equal(flags, RWF_NOWAIT);
	if (cached_reads == 0) {
		errno = EAGAIN;
		return -1;
	}
	cached_reads--;
	return preadv(fd, to, count, offset);
}

ssize_t __wrap_pread(int fd, void *to, size_t size, off_t offset);
ssize_t __wrap_pread(int fd, void *to, size_t size, off_t offset)
{
	void (*hook)(void) = during_read;
	during_read = NULL;
	if (hook)
		hook();
	return preadv(fd, &(struct iovec){ to, size }, 1, offset);
}
/* NOLINTEND(clang-diagnostic-reserved-identifier) */

static void set_option(const char *name, const char *value)
{
	char *message = NULL;
	rocksdb_set_options(engine->db, 1, &name, &value, &message);
	assert_null(message);
}

/* Less than the rows that the test of bypassing writes, and more than it may cache. */
static struct engine_options small_cache = { .dir = dir, .cache_size = 2816 << 10 };

/* The initial state is the engine's options, or NULL for the defaults. */
static int set_up(void **state)
{
	const struct engine_options defaults = { .dir = dir };
	snprintf(dir, sizeof(dir), "/tmp/domicile-scale-XXXXXX");
	assert_non_null(mkdtemp(dir));
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){ DESCRIPTOR_LIMIT, DESCRIPTOR_LIMIT }), 0);
	assert_int_equal(engine_shared_open(*state ? *state : &defaults, &shared), STATUS_OK);
	prng_seed(&prng, 1);
	/* Small files stand in for a large engine, and only erasure compacts. */
	rocksdb_options_set_target_file_size_base(shared->options, 128 << 10);
	rocksdb_options_set_disable_auto_compactions(shared->options, 1);
	assert_int_equal(engine_open(shared, 1, true, &engine), STATUS_OK);
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	descriptor_cache_set_limit(UINT64_MAX);
	engine_close(engine);
	assert_int_equal(shared->spare_files, table_files_pool(DESCRIPTOR_LIMIT));
	assert_int_equal(engine_remove(shared, 1), STATUS_OK);
	assert_int_equal(rmdir(shared->dir), 0);
	engine_shared_close(shared);
	return rmdir(dir);
}

static void flush(void)
{
	uint64_t flushed;
	assert_int_equal(engine_flush(engine, &flushed), STATUS_OK);
}

static void restart(void)
{
	flush();
	engine_close(engine);
	assert_int_equal(engine_open(shared, 1, false, &engine), STATUS_OK);
}

/* Writes incompressible values, or deletes if `size` is 0. Like a replica, it also overwrites a session record. */
static void write_rows(const char *prefix, unsigned first, unsigned end, unsigned step, size_t size)
{
	struct engine_batch *batch = engine_batch_new();
	char key[64];
	for (unsigned i = first; i < end; i += step) {
		snprintf(key, sizeof(key), "%s%08u", prefix, i);
		for (size_t at = 0; at < size; at++)
			last_value[at] = (uint8_t)prng_next(&prng);
		if (size > 0)
			engine_batch_put(batch, ENGINE_SPACE_KEYS, bytes_text(key), bytes_of(last_value, size));
		else
			engine_batch_delete(batch, ENGINE_SPACE_KEYS, bytes_text(key));
	}
	engine_batch_put(batch, ENGINE_SPACE_SESSIONS, bytes_text("client"), bytes_text("result"));
	assert_int_equal(engine_apply(engine, batch, engine->applied_index + 1, 1), STATUS_OK);
	engine_batch_free(batch);
}

static unsigned scan(const char *prefix, const char *after, bool cached, enum status ending)
{
	struct engine_iter *iter;
	struct bytes key, value;
	unsigned rows = 0;
	enum status status = (cached ? engine_iter_open_cached : engine_iter_open)(
		engine, ENGINE_SPACE_KEYS, bytes_text(prefix), bytes_text(after), &iter);
	while (status == STATUS_OK && (status = engine_iter_next(iter, &key, &value)) == STATUS_OK)
		rows++;
	engine_iter_close(iter);
	assert_int_equal(status, ending);
	return rows;
}

/* Returns the bytes in the table files that it left behind. */
static uint64_t erase(void)
{
	uint64_t written = 0;
	const rocksdb_livefiles_t *before = rocksdb_livefiles(engine->db);
	assert_int_equal(engine_compact_begin(engine), STATUS_OK);
	enum status status = engine_compact_run(engine);
	engine_compact_end(engine);
	assert_int_equal(status, STATUS_OK);
	const rocksdb_livefiles_t *after = rocksdb_livefiles(engine->db);
	for (int i = 0; i < rocksdb_livefiles_count(after); i++) {
		bool old = false;
		for (int j = 0; j < rocksdb_livefiles_count(before); j++)
			old = old || strcmp(rocksdb_livefiles_name(after, i), rocksdb_livefiles_name(before, j)) == 0;
		written += old ? 0 : rocksdb_livefiles_size(after, i);
	}
	rocksdb_livefiles_destroy(before);
	rocksdb_livefiles_destroy(after);
	return written;
}

/* 20 MB in about 150 files of the last level. */
static void fill(void)
{
	for (unsigned i = 0; i < 2; i++) {
		write_rows("a", i, 20000, 2, VALUE_SIZE);
		flush();
	}
	rocksdb_compact_range(engine->db, NULL, 0, NULL, 0);
}

static uint8_t secret[SECRET_SIZE];

static int file_has_secret(const char *path, const struct stat *info, int type, struct FTW *walk)
{
	(void)walk;
	FILE *file = type == FTW_F ? fopen(path, "rb") : NULL;
	if (!file)
		return 0;
	char *data = test_malloc((size_t)info->st_size + 1);
	bool found = memmem(data, fread(data, 1, (size_t)info->st_size, file), secret, sizeof(secret)) != NULL;
	test_free(data);
	fclose(file);
	return found;
}

static void assert_secret_on_disk(bool expected)
{
	assert_int_equal(nftw(dir, file_has_secret, 8, 0), expected);
}

static void a_scan_stays_within_its_prefix(void **state)
{
	(void)state;
	write_rows("a\xff\xff", 0, 3, 1, 8);
	write_rows("b", 0, 20000, 1, 0);
	write_rows("\xff", 0, 2, 1, 8);
	flush();
	rocksdb_perfcontext_t *counters = engine_counters_start();
	assert_int_equal(scan("a", "", false, STATUS_END), 3);
	assert_int_equal(scan("a\xff\xff", "", false, STATUS_END), 3);
	assert_int_equal(scan("a", "b0", false, STATUS_END), 0);
	assert_int_equal(scan("\xff", "a", false, STATUS_END), 2);
	assert_int_equal(rocksdb_perfcontext_metric(counters, rocksdb_internal_delete_skipped_count), 0);
	assert_int_equal(scan("", "", false, STATUS_END), 5);
	assert_int_equal(rocksdb_perfcontext_metric(counters, rocksdb_internal_delete_skipped_count), 20000);
	engine_counters_stop(counters);
}

static void a_cached_scan_gives_up(void **state)
{
	(void)state;
	write_rows("a", 0, 1000, 1, 8);
	write_rows("dense", 0, 20000, 1, 0);
	write_rows("sparse", 0, 20000, 1, 0);
	write_rows("sparse", 0, 20000, 100, 8);
	assert_int_equal(scan("dense", "", true, STATUS_BUSY), 0);
	assert_in_range(scan("sparse", "", true, STATUS_BUSY), 1, ENGINE_ITER_STEPS / 100 + 2);
	assert_int_equal(scan("sparse", "", false, STATUS_END), 200);
	restart();
	write_rows("a", 500, 501, 1, 8); /* A row in memory must not hide that earlier ones are on disk. */
	assert_int_equal(scan("a", "", true, STATUS_BUSY), 0);
	assert_int_equal(scan("a", "", false, STATUS_END), 1000);
	assert_int_equal(scan("a", "", true, STATUS_END), 1000);
}

static void erasure_does_not_rewrite_inserts(void **state)
{
	(void)state;
	for (unsigned i = 0; i < 3; i++) {
		write_rows("a", i, 6000, 3, VALUE_SIZE);
		flush();
		assert_in_range(erase(), 0, 4096);
	}
}

static void erasure_rewrites_only_around_an_obsolete_value(void **state)
{
	static const unsigned rows[] = { 0, 1038, 1039, 19999 }; /* Row 1039 is the first of a segment. */
	(void)state;
	fill();
	for (unsigned i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		struct engine_snapshot *snapshot;
		write_rows("a", rows[i], rows[i] + 1, 1, VALUE_SIZE);
		memcpy(secret, last_value + VALUE_SIZE / 2, sizeof(secret));
		/* The snapshot makes both versions end up in one file of the last level. */
		assert_int_equal(engine_snapshot_open(engine, &snapshot), STATUS_OK);
		write_rows("a", rows[i], rows[i] + 1, 1, VALUE_SIZE);
		flush();
		rocksdb_compact_range(engine->db, NULL, 0, NULL, 0);
		engine_snapshot_close(snapshot);
		restart();
		assert_secret_on_disk(true);
		assert_in_range(erase(), 1, 2 << 20);
		assert_secret_on_disk(false);
	}
	assert_int_equal(scan("", "", false, STATUS_END), 20000);
}

static void erasure_frees_separate_ranges(void **state)
{
	(void)state;
	set_option("max_bytes_for_level_base", "1048576"); /* Several levels. */
	fill();
	memcpy(secret, last_value + VALUE_SIZE / 2, sizeof(secret));
	uint64_t size = engine_size(engine);
	write_rows("a", 0, 50, 1, 0);
	write_rows("a", 19950, 20000, 1, 0);
	assert_secret_on_disk(true);
	erase();
	assert_secret_on_disk(false);
	assert_in_range(engine_size(engine), 0, size - UINT64_C(50) * VALUE_SIZE);
	assert_in_range(erase(), 0, 4096);
}

static void reclaiming_is_due_after_many_deletions(void **state)
{
	(void)state;
	write_rows("a", 0, 20000, 1, 256);
	restart();
	write_rows("a", 0, 2000, 1, 0);
	assert_false(engine_reclaim_due(engine));
	write_rows("a", 2000, 8000, 1, 0);
	assert_true(engine_reclaim_due(engine));
	erase();
	assert_false(engine_reclaim_due(engine));
}

static bool count_name(void *arg, const char *name)
{
	(void)name;
	++*(unsigned *)arg;
	return true;
}

static void tables_stay_open_within_the_pool(void **state)
{
	unsigned descriptors = 0;
	(void)state;
	fill();
	restart();
	assert_int_equal(scan("", "", false, STATUS_END), 20000);
	const rocksdb_livefiles_t *live = rocksdb_livefiles(engine->db);
	int tables = rocksdb_livefiles_count(live);
	rocksdb_livefiles_destroy(live);
	assert_true(tables > 2 * TABLE_FILES_BASE);
	assert_int_equal(disk_list("/proc/self/fd", count_name, &descriptors), STATUS_OK);
	assert_in_range(descriptors, tables, DESCRIPTOR_LIMIT);
	assert_int_equal(table_files_loan(100, 100000), 50);
	assert_int_equal(table_files_loan(table_files_pool(1024), 100000), 0);
}

static unsigned open_descriptors(void)
{
	unsigned count = 0;
	assert_int_equal(disk_list("/proc/self/fd", count_name, &count), STATUS_OK);
	return count;
}

/* RocksDB's own limit is above the process's here, as the sum of many engines' limits can be. */
static void an_engine_works_with_more_tables_than_descriptors(void **state)
{
	enum { CACHED = 4, TEMPORARY = 16 };
	const unsigned without_tables = open_descriptors();
	struct buffer *row;
	(void)state;
	fill();
	assert_true(open_descriptors() > without_tables + TABLE_FILES_BASE);
	descriptor_cache_set_limit(CACHED);
	assert_in_range(open_descriptors(), without_tables, without_tables + CACHED);

	const struct rlimit low = { without_tables + CACHED + TEMPORARY, DESCRIPTOR_LIMIT };
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &low), 0);
	assert_int_equal(scan("", "", false, STATUS_END), 20000);
	write_rows("a", 0, 20000, 100, VALUE_SIZE);
	flush();
	rocksdb_compact_range(engine->db, NULL, 0, NULL, 0);
	assert_int_equal(engine_health(engine), STATUS_OK);
	descriptor_cache_set_limit(0);
	restart();
	assert_int_equal(engine_get(engine, ENGINE_SPACE_KEYS, bytes_text("a00000000"), &row), STATUS_OK);
	buffer_unref(row);
	descriptor_cache_set_limit(0); /* Closes that table, and a read that must not block does not open it. */
	cached_reads = 1;
	assert_int_equal(engine_get_cached(engine, ENGINE_SPACE_KEYS, bytes_text("a00000050"), &row), STATUS_BUSY);
	assert_int_equal(cached_reads, 1);
	cached_reads = 0;
	assert_int_equal(scan("", "", false, STATUS_END), 20000);
}

/* After a restart most tables are not open, and RocksDB then answers a cache-only read with an empty value. */
static void a_cached_read_of_a_closed_table_is_busy(void **state)
{
	char key[64];
	(void)state;
	fill();
	restart();
	for (unsigned i = 0; i < 20000; i += 100) {
		struct buffer *row;
		snprintf(key, sizeof(key), "a%08u", i);
		enum status status = engine_get_cached(engine, ENGINE_SPACE_KEYS, bytes_text(key), &row);
		if (status == STATUS_BUSY)
			status = engine_get(engine, ENGINE_SPACE_KEYS, bytes_text(key), &row);
		assert_int_equal(status, STATUS_OK);
		assert_int_equal(row->size, VALUE_SIZE);
		buffer_unref(row);
	}
}

static void removal_returns_its_descriptors(void **state)
{
	unsigned before = 0, after = 0;
	uint64_t left;
	(void)state;
	fill();
	engine_close(engine);
	assert_int_equal(disk_list("/proc/self/fd", count_name, &before), STATUS_OK);
	assert_int_equal(engine_remove(shared, 1), STATUS_OK);
	assert_int_equal(engine_leftovers(shared, 1, &left), STATUS_OK);
	assert_int_equal(left, 0);
	assert_int_equal(disk_list("/proc/self/fd", count_name, &after), STATUS_OK);
	assert_int_equal(after, before);
	assert_int_equal(engine_open(shared, 1, true, &engine), STATUS_OK);
}

enum { SORTED_ROWS = 1000 };

/* Several tables in one level, and none of their blocks in memory. */
static void write_sorted_tables(void)
{
	write_rows("a/", 0, SORTED_ROWS, 1, VALUE_SIZE);
	flush();
	write_rows("a/", 0, SORTED_ROWS, 1, VALUE_SIZE);
	flush();
	rocksdb_compact_range(engine->db, NULL, 0, NULL, 0);
	restart();
}

static void a_cached_scan_does_not_end_at_a_cold_table(void **state)
{
	(void)state;
	write_sorted_tables();
	for (unsigned i = 0; i < SORTED_ROWS - 100; i++) {
		char after[64], key[64];
		struct buffer *row;
		snprintf(after, sizeof(after), "a/%08u", i);
		snprintf(key, sizeof(key), "a/%08u", i + 1);
		assert_int_equal(engine_get(engine, ENGINE_SPACE_KEYS, bytes_text(key), &row), STATUS_OK);
		buffer_unref(row);
		assert_int_not_equal(scan("a/", after, true, STATUS_BUSY), 0);
	}
}

/* Reads like the gateway. Returns true if the read needed no pool thread. */
static bool look_up(unsigned number)
{
	char key[64];
	struct buffer *row;
	snprintf(key, sizeof(key), "a%08u", number);
	const enum status first = engine_lookup(engine, bytes_text(key), false, &row);
	assert_int_equal(first == STATUS_BUSY ? engine_lookup(engine, bytes_text(key), true, &row) : first, STATUS_OK);
	assert_int_equal(row->size, VALUE_SIZE);
	buffer_unref(row);
	return first == STATUS_OK;
}

static void lookups_bypass_the_block_cache_while_they_miss(void **state)
{
	enum { ROWS = 4000, STRIDE = 8, HOT_ROWS = 100, BLOCK_SIZE = 6 << 10 };
	unsigned hits = 0;
	(void)state;
	write_rows("a", 0, ROWS, 1, VALUE_SIZE);
	restart();
	for (unsigned i = 0; i < ROWS; i += STRIDE)
		assert_false(look_up(i));
	assert_in_range(rocksdb_cache_get_usage(shared->cache), 0, ROWS / STRIDE / 2 * BLOCK_SIZE);
	assert_true(look_up(ROWS - STRIDE)); /* From the row cache. */
	/* Then the load moves to a few blocks. Without the row cache, only the block cache can serve it. */
	for (unsigned round = 0; round < 20; round++) {
		engine_rows_forget(engine);
		hits = 0;
		for (unsigned i = 0; i < HOT_ROWS; i++)
			hits += look_up(ROWS - 1 - i);
	}
	assert_int_equal(hits, HOT_ROWS);
}

static void damage_start_of_a_middle_table(void)
{
	const rocksdb_livefiles_t *tables = rocksdb_livefiles(engine->db);
	char path[ENGINE_PATH_MAX];
	assert_true(rocksdb_livefiles_count(tables) > 4);
	engine_path(shared, 1, rocksdb_livefiles_name(tables, 2), path);
	rocksdb_livefiles_destroy(tables);
	const int fd = open(path, O_WRONLY);
	assert_int_equal(pwrite(fd, "damage", 6, 100), 6);
	close(fd);
}

/* The filter, the index and the data block are each missing once. An older table has another value. */
static void a_lookup_reads_the_page_cache_and_never_waits(void **state)
{
	enum { BLOCKS = 3 };
	const size_t capacity = rocksdb_cache_get_capacity(shared->cache);
	(void)state;
	write_rows("a", 0, 100, 1, VALUE_SIZE / 2);
	flush();
	write_rows("a", 0, 100, 1, VALUE_SIZE);
	restart();
	for (unsigned cached = 0; cached <= BLOCKS; cached++) {
		rocksdb_cache_set_capacity(shared->cache, 0);
		rocksdb_cache_set_capacity(shared->cache, capacity);
		cached_reads = cached;
		assert_int_equal(look_up(cached), cached == BLOCKS);
		assert_int_equal(cached_reads, 0);
		assert_int_equal(engine_health(engine), STATUS_OK);
	}
}

static void expect_no_probe(void)
{
	assert_false(page_cache_only_begin());
}

static void a_lookup_opens_no_table_on_the_loop(void **state)
{
	enum { ROWS = 8000, STRIDE = 200 }; /* More tables than RocksDB opens at the start. */
	unsigned deferred = 0;
	(void)state;
	for (unsigned i = 0; i < ROWS; i += STRIDE) {
		write_rows("a", i, i + 2, 1, VALUE_SIZE);
		flush();
	}
	restart();
	cached_reads = ROWS;
	during_read = expect_no_probe;
	for (unsigned i = 0; i < ROWS; i += STRIDE)
		deferred += !look_up(i);
	for (unsigned i = 1; i < ROWS; i += STRIDE)
		assert_true(look_up(i));
	cached_reads = 0;
	assert_true(deferred > 0 && !during_read);
}

static void long_keys_share_blocks(void **state)
{
	enum { CHUNKS = 1000 };
	static const char label[] = "# data blocks=";
	struct engine_batch *batch = engine_batch_new();
	uint8_t key[LARGE_KEY_SIZE];
	(void)state;
	for (uint32_t i = 0; i < CHUNKS; i++)
		engine_batch_put(batch, ENGINE_SPACE_KEYS,
			large_key_encode(&(struct large_key){ bytes_text("a"), LARGE_ROW_CHUNK, 1, i }, key),
			bytes_text("blob address"));
	assert_int_equal(engine_apply(engine, batch, 1, 1), STATUS_OK);
	engine_batch_free(batch);
	flush();
	char *properties = rocksdb_property_value(engine->db, "rocksdb.aggregated-table-properties");
	assert_memory_equal(properties, label, strlen(label));
	assert_in_range(strtoul(properties + strlen(label), NULL, 10), 1, CHUNKS / 10);
	rocksdb_free(properties);
}

static void a_scan_reports_a_damaged_first_block(void **state)
{
	(void)state;
	write_sorted_tables();
	damage_start_of_a_middle_table();
	(void)scan("a/", "", false, STATUS_CORRUPT);
}

static void a_snapshot_reports_a_damaged_first_block(void **state)
{
	(void)state;
	struct engine_snapshot *snapshot;
	struct buffer *chunk;
	enum status status;
	write_sorted_tables();
	damage_start_of_a_middle_table();
	assert_int_equal(engine_snapshot_open(engine, &snapshot), STATUS_OK);
	while ((status = engine_snapshot_next(snapshot, 64 << 10, &chunk)) == STATUS_OK)
		buffer_unref(chunk);
	engine_snapshot_close(snapshot);
	assert_int_equal(status, STATUS_CORRUPT);
}

static void verification_reports_a_damaged_first_block(void **state)
{
	(void)state;
	write_sorted_tables();
	damage_start_of_a_middle_table();
	assert_int_equal(scrub_all(engine), STATUS_CORRUPT);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_scan_stays_within_its_prefix, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_cached_scan_gives_up, set_up, tear_down),
		cmocka_unit_test_prestate_setup_teardown(
			lookups_bypass_the_block_cache_while_they_miss, set_up, tear_down, &small_cache),
		cmocka_unit_test_setup_teardown(a_cached_scan_does_not_end_at_a_cold_table, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_lookup_reads_the_page_cache_and_never_waits, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_lookup_opens_no_table_on_the_loop, set_up, tear_down),
		cmocka_unit_test_setup_teardown(long_keys_share_blocks, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_scan_reports_a_damaged_first_block, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_snapshot_reports_a_damaged_first_block, set_up, tear_down),
		cmocka_unit_test_setup_teardown(verification_reports_a_damaged_first_block, set_up, tear_down),
		cmocka_unit_test_setup_teardown(erasure_does_not_rewrite_inserts, set_up, tear_down),
		cmocka_unit_test_setup_teardown(erasure_rewrites_only_around_an_obsolete_value, set_up, tear_down),
		cmocka_unit_test_setup_teardown(erasure_frees_separate_ranges, set_up, tear_down),
		cmocka_unit_test_setup_teardown(reclaiming_is_due_after_many_deletions, set_up, tear_down),
		cmocka_unit_test_setup_teardown(tables_stay_open_within_the_pool, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_cached_read_of_a_closed_table_is_busy, set_up, tear_down),
		cmocka_unit_test_setup_teardown(an_engine_works_with_more_tables_than_descriptors, set_up, tear_down),
		cmocka_unit_test_setup_teardown(removal_returns_its_descriptors, set_up, tear_down),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
