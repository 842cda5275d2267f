/* The flow control of a restore. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/daemon/restore/window.h"

enum { MS = 1000000, SAMPLES = 1000 };

static void sample_many(struct restore_window *window, uint64_t took_ms)
{
	for (int i = 0; i < SAMPLES; i++) {
		restore_window_sample(window, window->batch_bytes, took_ms * MS);
	}
}

static void test_a_long_link_opens_the_window_and_a_queue_closes_it(void **state)
{
	struct restore_window window = restore_window_new(0);
	const size_t initial = window.bytes;

	(void)state;
	sample_many(&window, 200);
	assert_int_equal(window.bytes, 16 << 20);
	sample_many(&window, 400);
	assert_int_equal(window.bytes, initial);
	restore_window_sample(&window, 2 * initial + 2, UINT64_C(400) * MS); /* One large value. */
	assert_int_equal(window.bytes, initial);
}

static void test_a_low_rate_makes_small_batches(void **state)
{
	(void)state;
	assert_int_equal(restore_window_new(1).batch_bytes, 32 << 10);
	assert_int_equal(restore_window_new(16 << 20).batch_bytes, 64 << 10);
	assert_int_equal(restore_window_new(UINT64_MAX).batch_bytes, restore_window_new(0).batch_bytes);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_long_link_opens_the_window_and_a_queue_closes_it),
		cmocka_unit_test(test_a_low_rate_makes_small_batches),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
