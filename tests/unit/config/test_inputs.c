/* YAML as people write it. The files in tests/inputs also seed the fuzzer. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "config/map_file.h"
#include "config/policy_file.h"
#include "config/server.h"

#define INPUT(name) "tests/inputs/" name ".yaml"

static struct policy_file file;
static struct config_errors errors;

static bool load(const char *path)
{
	policy_file_free(&file);
	config_errors_init(&errors);
	return policy_file_load(path, &file, &errors);
}

static bool parse(const char *text)
{
	policy_file_free(&file);
	config_errors_init(&errors);
	return policy_file_parse("text", bytes_text(text), &file, &errors);
}

static void expect_message(const char *part)
{
	char line[CONFIG_ERROR_TEXT_MAX];
	assert_int_equal(errors.count, 1);
	if (!strstr(config_error_format(&errors.at[0], line, sizeof(line)), part))
		fail_msg("'%s' lacks '%s'", line, part);
}

static void test_policy_values(void **state)
{
	(void)state;
	assert_true(load(INPUT("scalar-list")));
	assert_int_equal(file.policies[0].store_in.count, 1);
	assert_string_equal(file.policies[0].store_in.at[0].text, "eu");
	assert_true(load(INPUT("bool-true")));
	assert_true(file.policies[0].follow);
	assert_true(load(INPUT("duration")));
	assert_int_equal(file.policies[0].ttl_ms, 5400000);
	assert_true(parse("policies: { a: { store_in: no, follow: no } }\nbindings:\n"));
	assert_string_equal(file.policies[0].store_in.at[0].text, "no");
	assert_false(file.policies[0].follow);
}

static void test_errors_name_the_fix(void **state)
{
	(void)state;
	assert_false(load(INPUT("upper-place")));
	expect_message("did you mean eu?");
	assert_false(load(INPUT("bare-star")));
	expect_message("write \"*\" in quotes");
	assert_false(parse("policies: { a: { store_in: [eu/*] } }"));
	expect_message("did you mean eu?");
	assert_false(parse("policies: { a: { store_in: eu, never_in: null } }"));
	expect_message("brackets");
	assert_false(parse("policies:\n  a:\n    copies: 3\n    store_in:\u00a0eu\n    ttl: 1h\n"));
	expect_message("non-breaking spaces");
	assert_false(parse("```yaml\npolicies: {}\n```\n"));
	expect_message("code fences");
}

static void test_literal_bindings_warn(void **state)
{
	(void)state;
	assert_true(load(INPUT("glob-binding")));
	policy_file_doubts(&file, "file", &errors);
	expect_message("warning: binding \"med/eu/*\": '*' is a literal character");
	assert_true(load(INPUT("curly-quotes-binding")));
	policy_file_doubts(&file, "file", &errors);
	expect_message("the quotes are part of the prefix");
	assert_true(parse("bindings: { \"m\u00fcnchen/\": a, \"o'neil 5%/\": a, \"{user}:\": a, \"\": a }"));
	policy_file_doubts(&file, "file", &errors);
	assert_int_equal(errors.count, 0);
}

static void test_anchors_and_merge_precedence(void **state)
{
	(void)state;
	assert_true(load(INPUT("anchors")));
	assert_string_equal(file.policies[0].store_in.at[0].text, "eu/de");
	assert_string_equal(file.policies[1].store_in.at[0].text, "eu/fr");
	assert_true(load(INPUT("merge-keys")));
	assert_int_equal(file.policies[0].spread, SPREAD_REGION);
	assert_int_equal(file.policies[0].copies, 5);
	assert_int_equal(file.policies[0].ttl_ms, 5400000);
	assert_string_equal(file.policies[0].lead_in.at[1].text, "eu/ie");
	assert_memory_equal(file.bindings[0].bytes, "<<", 2);
	assert_false(parse("x-a: &a { never_in: us, never_in: cn }\npolicies: { a: { <<: *a, store_in: eu } }"));
	expect_message("'never_in'");
}

static void test_alias_expansion_is_bounded(void **state)
{
	(void)state;
	char text[4096] = "x-0: &a0 [x, x]\n";
	for (int i = 1; i < 64; i++) {
		size_t size = strlen(text);
		snprintf(text + size, sizeof(text) - size, "x-%d: &a%d [*a%d, *a%d]\n", i, i, i - 1, i - 1);
	}
	assert_false(parse(text));
	expect_message("expand to too many values");
	assert_false(parse("policies: &a { b: *a }"));
	expect_message("cycle");
	assert_false(parse("policies: { <<: [x] }"));
	expect_message("takes only maps");
}

static void test_region_names_defer_contradictions(void **state)
{
	(void)state;
	assert_true(parse("policies: { a: { store_in: eu, lead_in: eu-west-1 } }"));
	expect_message("domctl policy plan");
	assert_false(parse("policies: { a: { store_in: eu, lead_in: us } }"));
	assert_false(parse("policies: { a: { store_in: eu-west-1, never_in: eu-west-1 } }"));
}

static void test_node_values(void **state)
{
	(void)state;
	static struct server_config config;
	char *flags[] = { "--join=n2:7470", "--redis.tls=True", "--crl=off", NULL };
	assert_true(config_server_load(INPUT("node-1gi"), NULL, NULL, &config, &errors));
	assert_int_equal(config.cache_size, 1 << 30);
	assert_true(config_server_load(INPUT("node-dotted"), NULL, NULL, &config, &errors));
	assert_int_equal(config.log_level, LOG_DEBUG);
	assert_true(config_server_load(INPUT("node-tls-false"), flags, NULL, &config, &errors));
	assert_string_equal(config.http_tls, "");
	assert_string_equal(config.redis_tls, "node");
	assert_string_equal(config.crl, "");
	assert_string_equal(config.join[0], "n2:7470");

	char *unset_variable[] = { "--crl=None", NULL };
	assert_true(config_server_load(INPUT("node-1gi"), unset_variable, NULL, &config, &errors));
	assert_string_equal(config.crl, "None");
}

static void test_map_values(void **state)
{
	(void)state;
	static struct topology topology;
	assert_true(topology_load(INPUT("map"), &topology, &errors));
	assert_int_equal(topology.rtt_us[0][1], 68000);
	assert_string_equal(topology.regions[1].site.tags[0], "cloud=aws");
	assert_in_range((uint64_t)(topology.regions[0].latitude * 1e6), 53349804, 53349805);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_policy_values),
		cmocka_unit_test(test_errors_name_the_fix),
		cmocka_unit_test(test_literal_bindings_warn),
		cmocka_unit_test(test_anchors_and_merge_precedence),
		cmocka_unit_test(test_alias_expansion_is_bounded),
		cmocka_unit_test(test_region_names_defer_contradictions),
		cmocka_unit_test(test_node_values),
		cmocka_unit_test(test_map_values),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
