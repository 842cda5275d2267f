/* Token buckets under a virtual clock. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "policy/access/rate_limit.h"

#define MS UINT64_C(1000000)

static struct rate_limiter limiter;
static const struct hash128 greedy = { 1, 1 }, modest = { 2, 2 };

static int set_up(void **state)
{
	(void)state;
	rate_limiter_init(&limiter);
	return 0;
}

static unsigned admitted(struct hash128 principal, struct rate_limit limit, unsigned tries, uint64_t now_ns)
{
	unsigned count = 0;

	for (unsigned i = 0; i < tries; i++)
		count += rate_limiter_admit(&limiter, principal, limit, 1, now_ns) == 0;
	return count;
}

static void admits_the_burst_and_then_the_rate(void **state)
{
	const struct rate_limit limit = { .rate = 100, .burst = 5 };

	(void)state;
	assert_int_equal(admitted(greedy, limit, 50, 0), 5);
	assert_int_equal(rate_limiter_admit(&limiter, greedy, limit, 1, 3 * MS), 7 * MS);
	assert_int_equal(admitted(greedy, limit, 50, 10 * MS - 1), 0);
	assert_int_equal(admitted(greedy, limit, 50, 10 * MS), 1);
	assert_int_equal(admitted(greedy, limit, 50, 60000 * MS), 5);
	assert_int_equal(admitted(modest, (struct rate_limit){ .rate = 7 }, 50, 0), 7);
	assert_int_equal(admitted(modest, (struct rate_limit){ 0 }, 50, 0), 50);
}

static void one_principal_does_not_use_the_tokens_of_another(void **state)
{
	const struct rate_limit limit = { .rate = 1000, .burst = 10 };
	unsigned greedy_count = 0;

	(void)state;
	for (uint64_t ms = 0; ms <= 2000; ms++) {
		greedy_count += admitted(greedy, limit, 100, ms * MS);
		assert_int_equal(admitted(modest, limit, 1, ms * MS), 1);
	}
	assert_int_equal(greedy_count, 10 + 2000);
}

static void a_large_request_leaves_a_bounded_debt(void **state)
{
	const struct rate_limit limit = { .rate = 100, .burst = 1 };

	(void)state;
	assert_int_equal(rate_limiter_admit(&limiter, greedy, limit, 50, 0), 0);
	assert_int_equal(rate_limiter_admit(&limiter, greedy, limit, 1, 0), 500 * MS);
	rate_limiter_charge(&limiter, greedy, limit, 10, 0);
	assert_int_equal(rate_limiter_admit(&limiter, greedy, limit, 1, 0), 600 * MS);
	rate_limiter_charge(&limiter, greedy, limit, UINT32_MAX, 0);
	assert_int_equal(
		rate_limiter_admit(&limiter, greedy, limit, 1, 0), RATE_LIMIT_DEBT_MAX_S * 1000 * MS + 10 * MS);
}

static void a_new_limit_applies_at_once(void **state)
{
	(void)state;
	assert_int_equal(admitted(greedy, (struct rate_limit){ .rate = 1, .burst = 100 }, 200, 0), 100);
	assert_int_equal(admitted(greedy, (struct rate_limit){ .rate = 1000, .burst = 3 }, 200, 0), 3);
}

static void a_busy_principal_keeps_its_bucket_among_many(void **state)
{
	const struct rate_limit limit = { .rate = 1 };

	(void)state;
	assert_int_equal(admitted(greedy, limit, 2, 0), 1);
	for (uint64_t i = 0; i < RATE_LIMIT_BUCKETS * UINT64_C(3); i++) {
		assert_int_equal(admitted((struct hash128){ i, 3 }, limit, 1, 0), 1);
		assert_int_equal(admitted(greedy, limit, 1, 0), 0);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(admits_the_burst_and_then_the_rate, set_up),
		cmocka_unit_test_setup(one_principal_does_not_use_the_tokens_of_another, set_up),
		cmocka_unit_test_setup(a_large_request_leaves_a_bounded_debt, set_up),
		cmocka_unit_test_setup(a_new_limit_applies_at_once, set_up),
		cmocka_unit_test_setup(a_busy_principal_keeps_its_bucket_among_many, set_up),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
