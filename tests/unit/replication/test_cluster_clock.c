/* Which wall time a node uses when its system clock steps or disagrees with its peers'. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <string.h>

#include "replication/cluster_clock.h"

static const int64_t SECOND_US = 1000000, HOUR_US = 3600000000;
static struct cluster_clock own;
static struct peer_clock peers[2];
static uint64_t now_ns;

static uint64_t wall_us(int64_t error_us)
{
	return UINT64_C(1790000000000000) + now_ns / 1000 + (uint64_t)error_us;
}

static void start(int64_t error_us)
{
	now_ns = 100000000000;
	memset(peers, 0, sizeof(peers));
	cluster_clock_init(&own, now_ns, wall_us(error_us));
}

/* A second passes. Returns the error of the time in use, given that of the system clock. */
static int64_t error_in_use(int64_t error_us)
{
	now_ns += 1000000000;
	return (int64_t)(cluster_clock_read(&own, now_ns, wall_us(error_us)) - wall_us(0));
}

static void hear(unsigned peer, int64_t error_us, bool confirmed)
{
	const struct message_health_reply reply = { .echo.sent_ns = now_ns,
		.own = { .boot = 1, .sent_ns = now_ns },
		.system_us = wall_us(error_us),
		.confirmed_us = confirmed ? wall_us(error_us) : 0 };
	peer_clock_sample(&peers[peer], &reply, now_ns, 10000);
	cluster_clock_vote(&own, (const struct peer_clock *[]){ &peers[0], &peers[1] }, 2, now_ns);
}

static void test_step_is_ignored_until_a_majority_shares_it(void **state)
{
	(void)state;
	start(0);
	hear(0, 0, false);
	assert_int_equal(error_in_use(SECOND_US / 2), SECOND_US / 2);
	assert_int_equal(error_in_use(0), 0);
	for (unsigned i = 0; i < 2 * CLOCK_HOLDOVER_S; i++) {
		assert_int_equal(error_in_use(HOUR_US), 0);
		hear(0, 0, true);
	}
	hear(1, HOUR_US, false);
	assert_int_equal(error_in_use(HOUR_US), HOUR_US);
}

static void test_one_wrong_peer_changes_nothing(void **state)
{
	(void)state;
	start(0);
	hear(0, 0, false);
	for (unsigned i = 0; i < 2 * CLOCK_SAMPLE_AGE_S; i++) {
		hear(1, -HOUR_US, true);
		assert_int_equal(error_in_use(0), 0);
	}
}

static void test_creeping_clock_is_outvoted(void **state)
{
	(void)state;
	start(0);
	for (int64_t i = 0; i < 20; i++) {
		assert_in_range(error_in_use(i * SECOND_US / 2), 0, 2 * SECOND_US);
		hear(0, 0, true);
		hear(1, 0, true);
	}
	assert_false(own.follows_system);
}

static void test_start_without_a_majority(void **state)
{
	(void)state;
	start(HOUR_US);
	hear(0, 0, false);
	assert_int_equal(error_in_use(HOUR_US), 0);
	start(0);
	hear(0, HOUR_US, false);
	assert_int_equal(error_in_use(0), 0);
	start(0);
	own.stored_us = wall_us(-60 * SECOND_US);
	hear(0, -HOUR_US, false);
	assert_int_equal(error_in_use(0), 0);
	start(HOUR_US); /* NTP corrects the boot time. */
	assert_int_equal(error_in_use(0), 0);
	start(-HOUR_US);
	hear(0, 0, true);
	assert_int_equal(error_in_use(-HOUR_US), 0);
}

static void test_single_node_accepts_a_lasting_step(void **state)
{
	(void)state;
	start(0);
	for (unsigned i = 0; i <= CLOCK_HOLDOVER_S; i++) {
		assert_int_equal(error_in_use(HOUR_US), 0);
		cluster_clock_vote(&own, NULL, 0, now_ns);
	}
	assert_int_equal(error_in_use(HOUR_US), HOUR_US);
}

/* Round trips take 200 ms, and the delay moves between the two directions. */
static bool rate_ever_differs(uint64_t per_mille)
{
	bool differs = false;
	start(0);
	for (uint64_t i = 0; i < 200; i++) {
		now_ns += 500000000;
		const struct message_health_reply reply = { .echo.sent_ns = now_ns - 200000000,
			.own = { .boot = 1, .sent_ns = (now_ns - i % 2 * 200000000) / 1000 * per_mille } };
		peer_clock_sample(&peers[0], &reply, now_ns, 10000);
		differs = differs || peers[0].rate_differs;
	}
	return differs;
}

static void test_rate_is_not_confused_with_delay(void **state)
{
	(void)state;
	assert_false(rate_ever_differs(1009));
	assert_false(rate_ever_differs(991));
	assert_true(rate_ever_differs(1025));
	assert_true(rate_ever_differs(975));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_step_is_ignored_until_a_majority_shares_it),
		cmocka_unit_test(test_one_wrong_peer_changes_nothing),
		cmocka_unit_test(test_creeping_clock_is_outvoted),
		cmocka_unit_test(test_start_without_a_majority),
		cmocka_unit_test(test_single_node_accepts_a_lasting_step),
		cmocka_unit_test(test_rate_is_not_confused_with_delay),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
