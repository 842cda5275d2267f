/* When each home of subjects was last recovered from a lost quorum. Such a home may have forgotten that an alias was
 * released, so it must not confirm a hint from before that (client/routing/alias_lookup.c). Level 4. Pure. */
#ifndef DOMICILE_POLICY_MAP_RECOVERED_HOMES_H
#define DOMICILE_POLICY_MAP_RECOVERED_HOMES_H

#include <stdint.h>

enum { RECOVERED_HOMES_MAX = 64 };

struct recovered_home {
	uint64_t policy;
	uint64_t epoch; /* Of the map that recorded the latest recovery of one of its shards. */
};

struct recovered_homes {
	uint64_t dropped_epoch; /* Of the last entry that made room, or 0. It applies to every unlisted home. */
	uint32_t count;
	struct recovered_home at[RECOVERED_HOMES_MAX]; /* Oldest first, and one for each policy. */
};

void recovered_homes_add(struct recovered_homes *homes, uint64_t policy, uint64_t epoch);
/* The policy was not recovered after the returned epoch, which may be 0. */
uint64_t recovered_homes_epoch_of(const struct recovered_homes *homes, uint64_t policy);
/* The same for all policies. */
uint64_t recovered_homes_last_epoch(const struct recovered_homes *homes);

#endif
