/* Keeps the stored, and so encrypted, bytes of small objects that are read again and again. An entry counts only for
 * the size and tag that it was added with. Any thread may call, and every function accepts a NULL cache. */
#ifndef DOMICILE_STORAGE_BACKUP_CACHE_H
#define DOMICILE_STORAGE_BACKUP_CACHE_H

#include "base/buffer.h"

struct backup_cache;
struct backup_cache *backup_cache_new(size_t capacity) MUST; /* In bytes. NULL: out of memory. */
void backup_cache_free(struct backup_cache *cache);

/* `start` is the beginning of the object, or all of it. It may push out other entries, or not be kept. */
void backup_cache_add(struct backup_cache *cache, const char *name, uint64_t tag, struct buffer *start);
/* A new reference to at least the first `size` bytes, or NULL. */
struct buffer *backup_cache_find(struct backup_cache *cache, const char *name, uint64_t tag, size_t size);
void backup_cache_forget(struct backup_cache *cache, const char *name);
/* Drops the entries that have not been used since `idle_max` earlier calls. */
void backup_cache_age(struct backup_cache *cache, uint32_t idle_max);
void backup_cache_clear(struct backup_cache *cache);

#endif
