/* See client/routing/subject_cache.h. */
#include "client/routing/subject_cache.h"

void subject_cache_init(struct subject_cache *cache, void *memory, uint32_t count)
{
	hash_slots_init(&cache->table, memory, count, sizeof(struct subject_slot));
	hash_slots_init(&cache->checks, (uint8_t *)memory + HASH_SLOTS_SIZE(count, sizeof(struct subject_slot)),
		SUBJECT_CHECKS(count), sizeof(struct owned_check));
}

struct subject_slot *subject_cache_find(struct subject_cache *cache, struct hash128 hash)
{
	return hash_slots_find(&cache->table, hash);
}

struct subject_slot *subject_cache_take(struct subject_cache *cache, struct hash128 hash)
{
	return hash_slots_take(&cache->table, hash);
}

int subject_place_compare(const struct subject_place *a, const struct subject_place *b)
{
	if (a->id != b->id)
		return a->id < b->id ? -1 : 1;
	return (a->generation > b->generation) - (a->generation < b->generation);
}
