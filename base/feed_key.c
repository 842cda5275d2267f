/* See base/feed_key.h. */
#include "base/feed_key.h"

#include <assert.h>

#include "base/pack.h"

/* base/pack.h is little-endian, so swapping gives the big-endian order in which numbers sort. */
struct bytes feed_key_prefix(uint64_t feed, uint8_t out[FEED_KEY_PREFIX_SIZE])
{
	struct packer packer;

	pack_init(&packer, out, FEED_KEY_PREFIX_SIZE);
	pack_raw(&packer, FEED_KEY_MAGIC, FEED_MAGIC_SIZE);
	pack_u64(&packer, __builtin_bswap64(feed));
	return pack_result(&packer);
}

struct bytes feed_key_encode(const struct feed_key *key, uint8_t out[FEED_KEY_MAX])
{
	const size_t prefix_size = feed_key_prefix(key->feed, out).size;
	struct packer packer;

	assert(key->owner.size <= FEED_OWNER_MAX);
	pack_init(&packer, out + prefix_size, FEED_KEY_MAX - prefix_size);
	pack_u64(&packer, __builtin_bswap64(key->version));
	pack_u32(&packer, __builtin_bswap32(key->order));
	pack_raw(&packer, key->owner.data, key->owner.size);
	return bytes_of(out, FEED_KEY_HEAD_SIZE + key->owner.size);
}

bool feed_key_decode(struct bytes bytes, struct feed_key *key)
{
	struct unpacker unpacker;

	*key = (struct feed_key){ 0 };
	if (!key_is_feed_row(bytes) || bytes.size < FEED_KEY_HEAD_SIZE || bytes.size > FEED_KEY_MAX)
		return false;
	unpack_init(&unpacker, bytes);
	(void)unpack_raw(&unpacker, FEED_MAGIC_SIZE);
	key->feed = __builtin_bswap64(unpack_u64(&unpacker));
	key->version = __builtin_bswap64(unpack_u64(&unpacker));
	key->order = __builtin_bswap32(unpack_u32(&unpacker));
	key->owner = unpack_raw(&unpacker, bytes.size - FEED_KEY_HEAD_SIZE);
	return true;
}
