/* tests/unit/base/test_timers.c: timers beside a plain array of deadlines. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/prng.h"
#include "base/timers.h"

enum { COUNT = 1000, STEPS = 50000 }; /* more than there is room for at first */

static void the_earliest_is_first_whether_it_was_sorted_or_not(void **state)
{
	static struct timer all[COUNT];
	static uint64_t rank[COUNT]; /* by deadline, then by when it was set; 0: not set */
	struct timers timers;
	struct prng prng;
	(void)state;
	prng_seed(&prng, 1);
	timers_init(&timers);
	assert_null(timers_first(&timers));
	for (size_t i = 0; i < COUNT; i++)
		timer_init(&all[i]);
	for (uint64_t step = 1; step < STEPS; step++) {
		uint64_t which = prng_next(&prng) % COUNT, at_ns = prng_next(&prng) % 100;
		bool set = prng_next(&prng) % 3 != 0;
		if (set)
			assert_true(timers_set(&timers, &all[which], at_ns));
		else
			timers_cancel(&timers, &all[which]);
		rank[which] = set ? at_ns * STEPS + step : 0;
		if (step % 100 != 0)
			continue;
		struct timer *first = NULL;
		for (size_t i = 0; i < COUNT; i++)
			if (rank[i] != 0 && (!first || rank[i] < rank[first - all]))
				first = &all[i];
		assert_ptr_equal(timers_first(&timers), first);
	}
	for (size_t i = 0; i < COUNT; i++)
		timers_cancel(&timers, &all[i]);
	assert_null(timers_first(&timers));
	timers_deinit(&timers);
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(the_earliest_is_first_whether_it_was_sorted_or_not) };
	return cmocka_run_group_tests(tests, NULL, NULL);
}
