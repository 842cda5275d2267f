/* A bounded cache from a subject's hash to its home. Every slot is a hint: nodes check it against the marker.
 * Caller's memory; one thread. */
#ifndef DOMICILE_CLIENT_SUBJECT_CACHE_H
#define DOMICILE_CLIENT_SUBJECT_CACHE_H

#include "base/hash_slots.h"

struct subject_place {
	uint64_t home; /* Policy ID; 0: unknown. */
	uint64_t id;
	uint64_t entry_version; /* Of the unpinned directory entry, which allows a claim; otherwise 0. */
	uint32_t generation;
	bool unchecked; /* In a slot: an owned home was skipped, so this is worth no more than the directory's word. */
};

struct subject_slot {
	struct hash_slot head;
	struct subject_place place;
	uint64_t writing_until_ns; /* Until then, an operation of this client is writing the directory entry. */
};

_Static_assert(sizeof(struct subject_slot) == 64, "an aligned slot fills one cache line");

/* What the owned homes have answered in the background, since a subject was first looked for in one other home. The
 * bits are positions in the binding's `among`. */
struct owned_check {
	struct hash_slot head;
	uint64_t home, id; /* The place that is being checked. */
	uint64_t began_ns; /* Answers to earlier questions do not count. */
	uint64_t asked_ns; /* When the latest question was started. */
	uint32_t asking;   /* Homes whose question is open. */
	uint32_t denied;   /* Homes that have said that they do not hold the subject. */
	bool contradicted; /* One has said that it does. */
};

struct subject_cache {
	struct hash_slots table;
	struct hash_slots checks; /* Of struct owned_check. An eviction only repeats questions. */
};

#define SUBJECT_CHECKS(count) ((count) < 4096 ? (count) : 4096)
#define SUBJECT_CACHE_SIZE(count)                                                                                      \
	(HASH_SLOTS_SIZE(count, sizeof(struct subject_slot)) +                                                         \
		HASH_SLOTS_SIZE(SUBJECT_CHECKS(count), sizeof(struct owned_check)))

/* `memory` has SUBJECT_CACHE_SIZE(count) bytes. `count` is a power of two above 1. */
void subject_cache_init(struct subject_cache *cache, void *memory, uint32_t count);
/* The subject's slot, or NULL. It is valid until the next call on the cache. */
struct subject_slot *subject_cache_find(struct subject_cache *cache, struct hash128 hash);
/* The same, but evicts another subject if needed. A new slot has no home. */
struct subject_slot *subject_cache_take(struct subject_cache *cache, struct hash128 hash);

/* Orders by (id, generation): negative if `a` is older than `b`. */
int subject_place_compare(const struct subject_place *a, const struct subject_place *b);

#endif
