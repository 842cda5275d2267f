/* Generated keys must stay the same, or `--filled` would not find the records of an earlier run. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <inttypes.h>
#include <stdio.h>

#include "bench/digits.h"

static void digits_match_printf(void **state)
{
	static const uint64_t numbers[] = { 0, 9, 10, 99, 100, 1234567890123, UINT64_MAX };
	char expected[32], got[32];

	(void)state;
	for (int width = 1; width < 30; width++) {
		for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
			snprintf(expected, sizeof(expected), "%0*" PRIu64, width, numbers[i]);
			got[digits_write(got, (size_t)width, numbers[i])] = '\0';
			assert_string_equal(got, expected);
		}
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(digits_match_printf) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
