/* The rows of the policy fields are complete and consistent, so that a mistake in a new one fails here. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <cmocka.h>

#include "config/policy_file.h"
#include "policy/field.h"

static void test_rows_are_consistent(void **state)
{
	unsigned extensions = 0;

	(void)state;
	for (const struct field_spec *field = policy_fields; field < policy_fields + policy_field_count; field++) {
		const struct field_extension *extension = &field->extension;

		assert_true((field->part_of == NULL) == (field->help.example != NULL));
		assert_true(field->as_strict != NULL || (field->loosened == NULL && field->widening.kind == NULL));
		assert_true(field->json != NULL || field->column == NULL);
		if (extension->level == 0)
			continue;
		extensions++;
		assert_ptr_equal(field_with_flag(extension->flag), field);
		assert_in_range(extension->level, FEATURE_SCALE, FEATURE_NEWEST);
		assert_int_equal(extension->flag >= FIELD_FLAG_LATER, extension->level > FEATURE_SCALE);
		assert_false(extension->not_signed && field->as_strict != NULL);
	}
	assert_in_range(extensions, FIELD_FLAG_LATER, FIELD_FLAGS_MAX);
	for (unsigned flag = 0; flag < extensions; flag++)
		assert_non_null(field_with_flag(flag));
}

static void parse_field(const struct field_spec *field, const char *line, struct policy *policy)
{
	static struct config_errors errors;
	struct policy_file file;
	char text[512];

	snprintf(text, sizeof(text), "policies:\n  p:\n    %s\n    %s\n%s",
		field->given == FIELD_STORE_IN ? "" : "store_in: [eu, us]", line,
		field->given == FIELD_SURVIVE ? "    spread: region\n" : "");
	config_errors_init(&errors);
	if (!policy_file_parse("p.yaml", bytes_text(text), &file, &errors))
		fail_msg("%s: %s", line, errors.at[0].reason);
	*policy = file.policies[0];
	policy_file_free(&file);
}

static void test_examples_survive_writing_and_encoding(void **state)
{
	static struct policy example, copy;
	static uint8_t bytes[4096];

	(void)state;
	for (const struct field_spec *field = policy_fields; field < policy_fields + policy_field_count; field++) {
		struct unpacker unpacker;
		struct packer packer;
		struct text text;
		char line[256];

		if (field->part_of != NULL)
			continue;
		parse_field(field, field->help.example, &example);
		text_init(&text, line, sizeof(line));
		text_add(&text, field->name);
		text_add(&text, ": ");
		field_write(field, &example, &text);
		parse_field(field, line, &copy);
		assert_true(policy_equal(&example, &copy));

		pack_init(&packer, bytes, sizeof(bytes));
		policy_encode(&example, &packer);
		unpack_init(&unpacker, pack_result(&packer));
		assert_int_equal(policy_decode(&unpacker, &copy), STATUS_OK);
		assert_true(policy_equal(&example, &copy));
	}
}

static void test_a_number_is_encoded_in_its_own_width(void **state)
{
	static const struct struct_member members[] = { STRUCT_MEMBER(struct policy, copies),
		STRUCT_MEMBER(struct policy, shards), STRUCT_MEMBER(struct policy, erase_within_s),
		STRUCT_MEMBER(struct policy, ttl_ms) };
	static struct policy written, decoded;

	(void)state;
	for (size_t i = 0; i < sizeof(members) / sizeof(members[0]); i++) {
		const struct field_spec field = { .type = FIELD_TYPE_NUMBER, .member = members[i] };
		const uint64_t number = UINT64_C(0x8102030405060708) >> (64 - 8 * members[i].size);
		struct field_bytes buffer;
		struct unpacker unpacker;

		struct_member_store(field.member, &written, number);
		unpack_init(&unpacker, field_encode(&field, &written, &buffer));
		assert_int_equal(unpacker.size, members[i].size);
		field_codec(codec_reader(&unpacker), &field, &decoded);
		assert_true(unpack_end(&unpacker));
		assert_int_equal(field_number(&field, &decoded), number);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_rows_are_consistent),
		cmocka_unit_test(test_examples_survive_writing_and_encoding),
		cmocka_unit_test(test_a_number_is_encoded_in_its_own_width),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
