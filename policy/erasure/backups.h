/* What a node states about the backup targets in its confirmation of an erasure: a sequence of these entries. Pure;
 * decoded values borrow from the encoded bytes. */
#ifndef DOMICILE_POLICY_ERASE_BACKUPS_H
#define DOMICILE_POLICY_ERASE_BACKUPS_H

#include "base/pack.h"
#include "base/status.h"

enum {
	ERASE_BACKUP_TEXT_MAX = 200, /* Bytes of a name, place or problem. */
	ERASE_BACKUP_LABEL_MAX = 32,
	ERASE_BACKUPS_NAMED_MAX = 64,
	ERASE_BACKUPS_SIZE_MAX = 64 << 10, /* Of the entries of all targets. */
};

struct erase_backups {
	struct bytes target, place;
	bool excluded; /* The target has the exclusion, so no restore from it undoes the erasure. */
	bool listed;   /* The fields after `problem` are known. */
	/* These two are set only for a client of level 5. */
	bool removed; /* With `excluded`: the target is not attached, and only the cluster has the erasure's record. */
	bool partial; /* The list leaves out backups that only another home of the subject can rule out. */
	struct bytes problem; /* Why `excluded` or `listed` is false. If neither is, a note on the target, or empty. */
	uint32_t keep_s;      /* The target's retention; 0: none. */
	uint64_t until_us;    /* Unix time by which retention is expected to delete them all; 0: it sets no date. */
	uint32_t count;	      /* Backups that may hold the erased data. */
	struct bytes labels[ERASE_BACKUPS_NAMED_MAX]; /* Of the oldest of them. */
};

static inline uint32_t erase_backups_named(const struct erase_backups *entry)
{
	return entry->count < ERASE_BACKUPS_NAMED_MAX ? entry->count : ERASE_BACKUPS_NAMED_MAX;
}
void erase_backups_encode(const struct erase_backups *entry, struct packer *packer);
/* False at the end, and for a malformed entry, which sets unpacker->bad. */
bool erase_backups_next(struct unpacker *unpacker, struct erase_backups *entry) MUST;
bool erase_backups_valid(struct bytes entries);

#endif
