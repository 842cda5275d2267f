/* Which writes wait, with a scripted round trip and clock. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <event2/event.h>
#include <fcntl.h>
#include <sys/timerfd.h>

#include "base/time_units.h"
#include "tests/unit/wire/round_trip.h"
#include "wire/coalescer.h"

static struct event_base *base;
static struct event *write_event;
static struct coalescer coalescer;
static unsigned late_writes;
static uint64_t now_ns;

static void on_write(evutil_socket_t fd, short what, void *arg)
{
	(void)fd, (void)what, (void)arg;
	late_writes++;
}

static int set_up(void **state)
{
	(void)state;
	base = event_base_new();
	write_event = event_new(base, -1, 0, on_write, NULL);
	round_trip_us = 64000; /* An interval of 1 ms. */
	late_writes = 0;
	now_ns = SECOND_NS;
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	coalescer_reset(&coalescer);
	event_free(write_event);
	event_base_free(base);
	return 0;
}

static bool defers(void)
{
	return coalescer_defers(&coalescer, -1, write_event, now_ns);
}

static void use_burst(void)
{
	for (unsigned i = 0; i < COALESCE_BURST; i++)
		assert_false(defers());
}

static void expect_write_within(uint64_t delay_ns)
{
	const unsigned before = late_writes;
	struct itimerspec left;

	assert_int_equal(timerfd_gettime(event_get_fd(coalescer.timer), &left), 0);
	assert_true(left.it_value.tv_sec == 0 && (uint64_t)left.it_value.tv_nsec <= delay_ns);
	event_base_loop(base, EVLOOP_ONCE);
	assert_int_equal(late_writes, before + 1);
}

static void a_short_link_never_waits(void **state)
{
	(void)state;
	round_trip_us = 15000;
	for (unsigned i = 0; i < 100; i++)
		use_burst();
}

static void a_quiet_link_never_waits(void **state)
{
	(void)state;
	for (unsigned i = 0; i < 100; i++, now_ns += COALESCE_BURST * MS_NS)
		use_burst();
}

static void a_busy_link_is_written_once_in_each_interval(void **state)
{
	(void)state;
	use_burst();
	for (unsigned i = 0; i < 20; i++, now_ns += MS_NS) {
		for (unsigned message = 0; message < 5; message++)
			assert_true(defers());
		expect_write_within(MS_NS);
	}
}

static void the_wait_is_bounded_and_follows_the_round_trip(void **state)
{
	(void)state;
	round_trip_us = 5000000;
	use_burst();
	round_trip_us = 1000;
	for (unsigned i = COALESCE_BURST; i < COALESCE_MEASURE_INTERVAL; i++) {
		assert_true(defers());
		expect_write_within(3 * MS_NS);
	}
	assert_false(defers());
}

static void a_reset_cancels_the_write(void **state)
{
	(void)state;
	use_burst();
	assert_true(defers());
	const int fd = event_get_fd(coalescer.timer);

	coalescer_reset(&coalescer);
	assert_int_equal(fcntl(fd, F_GETFD), -1);
	event_base_dispatch(base);
	assert_int_equal(late_writes, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_short_link_never_waits, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_quiet_link_never_waits, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_busy_link_is_written_once_in_each_interval, set_up, tear_down),
		cmocka_unit_test_setup_teardown(the_wait_is_bounded_and_follows_the_round_trip, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_reset_cancels_the_write, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
