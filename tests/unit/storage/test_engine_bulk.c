/* Batches that bypass the row cache, feed rows that stay in it, the blob files of chunks, and closing an engine whose
 * compaction is queued. */
#define _GNU_SOURCE /* memmem */
#include <glob.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/large_key.h"
#include "base/prng.h"
#include "storage/engine/engine_feed.h"
#include "storage/engine/engine_internal.h"
#include "storage/engine/engine_pacer.h"
#include "tests/unit/storage/scrub_fixture.h"

enum { KEYS = 100, ID = 1, TEXT_SIZE = 32 };

static char dir[64];
static struct engine_shared *shared;
static struct engine *engine;
static struct engine_batch *batch;

static int setup(void **state)
{
	(void)state;
	snprintf(dir, sizeof(dir), "/tmp/domicile-bulk-XXXXXX");
	assert_non_null(mkdtemp(dir));
	assert_int_equal(engine_shared_open(&(struct engine_options){ .dir = dir }, &shared), STATUS_OK);
	assert_int_equal(engine_open(shared, ID, true, &engine), STATUS_OK);
	batch = engine_batch_new();
	return batch == NULL;
}

static int teardown(void **state)
{
	(void)state;
	engine_batch_free(batch);
	engine_close(engine);
	assert_int_equal(engine_remove(shared, ID), STATUS_OK);
	assert_int_equal(rmdir(shared->dir), 0);
	engine_shared_close(shared);
	return rmdir(dir);
}

static struct bytes text_of(char text[TEXT_SIZE], uint64_t number)
{
	snprintf(text, TEXT_SIZE, "%08llu", (unsigned long long)number);
	return bytes_text(text);
}

/* A value of 0 deletes the key. */
static void write_key(uint64_t key, uint64_t value)
{
	char name[TEXT_SIZE], text[TEXT_SIZE];

	text_of(text, value);
	if (value == 0)
		engine_batch_delete(batch, ENGINE_SPACE_KEYS, text_of(name, key));
	else
		engine_batch_put_two(
			batch, ENGINE_SPACE_KEYS, text_of(name, key), bytes_of(text, 3), bytes_text(text + 3));
}

static void check_keys(const uint64_t values[KEYS])
{
	char name[TEXT_SIZE], text[TEXT_SIZE];

	for (uint64_t key = 0; key < KEYS; key++) {
		struct buffer *row = NULL;

		assert_int_equal(engine_get(engine, ENGINE_SPACE_KEYS, text_of(name, key), &row),
			values[key] == 0 ? STATUS_NOT_FOUND : STATUS_OK);
		assert_true(row == NULL || bytes_equal(buffer_bytes(row), text_of(text, values[key])));
		buffer_unref(row);
	}
}

/* Every check caches every key, present or absent. */
static void test_mixed_batches_match_a_model(void **state)
{
	uint64_t values[KEYS] = { 0 }, index, term, flushed;
	struct prng prng;

	(void)state;
	prng_seed(&prng, 1);
	for (index = 1; index <= 200; index++) {
		const uint64_t count = prng_next(&prng) % KEYS + 1, bulk_from = prng_next(&prng) % (2 * count);

		for (uint64_t i = 0; i < count; i++) {
			const uint64_t key = prng_next(&prng) % KEYS;

			if (i >= bulk_from)
				engine_batch_bulk(batch);
			values[key] = prng_next(&prng) % 4 == 0 ? 0 : index * KEYS + i;
			write_key(key, values[key]);
		}
		assert_int_equal(engine_apply(engine, batch, index, 1), STATUS_OK);
		check_keys(values);
	}
	assert_int_equal(engine_flush(engine, &flushed), STATUS_OK);
	engine_close(engine);
	assert_int_equal(engine_open(shared, ID, false, &engine), STATUS_OK);
	engine_applied(engine, &index, &term);
	assert_int_equal(index, 200);
	check_keys(values);
}

/* A flush on a pool thread takes whatever the memtable has by then, which may be more than at its start. */
static void test_rows_are_durable_only_with_their_position(void **state)
{
	const uint64_t values[KEYS] = { 1, 2 };
	uint64_t index, term, flushed;

	(void)state;
	assert_int_equal(engine_flush_begin(engine), STATUS_OK);
	write_key(0, 1);
	assert_int_equal(engine_apply(engine, batch, 1, 1), STATUS_OK);
	engine_batch_bulk(batch);
	write_key(1, 2);
	assert_int_equal(engine_apply(engine, batch, 2, 3), STATUS_OK);
	assert_int_equal(engine_flush_end(engine, engine_flush_run(engine), &flushed), STATUS_OK);
	engine_batch_bulk(batch);
	write_key(2, 3);
	assert_int_equal(engine_apply(engine, batch, 3, 3), STATUS_OK);
	engine_close(engine);

	assert_int_equal(engine_open(shared, ID, false, &engine), STATUS_OK);
	engine_applied(engine, &index, &term);
	assert_int_equal(index, 2);
	assert_int_equal(term, 3);
	check_keys(values);
}

static void test_a_read_from_before_the_batch_is_not_cached(void **state)
{
	const uint64_t values[KEYS] = { 1 }, written = engine->ahead.written;
	char name[TEXT_SIZE];

	(void)state;
	engine_batch_bulk(batch);
	write_key(0, 1);
	assert_int_equal(engine_apply(engine, batch, 1, 1), STATUS_OK);
	rows_keep(&shared->rows, &engine->ahead, row_new(ENGINE_SPACE_KEYS, text_of(name, 0), NULL), written);
	check_keys(values);
}

static void test_bulk_rows_stay_out_of_the_cache(void **state)
{
	(void)state;
	engine_batch_bulk(batch);
	for (uint64_t key = 0; key < KEYS; key++) {
		write_key(key, 1);
	}
	assert_int_equal(engine_batch_size(batch), KEYS * (1 + 8 + 8));
	assert_int_equal(engine_apply(engine, batch, 1, 1), STATUS_OK);
	assert_int_equal(engine_hand_over(engine), STATUS_OK);
	assert_int_equal(shared->rows.size, 0);
	assert_int_equal(engine_size(engine), KEYS * (1 + 8 + 8));
}

/* A pool without threads stands for one that is busy with other engines. The alarm ends a close that hangs. */
static void test_close_does_not_wait_for_a_queued_compaction(void **state)
{
	uint64_t flushed, pending = 0;

	(void)state;
	rocksdb_env_set_background_threads(shared->env, 0);
	for (uint64_t index = 1; index <= 8; index++) {
		write_key(0, index);
		assert_int_equal(engine_apply(engine, batch, index, 1), STATUS_OK);
		assert_int_equal(engine_flush(engine, &flushed), STATUS_OK);
	}
	assert_int_equal(rocksdb_property_int(engine->db, "rocksdb.compaction-pending", &pending), 0);
	assert_int_equal(pending, 1);
	alarm(20);
	engine_close(engine);
	alarm(0);
	assert_int_equal(engine_open(shared, ID, false, &engine), STATUS_OK);
	check_keys((const uint64_t[KEYS]){ 8 });
}

/* --- blob files ---------------------------------------------------------------------------------- */

enum { CHUNK_SIZE = 64 << 10, FILE_CHUNKS = 40, NEEDLE_SIZE = 32 };

static struct bytes chunk_key(uint32_t index)
{
	static uint8_t key[LARGE_KEY_SIZE];

	return large_key_encode(&(struct large_key){ bytes_text("k"), LARGE_ROW_CHUNK, 1, index }, key);
}

/* Incompressible, so that it can be found in the files. */
static struct bytes chunk_value(uint32_t index)
{
	static uint64_t words[CHUNK_SIZE / sizeof(uint64_t)];
	struct prng prng;

	prng_seed(&prng, index);
	for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++)
		words[i] = prng_next(&prng);
	return bytes_of(words, sizeof(words));
}

static void apply_chunks(uint32_t first, uint32_t count, bool deletes)
{
	engine_batch_bulk(batch);
	for (uint32_t i = first; i < first + count; i++) {
		if (deletes)
			engine_batch_delete(batch, ENGINE_SPACE_KEYS, chunk_key(i));
		else
			engine_batch_put(batch, ENGINE_SPACE_KEYS, chunk_key(i), chunk_value(i));
	}
	assert_int_equal(engine_apply(engine, batch, engine->applied_index + 1, 1), STATUS_OK);
}

static void flush_chunks(uint32_t first, uint32_t count)
{
	uint64_t flushed;

	if (!engine_blobs_supported())
		skip();
	apply_chunks(first, count, false);
	assert_int_equal(engine_flush(engine, &flushed), STATUS_OK);
}

static void list_files(const char *pattern, glob_t *files)
{
	char path[ENGINE_PATH_MAX];

	engine_path(shared, ID, pattern, path);
	assert_int_equal(glob(path, 0, NULL, files), 0);
}

static bool is_on_disk(uint32_t index)
{
	static uint8_t data[4 * FILE_CHUNKS * CHUNK_SIZE];
	const struct bytes value = chunk_value(index);
	bool found = false;
	glob_t files;

	list_files("/*", &files);
	for (size_t i = 0; i < files.gl_pathc; i++) {
		FILE *file = fopen(files.gl_pathv[i], "re");

		if (file == NULL)
			continue;
		const size_t size = fread(data, 1, sizeof(data), file);
		assert_true(size < sizeof(data));
		found = found || memmem(data, size, value.data, NEEDLE_SIZE) != NULL;
		fclose(file);
	}
	globfree(&files);
	return found;
}

static void check_chunk(uint32_t index)
{
	struct buffer *row = NULL;

	assert_int_equal(engine_get(engine, ENGINE_SPACE_KEYS, chunk_key(index), &row), STATUS_OK);
	assert_true(bytes_equal(buffer_bytes(row), chunk_value(index)));
	buffer_unref(row);
}

static enum status compact(void)
{
	assert_int_equal(engine_compact_begin(engine), STATUS_OK);
	const enum status status = engine_compact_run(engine);
	engine_compact_end(engine);
	return status;
}

static void test_only_a_flush_of_many_chunks_writes_a_blob_file(void **state)
{
	struct buffer *row = NULL;

	(void)state;
	flush_chunks(0, 1);
	assert_int_equal(engine_blobs_size(engine), 0);
	flush_chunks(1, FILE_CHUNKS);
	const uint64_t size = engine_blobs_size(engine);
	assert_true(size > (uint64_t)FILE_CHUNKS * CHUNK_SIZE && engine_size(engine) > size);
	flush_chunks(FILE_CHUNKS + 1, 1);
	assert_int_equal(engine_blobs_size(engine), size);
	assert_int_equal(engine_get_cached(engine, ENGINE_SPACE_KEYS, chunk_key(1), &row), STATUS_BUSY);
	check_chunk(1);
	assert_int_equal(scrub_all(engine), STATUS_OK);
}

static void test_the_size_of_a_range_includes_blobs(void **state)
{
	(void)state;
	for (uint64_t key = 0; key < 5000; key++) /* RocksDB sizes a range in whole blocks. */
		write_key(key, key + 1);
	flush_chunks(0, FILE_CHUNKS);
	assert_in_range(engine_size_after(engine, bytes_of(NULL, 0), bytes_of(NULL, 0)),
		(uint64_t)FILE_CHUNKS * CHUNK_SIZE / 4, engine_size(engine));
}

static void test_erasure_covers_blob_files(void **state)
{
	(void)state;
	flush_chunks(0, FILE_CHUNKS);
	flush_chunks(FILE_CHUNKS, FILE_CHUNKS);
	assert_true(is_on_disk(0) && is_on_disk(FILE_CHUNKS));
	apply_chunks(0, FILE_CHUNKS + 1, true); /* One whole file, and a part of the other. */
	assert_int_equal(compact(), STATUS_OK);
	assert_false(is_on_disk(0) || is_on_disk(FILE_CHUNKS));
	for (uint32_t i = FILE_CHUNKS + 1; i < 2 * FILE_CHUNKS; i++)
		check_chunk(i);
	assert_true(engine_blobs_size(engine) > 0);
}

static void test_erasure_waits_for_a_blob_file_that_is_still_read(void **state)
{
	struct engine_iter *iter = NULL;

	(void)state;
	flush_chunks(0, FILE_CHUNKS);
	assert_int_equal(engine_iter_open_bulk(engine, bytes_of(NULL, 0), &iter), STATUS_OK);
	apply_chunks(0, FILE_CHUNKS, true);
	assert_int_equal(compact(), STATUS_BUSY);
	assert_true(is_on_disk(0));
	assert_int_equal(engine_blobs_check_deleted(engine), STATUS_BUSY);
	engine_iter_close(iter);
	assert_int_equal(compact(), STATUS_OK);
	assert_false(is_on_disk(0));
}

static void test_an_engine_without_its_blob_file_is_corrupt(void **state)
{
	glob_t files;

	(void)state;
	flush_chunks(0, FILE_CHUNKS);
	engine_close(engine);
	assert_int_equal(engine_open(shared, ID, false, &engine), STATUS_OK);
	check_chunk(0);
	engine_close(engine);
	list_files("/*.blob", &files);
	assert_int_equal(unlink(files.gl_pathv[0]), 0);
	globfree(&files);
	assert_int_equal(engine_open(shared, ID, false, &engine), STATUS_CORRUPT);
}

/* The first pacer of a directory takes its file. This fails if RocksDB stops calling sync_file_range(). */
static void test_the_pacer_sees_the_blob_file(void **state)
{
	char path[ENGINE_PATH_MAX];
	struct flush_pacer pacer = { .dir = path, .backlog = &engine->blobs.waiting };

	(void)state;
	engine_path(shared, ID, "", path);
	assert_int_equal(flush_pacer_begin(&pacer), 1);
	flush_chunks(0, FILE_CHUNKS);
	flush_pacer_end(&pacer);
	assert_true(pacer.written > (uint64_t)FILE_CHUNKS * CHUNK_SIZE / 2);
}

static struct bytes feed_row_name(uint64_t number)
{
	static uint8_t name[FEED_KEY_MAX];

	return feed_key_encode(&(struct feed_key){ .feed = 1, .version = number }, name);
}

/* A value of 0 deletes the row. */
static void write_feed_row(uint64_t values[KEYS], uint64_t number, uint64_t value)
{
	if (value == 0)
		engine_batch_delete(batch, ENGINE_SPACE_KEYS, feed_row_name(number));
	else
		engine_batch_put(batch, ENGINE_SPACE_KEYS, feed_row_name(number), bytes_of(&value, sizeof(value)));
	if (value != 0 && values[number] == 0)
		engine_batch_last_is_new(batch);
	values[number] = value;
	assert_int_equal(engine_apply(engine, batch, 1, 1), STATUS_OK);
}

static void check_feed_rows(const uint64_t values[KEYS], uint64_t after)
{
	struct engine_iter *iter;
	struct bytes key, value;

	assert_int_equal(
		engine_iter_open_feed(engine, bytes_text(FEED_KEY_MAGIC), feed_row_name(after), &iter), STATUS_OK);
	for (uint64_t number = after + 1; number < KEYS; number++) {
		if (values[number] == 0)
			continue;
		assert_int_equal(engine_iter_next(iter, &key, &value), STATUS_OK);
		assert_true(bytes_equal(key, feed_row_name(number)));
		assert_true(bytes_equal(value, bytes_of(&values[number], sizeof(values[number]))));
	}
	assert_int_equal(engine_iter_next(iter, &key, &value), STATUS_END);
	engine_iter_close(iter);
}

static void test_feed_rows_are_read_wherever_they_are(void **state)
{
	uint64_t values[KEYS] = { 0 };
	struct prng prng;

	(void)state;
	write_feed_row(values, 1, 1);
	check_feed_rows(values, 0);
	write_feed_row(values, 1, 0);
	assert_int_equal(engine->ahead.count + engine->ahead.size + engine->handed_over, 0);
	prng_seed(&prng, 1);
	for (uint64_t step = 1; step <= 3000; step++) {
		write_key(prng_below(&prng, KEYS), step);
		write_feed_row(values, prng_below(&prng, 10), prng_below(&prng, 2) * step);
		if (step % 40 == 0)
			assert_int_equal(engine_hand_over(engine), STATUS_OK);
		if (step % 40 == 15) { /* As if the writer thread were slow. */
			rows_seal(&engine->ahead);
			engine->transit = (struct engine_transit){
				.state = TRANSIT_SEALED, .db = engine->db, .index = 1, .term = 1
			};
		}
		check_feed_rows(values, step % 3);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_feed_rows_are_read_wherever_they_are, setup, teardown),
		cmocka_unit_test_setup_teardown(test_mixed_batches_match_a_model, setup, teardown),
		cmocka_unit_test_setup_teardown(test_rows_are_durable_only_with_their_position, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_read_from_before_the_batch_is_not_cached, setup, teardown),
		cmocka_unit_test_setup_teardown(test_bulk_rows_stay_out_of_the_cache, setup, teardown),
		cmocka_unit_test_setup_teardown(test_only_a_flush_of_many_chunks_writes_a_blob_file, setup, teardown),
		cmocka_unit_test_setup_teardown(test_the_size_of_a_range_includes_blobs, setup, teardown),
		cmocka_unit_test_setup_teardown(test_erasure_covers_blob_files, setup, teardown),
		cmocka_unit_test_setup_teardown(test_erasure_waits_for_a_blob_file_that_is_still_read, setup, teardown),
		cmocka_unit_test_setup_teardown(test_an_engine_without_its_blob_file_is_corrupt, setup, teardown),
		cmocka_unit_test_setup_teardown(test_the_pacer_sees_the_blob_file, setup, teardown),
		cmocka_unit_test_setup_teardown(test_close_does_not_wait_for_a_queued_compaction, setup, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
