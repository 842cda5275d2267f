/* The payload of COMMAND_ARCHIVE, by which a shard's leader records its progress in archiving to a backup target
 * (docs/internals/backup.md). Feature level 2. Pure. */
#ifndef DOMICILE_WIRE_COMMAND_ARCHIVE_H
#define DOMICILE_WIRE_COMMAND_ARCHIVE_H

#include "base/pack.h"
#include "base/status.h"

enum archive_step_kind {
	ARCHIVE_START = 1, /* The stream begins at this entry, for the first time or after a gap. */
	ARCHIVE_STOP,
	ARCHIVE_ADVANCE, /* The target has the changes up to `index` and `version`. */
	ARCHIVE_SCAN,	 /* The target has the chunks of `base` up to `cursor`. */
	ARCHIVE_RANGE,	 /* The shard's range after the handoff at `index`, or with index 0 by the proposer's map. */
	ARCHIVE_SEAL,	 /* Changes nothing. Its version is above a cut. */
};

struct hash_range {
	uint64_t first, last; /* Inclusive. */
};

static inline bool hash_range_equal(struct hash_range a, struct hash_range b)
{
	return a.first == b.first && a.last == b.last;
}

static inline bool hash_range_covers(struct hash_range outer, struct hash_range inner)
{
	return outer.first <= inner.first && inner.last <= outer.last;
}

struct archive_step {
	uint8_t kind; /* enum archive_step_kind */
	bool gap;     /* START: changes since `base` are missing from the target. */
	uint64_t stream;
	uint64_t started; /* The version of the stream's last START as the proposer saw it; 0: none. */
	uint64_t index, version;
	struct hash_range range;
	uint64_t base, cursor, bytes;
};
enum { ARCHIVE_STEP_SIZE = 2 + 9 * 8 };

void archive_step_encode(const struct archive_step *step, struct packer *packer);
bool archive_step_decode(struct bytes bytes, struct archive_step *step) MUST;

#endif
