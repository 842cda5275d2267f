/* The writer thread against a model: reads, scans, flushes, bulk batches and closes race with batches in transit. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/prng.h"
#include "storage/engine/engine_internal.h"
#include "storage/engine/engine_writer.h"

/* A dozen rows fill a batch, and none stays in the small cache once RocksDB has it. */
enum { KEYS = 48, VALUE_SIZE = 40 << 10, CACHE_SIZE = 1 << 20, ROWS_PER_APPLY = 4, APPLIES = 400, ID = 1 };

static char dir[] = "/tmp/domicile-writer-XXXXXX";
static struct engine_shared *shared;
static struct engine *engine;
static struct prng prng;
static uint64_t applied;
static uint64_t states[APPLIES + 1][KEYS]; /* Each key's stamp after each index; 0 if it is absent. */

static int setup(void **state)
{
	(void)state;
	prng_seed(&prng, 1);
	assert_non_null(mkdtemp(dir));
	assert_int_equal(engine_shared_open(&(struct engine_options){ .dir = dir, .cache_size = CACHE_SIZE }, &shared),
		STATUS_OK);
	assert_int_equal(engine_writer_start(shared), STATUS_OK);
	return (int)engine_open(shared, ID, true, &engine);
}

static int teardown(void **state)
{
	(void)state;
	engine_close(engine);
	assert_int_equal(engine_remove(shared, ID), STATUS_OK);
	assert_int_equal(rmdir(shared->dir), 0);
	engine_shared_close(shared);
	return rmdir(dir);
}

static void apply_next(bool bulk)
{
	static const uint8_t padding[VALUE_SIZE];
	struct engine_batch *batch = engine_batch_new();

	assert_non_null(batch);
	if (bulk)
		engine_batch_bulk(batch);
	applied++;
	memcpy(states[applied], states[applied - 1], sizeof(states[0]));
	for (unsigned i = 0; i < ROWS_PER_APPLY; i++) {
		const uint8_t key = (uint8_t)prng_below(&prng, KEYS);
		const uint64_t stamp = states[applied][key] = prng_below(&prng, 8) == 0 ? 0 : prng_next(&prng) | 1;

		if (stamp == 0)
			engine_batch_delete(batch, ENGINE_SPACE_KEYS, bytes_of(&key, 1));
		else
			engine_batch_put_two(batch, ENGINE_SPACE_KEYS, bytes_of(&key, 1),
				bytes_of(&stamp, sizeof(stamp)), bytes_of(padding, sizeof(padding)));
	}
	assert_int_equal(engine_apply(engine, batch, applied, 1), STATUS_OK);
	engine_batch_free(batch);
}

static void check_gets(void)
{
	for (unsigned i = 0; i < KEYS; i++) {
		const uint8_t key = (uint8_t)i;
		struct buffer *row = NULL;

		assert_int_equal(engine_get(engine, ENGINE_SPACE_KEYS, bytes_of(&key, 1), &row),
			states[applied][key] == 0 ? STATUS_NOT_FOUND : STATUS_OK);
		if (row != NULL)
			assert_memory_equal(row->data, &states[applied][key], sizeof(uint64_t));
		buffer_unref(row);
	}
}

static void check_scan(void)
{
	uint64_t found[KEYS] = { 0 };
	struct engine_iter *iter;
	struct bytes key, value;

	assert_int_equal(
		engine_iter_open(engine, ENGINE_SPACE_KEYS, bytes_of(NULL, 0), bytes_of(NULL, 0), &iter), STATUS_OK);
	while (engine_iter_next(iter, &key, &value) == STATUS_OK)
		memcpy(&found[*(const uint8_t *)key.data], value.data, sizeof(uint64_t));
	engine_iter_close(iter);
	assert_memory_equal(found, states[applied], sizeof(found));
}

/* The flush takes whatever the thread has written by then. That must be the state at exactly one index. */
static void flush_and_reopen(void)
{
	uint64_t flushed, term;

	assert_int_equal(engine_flush_begin(engine), STATUS_OK);
	for (unsigned i = 0; i < 6; i++)
		apply_next(false);
	assert_int_equal(engine_flush_end(engine, engine_flush_run(engine), &flushed), STATUS_OK);
	for (unsigned i = 0; i < 4; i++)
		apply_next(false);
	engine_close(engine);
	assert_int_equal(engine_open(shared, ID, false, &engine), STATUS_OK);
	engine_applied(engine, &applied, &term);
	assert_true(applied >= flushed);
}

static void test_rows_in_transit_match_a_model(void **state)
{
	(void)state;
	for (unsigned step = 1; applied + 11 <= APPLIES; step++) {
		apply_next(step % 23 == 0);
		if (step % 13 == 0)
			check_scan();
		if (step % 101 == 0)
			flush_and_reopen();
		check_gets();
	}
}

/* Nobody calls the engine again, so only the thread can advance what RocksDB has. The alarm ends a hang. */
static void test_the_thread_writes_a_full_batch(void **state)
{
	bool written = false;

	(void)state;
	for (unsigned i = 0; i < 8; i++)
		apply_next(false);
	alarm(60);
	while (!written) {
		usleep(1000);
		pthread_mutex_lock(&shared->rows.lock);
		written = engine->handed_over > 0;
		pthread_mutex_unlock(&shared->rows.lock);
	}
	alarm(0);
	check_gets();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_the_thread_writes_a_full_batch),
		cmocka_unit_test(test_rows_in_transit_match_a_model),
	};

	return cmocka_run_group_tests(tests, setup, teardown);
}
