/* The key and the expiry time of a row, as messages, log entries and engines encode them. Pure. */
#ifndef DOMICILE_WIRE_ROW_H
#define DOMICILE_WIRE_ROW_H

#include "base/large_key.h"
#include "base/pack.h"

enum { ROW_KEY_MAX = FEED_KEY_MAX }; /* Bytes, including the internal rows of large values and feeds. */
static_assert((int)ROW_KEY_MAX >= (int)LARGE_KEY_SIZE, "feed rows have the longest keys");

/* Level 2. Set in an encoded expiry time if the row's value is the manifest of a large value. */
#define ROW_LARGE_BIT ((uint64_t)1 << 63)

/* An application's key, or a well-formed key of an internal row. */
static inline struct bytes unpack_row_key(struct unpacker *unpacker)
{
	const struct bytes key = unpack_bytes(unpacker, ROW_KEY_MAX);
	struct large_key internal;

	if (key.size > LARGE_OWNER_MAX && !key_is_feed_row(key) && !large_key_decode(key, &internal))
		unpacker->bad = true;
	return key;
}

static inline void pack_row_expiry(struct packer *packer, uint64_t expires_us, bool large)
{
	pack_u64(packer, large ? expires_us | ROW_LARGE_BIT : expires_us);
}

/* UINT64_MAX, which marks a deletion in a reply, has no flag. */
static inline uint64_t unpack_row_expiry(struct unpacker *unpacker, bool *large)
{
	const uint64_t word = unpack_u64(unpacker);

	*large = word != UINT64_MAX && (word & ROW_LARGE_BIT) != 0;
	return *large ? word & ~ROW_LARGE_BIT : word;
}

#endif
