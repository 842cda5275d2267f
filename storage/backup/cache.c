/* See cache.h. A set-associative table. Entries are evicted in the order of their slots, which is random: evicting the
 * least recently used would miss every time in a repeated scan that is slightly too large. */
#include "storage/backup/cache.h"

#include <pthread.h>

#include "base/hash.h"

enum { SETS = 1024, WAYS = 8, SLOTS = SETS * WAYS, ENTRY_SHARE = 8 };

struct cache_entry {
	struct hash128 name;
	uint64_t tag;
	uint32_t idle;	      /* Calls of backup_cache_age() since the last use. */
	struct buffer *start; /* NULL: the slot is free. */
};

struct backup_cache {
	pthread_mutex_t mutex;
	size_t capacity, size;
	size_t hand; /* Counts evictions. */
	struct cache_entry entries[SLOTS];
};

struct backup_cache *backup_cache_new(size_t capacity)
{
	struct backup_cache *cache = calloc(1, sizeof(*cache));

	if (cache != NULL) {
		pthread_mutex_init(&cache->mutex, NULL);
		cache->capacity = capacity;
	}
	return cache;
}

static void evict(struct backup_cache *cache, struct cache_entry *entry)
{
	assert(cache->size >= buffer_bytes(entry->start).size);
	cache->size -= buffer_bytes(entry->start).size;
	buffer_unref(entry->start);
	entry->start = NULL;
}

void backup_cache_clear(struct backup_cache *cache)
{
	if (cache == NULL)
		return;
	pthread_mutex_lock(&cache->mutex);
	for (size_t i = 0; i < SLOTS; i++)
		evict(cache, &cache->entries[i]);
	pthread_mutex_unlock(&cache->mutex);
}

void backup_cache_age(struct backup_cache *cache, uint32_t idle_max)
{
	if (cache == NULL)
		return;
	pthread_mutex_lock(&cache->mutex);
	for (size_t i = 0; cache->size > 0 && i < SLOTS; i++)
		if (cache->entries[i].start != NULL && ++cache->entries[i].idle > idle_max)
			evict(cache, &cache->entries[i]);
	pthread_mutex_unlock(&cache->mutex);
}

void backup_cache_free(struct backup_cache *cache)
{
	if (cache == NULL)
		return;
	backup_cache_clear(cache);
	pthread_mutex_destroy(&cache->mutex);
	free(cache);
}

static struct hash128 hash_of(const char *name)
{
	static const uint8_t no_secret[16];

	return hash_keyed(bytes_text(name), no_secret);
}

static struct cache_entry *set_of(struct backup_cache *cache, struct hash128 name)
{
	return &cache->entries[name.low % SETS * WAYS];
}

static struct cache_entry *entry_of(struct backup_cache *cache, struct hash128 name)
{
	struct cache_entry *set = set_of(cache, name);

	for (size_t i = 0; i < WAYS; i++)
		if (set[i].start != NULL && hash128_equal(set[i].name, name))
			return &set[i];
	return NULL;
}

static struct cache_entry *slot_for(struct backup_cache *cache, struct hash128 name)
{
	struct cache_entry *set = set_of(cache, name), *entry = entry_of(cache, name);

	for (size_t i = 0; entry == NULL && i < WAYS; i++)
		if (set[i].start == NULL)
			entry = &set[i];
	return entry != NULL ? entry : &set[cache->hand++ % WAYS];
}

void backup_cache_add(struct backup_cache *cache, const char *name, uint64_t tag, struct buffer *start)
{
	if (cache == NULL || start->size > cache->capacity / ENTRY_SHARE)
		return;
	const struct hash128 hash = hash_of(name);

	pthread_mutex_lock(&cache->mutex);
	struct cache_entry *entry = slot_for(cache, hash);

	evict(cache, entry);
	while (cache->size + start->size > cache->capacity)
		evict(cache, &cache->entries[cache->hand++ % SLOTS]);
	assert(entry->start == NULL);
	*entry = (struct cache_entry){ .name = hash, .tag = tag, .start = buffer_ref(start) };
	cache->size += start->size;
	pthread_mutex_unlock(&cache->mutex);
}

struct buffer *backup_cache_find(struct backup_cache *cache, const char *name, uint64_t tag, size_t size)
{
	if (cache == NULL)
		return NULL;
	const struct hash128 hash = hash_of(name);

	pthread_mutex_lock(&cache->mutex);
	struct cache_entry *entry = entry_of(cache, hash);
	struct buffer *found =
		entry != NULL && entry->tag == tag && entry->start->size >= size ? buffer_ref(entry->start) : NULL;

	if (found != NULL)
		entry->idle = 0;
	pthread_mutex_unlock(&cache->mutex);
	return found;
}

void backup_cache_forget(struct backup_cache *cache, const char *name)
{
	if (cache == NULL)
		return;
	const struct hash128 hash = hash_of(name);

	pthread_mutex_lock(&cache->mutex);
	struct cache_entry *entry = entry_of(cache, hash);

	if (entry != NULL)
		evict(cache, entry);
	pthread_mutex_unlock(&cache->mutex);
}
