/* SCAN cursors: their encoding, and the positions that a node remembers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/redis/cursors.h"

static void test_encoding(void **state)
{
	static const uint64_t counts[] = { 0, 1, 2, 1000, 1 << 20, (UINT64_C(1) << 31) - 1 };
	const struct bytes key = bytes_text("k");

	(void)state;
	for (size_t i = 0; i < sizeof(counts) / sizeof(counts[0]); i++) {
		const uint64_t cursor = cursor_make(7, key, counts[i]);

		assert_in_range(cursor, 1, (UINT64_C(1) << 53) - 1); /* Exact in JavaScript. */
		assert_in_range(cursor_search_max(cursor), 2 * counts[i], 4 * counts[i] + 1004);
		assert_true(cursor_names(cursor, 7, key));
		assert_false(cursor_names(cursor, 8, key));
		assert_false(cursor_names(cursor, 7, bytes_text("l")));
	}
	assert_true(cursor_make(7, key, UINT64_MAX) < UINT64_C(1) << 53);
	assert_int_equal(cursor_search_max(0), 0);
	assert_int_equal(cursor_search_max(UINT64_MAX), 0);
}

static void test_recent_positions(void **state)
{
	struct cursors *cursors = cursors_new();

	(void)state;
	assert_null(cursors_get(cursors, 0, 0));
	for (uint64_t i = 1; i <= 5000; i++)
		cursors_put(cursors,
			&(struct scan_position){ .cursor = i, .scope = i % 2, .after = bytes_of(&i, sizeof(i)) });
	for (uint64_t i = 4000; i <= 5000; i++) {
		assert_true(bytes_equal(cursors_get(cursors, i % 2, i)->after, bytes_of(&i, sizeof(i))));
		assert_null(cursors_get(cursors, 1 - i % 2, i));
	}
	assert_null(cursors_get(cursors, 1, 1));
	assert_int_equal(cursors_get(cursors, 1, 0)->cursor, 4999);
	cursors_free(cursors);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_encoding),
		cmocka_unit_test(test_recent_positions),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
