/* The layout that object_writer.c and object_reader.c share (docs/internals/backup-format.md). */
#ifndef DOMICILE_STORAGE_BACKUP_OBJECT_FORMAT_H
#define DOMICILE_STORAGE_BACKUP_OBJECT_FORMAT_H

#include "base/array.h"
#include "storage/backup/cipher.h"
#include "storage/backup/object.h"

#define OBJECT_MAGIC "DOMBACKP"

enum {
	OBJECT_VERSION = 1,
	OBJECT_MAGIC_SIZE = 8,
	/* Magic, version, salt, key fingerprint, object size. */
	OBJECT_FINGERPRINT_AT = OBJECT_MAGIC_SIZE + 4 + BACKUP_SALT_SIZE,
	OBJECT_FIELDS_SIZE = OBJECT_FINGERPRINT_AT + BACKUP_FINGERPRINT_SIZE + 8,
	OBJECT_HEADER_SIZE = OBJECT_FIELDS_SIZE + BACKUP_TAG_SIZE,
	BLOCK_HEADER_SIZE = 8, /* Stored size, plain size. They are equal if the block is not compressed. */
	BLOCK_GOAL = 256 << 10,
	BLOCK_PLAIN_MAX = BACKUP_RECORD_HEAD_MAX + BACKUP_RECORD_KEY_MAX + BACKUP_RECORD_VALUE_MAX,
};

/* What the header's tag authenticates: its fields, then the object's name. */
struct object_associated {
	uint8_t data[OBJECT_FIELDS_SIZE + BACKUP_NAME_MAX];
};

static inline struct bytes object_associate(struct object_associated *out, const uint8_t *header, const char *name)
{
	struct packer packer;

	pack_init(&packer, out->data, sizeof(out->data));
	pack_raw(&packer, header, OBJECT_FIELDS_SIZE);
	pack_raw(&packer, name, strlen(name));
	assert(!packer.overflow);
	return pack_result(&packer);
}

struct object_space {
	uint8_t *data;
	size_t capacity;
};

/* Keeps the content. */
static inline bool object_space_reserve(struct object_space *space, size_t size)
{
	return ARRAY_RESERVE(space->data, space->capacity, 0, size);
}

#endif
