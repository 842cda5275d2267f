/* See wire/command_guard.h. */
#include "wire/command_guard.h"

#include <assert.h>

#include "wire/message.h"
#include "wire/subject.h"

enum { RESERVED_BYTE = 0xff, MARKER_ROW = 'm', SUFFIX_SIZE = 2 + 16 };
enum { HAS_NAME = 0x80 }; /* In the byte of the kind. */

uint8_t guard_parse_key(struct bytes key, struct hash128 *hash)
{
	const uint8_t *suffix = key.size >= SUFFIX_SIZE ? (const uint8_t *)key.data + key.size - SUFFIX_SIZE : NULL;
	uint64_t words[2];

	*hash = (struct hash128){ 0 };
	if (suffix == NULL || suffix[0] != RESERVED_BYTE)
		return 0;
	memcpy(words, suffix + 2, sizeof(words));
	*hash = (struct hash128){ .low = le64toh(words[0]), .high = le64toh(words[1]) };
	return suffix[1];
}

bool guard_is_marker_key(struct bytes key)
{
	struct hash128 hash;

	return guard_parse_key(key, &hash) == MARKER_ROW;
}

/* The layout is u8 kind and, except for GUARD_ENTRIES, bytes marker key, u64 version, u64 deadline and bytes claim.
 * With HAS_NAME (level 3), it ends with bytes name. */
void guard_encode(const struct command_guard *guard, struct packer *packer)
{
	assert(guard->kind >= GUARD_ENTRIES);
	assert(guard->kind <= GUARD_ARRIVES);
	const bool named = guard->kind >= GUARD_LEAVES && guard->name.size > 0;
	pack_u8(packer, named ? guard->kind | HAS_NAME : guard->kind);
	if (!guard_has_marker(guard))
		return;
	assert(guard_is_marker_key(guard->marker));
	pack_bytes(packer, guard->marker);
	pack_u64(packer, guard->version);
	pack_u64(packer, guard->deadline_us);
	pack_bytes(packer, guard->claim);
	if (named)
		pack_bytes(packer, guard->name);
}

void guard_decode(struct unpacker *unpacker, struct command_guard *guard)
{
	const uint8_t first = unpack_u8(unpacker);
	const bool named = (first & HAS_NAME) != 0;

	*guard = (struct command_guard){ .kind = first & (HAS_NAME - 1) };
	if (guard->kind < (named ? GUARD_LEAVES : GUARD_ENTRIES) || guard->kind > GUARD_ARRIVES)
		unpacker->bad = true;
	if (!guard_has_marker(guard))
		return;
	guard->marker = unpack_bytes(unpacker, KEY_SIZE_MAX);
	guard->version = unpack_u64(unpacker);
	guard->deadline_us = unpack_u64(unpacker);
	guard->claim = unpack_bytes(unpacker, SUBJECT_MARKER_SIZE);
	if (named)
		guard->name = unpack_bytes(unpacker, KEY_SIZE_MAX);
	if (!guard_is_marker_key(guard->marker) || named != (guard->name.size > 0))
		unpacker->bad = true;
}
