/* See policy/subject/alias.h.
 *
 * A token has 72 bits, derived from the digest and the map's hash secret. The stored hash has 72 bits too, derived from
 * the token and the alias secret. It keeps the 8 bits by which clients choose the shard. */
#include "policy/subject/alias.h"

#include <assert.h>

#include "base/pack.h"

/* Anyone with the map can compute these bits of a stored key, so there are only enough to spread rows over shards. */
#define PLACEMENT_BITS (UINT64_C(0xff) << 56)

static struct hash128 rehash(struct hash128 hash, const uint8_t secret[HASH_SECRET_SIZE])
{
	uint8_t bytes[16];
	struct packer packer;

	pack_init(&packer, bytes, sizeof(bytes));
	pack_u64(&packer, hash.low);
	pack_u64(&packer, hash.high);
	return hash_keyed(pack_result(&packer), secret);
}

struct hash128 alias_token(const struct cluster_map *map, struct hash128 digest)
{
	struct hash128 token = rehash(digest, map->hash_secret);

	token.low &= PLACEMENT_BITS;
	return token;
}

struct hash128 alias_stored_hash(const struct cluster_map *map, struct hash128 token)
{
	assert(map->has_alias_secret);
	return (struct hash128){ .low = token.low, .high = rehash(token, map->alias_secret).high };
}

struct bytes alias_index_key(const struct map_binding *binding, struct hash128 hash, uint8_t out[SUBJECT_ROW_KEY_MAX])
{
	return subject_row_key(&(struct subject){ binding, hash }, SUBJECT_ROW_ALIAS, out);
}

struct bytes alias_index_prefix(const struct map_binding *binding, uint8_t out[SUBJECT_ROW_KEY_MAX])
{
	return bytes_of(out, alias_index_key(binding, (struct hash128){ 0 }, out).size - sizeof(struct hash128));
}

bool alias_index_of_key(const struct cluster_map *map, struct bytes key, struct subject *row)
{
	return key.size <= SUBJECT_ROW_KEY_MAX && subject_of_key(map, key, row) == SUBJECT_KEY_RESERVED &&
	       subject_row_of(row->binding, key) == SUBJECT_ROW_ALIAS;
}

const struct map_binding *alias_next_binding(const struct cluster_map *map, const struct map_binding *previous)
{
	/* Exact bindings, which may be many, sort first. */
	for (size_t i = previous ? (size_t)(previous - map->bindings) : map->binding_count;
		i-- > 0 && !map->bindings[i].exact;)
		if (map->bindings[i].subject != SUBJECT_NONE && map_binding_in_force(map, &map->bindings[i]))
			return &map->bindings[i];
	return NULL;
}

uint64_t alias_bindings_digest(const struct cluster_map *map)
{
	uint64_t digest = 0;

	for (const struct map_binding *binding = NULL; (binding = alias_next_binding(map, binding)) != NULL;)
		digest = hash64_seeded(bytes_of(binding->prefix, binding->prefix_size), digest + binding->directory);
	return digest;
}
