/* The forms of a policy's `retain` key, and what it rules out. */
#define _GNU_SOURCE
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <time.h>

#include <cmocka.h>

#include "base/time_units.h"
#include "config/policy_file.h"
#include "policy/field.h"

static struct config_errors errors;
static struct policy policy;

static bool parse(const char *value)
{
	struct policy_file file;
	char text[200];

	snprintf(text, sizeof(text), "policies:\n  a: { store_in: [eu], retain: %s }\n", value);
	config_errors_init(&errors);
	const bool valid = policy_file_parse("p.yaml", bytes_text(text), &file, &errors);

	if (valid)
		policy = file.policies[0];
	policy_file_free(&file);
	return valid;
}

static void assert_period(const char *value, uint64_t seconds, const char *written)
{
	struct text text;
	char out[32];

	assert_true(parse(value));
	assert_int_equal(policy.retain_s, seconds);
	text_init(&text, out, sizeof(out));
	field_write(field_with_flag(FIELD_FLAG_RETAIN), &policy, &text);
	assert_string_equal(out, written);
}

static void assert_rejected(const char *value, const char *message)
{
	char line[CONFIG_ERROR_TEXT_MAX];

	assert_false(parse(value));
	assert_non_null(strstr(config_error_format(&errors.at[0], line, sizeof(line)), message));
}

static void valid_forms(void **state)
{
	(void)state;
	assert_period("0", 0, "0");
	assert_period("10y", 3653 * DAY_S, "10y");
	assert_period("1 Year", 366 * DAY_S, "1y");
	assert_period("48 months", 1461 * DAY_S, "4y");
	assert_period("100y", RETAIN_S_MAX, "100y");
	assert_period("365 days", 365 * DAY_S, "365d");
	assert_period("10y, ttl: 3653d", 3653 * DAY_S, "10y");
	assert_int_equal(errors.count, 0);
	assert_period("6m", 360, "6m");
	assert_true(errors.count == 1 && errors.at[0].warning);
}

static void invalid_forms(void **state)
{
	(void)state;
	assert_rejected("10", "such as 10y");
	assert_rejected("true", "such as 10y");
	assert_rejected("500ms", "from 1s to 100y");
	assert_rejected("101y", "from 1s to 100y");
	assert_rejected("1201mo", "from 1s to 100y");
	assert_rejected("0.5y", "whole number of years");
	assert_rejected("1y6mo", "whole number of years");
	assert_rejected("10y, ttl: 10y", "set ttl: 3653d");
}

static time_t start_of_month(int month)
{
	return timegm(&(struct tm){ .tm_year = 124, .tm_mon = month, .tm_mday = 1 });
}

static void no_period_is_shorter_than_the_calendars(void **state)
{
	char value[16];

	(void)state;
	for (int months = 1; months <= 1200; months++) {
		snprintf(value, sizeof(value), "%dmo", months);
		assert_true(parse(value));
		for (int first = 0; first < 48; first++)
			assert_true(policy.retain_s >= start_of_month(first + months) - start_of_month(first));
	}
}

static void earlier_levels_refuse_it_and_do_not_encode_it(void **state)
{
	uint8_t with[512], without[512];
	struct packer a, b;
	struct flaw flaw;

	(void)state;
	assert_true(parse("10y"));
	assert_true(policy_fits_level(&policy, FEATURE_RETAIN, &flaw));
	assert_false(policy_fits_level(&policy, FEATURE_RETAIN - 1, &flaw));
	pack_init(&a, with, sizeof(with));
	policy_codec(codec_writer(&a), &policy, FEATURE_RETAIN - 1);
	policy.retain_s = 0;
	pack_init(&b, without, sizeof(without));
	policy_encode(&policy, &b);
	assert_true(bytes_equal(pack_result(&a), pack_result(&b)));
}

static void a_nested_policy_cannot_retain_less(void **state)
{
	static struct policy outer;
	struct flaw flaw;

	(void)state;
	assert_true(parse("10y"));
	outer = policy;
	assert_true(parse("9y"));
	assert_true(policy_tightens(&outer, &policy, NULL, 0, &flaw));
	assert_false(policy_tightens(&policy, &outer, NULL, 0, &flaw));
	assert_non_null(strstr(flaw.reason, "9y is shorter"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(valid_forms),
		cmocka_unit_test(invalid_forms),
		cmocka_unit_test(no_period_is_shorter_than_the_calendars),
		cmocka_unit_test(earlier_levels_refuse_it_and_do_not_encode_it),
		cmocka_unit_test(a_nested_policy_cannot_retain_less),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
