/* The rows of log commands and client operations agree with themselves, and every command lists its keys as parts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "base/prng.h"
#include "wire/command_copy.h"
#include "wire/command_keys.h"

enum { ROWS_MAX = 8, SEEDS = 200 };

static bool body_has(uint8_t kind, uint32_t fields)
{
	return (command_info(kind)->body & fields) != 0;
}

static void test_a_command_carries_what_its_traits_need(void **state)
{
	(void)state;
	for (unsigned number = 1; number <= COMMAND_KIND_LAST; number++) {
		const uint8_t kind = (uint8_t)number;
		const enum command_scope scope = command_scope(kind);
		const bool stores = command_has_trait(kind, COMMAND_STORES);
		const bool removes = command_has_trait(kind, COMMAND_REMOVES);

		assert_int_equal(stores + removes, scope != COMMAND_ON_NO_KEY);
		assert_int_equal(body_has(kind, BODY_KEY | BODY_ROW_KEY), scope == COMMAND_ON_KEY);
		assert_int_equal(body_has(kind, BODY_SESSION), command_is_write(kind));
		assert_int_equal(body_has(kind, BODY_GUARD), command_is_write(kind));
		assert_int_equal(body_has(kind, BODY_VALUE), command_info(kind)->value_max > 0);
		assert_true(!stores || body_has(kind, BODY_VALUE));
		assert_true(!command_is_write(kind) || command_is_of_keys(kind));
		assert_true(!command_has_trait(kind, COMMAND_OVERWRITES) || stores);
		assert_true(!command_has_trait(kind, COMMAND_MOVES) || body_has(kind, BODY_OPERATION));
		if (command_has_trait(kind, COMMAND_COMPARES) || command_has_trait(kind, COMMAND_RAISES_VERSIONS))
			assert_true(body_has(kind, BODY_VERSION));
		if (body_has(kind, BODY_VALUE) && scope != COMMAND_ON_KEY)
			assert_non_null(command_info(kind)->is_valid);
	}
}

static void test_an_operation_needs_rights_on_what_it_touches(void **state)
{
	(void)state;
	for (unsigned number = 1; number <= OPERATION_LAST; number++) {
		const struct request_info *info = request_info((uint8_t)number);
		const bool writes = operation_is_write((uint8_t)number);
		/* The key of this one is a subject's name. */
		const uint8_t read = number == OPERATION_ALIAS_LIST ? RIGHTS_READ_SUBJECT : RIGHTS_READ_KEY;
		const uint8_t write = number == OPERATION_ADD ? RIGHTS_UPDATE_KEY : RIGHTS_WRITE_KEY;
		const uint8_t rights[] = { [REQUEST_ON_NODE] = RIGHTS_NONE,
			[REQUEST_ON_KEY] = writes ? write : read,
			[REQUEST_ON_PARTS] = RIGHTS_OF_EACH_PART,
			[REQUEST_ON_PREFIX] = writes ? RIGHTS_UNSTATED : RIGHTS_READ_PREFIX,
			[REQUEST_ON_SUBJECT] =
				number == OPERATION_HOLD ? RIGHTS_OF_HOLD_EDIT : RIGHTS_HOME_OF_SUBJECT };

		assert_int_equal(info->rights, rights[info->scope]);
		assert_int_equal(command_is_write(info->command), writes);
		if (writes)
			assert_int_equal(command_scope(info->command) == COMMAND_ON_KEY, info->scope == REQUEST_ON_KEY);
	}
}

static void test_unknown_numbers_have_no_properties(void **state)
{
	(void)state;
	for (unsigned number = 0; number <= UINT8_MAX; number++) {
		const uint8_t byte = (uint8_t)number;

		if (number == 0 || number > COMMAND_KIND_LAST)
			assert_true(command_info(byte)->traits == 0 && command_scope(byte) == COMMAND_ON_NO_KEY);
		if (!operation_is_known(byte))
			assert_true(request_info(byte)->rights == RIGHTS_UNSTATED && !operation_is_write(byte));
	}
}

static void assert_parts(const struct command *command, const struct txn_part *expected, unsigned count)
{
	struct command_parts parts = command_parts_of(command);
	struct txn_part part;

	for (const struct txn_part *want = expected; want < expected + count; want++) {
		assert_true(command_parts_next(&parts, &part));
		assert_int_equal(part.kind, want->kind);
		assert_true(bytes_equal(part.key, want->key));
		if (want->kind != TXN_PUT)
			continue;
		assert_true(bytes_equal(part.value, want->value));
		assert_int_equal(part.version, want->version);
		assert_int_equal(part.ends, want->ends);
		assert_int_equal(part.expires_us, want->expires_us);
		assert_int_equal(part.large, want->large);
	}
	assert_false(command_parts_next(&parts, &part));
}

static void test_a_single_key_is_one_part(void **state)
{
	const struct bytes key = bytes_text("k"), value = bytes_text("v");
	const struct txn_part put = { .kind = TXN_PUT, .key = key, .value = value };
	const struct txn_part delete = { .kind = TXN_DELETE, .key = key };

	(void)state;
	assert_parts(&(struct command){ .kind = COMMAND_PUT, .key = key, .value = value }, &put, 1);
	assert_parts(&(struct command){ .kind = COMMAND_CAS, .key = key, .value = value, .version = 7 }, &put, 1);
	assert_parts(&(struct command){ .kind = COMMAND_DELETE, .key = key }, &delete, 1);
	assert_parts(&(struct command){ .kind = COMMAND_EXPIRE, .key = key }, &delete, 1);
	assert_parts(&(struct command){ .kind = COMMAND_FENCE, .key = key }, NULL, 0);
	assert_parts(&(struct command){ .kind = COMMAND_SWEEP, .value = value }, NULL, 0);
}

/* Packs `count` random rows, and fills in the parts that stand for them. */
static void pack_rows(struct prng *prng, uint8_t row_kind, unsigned count, struct packer *rows, struct txn_part *parts)
{
	static const char text[] = "abcdefghijklmnop";

	for (unsigned i = 0; i < count; i++) {
		const struct command_row row = { .version = prng_below(prng, 3),
			.key = bytes_of(text + i, 1 + prng_below(prng, 4)),
			.value = bytes_of(text, prng_below(prng, 4)),
			.expires_us = prng_below(prng, 3),
			.large = prng_below(prng, 2) == 0 };

		assert_true(command_row_add(row_kind, rows, &row));
		parts[i] =
			(struct txn_part){ .kind = row_kind == COMMAND_ADOPT && row.version != 0 ? TXN_PUT : TXN_DELETE,
				.version = row.version,
				.ends = true,
				.expires_us = row.expires_us,
				.key = row.key,
				.value = row.value,
				.large = row.large };
	}
}

static void test_moved_rows_are_parts(void **state)
{
	static const uint8_t kinds[] = { COMMAND_ADOPT, COMMAND_PURGE, COMMAND_IMPORT };

	(void)state;
	for (uint64_t seed = 1; seed <= SEEDS; seed++) {
		uint8_t row_bytes[512], batch_bytes[1024];
		struct txn_part expected[ROWS_MAX];
		struct packer rows, batch;
		struct prng prng;

		prng_seed(&prng, seed);
		const unsigned count = (unsigned)prng_below(&prng, ROWS_MAX + 1);
		struct command command = { .kind = kinds[seed % sizeof(kinds)] };
		pack_init(&rows, row_bytes, sizeof(row_bytes));
		pack_rows(&prng, command.kind == COMMAND_PURGE ? COMMAND_PURGE : COMMAND_ADOPT, count, &rows, expected);
		command.value = pack_result(&rows);
		if (command.kind == COMMAND_IMPORT) {
			pack_init(&batch, batch_bytes, sizeof(batch_bytes));
			import_batch_encode(
				&(struct import_batch){ .source = 2, .stage_epoch = 1, .rows = command.value }, &batch);
			command.value = pack_result(&batch);
		}
		assert_parts(&command, expected, count);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_command_carries_what_its_traits_need),
		cmocka_unit_test(test_an_operation_needs_rights_on_what_it_touches),
		cmocka_unit_test(test_unknown_numbers_have_no_properties),
		cmocka_unit_test(test_a_single_key_is_one_part),
		cmocka_unit_test(test_moved_rows_are_parts),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
