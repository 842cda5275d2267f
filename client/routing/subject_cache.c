/* See client/routing/subject_cache.h. Each set is kept in order of use, most recent first. */
#include "client/routing/subject_cache.h"

#include <assert.h>
#include <string.h>

void subject_cache_init(struct subject_cache *cache, struct subject_slot *slots, uint32_t count)
{
	assert(count >= SUBJECT_CACHE_WAYS);
	assert((count & (count - 1)) == 0);
	*cache = (struct subject_cache){ .slots = slots, .set_mask = count / SUBJECT_CACHE_WAYS - 1 };
}

static struct subject_slot *set_of(const struct subject_cache *cache, struct hash128 hash)
{
	return &cache->slots[(hash.high & cache->set_mask) * SUBJECT_CACHE_WAYS];
}

/* Overwrites set[way] and puts `slot` first. */
static struct subject_slot *put_first(struct subject_slot *set, unsigned way, struct subject_slot slot)
{
	memmove(set + 1, set, way * sizeof(*set));
	set[0] = slot;
	return set;
}

struct subject_slot *subject_cache_find(struct subject_cache *cache, struct hash128 hash)
{
	struct subject_slot *set = set_of(cache, hash);

	for (unsigned way = 0; way < SUBJECT_CACHE_WAYS; way++)
		if (hash128_equal(set[way].hash, hash))
			return way == 0 ? set : put_first(set, way, set[way]);
	return NULL;
}

struct subject_slot *subject_cache_take(struct subject_cache *cache, struct hash128 hash)
{
	struct subject_slot *slot = subject_cache_find(cache, hash);

	if (slot)
		return slot;
	return put_first(set_of(cache, hash), SUBJECT_CACHE_WAYS - 1, (struct subject_slot){ .hash = hash });
}

int subject_place_compare(const struct subject_place *a, const struct subject_place *b)
{
	if (a->id != b->id)
		return a->id < b->id ? -1 : 1;
	return (a->generation > b->generation) - (a->generation < b->generation);
}
