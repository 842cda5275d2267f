/* Subject bindings in policy files. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>

#include "config/policy_file.h"

static struct policy_file file;
static struct config_errors errors;

static bool parse(const char *bindings)
{
	char text[512];

	snprintf(text, sizeof(text), "policies: { de: { store_in: eu }, us: { store_in: us } }\nbindings:\n  %s\n",
		bindings);
	config_errors_init(&errors);
	return policy_file_parse("p.yaml", bytes_text(text), &file, &errors);
}

static void test_all_fields_are_read(void **state)
{
	(void)state;
	assert_true(parse("cust/: { default: us, among: [de, us], subject: Tag, directory: de }\n"
			  "  pat/: { subject: key, among: us, default: null }"));
	assert_int_equal(file.bindings[0].subject, SUBJECT_BY_TAG);
	assert_string_equal(file.bindings[0].among, "de,us");
	assert_int_equal(file.bindings[0].default_home, 2);
	assert_string_equal(file.bindings[0].policy, "de");
	assert_int_equal(file.bindings[1].subject, SUBJECT_BY_KEY);
	assert_string_equal(file.bindings[1].among, "us");
	assert_int_equal(file.bindings[1].default_home, 0);
	assert_string_equal(file.bindings[1].policy, "");
	assert_true(policy_file_check_bindings(&file, "p.yaml", NULL, NULL, &errors));
	policy_file_doubts(&file, "p.yaml", &errors);
	assert_int_equal(errors.count, 0);
	policy_file_free(&file);
}

static void test_lint_finds_an_unknown_home(void **state)
{
	(void)state;
	assert_true(parse("cust/: { subject: segment, among: [de, fr] }"));
	assert_false(policy_file_check_bindings(&file, "p.yaml", NULL, NULL, &errors));
	assert_string_equal(errors.at[0].reason, "unknown policy fr");
	policy_file_free(&file);
}

static void test_mistakes_are_named(void **state)
{
	(void)state;
	static const struct {
		const char *bindings, *words;
	} mistakes[] = {
		{ "c/: { among: [de] }", "add subject: segment" },
		{ "c/: { subject: segment }", "has no among" },
		{ "c/: { subject: segmnet, among: [de] }", "did you mean segment?" },
		{ "c/: { subject: key, amongst: [de] }", "did you mean among?" },
		{ "c/: { subject: key, among: [] }", "empty" },
		{ "c/: { subject: key, among: 'de, us' }", "in brackets" },
		{ "c/: { subject: key, among: [de, de] }", "de twice" },
		{ "c/: { subject: key, among: [DE] }", "not a policy name" },
		{ "c/: { subject: key, among: [de], default: us }", "not listed in among" },
		{ "c/: { subject: key, among: [de], exact: us }", "exact" },
		{ "c/: { subject: key, among: [de] }\n  c/1/: us", "4:9: " },
		{ "c/1: { exact: us }\n  c/: { subject: key, among: [de] }", "inside the subject binding" },
	};
	char text[CONFIG_ERROR_TEXT_MAX];

	for (size_t i = 0; i < sizeof(mistakes) / sizeof(mistakes[0]); i++) {
		assert_false(parse(mistakes[i].bindings));
		if (!strstr(config_error_format(&errors.at[0], text, sizeof(text)), mistakes[i].words))
			fail_msg("%s: %s", mistakes[i].bindings, text);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_all_fields_are_read),
		cmocka_unit_test(test_lint_finds_an_unknown_home),
		cmocka_unit_test(test_mistakes_are_named),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
