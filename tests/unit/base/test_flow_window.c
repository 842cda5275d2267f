/* The window against a model hop with a fixed rate, a fixed delay and an unbounded queue. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/flow_window.h"
#include "base/prng.h"
#include "base/time_units.h"

enum { KB = 1000, MB = 1000 * KB };

struct hop {
	struct flow_window window;
	uint64_t now_ns, bytes_per_s, delay_ns, foreign_ns;
};

static struct hop hop_of(uint64_t bytes_per_s, uint64_t delay_ms)
{
	struct hop hop = { .now_ns = SECOND_NS, .bytes_per_s = bytes_per_s, .delay_ns = delay_ms * MS_NS };

	flow_window_init(&hop.window, (struct flow_limits){ .min = 32 * KB,
					      .initial = 128 * KB,
					      .max = 64 * MB,
					      .target_ns = 40 * MS_NS,
					      .is_link = true });
	return hop;
}

/* Sends a full window and a one-byte mark per round trip, as a link does. Returns the last round trip in ms. */
static uint64_t saturate(struct hop *hop, uint64_t ms)
{
	uint64_t rtt_ns = 0;

	for (const uint64_t end_ns = hop->now_ns + ms * MS_NS; hop->now_ns < end_ns;) {
		const uint64_t sent = hop->window.bytes + 1, drain_ns = sent * SECOND_NS / hop->bytes_per_s;

		rtt_ns = (drain_ns > hop->delay_ns ? drain_ns : hop->delay_ns) + hop->foreign_ns;
		hop->now_ns += rtt_ns;
		flow_window_sample(&hop->window, (struct flow_sample){ sent, rtt_ns, hop->foreign_ns, 0 }, hop->now_ns);
	}
	return rtt_ns / MS_NS;
}

static void fills_a_long_link_with_a_short_queue(void **state)
{
	(void)state;
	struct hop hop = hop_of(25 * MB, 200);

	assert_in_range(saturate(&hop, 4000), 230, 241);
	assert_in_range(saturate(&hop, 600000), 230, 241);
}

static void shrinks_when_the_hop_slows_down(void **state)
{
	(void)state;
	struct hop hop = hop_of(25 * MB, 70);

	saturate(&hop, 3000);
	hop.bytes_per_s = 1250 * KB;
	assert_in_range(saturate(&hop, 8000), 100, 111);
}

static void grows_quickly_when_the_hop_speeds_up(void **state)
{
	(void)state;
	struct hop hop = hop_of(MB, 200);

	saturate(&hop, 5000);
	hop.bytes_per_s = 50 * MB;
	saturate(&hop, 2500);
	assert_true(hop.window.bytes >= 10 * MB);
}

static void does_not_hold_back_a_slow_start(void **state)
{
	(void)state;
	struct hop hop = hop_of(50 * KB, 200);

	flow_window_sample(&hop.window, (struct flow_sample){ KB, hop.delay_ns, 0, 0 }, hop.now_ns);
	for (hop.bytes_per_s = 200 * KB; hop.bytes_per_s < 20 * MB; hop.bytes_per_s *= 2) {
		saturate(&hop, 1);
		assert_true(hop.window.bytes >= 128 * KB);
	}
}

static void ignores_one_pause(void **state)
{
	(void)state;
	struct hop hop = hop_of(25 * MB, 20);

	saturate(&hop, 3000);
	const uint64_t before = hop.window.bytes;

	flow_window_sample(&hop.window, (struct flow_sample){ before, 500 * MS_NS, 0, 0 }, hop.now_ns);
	for (unsigned i = 0; i < 10; i++) {
		saturate(&hop, 50);
		assert_true(hop.window.bytes >= before - before / 100);
	}
}

static void does_not_give_way_to_a_longer_delay(void **state)
{
	(void)state;
	struct hop hop = hop_of(25 * MB, 70);

	saturate(&hop, 3000);
	hop.delay_ns = 300 * MS_NS;
	saturate(&hop, 20000);
	assert_true(hop.window.bytes >= 25 * MB / 10 * 3);
}

/* A large step reaches the smallest window at once, and a small one shrinks the window only a little in each period. */
static void fills_a_longer_route_of_any_length(void **state)
{
	(void)state;
	static const uint64_t delays_ms[][2] = { { 1, 175 }, { 1, 600 }, { 20, 200 }, { 70, 115 }, { 200, 245 } };

	for (size_t i = 0; i < sizeof(delays_ms) / sizeof(delays_ms[0]); i++) {
		for (uint64_t bytes_per_s = MB; bytes_per_s <= 25 * MB; bytes_per_s *= 5) {
			struct hop hop = hop_of(bytes_per_s, delays_ms[i][0]);
			const uint64_t longer_ms = delays_ms[i][1];

			flow_window_sample(&hop.window, (struct flow_sample){ KB, hop.delay_ns, 0, 0 }, hop.now_ns);
			saturate(&hop, 3000);
			hop.delay_ns = longer_ms * MS_NS;
			assert_in_range(saturate(&hop, 40000), longer_ms, longer_ms + 41);
			assert_true(hop.window.bytes >= bytes_per_s / 1000 * longer_ms);
		}
	}
}

static void does_not_take_its_draining_queue_for_a_longer_route(void **state)
{
	(void)state;
	struct hop hop = hop_of(25 * MB, 70);

	saturate(&hop, 3000);
	const uint64_t start_ns = hop.now_ns, sent = hop.window.bytes;

	hop.bytes_per_s = 50 * KB;
	for (uint64_t bytes = sent / 8; bytes <= sent; bytes += sent / 8) {
		const uint64_t delay_ns = bytes * SECOND_NS / hop.bytes_per_s;

		hop.now_ns = start_ns + delay_ns;
		flow_window_sample(&hop.window, (struct flow_sample){ bytes, delay_ns, 0, 0 }, hop.now_ns);
	}
	assert_int_equal(hop.window.bytes, 32 * KB);
	saturate(&hop, 600000);
	assert_in_range(hop.window.bytes, 32 * KB, 35 * KB);
}

/* Returns the base delay in ms after `ms` at the smallest window, behind a steady queue of other senders. */
static uint64_t base_behind_others(bool is_link, uint64_t queue_ms, uint64_t ms)
{
	struct hop hop = hop_of(25 * MB, 70);

	hop.window.limits.is_link = is_link;
	hop.window.bytes = hop.window.limits.min;
	flow_window_sample(&hop.window, (struct flow_sample){ KB, hop.delay_ns, 0, 0 }, hop.now_ns);
	hop.delay_ns += queue_ms * MS_NS;
	saturate(&hop, ms);
	return hop.window.base_ns / MS_NS;
}

static void does_not_take_a_shared_queue_for_a_longer_route(void **state)
{
	(void)state;
	assert_int_equal(base_behind_others(true, 55, 60000), 70);
	assert_int_equal(base_behind_others(false, 150, 60000), 70);
	assert_int_equal(base_behind_others(true, 150, 1700), 70);
	assert_int_equal(base_behind_others(true, 150, 60000), 220);
}

static void sample_after_100_ms(struct hop *hop, uint64_t in_flight, uint64_t delay_ms)
{
	hop->now_ns += 100 * MS_NS;
	flow_window_sample(&hop->window, (struct flow_sample){ in_flight, delay_ms * MS_NS, 0, 0 }, hop->now_ns);
}

/* Light flows may exceed the window, and so keep a steady queue on a narrow link. */
static void keeps_its_base_behind_its_own_steady_queue(void **state)
{
	(void)state;
	struct hop hop = hop_of(100 * KB, 70);

	sample_after_100_ms(&hop, KB, 70);
	for (unsigned i = 0; i < 100; i++)
		sample_after_100_ms(&hop, 90 * KB, 900);
	assert_int_equal(hop.window.bytes, 32 * KB);
	assert_int_equal(hop.window.base_ns, hop.delay_ns);
}

static void keeps_its_base_while_some_samples_are_timely(void **state)
{
	(void)state;
	struct hop hop = hop_of(25 * MB, 70);

	sample_after_100_ms(&hop, KB, 70);
	for (uint64_t i = 0, in_flight = MB; i < 100; i++, in_flight -= in_flight / 50)
		sample_after_100_ms(&hop, in_flight, i % 3 == 0 ? 105 : 120);
	assert_true(hop.window.bytes < MB / 4);
	assert_int_equal(hop.window.base_ns, hop.delay_ns);
}

static void keeps_its_base_while_the_rate_varies(void **state)
{
	(void)state;
	struct hop hop = hop_of(5 * MB, 70);
	struct prng prng;

	prng_seed(&prng, 1);
	for (unsigned i = 0; i < 2400; i++) {
		hop.bytes_per_s = 4500 * KB + prng_below(&prng, MB);
		saturate(&hop, 250);
		assert_int_equal(hop.window.base_ns, hop.delay_ns);
	}
}

static void grows_beside_a_known_foreign_queue(void **state)
{
	(void)state;
	struct hop hop = hop_of(25 * MB, 70);

	saturate(&hop, 100);
	hop.foreign_ns = 100 * MS_NS;
	saturate(&hop, 3000);
	assert_true(hop.window.bytes >= 25 * MB / 100 * 7);
}

static void keeps_its_size_under_light_load(void **state)
{
	(void)state;
	struct hop hop = hop_of(25 * MB, 70);

	saturate(&hop, 3000);
	const uint64_t before = hop.window.bytes;

	for (uint64_t i = 1; i < 100; i++)
		flow_window_sample(&hop.window, (struct flow_sample){ KB, (70 + i % 2 * 200) * MS_NS, 0, 0 },
			hop.now_ns + i * SECOND_NS);
	assert_true(hop.window.bytes >= before - before / 100);
}

static void stays_within_its_limits(void **state)
{
	(void)state;
	struct hop fast = hop_of((uint64_t)10000 * MB, 200), slow = hop_of(KB, 1);

	saturate(&fast, 10000);
	assert_int_equal(fast.window.bytes, 64 * MB);
	saturate(&slow, 1000000);
	assert_in_range(slow.window.bytes, 32 * KB, 130 * KB);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(fills_a_long_link_with_a_short_queue),
		cmocka_unit_test(shrinks_when_the_hop_slows_down),
		cmocka_unit_test(grows_quickly_when_the_hop_speeds_up),
		cmocka_unit_test(does_not_hold_back_a_slow_start),
		cmocka_unit_test(ignores_one_pause),
		cmocka_unit_test(does_not_give_way_to_a_longer_delay),
		cmocka_unit_test(fills_a_longer_route_of_any_length),
		cmocka_unit_test(does_not_take_its_draining_queue_for_a_longer_route),
		cmocka_unit_test(does_not_take_a_shared_queue_for_a_longer_route),
		cmocka_unit_test(keeps_its_base_behind_its_own_steady_queue),
		cmocka_unit_test(keeps_its_base_while_some_samples_are_timely),
		cmocka_unit_test(keeps_its_base_while_the_rate_varies),
		cmocka_unit_test(grows_beside_a_known_foreign_queue),
		cmocka_unit_test(keeps_its_size_under_light_load),
		cmocka_unit_test(stays_within_its_limits),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
