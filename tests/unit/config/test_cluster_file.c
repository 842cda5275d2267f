/* Topology files: the node configurations they generate, and the position and text of each error. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>

#include "config/cluster_file.h"
#include "config/server.h"

#define HEAD	 "cluster: acme\nregions: { ie: { place: eu/ie }, us: { place: us } }\nnodes:\n"
#define ONE_NODE HEAD " n1: { region: ie, zone: a, address: one }\n"

static struct cluster_file file;
static struct config_errors errors;
static struct server_config config;

static bool parse(const char *text)
{
	config_errors_init(&errors);
	return cluster_file_parse("f", bytes_text(text), &file, &errors);
}

static void load_node(unsigned index)
{
	FILE *stream = tmpfile();
	char path[64];

	assert_non_null(stream);
	fputs(file.nodes[index].configuration, stream);
	fflush(stream);
	snprintf(path, sizeof(path), "/proc/self/fd/%d", fileno(stream));
	assert_true(config_server_load(path, NULL, NULL, &config, &errors));
	fclose(stream);
}

static void generates_configurations(void **state)
{
	(void)state;
	assert_true(parse(
		ONE_NODE " n2: { region: us, zone: a, address: '[2001:db8::1]' }\n"
			 " n3: { region: eu/ie, zone: b, address: '127.0.0.1:9', settings: { log.level: warn } }\n"
			 "settings:\n log: { level: debug, format: json }\n data: '/a \"b\" \\ #c'\n"
			 " redis: { databases: { 1: 'eu:' } }\n"));
	load_node(0);
	assert_string_equal(config.place.text, "eu/ie/a/n1");
	assert_string_equal(config.listen, "0.0.0.0:7470");
	assert_string_equal(config.advertise.at[0].address, "one:7470");
	assert_string_equal(config.data, "/a \"b\" \\ #c");
	assert_string_equal(config.redis_databases[0].prefix, "eu:");
	assert_int_equal(config.log_level, LOG_DEBUG);
	assert_int_equal(config.join_count, 0);
	load_node(1);
	assert_string_equal(config.listen, "[::]:7470");
	load_node(2);
	assert_string_equal(config.listen, "127.0.0.1:9");
	assert_int_equal(config.log_level, LOG_WARN);
	assert_int_equal(config.log_format, LOG_JSON);
	assert_int_equal(config.join_count, 2);
	assert_string_equal(config.join[1], "[2001:db8::1]:7470");
	cluster_file_free(&file);
}

static void passes_encryption_settings_on(void **state)
{
	(void)state;
	assert_true(parse(
		ONE_NODE " n2: { region: us, zone: a, address: two, settings: { encryption.key: 'file:/us' } }\n"
			 "settings:\n encryption:\n  key: vault:https://v:8200/transit/eu?token-file=/t&namespace=n\n"
			 "  policies: { health: 'exec:kms \"a, b\" #1' }\n  previous_keys: ['file:/old']\n"));
	load_node(0);
	assert_string_equal(config.encryption.key, "vault:https://v:8200/transit/eu?token-file=/t&namespace=n");
	load_node(1);
	assert_string_equal(config.encryption.key, "file:/us");
	assert_string_equal(config.encryption.policies[0].policy, "health");
	assert_string_equal(config.encryption.policies[0].key, "exec:kms \"a, b\" #1");
	assert_string_equal(config.encryption.previous[0], "file:/old");
	cluster_file_free(&file);
}

static void reports_each_mistake_once(void **state)
{
	static const struct {
		const char *text;
		unsigned line;
		const char *message;
	} cases[] = {
		{ HEAD, 1, "nodes is missing" },
		{ HEAD " - n1\n", 4, "a map of node names" },
		{ HEAD " n1: { region: ie, address: one }\n", 4, "zone is missing" },
		{ HEAD " ../x: { region: ie, zone: a, address: one }\n", 4, "'../x' is not a node name" },
		{ HEAD " n1: { region: fr, zone: a, address: one }\n", 4, "'fr'" },
		{ HEAD " n1: { region: ie, zone: client, address: one }\n", 4, "reserved" },
		{ HEAD " n1: { region: ie, zone: a, address: 0.0.0.0 }\n", 4, "can dial" },
		{ ONE_NODE " n2: { region: us, zone: a, address: 'two:70000' }\n", 5, "'two:70000'" },
		{ ONE_NODE " n2: { region: us, zone: a, address: 'ONE:7470' }\n", 5, "not unique" },
		{ ONE_NODE "settings: { cahce: 1GiB }\n", 5, "did you mean cache" },
		{ ONE_NODE "settings: { cache: lots }\n", 5, "'lots'" },
		{ ONE_NODE "settings: { encryption: { key: null } }\n", 5, "does not name a key" },
		{ ONE_NODE "settings: { join: [a] }\n", 5, "derived" },
		{ ONE_NODE "settings: { log.level: warn, log: { level: info } }\n", 5, "twice" },
		{ ONE_NODE "bindings: { a: absent }\n", 5, "absent" },
		{ "cluster: a\nregions: { eu: { place: eu }, ie: { place: eu/ie } }\nnodes: {}\n", 2, "nested" },
	};
	char text[CONFIG_ERROR_TEXT_MAX];

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		assert_false(parse(cases[i].text));
		config_error_format(&errors.at[0], text, sizeof(text));
		if (errors.count != 1 || errors.at[0].line != cases[i].line || strstr(text, cases[i].message) == NULL)
			fail_msg("case %zu: %u errors: %s", i, errors.count, text);
		assert_string_equal(errors.at[0].source, "f");
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(generates_configurations),
		cmocka_unit_test(passes_encryption_settings_on),
		cmocka_unit_test(reports_each_mistake_once),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
