/* A bounded cache of fixed-size slots, keyed by a uniform 128-bit hash. Slots are used from the start of the memory and
 * the buckets grow with their number, so a few entries touch only a few pages however high the bound is. A full table
 * evicts by the CLOCK algorithm. Pure; caller's memory; one thread. */
#ifndef DOMICILE_BASE_HASH_SLOTS_H
#define DOMICILE_BASE_HASH_SLOTS_H

#include "base/hash.h"

/* The first member of every slot. Only the table changes it. */
struct hash_slot {
	struct hash128 hash;
	uint32_t next; /* Number of the next slot in the bucket, from 1; 0 at the end. */
	bool recent;   /* Found since the clock hand last passed. */
};

struct hash_slots {
	uint8_t *slots;
	uint32_t *buckets; /* The number of each one's first slot. A zeroed table has none, and is empty. */
	uint32_t slot_size, capacity, count, bucket_count;
	uint32_t hand; /* Number of the slot that the clock hand passed last. */
};

/* The bytes of memory that a table needs. */
#define HASH_SLOTS_SIZE(capacity, slot_size) ((size_t)(capacity) * ((slot_size) + sizeof(uint32_t)))

/* `capacity` is a power of two. `memory` is aligned for a slot, and need not be zeroed. */
void hash_slots_init(struct hash_slots *table, void *memory, uint32_t capacity, uint32_t slot_size);
/* The slot, or NULL. It is valid until the next hash_slots_take(). */
void *hash_slots_find(struct hash_slots *table, struct hash128 hash);
/* The same, but adds a slot that is zero after its first member, and evicts another if the table is full. */
void *hash_slots_take(struct hash_slots *table, struct hash128 hash);

#endif
