/* The snapshot window against a model link with a fixed rate, a fixed delay and an unbounded queue. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/replica/snapshot/window.h"

enum { MS = 1000000, MB = 1000000 };

/* Sends one full window per round trip. Returns the last round trip. */
static uint64_t run_rounds(struct snapshot_window *window, uint64_t bytes_per_s, uint64_t delay_ns, unsigned rounds)
{
	uint64_t rtt_ns = 0;
	for (unsigned i = 0; i < rounds; i++) {
		uint64_t drain_ns = window->bytes * 1000 * MS / bytes_per_s;
		rtt_ns = drain_ns > delay_ns ? drain_ns : delay_ns;
		snapshot_window_sample(window, window->bytes, rtt_ns);
	}
	return rtt_ns;
}

static void fills_a_long_link_with_a_short_queue(void **state)
{
	(void)state;
	struct snapshot_window window;
	snapshot_window_init(&window);
	assert_in_range(run_rounds(&window, 100 * MB, 200 * MS, 12), 200 * MS, 351 * MS);
	assert_in_range(window.bytes, 20 * MB, 36 * MB);
}

static void shrinks_when_the_receiver_slows_down(void **state)
{
	(void)state;
	struct snapshot_window window;
	snapshot_window_init(&window);
	run_rounds(&window, 100 * MB, 200 * MS, 12);
	assert_in_range(run_rounds(&window, 20 * MB, 200 * MS, 2), 200 * MS, 351 * MS);
}

static void grows_despite_a_busy_receiver(void **state)
{
	(void)state;
	struct snapshot_window window;
	snapshot_window_init(&window);
	run_rounds(&window, 100 * MB, 200 * MS, 1);
	run_rounds(&window, 100 * MB, 300 * MS, 20);
	assert_in_range(window.bytes, 30 * MB, 36 * MB);
}

static void stays_within_its_limits(void **state)
{
	(void)state;
	struct snapshot_window window;
	snapshot_window_init(&window);
	snapshot_window_sample(&window, window.bytes, 0);
	assert_int_equal(window.bytes, 2 * SNAPSHOT_WINDOW_MIN);
	snapshot_window_init(&window);
	run_rounds(&window, UINT64_C(10000) * MB, 300 * MS, 40);
	assert_int_equal(window.bytes, SNAPSHOT_WINDOW_MAX);
	snapshot_window_timeout(&window);
	assert_int_equal(window.bytes, SNAPSHOT_WINDOW_MIN);
	run_rounds(&window, 1 * MB, 300 * MS, 5);
	assert_int_equal(window.bytes, SNAPSHOT_WINDOW_MIN);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(fills_a_long_link_with_a_short_queue),
		cmocka_unit_test(shrinks_when_the_receiver_slows_down),
		cmocka_unit_test(grows_despite_a_busy_receiver),
		cmocka_unit_test(stays_within_its_limits),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
