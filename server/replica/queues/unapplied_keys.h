/* The keys that a replica's large unapplied transactions write, each with the index of its last entry. Only hashes are
 * kept. It holds no memory once those entries are applied. Starts zeroed. One thread changes it. */
#ifndef DOMICILE_SERVER_REPLICA_UNAPPLIED_KEYS_H
#define DOMICILE_SERVER_REPLICA_UNAPPLIED_KEYS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/status.h"

enum { UNAPPLIED_KEYS_MAX = 40000 }; /* It takes at least so many, in at most 2 MiB. */

struct unapplied_key {
	uint64_t hash, index; /* The index of a free slot is 0. */
};

struct unapplied_keys {
	struct unapplied_key *slots; /* Open addressing; at most half are used. */
	uint32_t size, used;	     /* Slots. `size` is 0 or a power of two. */
	uint64_t seed;		     /* Set by the owner while it is empty, because clients choose the keys. */
	uint64_t last;		     /* The highest index that it was given. */
	bool full;		     /* It takes no more keys until it is cleared. */
};

/* May forget the keys of entries up to `applied`. False: it has no room, and has taken none of them. */
bool unapplied_keys_add(
	struct unapplied_keys *keys, const uint64_t *hashes, uint32_t count, uint64_t index, uint64_t applied) MUST;
uint64_t unapplied_keys_find(const struct unapplied_keys *keys, uint64_t hash); /* The index, or 0. */
void unapplied_keys_clear(struct unapplied_keys *keys);

#endif
