/* Keys of the internal rows that queue a feed's changes. They sort by feed and version, and each belongs to the
 * application's key with which it ends, its owner. Feature level 3. Pure. See docs/internals/feeds.md. */
#ifndef DOMICILE_BASE_FEED_KEY_H
#define DOMICILE_BASE_FEED_KEY_H

#include <string.h>

#include "base/bytes.h"

/* Applications cannot write keys that begin like this. The last eight bytes are random, so that none ever has. */
#define FEED_KEY_MAGIC "\xff\xff\xc1\x9e\xf5\x07\xd3\x8b\xfa\x16"
/* Sorts directly after all feed rows. */
#define FEED_KEY_END "\xff\xff\xc1\x9e\xf5\x07\xd3\x8b\xfa\x17"

enum {
	FEED_MAGIC_SIZE = sizeof(FEED_KEY_MAGIC) - 1,
	FEED_KEY_PREFIX_SIZE = FEED_MAGIC_SIZE + 8,	   /* Shared by the rows of one feed. */
	FEED_KEY_STEM_SIZE = FEED_KEY_PREFIX_SIZE + 8,	   /* Shared by its rows of one log entry. */
	FEED_KEY_HEAD_SIZE = FEED_KEY_PREFIX_SIZE + 8 + 4, /* Precedes the owner. Numbers are big-endian. */
	FEED_OWNER_MAX = 4096,
	FEED_KEY_MAX = FEED_KEY_HEAD_SIZE + FEED_OWNER_MAX,
};

struct feed_key {
	uint64_t feed;
	uint64_t version;   /* Of the log entry that queued the row. */
	uint32_t order;	    /* Among that entry's rows. For a FILL, any number that makes the key unique. */
	struct bytes owner; /* A key, or a subject's name or marker. Empty for a FILL. */
};

static inline bool key_is_feed_row(struct bytes key)
{
	return key.size >= FEED_MAGIC_SIZE && memcmp(key.data, FEED_KEY_MAGIC, FEED_MAGIC_SIZE) == 0;
}

struct bytes feed_key_encode(const struct feed_key *key, uint8_t out[FEED_KEY_MAX]);
/* The owner borrows from `bytes`. */
bool feed_key_decode(struct bytes bytes, struct feed_key *key);
struct bytes feed_key_prefix(uint64_t feed, uint8_t out[FEED_KEY_PREFIX_SIZE]);

#endif
