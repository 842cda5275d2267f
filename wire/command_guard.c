/* See wire/command_guard.h. */
#include "wire/command_guard.h"

#include <assert.h>

#include "wire/message.h"
#include "wire/subject.h"

enum { RESERVED_BYTE = 0xff, MARKER_ROW = 'm', SUFFIX_SIZE = 2 + 16 };

uint8_t guard_parse_key(struct bytes key, struct hash128 *hash)
{
	struct unpacker suffix;

	*hash = (struct hash128){ 0 };
	if (key.size < SUFFIX_SIZE)
		return 0;
	unpack_init(&suffix, bytes_of((const uint8_t *)key.data + key.size - SUFFIX_SIZE, SUFFIX_SIZE));
	if (unpack_u8(&suffix) != RESERVED_BYTE)
		return 0;
	const uint8_t row = unpack_u8(&suffix);
	hash->low = unpack_u64(&suffix);
	hash->high = unpack_u64(&suffix);
	return row;
}

bool guard_is_marker_key(struct bytes key)
{
	struct hash128 hash;

	return guard_parse_key(key, &hash) == MARKER_ROW;
}

void guard_encode(const struct command_guard *guard, struct packer *packer)
{
	assert(guard->kind >= GUARD_ENTRIES);
	assert(guard->kind <= GUARD_ARRIVES);
	pack_u8(packer, guard->kind);
	if (!guard_has_marker(guard))
		return;
	assert(guard_is_marker_key(guard->marker));
	pack_bytes(packer, guard->marker);
	pack_u64(packer, guard->version);
	pack_u64(packer, guard->deadline_us);
	pack_bytes(packer, guard->claim);
}

void guard_decode(struct unpacker *unpacker, struct command_guard *guard)
{
	*guard = (struct command_guard){ .kind = unpack_u8(unpacker) };
	if (guard->kind < GUARD_ENTRIES || guard->kind > GUARD_ARRIVES)
		unpacker->bad = true;
	if (!guard_has_marker(guard))
		return;
	guard->marker = unpack_bytes(unpacker, KEY_SIZE_MAX);
	guard->version = unpack_u64(unpacker);
	guard->deadline_us = unpack_u64(unpacker);
	guard->claim = unpack_bytes(unpacker, SUBJECT_MARKER_SIZE);
	if (!guard_is_marker_key(guard->marker))
		unpacker->bad = true;
}
