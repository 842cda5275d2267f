/* The access table, its changes and the access file. Whatever is accepted must survive a round trip. */
#include <assert.h>
#include <stdlib.h>

#include "config/access_file.h"
#include "policy/access/evaluate.h"
#include "policy/access/refusals.h"

enum { CAPACITY = 32 << 10 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
const char *__lsan_default_suppressions(void); /* NOLINT: the sanitizer defines this name. */

/* libfyaml leaks for some quoted texts (config/README.md). */
const char *__lsan_default_suppressions(void)
{
	return "leak:libfyaml.so\n";
}

static struct access_table table, copy;
static struct config_errors errors;

static void check_encoding(void)
{
	static uint8_t encoded[2 * CAPACITY];
	struct unpacker unpacker;
	struct packer packer;

	pack_init(&packer, encoded, sizeof(encoded));
	access_table_encode_redacted(&table, &packer);
	unpack_init(&unpacker, pack_result(&packer));
	access_table_decode(&unpacker, &copy);
	assert(unpack_end(&unpacker));
	assert(copy.grant_count == table.grant_count && copy.principal_count == table.principal_count);
}

static void check_grants(void)
{
	for (uint32_t i = 0; i < table.principal_count; i++) {
		const struct access_principal principal = access_table_principal(&table, &table.entries[i]);
		const struct access_caller caller = access_caller_of(&table, principal.name);
		struct access_grant grant;
		struct unpacker grants;

		for (unpack_init(&grants, principal.grants); access_grant_next(&grants, &grant);)
			assert((access_rights(&caller, grant.prefix) & grant.rights) == grant.rights);
	}
}

static enum status try_change(struct access_change change)
{
	const char *why;

	memcpy(change.base_digest, table.digest, sizeof(table.digest));
	const enum status status = access_change_check(&table, &change, &why);
	if (status == STATUS_OK) {
		access_change_apply(&table, &change, 1);
		check_grants();
		check_encoding();
	}
	return status;
}

static void fuzz_file(struct bytes input)
{
	struct access_file file, again;
	char *text;
	size_t size;

	config_errors_init(&errors);
	if (!access_file_parse("fuzz", input, &file, &errors)) {
		assert(errors.count > 0);
		return;
	}
	struct buffer *records = access_draft_encode(&file.draft);
	const enum status status = try_change(access_change_to(&table, file.draft.settings, buffer_bytes(records)));
	assert(status != STATUS_INVALID);
	assert(status != STATUS_OK || bytes_equal(access_table_records(&table), buffer_bytes(records)));
	FILE *out = open_memstream(&text, &size);
	access_file_write(out, &file.draft);
	fclose(out);
	const bool parsed = access_file_parse("export", bytes_of(text, size), &again, &errors);
	assert(parsed);
	struct buffer *exported = access_draft_encode(&again.draft);
	assert(bytes_equal(buffer_bytes(records), buffer_bytes(exported)));
	buffer_unref(exported);
	buffer_unref(records);
	access_draft_free(&again.draft);
	access_draft_free(&file.draft);
	free(text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct bytes input = bytes_of(data, size);
	struct access_refusal refusal;
	struct access_change change;
	struct unpacker unpacker;

	if (table.capacity == 0) {
		access_table_init(&table, malloc(access_table_memory(CAPACITY)), CAPACITY);
		access_table_init(&copy, malloc(access_table_memory(CAPACITY)), CAPACITY);
	}
	unpack_init(&unpacker, input);
	access_table_decode(&unpacker, &table);
	access_table_clear(&table);
	try_change((struct access_change){ .records = input });
	unpack_init(&unpacker, input);
	access_change_codec(codec_reader(&unpacker), &change);
	try_change(change);
	for (unpack_init(&unpacker, input); access_refusal_next(&unpacker, &refusal);)
		assert(strlen(refusal.principal) < PRINCIPAL_TEXT_MAX);
	fuzz_file(input);
	return 0;
}
