/* The width and sign of the time units, and period_elapsed(). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/time_units.h"

static void units_keep_wide_products_and_negative_offsets(void **state)
{
	const uint32_t timeout_ms = UINT32_MAX;
	const int32_t offset_s = -3;

	(void)state;
	assert_int_equal(timeout_ms * MS_NS / SECOND_NS, timeout_ms / 1000);
	assert_true(offset_s * SIGNED_SECOND_NS / SIGNED_MS_NS == -3000);
	assert_true(offset_s * SIGNED_SECOND_US < 0);
}

static void a_period_ends_exactly_and_is_due_at_first(void **state)
{
	(void)state;
	assert_true(period_elapsed(1, 0, SECOND_NS));
	assert_false(period_elapsed(SECOND_NS, 1, SECOND_NS));
	assert_true(period_elapsed(SECOND_NS + 1, 1, SECOND_NS));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(units_keep_wide_products_and_negative_offsets),
		cmocka_unit_test(a_period_ends_exactly_and_is_due_at_first),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
