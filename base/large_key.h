/* Keys of the internal rows of large values. Each belongs to an application's key, its owner, and is longer than any
 * such key. Pure. See docs/internals/requests.md. */
#ifndef DOMICILE_BASE_LARGE_KEY_H
#define DOMICILE_BASE_LARGE_KEY_H

#include "base/feed_key.h"

enum {
	LARGE_OWNER_MAX = 4096,			       /* The owner is padded with zeros to this size. */
	LARGE_PREFIX_SIZE = LARGE_OWNER_MAX + 2,       /* All rows of one owner share the padded owner and its size. */
	LARGE_KEY_SIZE = LARGE_PREFIX_SIZE + 1 + 8 + 4 /* Then follow type, upload and index, big-endian. */
};

/* In the order of their keys. */
enum large_row {
	LARGE_ROW_NONE, /* An application's key. */
	LARGE_ROW_UPLOAD,
	LARGE_ROW_LEASE,
	LARGE_ROW_CHUNK,
	LARGE_ROW_ALIAS, /* Level 3: an alias of the subject that the owner names. See wire/alias.h. */
	LARGE_ROW_HOLD,	 /* Level 5: the legal holds of the subject that the owner names. See wire/hold.h. */
	LARGE_ROW_END,	 /* No row has this type; its key sorts after all rows of the owner. */
};

struct large_key {
	struct bytes owner; /* 1 to LARGE_OWNER_MAX bytes. */
	enum large_row row;
	uint64_t upload;
	uint32_t index; /* Of a chunk or alias; otherwise 0. */
};

struct bytes large_key_encode(const struct large_key *key, uint8_t out[LARGE_KEY_SIZE]);
/* False unless `bytes` is exactly what large_key_encode() gives for some row. The owner borrows from it. */
bool large_key_decode(struct bytes bytes, struct large_key *key);

static inline enum large_row large_row_of(struct bytes key)
{
	if (key.size != LARGE_KEY_SIZE || key_is_feed_row(key))
		return LARGE_ROW_NONE;
	return (enum large_row)((const uint8_t *)key.data)[LARGE_PREFIX_SIZE];
}

/* A row of a large value or of a feed. */
static inline bool key_is_internal(struct bytes key)
{
	return key.size == LARGE_KEY_SIZE || key_is_feed_row(key);
}

/* The key by which a row is routed, authorized and logged. An application's key is its own owner. */
static inline struct bytes key_owner(struct bytes key)
{
	if (!key_is_internal(key))
		return key;
	const uint8_t *data = key.data;
	if (key_is_feed_row(key))
		return key.size < FEED_KEY_HEAD_SIZE
			       ? key
			       : bytes_of(data + FEED_KEY_HEAD_SIZE, key.size - FEED_KEY_HEAD_SIZE);
	const size_t size = (size_t)data[LARGE_OWNER_MAX] << 8 | data[LARGE_OWNER_MAX + 1];
	return size <= LARGE_OWNER_MAX ? bytes_of(data, size) : key;
}

#endif
