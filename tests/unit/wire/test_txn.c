/* The parts of a transaction: each kind carries its own fields, what is malformed or above a bound is refused, and what
 * is within is taken. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <cmocka.h>

#include "wire/codec.h"
#include "wire/command.h"
#include "wire/txn.h"

static const struct txn_part all[] = {
	{ .kind = TXN_EXPECT, .version = 7, .key = { "a", 1 } },
	{ .kind = TXN_PUT, .key = { "bb", 2 }, .value = { "one", 3 } }, { .kind = TXN_DELETE, .key = { "ccc", 3 } },
	{ .kind = TXN_PUT, .key = { "bb", 2 } }, /* an empty value is one */
	{ .kind = TXN_PUT, .key = { "d", 1 }, .value = { "x", 1 }, .ends = true, .expires_us = LIFE_US_MAX },
	{ .kind = TXN_PUT, .key = { "d", 1 }, .ends = true }, /* which is for ever */
};
enum { ALL = sizeof(all) / sizeof(all[0]) };

static struct bytes packed(const struct txn_part *parts, unsigned count, uint8_t *data, size_t capacity)
{
	struct packer packer;
	pack_init(&packer, data, capacity);
	for (unsigned i = 0; i < count; i++)
		txn_part_pack(&parts[i], &packer);
	assert_false(packer.overflow);
	return pack_result(&packer);
}

static void assert_part(const struct txn_part *part, const struct txn_part *expected)
{
	assert_int_equal(part->kind, expected->kind);
	assert_int_equal(part->version, expected->version);
	assert_int_equal(part->ends, expected->ends);
	assert_int_equal(part->expires_us, expected->expires_us);
	assert_true(bytes_equal(part->key, expected->key));
	assert_true(bytes_equal(part->value, expected->value));
}

static void test_what_is_packed_comes_back(void **state)
{
	(void)state;
	uint8_t data[256];
	struct bytes parts = packed(all, ALL, data, sizeof(data));
	struct unpacker unpacker;
	struct txn_part part;
	assert_int_equal(txn_check(parts), STATUS_OK);
	unpack_init(&unpacker, parts);
	for (unsigned i = 0; i < ALL; i++) {
		assert_true(txn_part_next(&unpacker, &part));
		assert_part(&part, &all[i]);
		assert_true(txn_part_at(parts, i, &part));
		assert_part(&part, &all[i]);
	}
	assert_false(txn_part_next(&unpacker, &part));
	assert_false(unpacker.bad);
	assert_false(txn_part_at(parts, ALL, &part));
	assert_int_equal(part.key.size, 0);
}

/* At every byte that is not the end of a part, from blocks of exact size. */
static void test_cuts(void **state)
{
	(void)state;
	uint8_t data[256];
	struct bytes parts = packed(all, ALL, data, sizeof(data));
	size_t ends[ALL + 1] = { 0 };
	for (unsigned i = 0; i < ALL; i++) {
		uint8_t one[64];
		ends[i + 1] = ends[i] + packed(&all[i], 1, one, sizeof(one)).size;
	}
	for (size_t cut = 0, next = 0; cut < parts.size; cut++) {
		uint8_t *block = malloc(cut ? cut : 1);
		assert_non_null(block);
		memcpy(block, data, cut);
		bool whole = cut == ends[next];
		next += whole;
		assert_int_equal(txn_check(bytes_of(block, cut)), whole && cut > 0 ? STATUS_OK : STATUS_INVALID);
		free(block);
	}
}

static void test_what_makes_no_sense(void **state)
{
	(void)state;
	static const struct txn_part nameless = { .kind = TXN_DELETE };
	uint8_t data[256];
	assert_int_equal(txn_check(packed(&nameless, 1, data, sizeof(data))), STATUS_INVALID);
	struct bytes parts = packed(all, ALL, data, sizeof(data));
	data[0] = 0;
	assert_int_equal(txn_check(parts), STATUS_INVALID);
	data[0] = TXN_ADD + 1;
	assert_int_equal(txn_check(parts), STATUS_INVALID);
	data[0] = TXN_EXPECT;
	data[1] = 1; /* only a value ends */
	assert_int_equal(txn_check(parts), STATUS_INVALID);
	data[1] = 0;
	assert_int_equal(txn_check(parts), STATUS_OK);
	parts = packed(&all[4], 1, data, sizeof(data));
	data[2] = 1; /* after the last time there is */
	assert_int_equal(txn_check(parts), STATUS_INVALID);
	data[2] = 0;
	data[1] = 3; /* a flag that nobody knows */
	assert_int_equal(txn_check(parts), STATUS_INVALID);
}

/* 256 keys expected and as many written; one more of either is too many. */
static void test_bounds(void **state)
{
	(void)state;
	static uint8_t data[TXN_SIZE_MAX + 64], value[VALUE_SIZE_MAX], key[KEY_SIZE_MAX];
	static struct txn_part parts[2 * TXN_KEYS_MAX + 1];
	for (unsigned i = 0; i < 2 * TXN_KEYS_MAX; i++)
		parts[i] = (struct txn_part){ .kind = i % 2 ? TXN_PUT : TXN_EXPECT, .key = { "k", 1 } };
	assert_int_equal(txn_check(packed(parts, 2 * TXN_KEYS_MAX, data, sizeof(data))), STATUS_OK);
	for (uint8_t kind = TXN_EXPECT; kind <= TXN_DELETE; kind++) {
		parts[2 * TXN_KEYS_MAX] = (struct txn_part){ .kind = kind, .key = { "k", 1 } };
		assert_int_equal(txn_check(packed(parts, 2 * TXN_KEYS_MAX + 1, data, sizeof(data))), STATUS_TOO_LARGE);
	}
	/* The largest put there is fits, and not a byte beside it. */
	parts[0] = (struct txn_part){ .kind = TXN_PUT, .key = { key, sizeof(key) }, .value = { value, sizeof(value) } };
	parts[1] = (struct txn_part){ .kind = TXN_DELETE, .key = { "k", 1 } };
	assert_int_equal(txn_check(packed(parts, 1, data, sizeof(data))), STATUS_OK);
	assert_int_equal(txn_check(packed(parts, 2, data, sizeof(data))), STATUS_TOO_LARGE);
}

/* In the log, and on its way there. */
static void test_plain_put_outside_the_limits_is_invalid(void **state)
{
	(void)state;
	static uint8_t data[TXN_SIZE_MAX], filler[VALUE_SIZE_MAX + 1];
	const size_t sizes[][2] = { { 0, 1 }, { KEY_SIZE_MAX + 1, 1 }, { 1, VALUE_SIZE_MAX + 1 } };
	for (unsigned i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
		const struct txn_part put = {
			.kind = TXN_PUT, .key = { filler, sizes[i][0] }, .value = { filler, sizes[i][1] }
		};
		assert_int_equal(txn_check_large(packed(&put, 1, data, sizeof(data))), STATUS_INVALID);
	}
}

static void test_a_command_of_several_keys(void **state)
{
	(void)state;
	uint8_t parts[256], data[512];
	struct command command = { .kind = COMMAND_TXN,
		.retry = true,
		.client = 1,
		.sequence = 2,
		.low_water = 3,
		.map_epoch = 4,
		.value = packed(all, ALL, parts, sizeof(parts)) };
	struct command decoded;
	struct packer packer;
	pack_init(&packer, data, sizeof(data));
	command_encode(&command, &packer);
	struct bytes body = pack_result(&packer);
	assert_int_equal(command_decode(body, &decoded), STATUS_OK);
	assert_true(decoded.retry);
	assert_int_equal(decoded.client, 1);
	assert_int_equal(decoded.sequence, 2);
	assert_int_equal(decoded.low_water, 3);
	assert_int_equal(decoded.map_epoch, 4);
	assert_int_equal(decoded.key.size, 0);
	assert_true(bytes_equal(decoded.value, command.value));
	assert_int_equal(command_rows(body), ALL - 1); /* written, not expected */
	for (size_t cut = 0; cut < body.size; cut++)
		assert_int_equal(command_decode(bytes_of(data, cut), &decoded), STATUS_CORRUPT);
	data[body.size - command.value.size] = 0; /* the first part's kind: nobody is to meet that half-way */
	assert_int_equal(command_decode(body, &decoded), STATUS_CORRUPT);
	assert_int_equal(decoded.kind, 0);
}

/* Only a transaction's request may carry so much. */
static void test_the_largest_request(void **state)
{
	(void)state;
	static uint8_t value[TXN_SIZE_MAX + 1], data[TXN_SIZE_MAX + 512];
	static struct codec_scratch scratch;
	struct message message = { .kind = MESSAGE_REQUEST }, decoded;
	struct packer packer;
	message.ask.operation = OPERATION_TXN;
	message.ask.value = bytes_of(value, TXN_SIZE_MAX);
	pack_init(&packer, data, sizeof(data));
	message_encode(&message, &packer);
	assert_int_equal(message_decode(pack_result(&packer), &scratch, &decoded), STATUS_OK);
	assert_int_equal(decoded.ask.value.size, TXN_SIZE_MAX);
	data[9] = OPERATION_PUT;
	assert_int_equal(message_decode(pack_result(&packer), &scratch, &decoded), STATUS_INVALID);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_what_is_packed_comes_back),
		cmocka_unit_test(test_cuts),
		cmocka_unit_test(test_what_makes_no_sense),
		cmocka_unit_test(test_bounds),
		cmocka_unit_test(test_plain_put_outside_the_limits_is_invalid),
		cmocka_unit_test(test_a_command_of_several_keys),
		cmocka_unit_test(test_the_largest_request),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
