/* See base/hash_index.h. */
#include "base/hash_index.h"

#include <assert.h>
#include <string.h>

uint32_t hash_index_slots(uint32_t items_max)
{
	uint32_t slots = items_max > 0 ? 2 : 0;

	assert(items_max <= UINT32_C(1) << 30);
	while (slots < 2 * items_max)
		slots *= 2;
	return slots;
}

void hash_index_init(struct hash_index *index, uint32_t *slots, uint32_t items_max)
{
	*index = (struct hash_index){ .slots = slots, .size = hash_index_slots(items_max) };
}

void hash_index_reset(struct hash_index *index, uint32_t items_max)
{
	hash_index_init(index, index->slots, items_max);
	if (index->size > 0)
		memset(index->slots, 0, index->size * sizeof(*index->slots));
}

void hash_index_add(struct hash_index *index, uint64_t hash, uint32_t position)
{
	const uint32_t mask = index->size - 1;
	uint32_t at = (uint32_t)hash & mask;

	assert(index->count < index->size / 2);
	assert(position < UINT32_MAX);
	while (index->slots[at] != 0)
		at = (at + 1) & mask;
	index->slots[at] = position + 1;
	index->count++;
}

/* A search stops at a free slot, so each later item whose search passes the hole moves into it. */
void hash_index_remove(struct hash_index *index, uint32_t position, hash_index_hash_fn *hash_at, const void *items)
{
	const uint32_t mask = index->size - 1;
	uint32_t hole = (uint32_t)hash_at(items, position) & mask;

	assert(index->count > 0);
	for (; index->slots[hole] != position + 1; hole = (hole + 1) & mask)
		assert(index->slots[hole] != 0);
	for (uint32_t at = (hole + 1) & mask; index->slots[at] != 0; at = (at + 1) & mask) {
		const uint32_t home = (uint32_t)hash_at(items, index->slots[at] - 1);

		if (((at - home) & mask) >= ((at - hole) & mask)) {
			index->slots[hole] = index->slots[at];
			hole = at;
		}
	}
	index->slots[hole] = 0;
	index->count--;
}
