/* A scan's page stops with BUSY above the query's busy_size, so that the caller can read it on a pool thread. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "server/node/scan/page.h"

enum { ROWS = 10, STORED_SIZE = 116, PAGE_ROW_SIZE = 101 }; /* One byte of key, and 16 of version and expiry time. */

static struct scan_page page;

static enum status fill(struct engine *engine, uint32_t limit, size_t busy_size)
{
	struct scan_query query = { .limit = limit, .busy_size = busy_size };
	const struct bytes none = bytes_of(NULL, 0);

	scan_page_clear(&page);
	assert_int_equal(engine_iter_open(engine, ENGINE_SPACE_KEYS, none, none, &query.iter), STATUS_OK);
	enum status status = scan_page_fill(&page, &query);
	engine_iter_close(query.iter);
	return status;
}

static void test_a_large_page_is_busy(void **state)
{
	static const uint8_t stored[STORED_SIZE] = { 1 };
	char dir[] = "/tmp/domicile-scan-page-XXXXXX", shards[64];
	struct engine_batch *batch = engine_batch_new();
	struct engine_shared *shared;
	struct engine *engine;

	(void)state;
	assert_non_null(mkdtemp(dir));
	assert_int_equal(engine_shared_open(&(struct engine_options){ .dir = dir }, &shared), STATUS_OK);
	assert_int_equal(engine_open(shared, 1, true, &engine), STATUS_OK);
	for (unsigned i = 0; i < ROWS; i++)
		engine_batch_put(
			batch, ENGINE_SPACE_KEYS, bytes_of(&"0123456789"[i], 1), bytes_of(stored, STORED_SIZE));
	assert_int_equal(engine_apply(engine, batch, 1, 1), STATUS_OK);

	assert_int_equal(fill(engine, SCAN_ROWS_MAX, (size_t)3 * STORED_SIZE), STATUS_BUSY);
	assert_int_equal(page.count, 0);
	assert_int_equal(fill(engine, 3, (size_t)3 * STORED_SIZE + 3), STATUS_OK);
	assert_int_equal(page.count, 3);
	assert_true(page.more);
	assert_int_equal(fill(engine, SCAN_ROWS_MAX, 0), STATUS_OK);
	assert_int_equal(page.size, ROWS * PAGE_ROW_SIZE);
	assert_false(page.more);

	scan_page_clear(&page);
	engine_batch_free(batch);
	engine_close(engine);
	assert_int_equal(engine_remove(shared, 1), STATUS_OK);
	engine_shared_close(shared);
	snprintf(shards, sizeof(shards), "%s/shards", dir);
	assert_int_equal(rmdir(shards), 0);
	assert_int_equal(rmdir(dir), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_a_large_page_is_busy) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
