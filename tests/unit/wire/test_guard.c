/* The encodings of a command's guard and of a request's subject. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "wire/codec.h"
#include "wire/command_keys.h"
#include "wire/txn.h"

#define MARKER "s/\xffm0123456789abcdef"

enum { GUARD_KIND_AT = 11, MARKER_TYPE_AT = GUARD_KIND_AT + 1 + 4 + 3 };

static uint8_t data[512];

static struct bytes encode(const struct command *command)
{
	struct packer packer;

	pack_init(&packer, data, sizeof(data));
	command_encode(command, &packer);
	assert_false(packer.overflow);
	return pack_result(&packer);
}

static struct command claim(void)
{
	return (struct command){ .kind = COMMAND_DELETE,
		.key = bytes_text("s/1/a"),
		.guard = { .kind = GUARD_CLIENT,
			.marker = bytes_text(MARKER),
			.version = 7,
			.deadline_us = 8,
			.claim = bytes_text("open") } };
}

static void test_a_claim_writes_two_keys(void **state)
{
	(void)state;
	const struct command command = claim();
	const struct bytes body = encode(&command);
	struct command decoded;
	struct command_guard peeked;
	struct command_keys keys;
	struct bytes key;

	assert_int_equal(command_decode(body, &decoded), STATUS_OK);
	assert_true(command_peek_guard(body, &peeked));
	assert_true(decoded.guard.version == 7 && peeked.deadline_us == 8);
	assert_true(bytes_equal(decoded.guard.claim, command.guard.claim));
	assert_int_equal(command_rows(body), 2);
	command_keys_begin(&keys, &decoded);
	assert_true(command_keys_next(&keys, &key) && bytes_equal(key, command.guard.marker));
	assert_true(command_keys_next(&keys, &key) && bytes_equal(key, command.key));
	assert_false(command_keys_next(&keys, &key));
}

static void test_malformed_guards(void **state)
{
	(void)state;
	static const uint8_t patches[][2] = { { GUARD_KIND_AT, GUARD_NONE }, { GUARD_KIND_AT, GUARD_ARRIVES + 1 },
		{ GUARD_KIND_AT, GUARD_SILENT }, { MARKER_TYPE_AT, 'j' }, { MARKER_TYPE_AT - 1, 0 },
		{ 1, COMMAND_EXPIRE } };
	const struct command command = claim();
	struct command decoded;

	for (size_t cut = 0; cut < encode(&command).size; cut++)
		assert_int_equal(command_decode(bytes_of(data, cut), &decoded), STATUS_CORRUPT);
	for (size_t i = 0; i < sizeof(patches) / sizeof(*patches); i++) {
		const struct bytes body = encode(&command);

		data[patches[i][0]] = patches[i][1];
		assert_int_equal(command_decode(body, &decoded), STATUS_CORRUPT);
	}
}

/* The gateway refuses such parts from anyone else. */
static void test_a_job_and_a_restore_may_choose_versions(void **state)
{
	(void)state;
	uint8_t parts[64];
	struct packer packer;
	struct command command = claim(), decoded;

	pack_init(&packer, parts, sizeof(parts));
	txn_part_pack(&(struct txn_part){ .kind = TXN_PUT, .key = command.key, .version = 9 }, &packer);
	command.kind = COMMAND_TXN;
	command.value = pack_result(&packer);
	assert_int_equal(command_decode(encode(&command), &decoded), STATUS_OK);
	command.guard.kind = GUARD_SILENT;
	assert_int_equal(command_decode(encode(&command), &decoded), STATUS_OK);
}

static void test_a_subject_with_and_without_a_trace(void **state)
{
	(void)state;
	enum { SUBJECT_SIZE = 20, TRACE_SIZE = 24 };
	static struct codec_scratch scratch;

	for (uint64_t trace_id = 0; trace_id < 2; trace_id++) {
		const struct message message = { .kind = MESSAGE_REQUEST,
			.ask = {
				.operation = OPERATION_SUBJECT_JOB, .trace.id[0] = trace_id, .subject = { 3, 4, 5 } } };
		struct message decoded;
		struct packer packer;

		pack_init(&packer, data, sizeof(data));
		message_encode(&message, &packer);
		assert_int_equal(message_decode(pack_result(&packer), &scratch, &decoded), STATUS_OK);
		assert_int_equal(decoded.ask.trace.id[0], trace_id);
		assert_true(decoded.ask.subject.id == 3 && decoded.ask.subject.generation == 4);
		assert_int_equal(decoded.ask.subject.claim_until_us, 5);
		for (size_t missing = 1; missing < SUBJECT_SIZE + TRACE_SIZE; missing++)
			assert_int_equal(message_decode(bytes_of(data, packer.size - missing), &scratch, &decoded),
				missing == SUBJECT_SIZE && trace_id != 0 ? STATUS_OK : STATUS_INVALID);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_claim_writes_two_keys),
		cmocka_unit_test(test_malformed_guards),
		cmocka_unit_test(test_a_job_and_a_restore_may_choose_versions),
		cmocka_unit_test(test_a_subject_with_and_without_a_trace),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
