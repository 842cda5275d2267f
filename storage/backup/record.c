/* See storage/backup/record.h. The first byte has the kind and says which optional fields follow. */
#include "storage/backup/record.h"

#include "base/hash.h"

enum { KIND_MASK = 7, HAS_HASH = 8, HAS_STAMP = 16, HAS_VERSION = 32, HAS_EXPIRY = 64, IS_LARGE = 128 };

void backup_record_encode(const struct backup_record *record, struct packer *packer)
{
	bool has_hash = record->hash != hash_key(record->key);
	bool has_version = record->version != record->stamp;

	assert(record->kind >= BACKUP_RECORD_PUT && record->kind <= BACKUP_RECORD_CLEAR);
	assert(record->key.size <= BACKUP_RECORD_KEY_MAX && record->value.size <= BACKUP_RECORD_VALUE_MAX);
	pack_u8(packer, (uint8_t)(record->kind | (has_hash ? HAS_HASH : 0) | (record->stamp != 0 ? HAS_STAMP : 0) |
				  (has_version ? HAS_VERSION : 0) | (record->expires_us != 0 ? HAS_EXPIRY : 0) |
				  (record->large ? IS_LARGE : 0)));
	pack_u16(packer, (uint16_t)record->key.size);
	pack_u32(packer, (uint32_t)record->value.size);
	if (has_hash)
		pack_u64(packer, record->hash);
	if (record->stamp != 0)
		pack_u64(packer, record->stamp);
	if (has_version)
		pack_u64(packer, record->version);
	if (record->expires_us != 0)
		pack_u64(packer, record->expires_us);
	pack_raw(packer, record->key.data, record->key.size);
	pack_raw(packer, record->value.data, record->value.size);
}

bool backup_record_decode(struct unpacker *unpacker, struct backup_record *record)
{
	uint8_t flags = unpack_u8(unpacker);
	size_t key_size = unpack_u16(unpacker);
	size_t value_size = unpack_u32(unpacker);

	record->kind = flags & KIND_MASK;
	record->hash = flags & HAS_HASH ? unpack_u64(unpacker) : 0;
	record->stamp = flags & HAS_STAMP ? unpack_u64(unpacker) : 0;
	record->version = flags & HAS_VERSION ? unpack_u64(unpacker) : record->stamp;
	record->expires_us = flags & HAS_EXPIRY ? unpack_u64(unpacker) : 0;
	record->key = unpack_raw(unpacker, key_size);
	record->value = unpack_raw(unpacker, value_size);
	record->large = flags & IS_LARGE;
	if ((record->large && record->kind != BACKUP_RECORD_PUT) || record->kind < BACKUP_RECORD_PUT ||
		record->kind > BACKUP_RECORD_CLEAR || key_size > BACKUP_RECORD_KEY_MAX ||
		value_size > BACKUP_RECORD_VALUE_MAX)
		unpacker->bad = true;
	if (!(flags & HAS_HASH))
		record->hash = hash_key(record->key);
	return !unpacker->bad;
}
