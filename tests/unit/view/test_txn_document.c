/* The JSON form of transactions and multi-key reads. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "client/view/txn_document.h"

static struct txn_document document;

/* Single quotes stand for double ones. */
static enum status parse(const char *text)
{
	char *json = strdup(text);

	for (char *at = json; (at = strchr(at, '\''));)
		*at = '"';
	txn_document_free(&document);
	const enum status status =
		(strstr(text, "'keys'") || strstr(text, "'scan'") ? txn_document_parse_read : txn_document_parse)(
			bytes_text(json), &document);
	free(json);
	return status;
}

static void every_field_arrives(void **state)
{
	(void)state;
	assert_int_equal(
		parse("\xef\xbb\xbf{'delete':['d',{'key_b64':'AP8='}],\r\n'ttl_ms':0,"
		      "'put':[{'key':'Zo\xc3\xab','value':'a\\\\x\\u0000','expires_at_ms':5.0},{'key':'e','value':''}],"
		      "'expect':[{'key':'a','version':'18446744073709551615'},{'key':'b','version':0}]}"),
		STATUS_OK);
	assert_int_equal(document.count, 6);
	assert_int_equal(document.ttl_ms, LIFE_FOR_EVER);
	assert_int_equal(document.parts[0].version, UINT64_MAX);
	assert_int_equal(document.parts[1].kind, TXN_EXPECT);
	assert_true(bytes_equal(document.parts[2].key, bytes_text("Zo\xc3\xab")));
	assert_true(bytes_equal(document.parts[2].value, bytes_of("a\\x", 4)));
	assert_int_equal(document.parts[2].expires_us, 5000);
	assert_false(document.parts[3].ends);
	assert_int_equal(document.parts[5].kind, TXN_DELETE);
	assert_true(bytes_equal(document.parts[5].key, bytes_of("\x00\xff", 2)));
	assert_int_equal(parse("{'keys':['a',{'key':'a'}]}"), STATUS_OK);
	assert_int_equal(document.count, 2);
}

static void mistakes_are_named(void **state)
{
	static const char *const cases[][2] = {
		{ "", "incomplete" },
		{ "[]", "JSON object" },
		{ "{}", "empty" },
		{ "{'delete':['a'],}", "line 1" },
		{ "{'delete':['a'],'delete':['b']}", "twice" },
		{ "{'delete':['\xe9']}", "not UTF-8" },
		{ "{'expects':[],'delete':['a']}", "unknown field \"expects\"" },
		{ "{'delete':'a'}", "must be an array" },
		{ "{'delete':['a','']}", "delete[1]: the key is empty" },
		{ "{'delete':[{'key':'a','version':'1'}]}", "unknown field \"version\"" },
		{ "{'expect':[{'key':'a'}]}", "string of digits" },
		{ "{'expect':[{'key':'a','version':7365000000000000000}]}", "string of digits" },
		{ "{'expect':[{'key':'a','version':'1\\u00002'}]}", "string of digits" },
		{ "{'put':[{'key':'a'}]}", "exactly one of \"value\"" },
		{ "{'put':[{'key':'a','value':5}]}", "put[0]: \"value\" must be a string" },
		{ "{'put':[{'key':'a','key_b64':'YQ==','value':''}]}", "exactly one of \"key\"" },
		{ "{'put':[{'key':'a','value_b64':'YQ'}]}", "base64" },
		{ "{'put':[{'key':'a','value':''}],'ttl_ms':-1}", "milliseconds" },
		{ "{'put':[{'key':'a','value':''}],'delete':['b','a']}", "delete[1]: the key is also in" },
		{ "{'put':[{'key':'a','value':'','keep_ttl':1}]}", "true or false" },
		{ "{'put':[{'key':'a','value':'','keep_ttl':true,'expires_at_ms':1}]}", "excludes" },
		{ "{'delete_aliases':[{'alias':'a','subject':'s','expires_at_ms':1}]}", "unknown field" },
		{ "{'delete':['a'],'ttl_ms':0.5}", "whole number" },
		{ "{'set_aliases':[{'alias':'a'}]}", "set_aliases[0]: give exactly one" },
		{ "{'set_aliases':[{'alias':'a','subject':'s'}],'delete_aliases':[{'alias':'a','subject':'s'}]}",
			"keep one" },
		{ "{'add':[{'key':'a'}]}", "add[0]: \"amount\" is missing" },
		{ "{'add':[{'key':'a','amount':9007199254740992}]}", "decimal string" },
		{ "{'add':[{'key':'a','amount':'9223372036854775808'}]}", "64-bit" },
		{ "{'add':[{'key':'a','amount':0.5}]}", "64-bit" },
		{ "{'add':[{'key':'a','amount':1,'min':null}]}", "\"min\" must be" },
		{ "{'add':[{'key':'a','amount':1,'min':1,'max':0}]}", "lower bound" },
		{ "{'expect_ranges':['YQ==']}", "expect_ranges[0]: this is not" },
		{ "{'expect_ranges':['AwABAAAAYQ==']}", "expect_ranges[0]: this is not" },     /* A packed deletion. */
		{ "{'expect_ranges':['AgABAAAAYQEAAABi']}", "expect_ranges[0]: this is not" }, /* A packed put. */
		{ "{'expect_ranges':['none',''],'delete':['a']}", "expect_ranges[1]: this is not" },
		{ "{'expect_ranges':[null]}", "must be a string" },
		{ "{'delete_prefix':['a']}", "delete_prefix[0]: must be an object" },
		{ "{'delete_prefix':[{}]}", "one subject" },
		{ "{'delete_prefix':[{'prefix':'a','limit':0}]}", "positive" },
		{ "{'delete_prefix':[{'prefix':'a','stop':'b'}]}", "unknown field" },
		{ "{'scan':{'prefix':'a','reverse':1}}", "true or false" },
		{ "{'scan':{'prefix':'a'},'keys':[]}", "unknown field" },
		{ "{'scan':{'prefix':'a'},'pending':{'expect':[]}}", "pending: unknown field" },
		{ "{'keys':[1]}", "keys[0]: must be a string or an object" },
	};

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
		if (parse(cases[i][0]) != STATUS_INVALID || !strstr(document.why, cases[i][1]))
			fail_msg("%s gives: %s", cases[i][0], document.why);
}

static enum status parse_repeated(const char *head, const char *item, unsigned count, const char *tail)
{
	char *text = malloc(strlen(head) + count * strlen(item) + strlen(tail) + 1), *at = stpcpy(text, head);

	for (unsigned i = 0; i < count; i++)
		at = stpcpy(at, item);
	stpcpy(at, tail);
	const enum status status = parse(text);
	free(text);
	return status;
}

static void limits(void **state)
{
	(void)state;
	assert_int_equal(parse_repeated("{'keys':[", "'a',", 9999, "'a']}"), STATUS_OK);
	assert_int_equal(parse_repeated("{'keys':[", "'a',", 10000, "'a']}"), STATUS_TOO_LARGE);
	assert_int_equal(parse_repeated("{'delete_prefix':[", "{'prefix':'a'},", 99, "{'prefix':'a'}]}"), STATUS_OK);
	assert_int_equal(parse_repeated("{'delete_prefix':[", "{'prefix':'a'},", 100, "{}]}"), STATUS_TOO_LARGE);
	assert_int_equal(parse_repeated("{'keys':[", "[],", 100000, ""), STATUS_TOO_LARGE);
	assert_int_equal(parse_repeated("{'put':[{'key':'a','value':'\\'", ",", 100000, "'}]}"), STATUS_OK);
	assert_int_equal(parse_repeated("{'keys':['", "k", KEY_SIZE_MAX + 1, "']}"), STATUS_TOO_LARGE);
	txn_document_free(&document);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_field_arrives),
		cmocka_unit_test(mistakes_are_named),
		cmocka_unit_test(limits),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
