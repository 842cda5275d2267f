/* See base/large_key.h. */
#include "base/large_key.h"

#include <assert.h>
#include <string.h>

enum { UPLOAD_OFFSET = LARGE_PREFIX_SIZE + 1, INDEX_OFFSET = UPLOAD_OFFSET + 8 };

static void store_big(uint8_t *out, uint64_t value, unsigned size)
{
	for (unsigned i = 0; i < size; i++)
		out[i] = (uint8_t)(value >> (8 * (size - 1 - i)));
}

static uint64_t load_big(const uint8_t *data, unsigned size)
{
	uint64_t value = 0;

	for (unsigned i = 0; i < size; i++)
		value = value << 8 | data[i];
	return value;
}

struct bytes large_key_encode(const struct large_key *key, uint8_t out[LARGE_KEY_SIZE])
{
	assert(key->owner.size >= 1 && key->owner.size <= LARGE_OWNER_MAX);
	memcpy(out, key->owner.data, key->owner.size);
	memset(out + key->owner.size, 0, LARGE_OWNER_MAX - key->owner.size);
	store_big(out + LARGE_OWNER_MAX, key->owner.size, 2);
	out[LARGE_PREFIX_SIZE] = (uint8_t)key->row;
	store_big(out + UPLOAD_OFFSET, key->upload, 8);
	store_big(out + INDEX_OFFSET, key->index, 4);
	return bytes_of(out, LARGE_KEY_SIZE);
}

bool large_key_decode(struct bytes bytes, struct large_key *key)
{
	static const uint8_t zeros[LARGE_OWNER_MAX];
	const uint8_t *data = bytes.data;

	*key = (struct large_key){ .owner = key_owner(bytes), .row = large_row_of(bytes) };
	if (key->row == LARGE_ROW_NONE || key->row >= LARGE_ROW_END || key->owner.size == 0 ||
		key->owner.size > LARGE_OWNER_MAX)
		return false;
	key->upload = load_big(data + UPLOAD_OFFSET, 8);
	key->index = (uint32_t)load_big(data + INDEX_OFFSET, 4);
	return (key->index == 0 || key->row == LARGE_ROW_CHUNK || key->row == LARGE_ROW_ALIAS) &&
	       memcmp(data + key->owner.size, zeros, LARGE_OWNER_MAX - key->owner.size) == 0;
}
