/* See policy/erase_backups.h. */
#include "policy/erase_backups.h"

enum { FLAG_EXCLUDED = 1, FLAG_LISTED = 2 };

void erase_backups_encode(const struct erase_backups *entry, struct packer *packer)
{
	pack_bytes(packer, entry->target);
	pack_bytes(packer, entry->place);
	pack_u8(packer, (entry->excluded ? FLAG_EXCLUDED : 0) | (entry->listed ? FLAG_LISTED : 0));
	pack_bytes(packer, entry->problem);
	pack_u32(packer, entry->keep_s);
	pack_u64(packer, entry->until_us);
	pack_u32(packer, entry->count);
	for (uint32_t i = 0; i < erase_backups_named(entry); i++)
		pack_bytes(packer, entry->labels[i]);
}

bool erase_backups_next(struct unpacker *unpacker, struct erase_backups *entry)
{
	if (unpacker->bad || unpacker->at == unpacker->size)
		return false;
	entry->target = unpack_bytes(unpacker, ERASE_BACKUP_TEXT_MAX);
	entry->place = unpack_bytes(unpacker, ERASE_BACKUP_TEXT_MAX);
	const uint8_t flags = unpack_u8(unpacker);

	entry->excluded = (flags & FLAG_EXCLUDED) != 0;
	entry->listed = (flags & FLAG_LISTED) != 0;
	entry->problem = unpack_bytes(unpacker, ERASE_BACKUP_TEXT_MAX);
	entry->keep_s = unpack_u32(unpacker);
	entry->until_us = unpack_u64(unpacker);
	entry->count = unpack_u32(unpacker);
	for (uint32_t i = 0; i < erase_backups_named(entry); i++)
		entry->labels[i] = unpack_bytes(unpacker, ERASE_BACKUP_LABEL_MAX);
	if (flags > (FLAG_EXCLUDED | FLAG_LISTED) || entry->target.size == 0)
		unpacker->bad = true;
	return !unpacker->bad;
}

bool erase_backups_valid(struct bytes entries)
{
	struct erase_backups entry;
	struct unpacker unpacker;

	unpack_init(&unpacker, entries);
	while (erase_backups_next(&unpacker, &entry))
		continue;
	return !unpacker.bad;
}
