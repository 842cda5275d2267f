/* The access table, its evaluator and its file, compared with a naive model. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/prng.h"
#include "config/access_file.h"
#include "policy/access/evaluate.h"
#include "policy/access/key_filter.h"

enum { CAPACITY = 64 << 10, WORD_MAX = 4, WORDS = 121 }; /* All strings of up to four of three letters. */

static const char *const names[] = { "client:a", "client:a@x", "client:a@y", "client:ab@x", "redis:a@x", "redis:a" };
enum { NAMES = sizeof(names) / sizeof(names[0]) };
static char words[WORDS][WORD_MAX + 1];

static struct access_table *table_new(void)
{
	struct access_table *table = calloc(1, sizeof(*table) + access_table_memory(CAPACITY));

	access_table_init(table, table + 1, CAPACITY);
	return table;
}

static int by_text(const void *a, const void *b)
{
	return strcmp(a, b);
}

static int make_words(void **state)
{
	(void)state;
	for (size_t i = 1; i < WORDS; i++) {
		memcpy(words[i], words[(i - 1) / 3], sizeof(words[i]));
		words[i][strlen(words[i])] = "a/\xff"[(i - 1) % 3];
	}
	qsort(words, WORDS, sizeof(words[0]), by_text);
	return 0;
}

static enum status store(struct access_table *table, const struct access_draft *draft)
{
	struct buffer *records = access_draft_encode(draft);
	const struct access_change change = access_change_to(table, draft->settings, buffer_bytes(records));
	uint8_t digest[SHA256_SIZE];
	const char *why;
	const enum status status = access_change_check(table, &change, &why);

	if (status == STATUS_OK) {
		access_change_digest(table, &change, digest);
		access_change_apply(table, &change, table->changed_epoch + 1);
		assert_memory_equal(digest, table->digest, sizeof(digest));
		assert_true(bytes_equal(access_table_records(table), buffer_bytes(records)));
	}
	buffer_unref(records);
	return status;
}

static uint8_t model_rights(uint8_t model[NAMES][WORDS], unsigned name, const char *key)
{
	uint8_t rights = 0;

	for (unsigned i = 0; i < WORDS; i++) {
		if (bytes_starts_with(bytes_text(key), bytes_text(words[i])))
			rights |= model[name][i] | (name == 1 || name == 2 ? model[0][i] : 0);
	}
	return rights;
}

static void check_prefix(const struct access_caller *caller, const uint8_t rights[WORDS], unsigned prefix)
{
	uint8_t encoded[4096], below = 0;
	struct unpacker filter;
	struct packer packer;

	pack_init(&packer, encoded, sizeof(encoded));
	access_encode_readable(caller, ACCESS_READ, bytes_text(words[prefix]), &packer);
	unpack_init(&filter, pack_result(&packer));
	for (unsigned i = prefix; i < WORDS && bytes_starts_with(bytes_text(words[i]), bytes_text(words[prefix]));
		i++) {
		below |= rights[i];
		if ((rights[prefix] & ACCESS_READ) != 0)
			continue;
		const bool passes = key_filter_judge(&filter, bytes_text(words[i])) == KEY_FILTER_PASS;
		assert_int_equal(passes, (rights[i] & ACCESS_READ) != 0);
		assert_true(
			!passes || bytes_starts_with(bytes_text(words[i]), key_filter_prefix(pack_result(&packer))));
	}
	for (unsigned right = ACCESS_READ; right <= ACCESS_HOME; right *= 2)
		assert_int_equal(
			access_any_under(caller, (uint8_t)right, bytes_text(words[prefix])), (below & right) != 0);
}

static void test_random_edits_match_the_model(void **state)
{
	static uint8_t model[NAMES][WORDS];
	struct access_table *table = table_new();
	struct prng prng;

	(void)state;
	prng_seed(&prng, 1);
	for (unsigned step = 0; step < 600; step++) {
		const unsigned name = (unsigned)prng_below(&prng, NAMES), word = (unsigned)prng_below(&prng, WORDS);
		struct access_draft draft = access_draft_of(table);
		struct draft_principal *principal = access_draft_add(&draft, names[name]);
		uint8_t rights[WORDS];

		if (prng_below(&prng, 15) == 0) {
			principal->grant_count = 0;
			memset(model[name], 0, WORDS);
		} else {
			draft_grant_add(principal, bytes_text(words[word]))->rights = model[name][word] =
				(uint8_t)prng_below(&prng, 8);
		}
		assert_int_equal(store(table, &draft), STATUS_OK);
		access_draft_free(&draft);
		const unsigned asker = (unsigned)prng_below(&prng, NAMES);
		const struct access_caller caller = access_caller_of(table, bytes_text(names[asker]));
		for (unsigned i = 0; i < WORDS; i++) {
			rights[i] = model_rights(model, asker, words[i]);
			assert_int_equal(access_rights(&caller, bytes_text(words[i])), rights[i]);
		}
		for (unsigned i = 0; i < WORDS; i++)
			check_prefix(&caller, rights, i);
	}
	free(table);
}

static struct access_draft parsed(const char *text)
{
	static struct config_errors errors;
	struct access_file file;

	config_errors_init(&errors);
	if (!access_file_parse("test", bytes_text(text), &file, &errors))
		fail_msg("%s: %s", text, errors.at[0].reason);
	return file.draft;
}

static enum status store_file(struct access_table *table, const char *text)
{
	struct access_draft draft = parsed(text);
	const enum status status = store(table, &draft);

	access_draft_free(&draft);
	return status;
}

static void test_a_change_needs_its_base_and_an_administrator(void **state)
{
	struct access_table *table = table_new();
	const struct access_change stale = { .settings.rate = 1 };
	const char *why;

	(void)state;
	assert_int_equal(access_change_check(table, &stale, &why), STATUS_OK);
	assert_int_equal(store_file(table, "{ enabled: true, principals: { kim: { role: auditor } } }"), STATUS_DENIED);
	assert_int_equal(store_file(table, "{ enabled: true, principals: { kim: { role: admin } } }"), STATUS_OK);
	assert_int_equal(access_change_check(table, &stale, &why), STATUS_CONFLICT);
	assert_int_equal(store_file(table, "{ enabled: true, principals: {} }"), STATUS_DENIED);
	free(table);
}

static void test_decoding_verifies_the_digest(void **state)
{
	struct access_table *table = table_new(), *copy = table_new();
	uint8_t encoded[512];
	struct unpacker unpacker;
	struct packer packer;

	(void)state;
	assert_int_equal(store_file(table, "principals: { a: { grants: { x: read } } }"), STATUS_OK);
	pack_init(&packer, encoded, sizeof(encoded));
	access_table_encode_redacted(table, &packer);
	for (unsigned rights = ACCESS_READ; rights <= ACCESS_WRITE; rights++) {
		encoded[packer.size - 1] = (uint8_t)rights;
		unpack_init(&unpacker, pack_result(&packer));
		access_table_decode(&unpacker, copy);
		assert_int_equal(unpack_end(&unpacker), rights == ACCESS_READ);
	}
	free(table);
	free(copy);
}

static void test_a_table_that_does_not_fit_grants_nothing(void **state)
{
	struct access_table *table = table_new(), small;
	uint64_t memory;

	(void)state;
	assert_int_equal(
		store_file(
			table, "{ enabled: true, principals: { kim: { role: admin }, a: { grants: { '': read } } } }"),
		STATUS_OK);
	access_table_init(&small, &memory, 0);
	access_table_copy(table, &small);
	assert_true(access_allows(table, bytes_text("client:a"), ACCESS_READ, bytes_text("k")));
	assert_false(access_allows(&small, bytes_text("client:a"), ACCESS_READ, bytes_text("k")));
	free(table);
}

static void test_older_clients_never_see_the_erase_right(void **state)
{
	static const char *const files[] = { "principals: { a: { grants: { x: [read, write, home] } } }",
		"principals: { a: { grants: { x: read, y: erase } } }",
		"{ require_erase: true, principals: { a: { grants: { x: read } } } }" };

	(void)state;
	for (unsigned i = 0; i < 3; i++) {
		struct access_table *table = table_new(), *copy = table_new();
		uint8_t encoded[512];
		struct unpacker unpacker;
		struct packer packer;

		assert_int_equal(store_file(table, files[i]), STATUS_OK);
		assert_int_equal(table->settings.require_erase, i == 2);
		access_table_hide_level_5(table);
		pack_init(&packer, encoded, sizeof(encoded));
		access_table_encode_redacted(table, &packer);
		unpack_init(&unpacker, pack_result(&packer));
		access_table_decode(&unpacker, copy);
		assert_true(unpack_end(&unpacker));
		assert_int_equal(copy->withheld, i > 0);
		assert_false(access_needs_level_5(&copy->settings, access_table_records(copy)));
		free(table);
		free(copy);
	}
}

static void test_an_exported_file_reads_back(void **state)
{
	struct access_draft draft = parsed(
		"default_rate: 5\nprincipals:\n  kim: { role: admin }\n  'redis:a\"#':\n    rate: 7\n    burst: 9\n"
		"    grants: { '': 'read, home', 'a\\\"b': write, 'null': read, \"\\u00e9\\n\": read }\n    "
		"hex_grants: { '00ff': [home] }\n");
	char *text;
	size_t size;
	FILE *out = open_memstream(&text, &size);

	(void)state;
	access_file_write(out, &draft);
	fclose(out);
	struct access_draft again = parsed(text);
	struct buffer *before = access_draft_encode(&draft), *after = access_draft_encode(&again);
	assert_int_equal(access_draft_find(&again, "redis:a\"#")->grant_count, 5);
	assert_int_equal(again.settings.rate, 5);
	assert_true(bytes_equal(buffer_bytes(before), buffer_bytes(after)));
	buffer_unref(before);
	buffer_unref(after);
	access_draft_free(&draft);
	access_draft_free(&again);
	free(text);
}

/* An access file cannot be split, so one file must hold whatever the table does. */
static void test_a_file_holds_a_full_table(void **state)
{
	enum { GRANTS = 150000 };
	char *text;
	size_t size;
	FILE *out = open_memstream(&text, &size);

	(void)state;
	fputs("principals:\n  client:a:\n    grants:\n", out);
	for (unsigned i = GRANTS; i > 0; i--)
		fprintf(out, "      \"t/%07u/\": [read, write]\n", i);
	fclose(out);
	struct access_draft draft = parsed(text);
	struct buffer *records = access_draft_encode(&draft);
	assert_int_equal(access_draft_find(&draft, "client:a")->grant_count, GRANTS);
	assert_in_range(records->size, ACCESS_TABLE_SIZE_MAX / 10 * 9, ACCESS_TABLE_SIZE_MAX);
	buffer_unref(records);
	access_draft_free(&draft);
	free(text);
}

static void test_mistakes_in_a_file_are_named(void **state)
{
	static const char *const cases[][2] = {
		{ "enabled: true", "no `principals` section" },
		{ "principals:", "a map of principals" },
		{ "principals: { App: {} }", "'App' is not a principal" },
		{ "principals: { a: {}, 'client:a': {} }", "listed twice" },
		{ "principals: { a: { grants: { x: read, x: write } } }", "this prefix twice" },
		{ "principals: { a: { grants: { x: [] } } }", "a list of rights" },
		{ "principals: { a: { grants: { ~: read } } }", "the prefix is missing" },
		{ "principals: { a: { grant: { x: read } } }", "'grant'" },
		{ "principals: { 'client:a': { role: admin } }", "for admin certificates" },
		{ "principals: { a@x: { role: operator } }", "cannot be assigned" },
		{ "principals: { 'admin:a': { grants: { x: read } } }", "cannot access keys" },
	};
	static struct config_errors errors;
	struct access_file file;

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		config_errors_init(&errors);
		assert_false(access_file_parse("test", bytes_text(cases[i][0]), &file, &errors));
		if (strstr(errors.at[0].reason, cases[i][1]) == NULL)
			fail_msg("%s: %s", cases[i][0], errors.at[0].reason);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_random_edits_match_the_model),
		cmocka_unit_test(test_a_change_needs_its_base_and_an_administrator),
		cmocka_unit_test(test_decoding_verifies_the_digest),
		cmocka_unit_test(test_a_table_that_does_not_fit_grants_nothing),
		cmocka_unit_test(test_older_clients_never_see_the_erase_right),
		cmocka_unit_test(test_an_exported_file_reads_back),
		cmocka_unit_test(test_a_file_holds_a_full_table),
		cmocka_unit_test(test_mistakes_in_a_file_are_named),
	};
	return cmocka_run_group_tests(tests, make_words, NULL);
}
