/* Which marks kept by peers show that a disk was rolled back. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "storage/progress.h"

static bool covers(const struct progress *progress, uint64_t generation, uint64_t boot, uint64_t flushes)
{
	return progress_covers(progress, (struct disk_mark){ generation, boot, flushes });
}

static void test_later_writes_do_not_hide_a_rollback(void **state)
{
	struct progress progress = { 0 };
	(void)state;
	progress_add_start(&progress, 11, 0);
	progress_add_start(&progress, 22, 100);
	progress_add_start(&progress, 33, 500);
	assert_true(covers(&progress, 0, 11, 100));
	assert_false(covers(&progress, 0, 11, 101));
	assert_false(covers(&progress, 0, 99, 101));
	assert_false(covers(&progress, 0, 33, 501));
	assert_false(covers(&progress, 1, 33, 1));
}

static void test_loss_is_reported_once(void **state)
{
	struct progress progress = { 0 };
	(void)state;
	progress_add_start(&progress, 11, 100);
	progress_next_generation(&progress, 4);
	assert_true(suspects_contain(&progress.suspects, 7));
	assert_true(covers(&progress, 4, 99, 1000));
	assert_true(covers(&progress, 5, 11, 100));
	assert_false(covers(&progress, 5, 99, 100));
}

static void test_crash_loop_is_no_loss(void **state)
{
	struct progress progress = { 0 };
	(void)state;
	for (uint64_t boot = 1; boot <= 1000; boot++)
		progress_add_start(&progress, boot, 10 * boot);
	for (uint64_t boot = 1; boot < 1000; boot++)
		assert_true(covers(&progress, 0, boot, 10 * boot + 10));
}

static void test_encoding(void **state)
{
	static struct progress progress = { .generation = 3, .peer_count = 1, .peers = { { 5, { 1, 2, 3 } } } },
			       decoded;
	(void)state;
	progress_add_start(&progress, 11, 100);
	suspects_add(&progress.suspects, 7);
	struct buffer *bytes = progress_encode(&progress);
	for (size_t size = 0; size < bytes->size; size++)
		assert_int_equal(progress_decode(bytes_of(bytes->data, size), &decoded), STATUS_CORRUPT);
	assert_int_equal(progress_decode(buffer_bytes(bytes), &decoded), STATUS_OK);
	assert_memory_equal(&decoded, &progress, sizeof(decoded));
	buffer_unref(bytes);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_later_writes_do_not_hide_a_rollback),
		cmocka_unit_test(test_loss_is_reported_once),
		cmocka_unit_test(test_crash_loop_is_no_loss),
		cmocka_unit_test(test_encoding),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
