/* Evidence that a key has been absent throughout a period. Version 0 cannot show that, because a key that is put and
 * deleted again has it too. A replica therefore reports, for an absent key, a log index after which it was not deleted.
 * See docs/internals/transactions.md. Pure. */
#ifndef DOMICILE_CLIENT_ROUTING_ABSENCE_H
#define DOMICILE_CLIENT_ROUTING_ABSENCE_H

#include <stdbool.h>
#include <stdint.h>

/* Where a read was served. Log indexes are comparable only between equal sources. */
struct read_source {
	uint64_t shard, map_epoch, subject_id, generation;
};

/* What one strong read has found. All zero if the key existed. */
struct key_absence {
	struct read_source source;
	uint64_t index;		/* The log index of the read. */
	uint64_t deleted_index; /* The row was not deleted after this one. */
	/* The key's subject has no keys at all, so the row that was read is its directory entry. */
	bool keyless;
	uint64_t entry_version, erasing_id;
};

static inline bool absence_is_known(const struct key_absence *absence)
{
	return absence->source.shard != 0;
}

/* Whether the key was certainly absent from one read to a later one. */
bool absence_continues(const struct key_absence *earlier, const struct key_absence *later);

#endif
