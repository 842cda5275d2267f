/* See policy/erasure/backups.h. */
#include "policy/erasure/backups.h"

#include "base/codec.h"

static void entry_codec(struct codec codec, struct erase_backups *entry)
{
	codec_bytes(codec, &entry->target, ERASE_BACKUP_TEXT_MAX);
	CODEC_CHECK(codec, entry->target.size > 0);
	codec_bytes(codec, &entry->place, ERASE_BACKUP_TEXT_MAX);
	CODEC_FLAGS(codec, &entry->excluded, &entry->listed, &entry->removed, &entry->partial);
	codec_bytes(codec, &entry->problem, ERASE_BACKUP_TEXT_MAX);
	codec_u32(codec, &entry->keep_s);
	codec_u64(codec, &entry->until_us);
	codec_u32(codec, &entry->count);
	for (uint32_t i = 0; i < erase_backups_named(entry); i++)
		codec_bytes(codec, &entry->labels[i], ERASE_BACKUP_LABEL_MAX);
}
CODEC_ENCODER(erase_backups_encode, entry_codec, struct erase_backups)
CODEC_ITERATOR(erase_backups_next, entry_codec, struct erase_backups)

bool erase_backups_valid(struct bytes entries)
{
	struct erase_backups entry;
	struct unpacker unpacker;

	unpack_init(&unpacker, entries);
	while (erase_backups_next(&unpacker, &entry))
		continue;
	return !unpacker.bad;
}
