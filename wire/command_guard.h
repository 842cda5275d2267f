/* The guard of a shard command: the condition under which a write for a subject is applied. Level 2. Pure.
 * See docs/internals/subjects.md. */
#ifndef DOMICILE_WIRE_COMMAND_GUARD_H
#define DOMICILE_WIRE_COMMAND_GUARD_H

#include "base/hash.h"
#include "base/pack.h"

enum guard_kind {
	GUARD_NONE,
	GUARD_ENTRIES, /* Writes directory entries. It has no marker, and only tells range fences where the keys lie. */
	GUARD_CLIENT,  /* A client's request. */
	/* The remaining kinds are steps of a job. They are transactions, and watches do not report their rows. */
	GUARD_SILENT,
	GUARD_LEAVES,  /* The subject stops being served here. Watches get a gap. */
	GUARD_ARRIVES, /* A moved subject starts being served here. Watches get a gap. */
};

struct command_guard {
	uint8_t kind;		/* enum guard_kind */
	struct bytes marker;	/* The marker's key. */
	uint64_t version;	/* The row version that the marker must have; 0: it must be absent. */
	uint64_t deadline_us;	/* The time of the log entry's version must precede this Unix time; 0: no deadline. */
	struct bytes claim;	/* If not empty, written as the marker's value whenever the guard holds. */
	struct bytes name;	/* Level 3, LEAVES and ARRIVES: the subject's name, for feeds; or empty. */
	uint64_t version_floor; /* Not encoded. The leader gives this entry and all later ones a higher version. */
};

static inline bool guard_has_marker(const struct command_guard *guard)
{
	return guard->kind >= GUARD_CLIENT;
}

static inline bool guard_is_job_step(const struct command_guard *guard)
{
	return guard->kind >= GUARD_SILENT;
}

/* A key of the form of an entry, job or marker (policy/map/subject.h) ends with its subject's hash. Without the map, an
 * ordinary key of that form cannot be told from one. Returns the row type, or 0 for any other key. */
uint8_t guard_parse_key(struct bytes key, struct hash128 *hash);
bool guard_is_marker_key(struct bytes key);

void guard_encode(const struct command_guard *guard, struct packer *packer);
void guard_decode(struct unpacker *unpacker, struct command_guard *guard);

#endif
