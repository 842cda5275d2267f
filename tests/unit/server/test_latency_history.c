/* Windows, expiry and precision of the latency history. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "server/metrics/latency_history.h"

static const uint64_t second_ns = 1000000000;

static const char *json_at(const struct latency_history *history, uint64_t seconds)
{
	static char json[4096];
	struct text text;

	text_init(&text, json, sizeof(json));
	latency_history_json(history, seconds * second_ns, &(struct json_writer){ .text = &text }, NULL);
	return json;
}

static void windows_are_kept_for_three_minutes(void **state)
{
	struct latency_history history = { 0 };

	(void)state;
	assert_string_equal(json_at(&history, 0), "[]");
	for (uint32_t i = 0; i < 100; i++)
		latency_history_add(&history, second_ns, i < 98 ? 10 : 60);
	assert_string_equal(json_at(&history, 60), "[[60000,100,10,60]]");
	latency_history_add(&history, 61 * second_ns, 7);
	assert_string_equal(json_at(&history, 179), "[[179000,100,10,60],[119000,1,7,7]]");
	assert_string_equal(json_at(&history, 180), "[[120000,1,7,7]]");
	latency_history_add(&history, 240 * second_ns, 9); /* Same slot as the window at 60 s. */
	assert_string_equal(json_at(&history, 240), "[[0,1,9,9]]");
	assert_string_equal(json_at(&history, 420), "[]");
}

static void percentiles_are_precise_over_the_whole_range(void **state)
{
	(void)state;
	for (uint64_t us = UINT32_MAX; us > 0; us = us * 99 / 100) {
		struct latency_history history = { 0 };

		latency_history_add(&history, 0, (uint32_t)us);
		assert_in_range(strtoull(strrchr(json_at(&history, 0), ',') + 1, NULL, 10), us - us / 64, us + us / 64);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(windows_are_kept_for_three_minutes),
		cmocka_unit_test(percentiles_are_precise_over_the_whole_range),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
