/* See restore/formats.h. */
#include "server/node/restore/formats.h"

#include "server/replica/placement/sweep.h"
#include "wire/command_sweep.h"
#include "wire/hold.h"
#include "wire/subject.h"

static bool clear_selects(struct bytes clear, struct bytes key, const uint8_t hash_secret[16])
{
	struct sweep_step step;

	return sweep_step_decode(clear, &step) && sweep_selects(&step, key, hash_secret);
}

static bool marker_counts(struct bytes value, uint64_t version)
{
	struct subject_marker marker;

	(void)version;
	return subject_marker_decode(value, &marker) == STATUS_OK &&
	       (marker.state == SUBJECT_OPEN || marker.state == SUBJECT_FROZEN || marker.intact);
}

static uint64_t marker_destination(struct bytes value)
{
	struct subject_marker marker;

	return subject_marker_decode(value, &marker) == STATUS_OK && marker.state == SUBJECT_LEFT ? marker.peer : 0;
}

static uint64_t entry_home(struct bytes value)
{
	struct subject_entry entry;

	return subject_entry_decode(value, 1, &entry) == STATUS_OK && !entry.pinned ? entry.home : 0;
}

static void marker_identity(struct bytes value, uint64_t *id, uint32_t *generation)
{
	struct subject_marker marker;
	const bool decoded = subject_marker_decode(value, &marker) == STATUS_OK;

	*id = decoded ? marker.id : 0;
	*generation = decoded ? marker.generation : 0;
}

static bool hold_preserves(struct bytes value)
{
	return hold_row_level(value) == HOLD_PRESERVES;
}

const struct backup_formats restore_formats = { clear_selects, marker_counts, marker_destination, entry_home,
	marker_identity, hold_preserves };
