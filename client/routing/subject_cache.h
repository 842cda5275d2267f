/* A bounded cache from a subject's hash to its home. Every slot is a hint: nodes check it against the marker.
 * Four-way set associative, with the least recently used slot of a set evicted. Caller's memory; one thread. */
#ifndef DOMICILE_CLIENT_SUBJECT_CACHE_H
#define DOMICILE_CLIENT_SUBJECT_CACHE_H

#include "base/hash.h"

enum { SUBJECT_CACHE_WAYS = 4 };

struct subject_place {
	uint64_t home; /* Policy ID; 0: unknown. */
	uint64_t id;
	uint64_t entry_version; /* Of the unpinned directory entry, which allows a claim; otherwise 0. */
	uint32_t generation;
};

struct subject_slot {
	struct hash128 hash;
	struct subject_place place;
	uint64_t writing_until_ns; /* Until then, an operation of this client is writing the directory entry. */
};

struct subject_cache {
	struct subject_slot *slots;
	uint32_t set_mask;
};

/* `slots` must be zeroed. `count` is a power of two, at least SUBJECT_CACHE_WAYS. */
void subject_cache_init(struct subject_cache *cache, struct subject_slot *slots, uint32_t count);
/* The subject's slot, or NULL. It is valid until the next call on the cache. */
struct subject_slot *subject_cache_find(struct subject_cache *cache, struct hash128 hash);
/* The same, but evicts another subject if needed. A new slot has no home. */
struct subject_slot *subject_cache_take(struct subject_cache *cache, struct hash128 hash);

/* Orders by (id, generation): negative if `a` is older than `b`. */
int subject_place_compare(const struct subject_place *a, const struct subject_place *b);

#endif
