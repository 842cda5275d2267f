/* The records in chunks and segments. Pure; a decoded record borrows from its input. */
#ifndef DOMICILE_STORAGE_BACKUP_RECORD_H
#define DOMICILE_STORAGE_BACKUP_RECORD_H

#include "base/pack.h"
#include "base/status.h"

enum backup_record_kind {
	BACKUP_RECORD_PUT = 1,
	BACKUP_RECORD_DELETE = 2,
	BACKUP_RECORD_CLEAR = 3, /* `value` is an encoded struct sweep_step, which has the selection and phase epoch. */
};

enum {
	BACKUP_RECORD_KEY_MAX = 8192,
	BACKUP_RECORD_VALUE_MAX = 2 << 20,
	BACKUP_RECORD_HEAD_MAX = 40, /* Encoded bytes besides the key and value. */
};

struct backup_record {
	uint8_t kind;	     /* enum backup_record_kind */
	uint64_t hash;	     /* The key's position in its policy's ring. Takes no space if it is hash_key(key). */
	uint64_t stamp;	     /* The version of the log entry that made the change; 0 in a chunk. */
	uint64_t version;    /* The row's version. */
	uint64_t expires_us; /* Unix time; 0: never. */
	struct bytes key, value;
	bool large; /* The value is the manifest of a large value. */
};

void backup_record_encode(const struct backup_record *record, struct packer *packer);
bool backup_record_decode(struct unpacker *unpacker, struct backup_record *record) MUST;

#endif
