/* See policy/erasure/feeds.h. */
#include "policy/erasure/feeds.h"

void erase_feed_merge(struct erase_feed *into, const struct erase_feed *entry)
{
	into->id = entry->id;
	into->name = entry->name;
	into->lost = into->lost || entry->lost;
	if (entry->kept_until_us > into->kept_until_us)
		into->kept_until_us = entry->kept_until_us;
}

static void entry_codec(struct codec codec, struct erase_feed *entry)
{
	codec_u64(codec, &entry->id);
	codec_bytes(codec, &entry->name, FEED_NAME_MAX - 1);
	CODEC_CHECK(codec, entry->id != 0 && entry->name.size > 0);
	codec_bool(codec, &entry->lost);
	codec_u64(codec, &entry->kept_until_us);
}
CODEC_ENCODER(erase_feed_encode, entry_codec, struct erase_feed)
CODEC_ITERATOR(erase_feed_next, entry_codec, struct erase_feed)

bool erase_feeds_valid(struct bytes entries)
{
	struct erase_feed entry;
	struct unpacker unpacker;
	unsigned count = 0;

	for (unpack_init(&unpacker, entries); erase_feed_next(&unpacker, &entry);)
		count++;
	return !unpacker.bad && count > 0 && count <= MAP_FEEDS_MAX;
}
