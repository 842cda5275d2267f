/* Finds the items of an array by hash. The caller owns the items and compares their keys; the index holds only their
 * positions, by linear probing. It is sized for a number of items and never grows. At least half of its slots are free,
 * so every search ends. Pure; caller's memory; one thread.
 *
 *	HASH_INDEX_EACH(at, &table->index, hash_id(id))
 *	{
 *		if (table->items[at].id == id)
 *			return &table->items[at];
 *	}
 *
 * For items that are allocated one by one see base/hash_table.h, and for a cache that evicts base/hash_slots.h. */
#ifndef DOMICILE_BASE_HASH_INDEX_H
#define DOMICILE_BASE_HASH_INDEX_H

#include <stddef.h>
#include <stdint.h>

/* A zeroed index is empty, and has room for nothing. */
struct hash_index {
	uint32_t *slots; /* Each is a position plus 1, or 0 if it is free. */
	uint32_t size;	 /* Slots: 0 or a power of two. */
	uint32_t count;	 /* Slots in use: at most size / 2. */
};

/* A quick hash of a number, which is never stored or sent. It has no seed, so collisions can be chosen. */
static inline uint64_t hash_id(uint64_t id)
{
	return (id ^ id >> 32) * UINT64_C(0x9e3779b97f4a7c15) >> 32;
}

/* The number of uint32_t slots that an index of so many items needs. */
uint32_t hash_index_slots(uint32_t items_max);
/* `slots` are zero already, and are not touched. */
void hash_index_init(struct hash_index *index, uint32_t *slots, uint32_t items_max);
/* Empties the index and sizes it anew. Its slots must suffice for `items_max`. */
void hash_index_reset(struct hash_index *index, uint32_t items_max);

/* Does not look for an equal key. Until something is removed, equal hashes are visited in the order of adding. */
void hash_index_add(struct hash_index *index, uint64_t hash, uint32_t position);

typedef uint64_t hash_index_hash_fn(const void *items, uint32_t position);
/* The position must be in the index. `hash_at` gives the hash with which a position was added. */
void hash_index_remove(struct hash_index *index, uint32_t position, hash_index_hash_fn *hash_at, const void *items);

/* Visits the position of every item with this hash, and of some others. The body must not change the index. */
#define HASH_INDEX_EACH(position, index, hash)                                                                         \
	for (uint32_t position##_slot = (uint32_t)(hash), position;                                                    \
		((position) = hash_index_position((index), position##_slot)) != UINT32_MAX; position##_slot++)

/* For the macro only. UINT32_MAX if the slot is free. */
static inline uint32_t hash_index_position(const struct hash_index *index, uint32_t slot)
{
	return index->count > 0 ? index->slots[slot & (index->size - 1)] - 1 : UINT32_MAX;
}

#endif
