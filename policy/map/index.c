/* Finds a shard by id in constant time. Shards are sorted by policy and hash, so splits leave their ids unordered.
 *
 * The table is a cache. Meta edits the shard array without updating it, so a hit is checked against the array, and a
 * miss counts only for ids that had been allocated when the table was built. Small maps have no table.
 * To tell a stale hit from a miss, a slot holds its id, which those of a struct hash_index do not. */
#include "policy/map/map.h"

#include <assert.h>
#include <string.h>

#include "base/hash_index.h"

enum { INDEXED_SHARDS_MIN = 128 }; /* A linear search of fewer shards is fast enough. */

uint32_t map_index_slots(uint32_t shards)
{
	assert(shards <= MAP_SHARDS_MAX);
	return shards < INDEXED_SHARDS_MIN ? 0 : hash_index_slots(shards);
}

/* The slot that holds the id, or the free slot where it belongs. At least half of the slots are free. */
static struct shard_slot *find_slot(const struct shard_index *index, uint64_t id)
{
	const uint32_t mask = index->size - 1;
	uint32_t at = (uint32_t)hash_id(id) & mask;
	while (index->slots[at].id != 0 && index->slots[at].id != id)
		at = (at + 1) & mask;
	return &index->slots[at];
}

void map_index_shards(struct cluster_map *map)
{
	struct shard_index *index = &map->index;
	index->size = map_index_slots(map->shard_count);
	index->id_next = map->id_next;
	if (index->size == 0)
		return;
	memset(index->slots, 0, index->size * sizeof(*index->slots));
	for (uint32_t i = 0; i < map->shard_count; i++)
		*find_slot(index, map->shards[i].id) = (struct shard_slot){ map->shards[i].id, i };
}

bool map_index_lookup(const struct cluster_map *map, uint64_t id, const struct map_shard **shard)
{
	*shard = NULL;
	if (map->index.size == 0)
		return false;
	const struct shard_slot *slot = find_slot(&map->index, id);
	if (slot->id == 0)
		return id < map->index.id_next;
	if (slot->position >= map->shard_count || map->shards[slot->position].id != id)
		return false;
	*shard = &map->shards[slot->position];
	return true;
}
