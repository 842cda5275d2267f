/* The scripts that EVALSHA can name on this node. Each principal sees only its own. When the cache is full, the least
 * recently used script goes, but those from SCRIPT LOAD only after all those from EVAL. Event loop only. */
#ifndef DOMICILE_SERVER_REDIS_SCRIPT_CACHE_H
#define DOMICILE_SERVER_REDIS_SCRIPT_CACHE_H

#include "base/actor.h"
#include "base/hash_table.h"
#include "base/list.h"
#include "server/redis/script/source.h"

enum { SCRIPT_CACHE_COUNT_MAX = 10000, SCRIPT_CACHE_SIZE_MAX = 32 << 20 };

/* Which keys a script has been seen to use. */
enum script_key_use { KEY_USE_UNKNOWN, KEY_USE_DECLARED, KEY_USE_UNDECLARED };

/* Reference-counted, so that a request keeps its script through an eviction. */
struct cached_script {
	struct hash_link by_name;
	struct list by_age; /* Linked while it is in the cache. */
	uint32_t references;
	bool loaded; /* By SCRIPT LOAD. */
	enum script_key_use key_use;
	struct script_header header;
	struct script_sha sha;
	char principal[PRINCIPAL_TEXT_MAX];
	size_t size;
	uint8_t source[];
};

struct script_cache {
	struct list evaluated, loaded; /* Least recently used first. */
	size_t size;		       /* Bytes of source. */
	uint64_t seed;
	struct hash_table scripts; /* By principal and SHA. Holds no memory while it is empty. */
};

/* A script that is not in the cache yet, with one reference. NULL: no memory. */
struct cached_script *cached_script_new(const char *principal, const struct script_sha *sha, struct bytes source) MUST;
void cached_script_release(struct cached_script *script); /* Accepts NULL. */

void script_cache_init(struct script_cache *cache, uint64_t seed);
/* Borrowed, or NULL. */
struct cached_script *script_cache_find(
	const struct script_cache *cache, const char *principal, const struct script_sha *sha);
/* Adds the script unless it is there or memory runs out, and marks it as just used. */
void script_cache_keep(struct script_cache *cache, struct cached_script *script, bool loaded);
void script_cache_flush(struct script_cache *cache, const char *principal); /* NULL: of all principals. */

#endif
