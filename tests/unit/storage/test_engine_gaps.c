/* Scans that skip known runs of tombstones: their cost, counted in entries, and their rows, compared with a model. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/prng.h"
#include "storage/engine/engine_internal.h"

enum { KEYS = 40000, KEY_SIZE = 16, NONE = -1, STEP = 20 };

static char dir[64];
static struct engine_shared *shared;
static struct engine *engine;
static struct prng prng;
static bool live[KEYS];
static uint64_t tombstones; /* That iterators have stepped over. */

/* NOLINTBEGIN(clang-diagnostic-reserved-identifier): the linker chooses the names. */
uint64_t __real_rocksdb_perfcontext_metric(rocksdb_perfcontext_t *context, int metric);
uint64_t __wrap_rocksdb_perfcontext_metric(rocksdb_perfcontext_t *context, int metric);
uint64_t __wrap_rocksdb_perfcontext_metric(rocksdb_perfcontext_t *context, int metric)
{
	const uint64_t count = __real_rocksdb_perfcontext_metric(context, metric);

	tombstones += metric == rocksdb_internal_delete_skipped_count ? count : 0;
	return count;
}
/* NOLINTEND(clang-diagnostic-reserved-identifier) */

static int set_up(void **state)
{
	(void)state;
	snprintf(dir, sizeof(dir), "/tmp/domicile-gaps-XXXXXX");
	assert_non_null(mkdtemp(dir));
	assert_int_equal(engine_shared_open(&(struct engine_options){ .dir = dir }, &shared), STATUS_OK);
	rocksdb_options_set_target_file_size_base(shared->options, 4 << 10); /* Windows then span many tables. */
	rocksdb_options_set_disable_auto_compactions(shared->options, 1);
	assert_int_equal(engine_open(shared, 1, true, &engine), STATUS_OK);
	prng_seed(&prng, 1);
	memset(live, 0, sizeof(live));
	tombstones = 0;
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	engine_close(engine);
	assert_int_equal(engine_remove(shared, 1), STATUS_OK);
	assert_int_equal(rmdir(shared->dir), 0);
	engine_shared_close(shared);
	return rmdir(dir);
}

/* Each odd key is the immediate successor of the one before it, so no bound can be off by one unnoticed. */
static struct bytes key_of(int number, char key[KEY_SIZE])
{
	return bytes_of(key, (size_t)snprintf(key, KEY_SIZE, "q/%06d", number / 2) + (size_t)number % 2);
}

static void write_keys(int first, int count, bool put, bool bulk)
{
	struct engine_batch *batch = engine_batch_new();
	char key[KEY_SIZE];

	if (bulk)
		engine_batch_bulk(batch);
	for (int i = first; i < first + count; i++) {
		if (put)
			engine_batch_put(batch, ENGINE_SPACE_KEYS, key_of(i, key), bytes_text("value"));
		else
			engine_batch_delete(batch, ENGINE_SPACE_KEYS, key_of(i, key));
		live[i] = put;
	}
	assert_int_equal(engine_apply(engine, batch, engine->applied_index + 1, 1), STATUS_OK);
	engine_batch_free(batch);
}

static void flush(void)
{
	uint64_t flushed;

	assert_int_equal(engine_flush(engine, &flushed), STATUS_OK);
}

/* An iterator over the keys from `first` to before `end`, with the rows that it must return. */
struct scan {
	struct engine_iter *iter;
	int first, end, direction;
	int at;		  /* The next key that it may return. */
	const bool *rows; /* As of its open. */
};

static struct scan scan_open(int first, int end, bool reverse, bool cached)
{
	struct scan scan = { NULL, first, end, reverse ? -1 : 1, reverse ? end - 1 : first, live };
	char from[KEY_SIZE], before[KEY_SIZE];

	assert_int_equal((cached ? engine_iter_open_cached : engine_iter_open)(
				 engine, ENGINE_SPACE_KEYS, bytes_text("q/"), bytes_of(NULL, 0), &scan.iter),
		STATUS_OK);
	if (reverse || first > 0 || end < KEYS)
		assert_int_equal(
			engine_iter_range(scan.iter, key_of(first, from), key_of(end, before), reverse), STATUS_OK);
	engine_iter_skip_gaps(scan.iter);
	return scan;
}

static int expected_key(const struct scan *scan)
{
	for (int i = scan->at; i >= scan->first && i < scan->end; i += scan->direction)
		if (scan->rows[i])
			return i;
	return NONE;
}

static enum status scan_check_next(struct scan *scan)
{
	struct bytes key, value;
	char text[KEY_SIZE];
	const enum status status = engine_iter_next(scan->iter, &key, &value);
	const int expected = expected_key(scan);

	if (status == STATUS_BUSY)
		return status;
	assert_int_equal(status, expected == NONE ? STATUS_END : STATUS_OK);
	if (status == STATUS_OK) {
		assert_true(bytes_equal(key, key_of(expected, text)));
		scan->at = expected + scan->direction;
	}
	return status;
}

/* Like a page of one row, it also looks whether another follows. */
static enum status read_first(bool reverse, bool cached)
{
	struct scan scan = scan_open(0, KEYS, reverse, cached);
	enum status status = scan_check_next(&scan);

	if (status == STATUS_OK)
		status = scan_check_next(&scan);
	engine_iter_close(scan.iter);
	return status;
}

/* Each round appends keys, removes all but `length` of them, and reads from one end. */
static void run_queue(bool descending, bool reverse, int length, int rounds)
{
	for (int round = 0; round < rounds; round++) {
		const int head = round * STEP;

		write_keys(descending ? KEYS - head - STEP - length : head + length, STEP, true, false);
		write_keys(descending ? KEYS - head - STEP : head, STEP, false, false);
		if (round % 100 == 50)
			flush();
		read_first(reverse, false);
	}
}

static void a_queue_steps_over_each_tombstone_a_few_times(void **state)
{
	enum { ROUNDS = 200 };

	for (unsigned shape = 0; shape < 12; shape++) {
		run_queue(shape & 1, shape & 2, (int[]){ 0, 1, 50 }[shape / 4], ROUNDS);
		/* Without gaps it would be ROUNDS / 2 times. */
		assert_in_range(tombstones, shape / 4 < 2 ? ROUNDS * STEP / 2 : 0, 5 * ROUNDS * STEP);
		assert_int_equal(tear_down(state), 0);
		set_up(state);
	}
}

static void a_stack_steps_over_each_tombstone_a_few_times(void **state)
{
	enum { ROUNDS = 200 };

	(void)state;
	write_keys(0, 1, true, false);
	for (int round = 0; round < ROUNDS; round++) {
		write_keys(1 + round * STEP, STEP, true, false);
		write_keys(1 + round * STEP, STEP - 1, false, false);
		read_first(true, false);
		write_keys((round + 1) * STEP, 1, false, false);
	}
	assert_in_range(tombstones, ROUNDS * STEP / 2, 5 * ROUNDS * STEP);
}

static void the_loop_uses_what_a_pool_thread_found_beside_writes(void **state)
{
	static bool before[KEYS];

	(void)state;
	write_keys(0, KEYS / 2, false, false);
	for (unsigned reverse = 0; reverse < 2; reverse++) {
		key_gaps_clear(&engine->ahead.gaps);
		assert_int_equal(read_first(reverse, true), STATUS_BUSY);
		struct scan scan = scan_open(0, KEYS, reverse, false);

		scan.rows = before;
		write_keys(KEYS / 2, 1, true, false);
		assert_int_equal(scan_check_next(&scan), STATUS_END);
		engine_iter_close(scan.iter);
		tombstones = 0;
		assert_int_equal(read_first(reverse, true), STATUS_END);
		assert_in_range(tombstones, 0, 1); /* A seek may land on a window's bound. */
		write_keys(KEYS / 2, 1, false, false);
	}
}

static void an_older_iterator_skips_no_newer_gap(void **state)
{
	struct engine_iter *iter;
	struct bytes key, value;

	(void)state;
	write_keys(0, 1000, true, false);
	assert_int_equal(
		engine_iter_open(engine, ENGINE_SPACE_KEYS, bytes_text("q/"), bytes_of(NULL, 0), &iter), STATUS_OK);
	write_keys(0, 1000, false, false);
	assert_int_equal(read_first(false, false), STATUS_END);
	engine_iter_skip_gaps(iter);
	assert_int_equal(engine_iter_next(iter, &key, &value), STATUS_OK);
	engine_iter_close(iter);
}

static void gaps_are_bounded_and_end_with_a_compaction(void **state)
{
	(void)state;
	write_keys(0, KEYS, false, false);
	for (int i = 0; i < KEYS; i += 2 * KEY_GAP_STEPS_MIN)
		write_keys(i, 1, true, false);
	struct scan scan = scan_open(0, KEYS, false, false);

	while (scan_check_next(&scan) == STATUS_OK)
		continue;
	engine_iter_close(scan.iter);
	assert_int_equal(engine->ahead.gaps.known.count, KEY_GAPS_MAX);
	assert_int_equal(engine_compact_begin(engine), STATUS_OK);
	assert_int_equal(engine_compact_run(engine), STATUS_OK);
	engine_compact_end(engine);
	assert_int_equal(engine->ahead.gaps.known.count, 0);
}

enum { MODEL_KEYS = 2000, MODEL_SCANS = 3 };

static int below(int limit)
{
	return (int)prng_below(&prng, (uint64_t)limit);
}

/* Often next to a row, since that is where gaps begin and end. */
static int random_key(void)
{
	int key = below(MODEL_KEYS - 1);

	for (bool near = below(2); near && key < MODEL_KEYS - 2 && !live[key];)
		key++;
	return key > 0 ? key + below(3) - 1 : 0;
}

static void write_randomly(void)
{
	const int first = random_key();
	const bool put = below(3) > 0;

	write_keys(first, put ? 1 : 1 + below(MODEL_KEYS - first) / 2, put, below(4) == 0);
	if (below(40) == 0)
		flush();
	if (below(200) == 0) { /* The snapshot keeps the tombstones, in tables of the last level. */
		const rocksdb_snapshot_t *snapshot = rocksdb_create_snapshot(engine->db);

		write_keys(MODEL_KEYS / 4, MODEL_KEYS / 2, false, true);
		rocksdb_compact_range(engine->db, NULL, 0, NULL, 0);
		rocksdb_release_snapshot(engine->db, snapshot);
	}
}

static void advance_randomly(struct scan *scan, bool rows[MODEL_KEYS])
{
	char key[KEY_SIZE];

	if (scan->iter == NULL) {
		const int first = below(2) ? random_key() : 0;

		*scan = scan_open(first, below(2) ? random_key() : MODEL_KEYS, below(2), below(2));
		scan->rows = memcpy(rows, live, MODEL_KEYS);
	} else if (below(6) == 0) {
		const int to = random_key();

		engine_iter_skip_to(scan->iter, key_of(to, key));
		scan->at = scan->direction > 0 ? (to > scan->first ? to : scan->first)
					       : (to < scan->end ? to : scan->end - 1);
	} else if (scan_check_next(scan) != STATUS_OK) {
		engine_iter_close(scan->iter);
		scan->iter = NULL;
	}
}

static void scans_equal_the_model_whatever_is_written_meanwhile(void **state)
{
	static bool rows[MODEL_SCANS][MODEL_KEYS];
	struct scan scans[MODEL_SCANS] = { 0 };
	unsigned with_gaps = 0;

	(void)state;
	for (unsigned step = 0; step < 20000; step++) {
		const int which = below(MODEL_SCANS);

		if (below(12) == 0)
			write_randomly();
		advance_randomly(&scans[which], rows[which]);
		with_gaps += engine->ahead.gaps.known.count > 1;
	}
	for (unsigned i = 0; i < MODEL_SCANS; i++)
		engine_iter_close(scans[i].iter);
	assert_true(with_gaps > 10000);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_queue_steps_over_each_tombstone_a_few_times, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_stack_steps_over_each_tombstone_a_few_times, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			the_loop_uses_what_a_pool_thread_found_beside_writes, set_up, tear_down),
		cmocka_unit_test_setup_teardown(an_older_iterator_skips_no_newer_gap, set_up, tear_down),
		cmocka_unit_test_setup_teardown(gaps_are_bounded_and_end_with_a_compaction, set_up, tear_down),
		cmocka_unit_test_setup_teardown(scans_equal_the_model_whatever_is_written_meanwhile, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
