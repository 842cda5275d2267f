/* wire/txn.c: see wire/txn.h. A part is its kind, a byte of flags, and the fields of its kind. */
#include "wire/txn.h"

#include <assert.h>

#include "wire/command_add.h"
#include "wire/txn_range.h"

enum { FLAG_ENDS = 1 << 0, FLAG_VERSION = 1 << 1, FLAG_LARGE = 1 << 2, FLAG_RANGE = 1 << 3 };

const char txn_needs_level_5[] =
	"additions and ranges in a transaction need feature level 5; run `domctl cluster upgrade finalize`";

static bool has_value(const struct txn_part *part)
{
	return part->kind == TXN_PUT || part->kind == TXN_ADD || part->is_range;
}

static uint8_t flags_allowed(uint8_t kind)
{
	return kind == TXN_PUT ? FLAG_ENDS | FLAG_VERSION | FLAG_LARGE : kind == TXN_EXPECT ? FLAG_RANGE : 0;
}

void txn_part_pack(const struct txn_part *part, struct packer *packer)
{
	assert(part->kind >= TXN_EXPECT);
	assert(part->kind <= TXN_ADD);
	pack_u8(packer, part->kind);
	assert(!part->ends || part->kind == TXN_PUT);
	assert(part->expires_us <= LIFE_US_MAX);
	const bool copied = part->kind == TXN_PUT && part->version != 0;
	pack_u8(packer, (part->ends ? FLAG_ENDS : 0) | (copied ? FLAG_VERSION : 0) | (part->large ? FLAG_LARGE : 0) |
				(part->is_range ? FLAG_RANGE : 0));
	if (part->kind == TXN_EXPECT || copied)
		pack_u64(packer, part->version);
	if (part->ends)
		pack_u64(packer, part->expires_us);
	pack_bytes(packer, part->key);
	if (has_value(part))
		pack_bytes(packer, part->value);
}

static size_t load_size(const uint8_t *at)
{
	uint32_t little;
	memcpy(&little, at, sizeof(little));
	return le32toh(little);
}

/* A well-formed put without flags, which is what combined Redis SETs consist of. Each is parsed about ten times on its
 * way to the engine. False, with nothing consumed, for any other part. */
static bool take_plain_put(struct unpacker *parts, struct txn_part *part)
{
	enum { KEY_AT = 2 + 4, OVERHEAD = KEY_AT + 4 };
	const uint8_t *at = parts->data + parts->at;
	const size_t left = parts->size - parts->at;
	if (left < OVERHEAD || at[0] != TXN_PUT || at[1] != 0)
		return false;
	const size_t key_size = load_size(at + 2);
	if (key_size == 0 || key_size > KEY_SIZE_MAX || key_size > left - OVERHEAD)
		return false;
	const size_t value_size = load_size(at + KEY_AT + key_size);
	if (value_size == 0 || value_size > VALUE_SIZE_MAX || value_size > left - OVERHEAD - key_size)
		return false;
	*part = (struct txn_part){ .kind = TXN_PUT,
		.key = bytes_of(at + KEY_AT, key_size),
		.value = bytes_of(at + OVERHEAD + key_size, value_size) };
	parts->at += OVERHEAD + key_size + value_size;
	return true;
}

bool txn_part_next(struct unpacker *parts, struct txn_part *part)
{
	const bool more = !parts->bad && parts->at < parts->size;
	if (more && take_plain_put(parts, part))
		return true;
	*part = (struct txn_part){ 0 };
	if (!more)
		return false;
	part->kind = unpack_u8(parts);
	uint8_t flags = unpack_u8(parts);
	if (part->kind < TXN_EXPECT || part->kind > TXN_ADD || (flags & ~flags_allowed(part->kind)) != 0)
		parts->bad = true;
	if (part->kind == TXN_EXPECT || flags & FLAG_VERSION)
		part->version = unpack_u64(parts);
	if (flags & FLAG_VERSION && part->version == 0)
		parts->bad = true;
	part->ends = flags & FLAG_ENDS;
	part->large = flags & FLAG_LARGE;
	part->is_range = flags & FLAG_RANGE;
	if (part->ends)
		part->expires_us = unpack_u64(parts);
	if (part->expires_us > LIFE_US_MAX)
		parts->bad = true;
	part->key = unpack_row_key(parts);
	if (has_value(part))
		part->value = unpack_bytes(parts, VALUE_SIZE_MAX);
	if (part->key.size == 0)
		parts->bad = true;
	return !parts->bad;
}

bool txn_writes(struct bytes parts, struct bytes key)
{
	struct unpacker unpacker;
	struct txn_part part;
	unpack_init(&unpacker, parts);
	while (txn_part_next(&unpacker, &part))
		if (part.kind != TXN_EXPECT && bytes_equal(part.key, key))
			return true;
	return false;
}

uint32_t txn_write_count(struct bytes parts)
{
	struct unpacker unpacker;
	struct txn_part part;
	uint32_t count = 0;
	unpack_init(&unpacker, parts);
	while (txn_part_next(&unpacker, &part))
		count += part.kind != TXN_EXPECT;
	return count;
}

bool txn_adds(struct bytes parts)
{
	struct unpacker unpacker;
	struct txn_part part;

	for (unpack_init(&unpacker, parts); txn_part_next(&unpacker, &part);)
		if (part.kind == TXN_ADD)
			return true;
	return false;
}

bool txn_part_at(struct bytes parts, uint32_t at, struct txn_part *part)
{
	struct unpacker unpacker;
	bool found;
	unpack_init(&unpacker, parts);
	while ((found = txn_part_next(&unpacker, part)) && at > 0)
		at--;
	return found;
}

bool txn_sum_add(struct txn_sum *sum, const struct txn_part *part)
{
	uint32_t *keys = part->kind == TXN_EXPECT ? &sum->expected : &sum->written;
	size_t bytes = part->key.size + part->value.size;
	if (*keys == TXN_KEYS_MAX || bytes > TXN_BYTES_MAX - sum->bytes ||
		(part->is_range && sum->ranges == TXN_RANGES_MAX))
		return false;
	++*keys;
	sum->ranges += part->is_range;
	sum->bytes += bytes;
	return true;
}

/* For a list that has an addition or a range. Neither mixes with the rows of uploads and moves. */
static bool level_5_parts_are_valid(struct bytes parts)
{
	const bool adds = txn_adds(parts);
	struct bytes written = { 0 };
	struct unpacker unpacker;
	struct addition addition;
	struct txn_range range;
	struct txn_part part;

	for (unpack_init(&unpacker, parts); txn_part_next(&unpacker, &part);) {
		const bool may_be_internal =
			part.kind != TXN_ADD && !part.is_range && large_row_of(part.key) == LARGE_ROW_ALIAS;

		if (part.large || (key_is_internal(part.key) && !may_be_internal) ||
			(part.kind == TXN_ADD && !addition_decode(part.value, &addition)) ||
			(part.is_range && !txn_range_of(&part, &range)))
			return false;
		if (part.kind == TXN_EXPECT)
			continue;
		if (part.version != 0 || (adds && bytes_compare(written, part.key) >= 0))
			return false;
		written = part.key;
	}
	return true;
}

static enum status check(struct bytes parts, bool copy, bool large)
{
	struct unpacker unpacker;
	struct txn_part part;
	struct txn_sum sum = { 0 };
	bool adds = false;
	unpack_init(&unpacker, parts);
	while (txn_part_next(&unpacker, &part)) {
		if (!copy && part.kind == TXN_PUT && part.version != 0)
			return STATUS_INVALID;
		if (key_is_feed_row(part.key))
			return STATUS_INVALID;
		if (!large && (part.large || (key_is_internal(part.key) && large_row_of(part.key) != LARGE_ROW_ALIAS &&
						     large_row_of(part.key) != LARGE_ROW_HOLD)))
			return STATUS_INVALID;
		/* A restore expects the key that it writes with its version, and must fit all that one put can. */
		if (part.kind == TXN_PUT && part.version != 0 && sum.expected == 1 && sum.written == 0 &&
			unpack_end(&unpacker))
			sum.bytes = 0;
		if (!txn_sum_add(&sum, &part))
			return STATUS_TOO_LARGE;
		adds = adds || part.kind == TXN_ADD;
	}
	if ((adds || sum.ranges > 0) && (copy || !level_5_parts_are_valid(parts)))
		return STATUS_INVALID;
	return unpacker.bad || parts.size == 0 ? STATUS_INVALID : STATUS_OK;
}

enum status txn_check(struct bytes parts)
{
	return check(parts, false, false);
}

enum status txn_check_copy(struct bytes parts)
{
	return check(parts, true, true);
}

enum status txn_check_large(struct bytes parts)
{
	return check(parts, false, true);
}
