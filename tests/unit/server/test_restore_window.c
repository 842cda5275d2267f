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

static void test_a_shared_restore_pauses_after_each_burst(void **state)
{
	struct restore_window window = restore_window_new(0);
	const uint64_t now_ns = UINT64_C(1000) * MS;

	(void)state;
	restore_window_sent(&window, 4 * window.batch_bytes, 1024, now_ns);
	assert_int_equal(window.burst_ns, 0); /* It is alone. */
	window.shared_ns = now_ns;
	restore_window_sent(&window, 500, 3, now_ns); /* Small subjects share a burst. */
	assert_int_equal(window.burst_ns, 0);
	restore_window_sent(&window, 5000, 256, now_ns);
	assert_int_equal(window.burst_ns, now_ns);
	assert_true(restore_window_pauses(&window, now_ns + UINT64_C(4) * MS));
	assert_true(restore_window_pauses(&window, now_ns + UINT64_C(11) * MS));
	assert_false(restore_window_pauses(&window, now_ns + UINT64_C(12) * MS));
	assert_int_equal(window.burst_ns, 0);
	restore_window_sent(&window, window.batch_bytes, 1, 2 * now_ns); /* The other traffic has ended. */
	assert_int_equal(window.burst_ns, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_long_link_opens_the_window_and_a_queue_closes_it),
		cmocka_unit_test(test_a_low_rate_makes_small_batches),
		cmocka_unit_test(test_a_shared_restore_pauses_after_each_burst),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
