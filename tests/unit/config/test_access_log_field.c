/* The forms of a policy's `access_log` key. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "config/policy_file.h"

static struct policy_file file;
static struct config_errors errors;

static bool parse(const char *value)
{
	char text[200];

	snprintf(text, sizeof(text), "policies:\n  a: { store_in: [eu], access_log: %s }\n", value);
	config_errors_init(&errors);
	return policy_file_parse("p.yaml", bytes_text(text), &file, &errors);
}

static void assert_limits(const char *value, uint32_t keep_s, uint32_t mib)
{
	assert_true(parse(value));
	assert_int_equal(file.policies[0].access_log_keep_s, keep_s);
	assert_int_equal(file.policies[0].access_log_mib, mib);
	policy_file_free(&file);
}

static void assert_rejected(const char *value, const char *message)
{
	char line[CONFIG_ERROR_TEXT_MAX];

	assert_false(parse(value));
	assert_non_null(strstr(config_error_format(&errors.at[0], line, sizeof(line)), message));
	policy_file_free(&file);
}

static void valid_forms(void **state)
{
	(void)state;
	assert_limits("off", 0, 0);
	assert_limits("Yes", ACCESS_LOG_KEEP_S_DEFAULT, ACCESS_LOG_MIB_DEFAULT);
	assert_limits("{ keep: 30 days }", 30 * 86400, ACCESS_LOG_MIB_DEFAULT);
	assert_limits("{ size: 2 GB, keep: 10s }", 10, 1907);
}

static void invalid_forms(void **state)
{
	(void)state;
	assert_rejected("90d", "{ keep: 90d, size: 1GiB }");
	assert_rejected("{ keep: 9s }", "from 10s to 3660d");
	assert_rejected("{ keep: 90 }", "from 10s to 3660d");
	assert_rejected("{ size: 1000 }", "from 1MiB to 64GiB");
	assert_rejected("{ size: 65GiB }", "from 1MiB to 64GiB");
	assert_rejected("{ kep: 1d }", "keep");
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(valid_forms), cmocka_unit_test(invalid_forms) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
