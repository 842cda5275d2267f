/* See server/redis/script/cache.h. */
#include "server/redis/script/cache.h"

#include <stdlib.h>

#include "base/hash.h"

struct cached_script *cached_script_new(const char *principal, const struct script_sha *sha, struct bytes source)
{
	struct cached_script *script = calloc(1, sizeof(*script) + source.size);

	if (!script)
		return NULL;
	assert(strlen(principal) < sizeof(script->principal));
	list_init(&script->by_age);
	script->references = 1;
	script->sha = *sha;
	memcpy(script->principal, principal, strlen(principal) + 1);
	script->size = source.size;
	if (source.size > 0)
		memcpy(script->source, source.data, source.size);
	return script;
}

void cached_script_release(struct cached_script *script)
{
	if (script && --script->references == 0)
		free(script);
}

void script_cache_init(struct script_cache *cache, uint64_t seed)
{
	memset(cache, 0, sizeof(*cache));
	list_init(&cache->evaluated);
	list_init(&cache->loaded);
	cache->seed = seed;
}

static uint64_t hash_of(const struct script_cache *cache, const char *principal, const struct script_sha *sha)
{
	const uint64_t seed = hash64_seeded(bytes_text(principal), cache->seed);
	return hash64_seeded(bytes_of(sha->hex, SCRIPT_SHA_SIZE), seed);
}

struct cached_script *script_cache_find(
	const struct script_cache *cache, const char *principal, const struct script_sha *sha)
{
	const uint64_t hash = hash_of(cache, principal, sha);

	for (struct hash_link *link = hash_table_find(&cache->scripts, hash); link; link = hash_table_find_next(link)) {
		struct cached_script *script = LIST_ENTRY(link, struct cached_script, by_name);
		if (strcmp(script->sha.hex, sha->hex) == 0 && strcmp(script->principal, principal) == 0)
			return script;
	}
	return NULL;
}

static void evict(struct script_cache *cache, struct cached_script *script)
{
	hash_table_remove(&cache->scripts, &script->by_name);
	list_remove(&script->by_age);
	cache->size -= script->size;
	cached_script_release(script);
}

static void insert(struct script_cache *cache, struct cached_script *script)
{
	assert(script->size <= SCRIPT_CACHE_SIZE_MAX);
	while (cache->scripts.count == SCRIPT_CACHE_COUNT_MAX || cache->size + script->size > SCRIPT_CACHE_SIZE_MAX) {
		const struct list *from = list_empty(&cache->evaluated) ? &cache->loaded : &cache->evaluated;
		evict(cache, LIST_ENTRY(from->next, struct cached_script, by_age));
	}
	script->references++;
	hash_table_add(&cache->scripts, &script->by_name, hash_of(cache, script->principal, &script->sha));
	cache->size += script->size;
}

void script_cache_keep(struct script_cache *cache, struct cached_script *script, bool loaded)
{
	assert(script->references > 0);
	struct cached_script *kept = script_cache_find(cache, script->principal, &script->sha);
	if (!kept) {
		if (!hash_table_reserve(&cache->scripts, 1))
			return;
		insert(cache, script);
		kept = script;
	}
	kept->loaded = kept->loaded || loaded;
	list_remove(&kept->by_age);
	list_push_back(kept->loaded ? &cache->loaded : &cache->evaluated, &kept->by_age);
}

static void flush_list(struct script_cache *cache, struct list *list, const char *principal)
{
	LIST_EACH_SAFE(link, list)
	{
		struct cached_script *script = LIST_ENTRY(link, struct cached_script, by_age);
		if (!principal || strcmp(script->principal, principal) == 0)
			evict(cache, script);
	}
}

void script_cache_flush(struct script_cache *cache, const char *principal)
{
	flush_list(cache, &cache->evaluated, principal);
	flush_list(cache, &cache->loaded, principal);
	if (cache->scripts.count == 0)
		hash_table_deinit(&cache->scripts);
}
