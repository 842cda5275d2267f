/* Builds transactions and their steps for tests. Include it after cmocka.h. */
#ifndef DOMICILE_TESTS_UNIT_SERVER_TXN_PARTS_H
#define DOMICILE_TESTS_UNIT_SERVER_TXN_PARTS_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "wire/command.h"
#include "wire/command_add.h"
#include "wire/txn_range.h"

static inline struct txn_part expecting(const char *key, uint64_t version)
{
	return (struct txn_part){ .kind = TXN_EXPECT, .key = bytes_text(key), .version = version };
}

static inline struct txn_part putting(const char *key, const char *value)
{
	return (struct txn_part){ .kind = TXN_PUT, .key = bytes_text(key), .value = bytes_text(value) };
}

static inline struct txn_part deleting(const char *key)
{
	return (struct txn_part){ .kind = TXN_DELETE, .key = bytes_text(key) };
}

/* The last 8 results of this function, and of the next, stay valid. */
static inline struct txn_part adding(const char *key, int64_t amount, int64_t min)
{
	static uint8_t buffers[8][ADDITION_SIZE];
	static unsigned next;
	const struct addition addition = { amount, min, INT64_MAX, .pad = 0x1234 };

	return (struct txn_part){
		.kind = TXN_ADD, .key = bytes_text(key), .value = addition_encode(&addition, buffers[next++ % 8])
	};
}

/* The range from the prefix to `end` has only `key` with this version, or nothing if that is 0. */
static inline struct txn_part expecting_range(const char *prefix, const char *end, const char *key, uint64_t version)
{
	static uint8_t buffers[8][TXN_RANGE_VALUE_MAX];
	static unsigned next;
	struct txn_range range = { .prefix = bytes_text(prefix), .end = bytes_text(end) };

	if (version != 0)
		txn_range_add_row(&range, bytes_text(key), version);
	return txn_range_part(&range, buffers[next++ % 8]);
}

/* It lies in one of a few buffers, each of which the next but seven takes again. */
static inline struct command txn_of(const struct txn_part *parts, unsigned count)
{
	static uint8_t buffers[8][512];
	static unsigned next;
	struct packer packer;
	pack_init(&packer, buffers[next++ % 8], sizeof(buffers[0]));
	for (unsigned i = 0; i < count; i++)
		txn_part_pack(&parts[i], &packer);
	assert_false(packer.overflow);
	return (struct command){ .kind = COMMAND_TXN, .value = pack_result(&packer) };
}
#define TXN(...)                                                                                                       \
	txn_of((const struct txn_part[]){ __VA_ARGS__ },                                                               \
		sizeof((const struct txn_part[]){ __VA_ARGS__ }) / sizeof(struct txn_part))

/* Encodes a step, with these participants if there are any. The last 16 results stay valid. */
static inline struct bytes step_bytes(struct txn_step step, const struct txn_participant *participants, unsigned count)
{
	static uint8_t buffers[16][128];
	static unsigned next;
	uint8_t list[4 * TXN_PARTICIPANT_SIZE];
	struct packer packer;

	pack_init(&packer, list, sizeof(list));
	for (unsigned i = 0; i < count; i++)
		txn_participant_pack(&participants[i], &packer);
	if (count > 0)
		step.list = pack_result(&packer);
	pack_init(&packer, buffers[next++ % 16], sizeof(buffers[0]));
	txn_step_encode(&step, &packer);
	assert_false(packer.overflow);
	return pack_result(&packer);
}

/* Valid until the next call. */
static inline struct bytes item_bytes(struct txn_item item)
{
	static uint8_t buffer[TXN_ITEM_SIZE];
	struct packer packer;

	pack_init(&packer, buffer, sizeof(buffer));
	txn_item_pack(&item, &packer);
	return pack_result(&packer);
}

#endif
