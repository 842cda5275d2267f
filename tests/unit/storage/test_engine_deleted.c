/* The compaction of an erasure on demand: what it reads and writes, and that no file keeps a deleted key or value.
 * Tables and levels are a 64th of their real size. */
#define _GNU_SOURCE /* memmem, nftw */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/feed_key.h"
#include "base/large_key.h"
#include "base/prng.h"
#include "storage/engine/engine_deletions.h"
#include "storage/engine/engine_internal.h"
#include "storage/engine/engine_tables.h"

#define CANARY	"q7Zk2xV9mRw4TfLb8sYc"
#define SUBJECT "00002000-" CANARY

enum { SCALE = 64, TABLE_SIZE = (16 << 20) / SCALE, VALUE_SIZE = 1000, SMALL = 4500, LARGE = 45000 /* Rows. */ };

static char dir[64];
static struct engine_shared *shared;
static struct engine *engine;
static struct engine_batch *batch;
static struct prng prng;

static int set_up(void **state)
{
	(void)state;
	snprintf(dir, sizeof(dir), "/tmp/domicile-deleted-XXXXXX");
	assert_non_null(mkdtemp(dir));
	assert_int_equal(engine_shared_open(&(struct engine_options){ .dir = dir }, &shared), STATUS_OK);
	prng_seed(&prng, 1);
	rocksdb_options_set_target_file_size_base(shared->options, TABLE_SIZE);
	rocksdb_options_set_max_bytes_for_level_base(shared->options, UINT64_C(8) * TABLE_SIZE);
	rocksdb_options_set_disable_auto_compactions(shared->options, 1);
	assert_int_equal(engine_open(shared, 1, true, &engine), STATUS_OK);
	batch = engine_batch_new();
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	engine_batch_free(batch);
	engine_close(engine);
	assert_int_equal(engine_remove(shared, 1), STATUS_OK);
	assert_int_equal(rmdir(shared->dir), 0);
	engine_shared_close(shared);
	return rmdir(dir);
}

/* The value does not compress. A NULL `text` deletes the row, and any other is in the middle of the value. */
static void write_row(enum engine_space space, struct bytes key, const char *text)
{
	uint64_t value[VALUE_SIZE / sizeof(uint64_t)];

	if (!text) {
		engine_batch_delete(batch, space, key);
		return;
	}
	for (size_t i = 0; i < sizeof(value) / sizeof(*value); i++)
		value[i] = prng_next(&prng);
	snprintf((char *)value + VALUE_SIZE / 2, VALUE_SIZE / 2, "%s", text);
	engine_batch_put(batch, space, key, bytes_of(value, sizeof(value)));
}

static void write_key(const char *key, const char *text)
{
	write_row(ENGINE_SPACE_KEYS, bytes_text(key), text);
}

static void write_range(unsigned first, unsigned end, unsigned step, const char *text)
{
	char key[16];

	for (unsigned i = first; i < end; i += step) {
		snprintf(key, sizeof(key), "%08u", i);
		write_key(key, text);
	}
}

static void write_subject(const char *text)
{
	char key[64];

	for (unsigned i = 0; i < 10; i++) {
		snprintf(key, sizeof(key), SUBJECT "/%u", i);
		write_key(key, text);
	}
}

/* Like a replica, it also overwrites a session record. */
static void apply(void)
{
	engine_batch_put(batch, ENGINE_SPACE_SESSIONS, bytes_text("client"), bytes_text("result"));
	assert_int_equal(engine_apply(engine, batch, engine->applied_index + 1, 1), STATUS_OK);
}

static void flush(void)
{
	uint64_t flushed;

	apply();
	assert_int_equal(engine_flush(engine, &flushed), STATUS_OK);
}

static void flush_to(int level)
{
	char *message = NULL;

	flush();
	const rocksdb_livefiles_t *live = rocksdb_livefiles(engine->db);
	const char *name = rocksdb_livefiles_name(live, 0);
	const struct table_job job = { .names = &name, .name_count = 1, .level = level, .table_size = TABLE_SIZE };

	assert_int_equal(rocksdb_livefiles_level(live, 0), 0);
	assert_true(engine_tables_compact(engine->db, &job, &message));
	rocksdb_livefiles_destroy(live);
}

static unsigned tables_above(int level)
{
	const rocksdb_livefiles_t *live = rocksdb_livefiles(engine->db);
	unsigned count = 0;

	for (int i = 0; i < rocksdb_livefiles_count(live); i++)
		count += rocksdb_livefiles_level(live, i) > 0 && rocksdb_livefiles_level(live, i) < level;
	rocksdb_livefiles_destroy(live);
	return count;
}

/* Full levels, each with a version of the subject and with overwritten values all over. */
static void fill(unsigned rows)
{
	write_range(0, rows, 1, "");
	write_subject(CANARY);
	flush_to(6);
	if (rows == LARGE) {
		write_range(0, rows, 10, "");
		write_subject(CANARY);
		flush_to(5);
	}
	write_range(1, rows, rows / 1500, "");
	write_subject(CANARY);
	flush_to(rows == LARGE ? 4 : 5);
	for (unsigned i = 0; i < 3; i++) {
		write_range(2 + i, rows, rows / 100, "");
		write_subject(CANARY);
		flush();
	}
}

static const char *needle;

static int file_has_needle(const char *path, const struct stat *info, int type, struct FTW *walk)
{
	(void)walk;
	FILE *file = type == FTW_F ? fopen(path, "rb") : NULL;
	if (!file)
		return 0;
	char *data = test_malloc((size_t)info->st_size + 1);
	const bool found = memmem(data, fread(data, 1, (size_t)info->st_size, file), needle, strlen(needle)) != NULL;
	test_free(data);
	fclose(file);
	return found;
}

static bool on_disk(const char *text)
{
	needle = text;
	const int found = nftw(dir, file_has_needle, 8, 0);

	assert_in_range(found, 0, 1);
	return found == 1;
}

static uint64_t bytes_read_and_written(void)
{
	char text[512] = { 0 };
	FILE *file = fopen("/proc/self/io", "r");

	assert_non_null(file);
	assert_true(fread(text, 1, sizeof(text) - 1, file) > 0);
	fclose(file);
	return strtoull(strstr(text, "rchar:") + 6, NULL, 10) + strtoull(strstr(text, "wchar:") + 6, NULL, 10);
}

static enum status compact(enum status (*run)(struct engine *))
{
	assert_int_equal(engine_compact_begin(engine), STATUS_OK);
	const enum status status = run(engine);

	engine_compact_end(engine);
	return status;
}

/* Returns the bytes that it read and wrote. */
static uint64_t erase(void)
{
	uint64_t before, after;

	apply();
	assert_true(on_disk(CANARY));
	assert_int_equal(engine_digest(engine, &before), STATUS_OK);
	uint64_t bytes = bytes_read_and_written();

	assert_int_equal(compact(engine_compact_deleted_run), STATUS_OK);
	bytes = bytes_read_and_written() - bytes;
	assert_false(on_disk(CANARY));
	assert_int_equal(engine_digest(engine, &after), STATUS_OK);
	assert_int_equal(after, before);
	return bytes;
}

/* The initial state is the number of rows. */
static void the_cost_does_not_follow_the_size(void **state)
{
	fill(*(const unsigned *)*state);
	assert_true(engine_compact_deleted_is_cheaper(engine));
	write_subject(NULL);
	assert_in_range(erase(), TABLE_SIZE, 250 * 1000 * 1000 / SCALE);
}

static void a_deletion_that_has_left_level_0_costs_little_more(void **state)
{
	(void)state;
	fill(LARGE);
	write_subject(NULL);
	flush_to(4);
	assert_in_range(erase(), TABLE_SIZE, 250 * 1000 * 1000 / SCALE);
}

/* The engine has 1.1 MB, in tables of 256 KiB or, if small, of 35 kB. */
static void small_tables_make_an_erasure_cheaper(void **state)
{
	uint64_t bytes[2];

	(void)state;
	write_range(0, SMALL / 4, 1, "");
	for (unsigned small = 0; small < 2; small++) {
		if (small)
			engine_use_small_tables(engine);
		write_range(0, SMALL / 4, 1, "");
		write_key("00000500-" CANARY, CANARY);
		flush();
		assert_int_equal(compact(engine_compact_run), STATUS_OK);
		write_key("00000500-" CANARY, NULL);
		bytes[small] = erase();
	}
	assert_in_range(bytes[1], 1, bytes[0] / 2);
}

static void overwritten_values_wait_for_a_full_compaction(void **state)
{
	(void)state;
	write_key("00004000-other", "old-value-Hn5");
	fill(SMALL);
	write_key("00004000-other", "");
	write_subject(NULL);
	erase();
	assert_true(on_disk("old-value-Hn5"));
	assert_int_equal(compact(engine_compact_run), STATUS_OK);
	assert_false(on_disk("old-value-Hn5"));
}

/* Each is in a place of its own, and the only row with the canary. */
static void rows_that_repeat_a_key_or_value_go(void **state)
{
	uint8_t chunk[LARGE_KEY_SIZE], queued[FEED_KEY_MAX];
	const struct bytes owner = bytes_text("00001000-" CANARY);
	const struct bytes feed_row =
		feed_key_encode(&(struct feed_key){ .feed = 1, .owner = bytes_text("k") }, queued);
	const struct {
		enum engine_space space;
		struct bytes key;
		const char *replacement;
	} rows[] = {
		{ ENGINE_SPACE_KEYS, large_key_encode(&(struct large_key){ owner, LARGE_ROW_CHUNK, 1, 0 }, chunk),
			NULL },
		{ ENGINE_SPACE_KEYS, feed_row, NULL },
		{ ENGINE_SPACE_KEYS, feed_row, "" },
		{ ENGINE_SPACE_ENDS, owner, NULL },
		{ ENGINE_SPACE_MARKS, bytes_text("txn/piece"), NULL },
	};

	(void)state;
	write_range(0, SMALL, 1, "");
	for (size_t i = 0; i < sizeof(rows) / sizeof(*rows); i++) {
		write_row(rows[i].space, rows[i].key, CANARY);
		flush_to(6);
		write_row(rows[i].space, rows[i].key, rows[i].replacement);
		erase();
	}
}

static void index_rows_go_in_any_order_of_deletion(void **state)
{
	static const char *const keys[] = { "5" CANARY, "1" CANARY, "9" CANARY };

	(void)state;
	write_range(0, SMALL, 1, "");
	for (size_t i = 0; i < sizeof(keys) / sizeof(*keys); i++) {
		write_row(ENGINE_SPACE_ENDS, bytes_text(keys[i]), "");
		flush_to(6);
	}
	for (size_t i = 0; i < sizeof(keys) / sizeof(*keys); i++) {
		write_row(ENGINE_SPACE_ENDS, bytes_text(keys[i]), NULL);
		flush();
	}
	erase();
}

/* The new value hides the tombstone, so only the engine's notes tell of the deletion. */
static void a_deleted_value_goes_when_its_key_is_back(void **state)
{
	(void)state;
	write_key("00001000-back", CANARY);
	write_range(0, SMALL, 1, "");
	flush_to(6);
	engine_batch_bulk(batch);
	write_key("00001000-back", NULL);
	apply();
	write_key("00001000-back", "");
	erase();
}

static void deletions_before_a_restart_go(void **state)
{
	(void)state;
	fill(SMALL);
	write_subject(NULL);
	flush();
	engine_close(engine);
	assert_int_equal(engine_open(shared, 1, false, &engine), STATUS_OK);
	assert_false(engine_compact_deleted_is_cheaper(engine));
	erase();
	assert_true(engine_compact_deleted_is_cheaper(engine));
}

static void deletions_are_remembered_until_they_are_gone(void **state)
{
	struct engine_snapshot *snapshot;

	(void)state;
	fill(SMALL);
	assert_int_equal(engine_snapshot_open(engine, &snapshot), STATUS_OK);
	write_subject(NULL);
	apply();
	assert_int_equal(compact(engine_compact_deleted_run), STATUS_BUSY);
	engine_snapshot_close(snapshot);
	erase();

	write_subject(CANARY);
	flush();
	assert_int_equal(engine_compact_begin(engine), STATUS_OK);
	assert_int_equal(engine_compact_deleted_run(engine), STATUS_OK);
	write_subject(NULL);
	apply();
	engine_compact_end(engine);
	erase();
}

/* CompactRange() stops at the last level that has a key of the range, and keeps a tombstone above a table that spans
 * it. */
static void a_tombstone_above_a_table_without_its_neighbours_goes(void **state)
{
	(void)state;
	write_range(0, 10, 1, "");
	flush_to(6);
	write_range(10, SMALL, 1, "");
	write_subject(CANARY);
	flush_to(5);
	write_subject(NULL);
	flush();
	assert_int_equal(compact(engine_compact_run), STATUS_OK);
	assert_false(on_disk(CANARY));
}

static void the_extra_level_is_merged_after_more_writes(void **state)
{
	(void)state;
	fill(SMALL);
	write_subject(NULL);
	erase();
	flush();
	assert_true(tables_above(5) > 0);
	write_range(0, SMALL, 4, "");
	flush();
	assert_true(engine_merge_due(engine));
	assert_int_equal(compact(engine_merge_run), STATUS_OK);
	assert_false(engine_merge_due(engine));
	assert_int_equal(tables_above(5), 0);
}

/* RocksDB compacts meanwhile. A row's text is its number and how often it was deleted. */
static void random_deletions_go_and_other_rows_stay(void **state)
{
	enum { ROUNDS = 12, DELETIONS_MAX = 3 * KEY_RANGES_MAX };
	static unsigned deletions[SMALL];
	char texts[DELETIONS_MAX][32], text[32], *message = NULL;
	uint64_t before, after;

	(void)state;
	rocksdb_set_options(engine->db, 2,
		(const char *[]){ "disable_auto_compactions", "level0_file_num_compaction_trigger" },
		(const char *[]){ "false", "2" }, &message);
	assert_null(message);
	for (unsigned round = 0; round < ROUNDS; round++) {
		for (unsigned i = 0; i < SMALL; i += round == 0 ? 1 : 1 + (unsigned)(prng_next(&prng) % 9)) {
			snprintf(text, sizeof(text), "<%u:%u>", i, deletions[i]);
			write_range(i, i + 1, 1, text);
			if (i % 200 == 0)
				flush();
		}
		const unsigned count = round % 6 == 5 ? DELETIONS_MAX : 1 + round % 3;

		for (unsigned i = 0; i < count; i++) {
			const unsigned row = (unsigned)(prng_next(&prng) % SMALL);

			snprintf(texts[i], sizeof(texts[i]), "<%u:%u>", row, deletions[row]++);
			write_range(row, row + 1, 1, NULL);
		}
		apply();
		assert_int_equal(engine_digest(engine, &before), STATUS_OK);
		enum status status = STATUS_BUSY;

		for (unsigned i = 0; i < 100 && status == STATUS_BUSY; i++) /* A running compaction keeps its inputs. */
			status = compact(engine_compact_deleted_run);
		assert_int_equal(status, STATUS_OK);
		for (unsigned i = 0; i < count; i += 1 + count / 10)
			assert_false(on_disk(texts[i]));
		assert_int_equal(engine_digest(engine, &after), STATUS_OK);
		assert_int_equal(after, before);
	}
}

static void ranges_cover_every_key_that_was_added(void **state)
{
	enum { KEYS = 300, KEY_SIZE = KEY_BOUND_MAX + 2 };
	static uint8_t keys[KEYS][KEY_SIZE];
	static const size_t sizes[] = { 1, 2, 4, KEY_BOUND_MAX - 1, KEY_BOUND_MAX, KEY_SIZE };
	struct bytes added[KEYS];
	struct key_ranges ranges = { 0 };

	(void)state;
	for (unsigned i = 0; i < KEYS; i++) {
		memset(keys[i], i % 2 == 0 ? 0 : UINT8_MAX, KEY_SIZE);
		keys[i][0] = 'k';
		for (unsigned at = 1; at < 4; at++)
			keys[i][at] = (uint8_t)(prng_next(&prng) % 5 - 2);
		added[i] = bytes_of(keys[i], sizes[prng_next(&prng) % (sizeof(sizes) / sizeof(*sizes))]);
		key_ranges_add_key(&ranges, added[i]);
		assert_in_range(ranges.count, 1, KEY_RANGES_MAX);
		for (unsigned key = 0; key <= i; key++) {
			unsigned covering = 0;

			for (const struct key_range *at = ranges.at; at < ranges.at + ranges.count; at++)
				covering += bytes_compare(key_bound_bytes(&at->first), added[key]) <= 0 &&
					    bytes_compare(added[key], key_bound_bytes(&at->end)) < 0;
			assert_int_equal(covering, 1);
		}
	}
}

int main(void)
{
	static unsigned small = SMALL, large = LARGE;
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_prestate_setup_teardown(the_cost_does_not_follow_the_size, set_up, tear_down, &small),
		cmocka_unit_test_prestate_setup_teardown(the_cost_does_not_follow_the_size, set_up, tear_down, &large),
		cmocka_unit_test_setup_teardown(a_deletion_that_has_left_level_0_costs_little_more, set_up, tear_down),
		cmocka_unit_test_setup_teardown(small_tables_make_an_erasure_cheaper, set_up, tear_down),
		cmocka_unit_test_setup_teardown(overwritten_values_wait_for_a_full_compaction, set_up, tear_down),
		cmocka_unit_test_setup_teardown(rows_that_repeat_a_key_or_value_go, set_up, tear_down),
		cmocka_unit_test_setup_teardown(index_rows_go_in_any_order_of_deletion, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_deleted_value_goes_when_its_key_is_back, set_up, tear_down),
		cmocka_unit_test_setup_teardown(deletions_before_a_restart_go, set_up, tear_down),
		cmocka_unit_test_setup_teardown(deletions_are_remembered_until_they_are_gone, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			a_tombstone_above_a_table_without_its_neighbours_goes, set_up, tear_down),
		cmocka_unit_test_setup_teardown(the_extra_level_is_merged_after_more_writes, set_up, tear_down),
		cmocka_unit_test_setup_teardown(random_deletions_go_and_other_rows_stay, set_up, tear_down),
		cmocka_unit_test(ranges_cover_every_key_that_was_added),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
