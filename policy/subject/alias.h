/* The keys of alias index rows, which are reserved keys of a subject binding (policy/map/subject.h). A client names a
 * row by a token. Nodes store it under another hash, whose secret clients lack. Pure. See
 * docs/internals/subjects.md. */
#ifndef DOMICILE_POLICY_ALIAS_H
#define DOMICILE_POLICY_ALIAS_H

#include "policy/map/subject.h"

#define ALIASES_NEED_LEVEL	 "aliases need feature level 3; run `domctl cluster upgrade finalize`"
#define ALIAS_EXPIRY_NEEDS_LEVEL "an alias that expires needs feature level 4; run `domctl cluster upgrade finalize`"

/* `digest` is from wire/alias.h. The result's `low` has one of 256 values, and selects the directory's shard. */
struct hash128 alias_token(const struct cluster_map *map, struct hash128 digest);
/* Keeps the token's `low`. The map must have the alias secret. */
struct hash128 alias_stored_hash(const struct cluster_map *map, struct hash128 token);

/* `hash` is a token in a request, and a stored hash in a shard. */
struct bytes alias_index_key(const struct map_binding *binding, struct hash128 hash, uint8_t out[SUBJECT_ROW_KEY_MAX]);
/* What all such keys of the binding begin with. */
struct bytes alias_index_prefix(const struct map_binding *binding, uint8_t out[SUBJECT_ROW_KEY_MAX]);
/* Whether the key is such a key. If so, *row has its binding and hash. */
bool alias_index_of_key(const struct cluster_map *map, struct bytes key, struct subject *row);

/* Iterates over the subject bindings, each of which has an index. Begins and ends with NULL. */
const struct map_binding *alias_next_binding(const struct cluster_map *map, const struct map_binding *previous);
/* Changes whenever the map gains or loses an index. */
uint64_t alias_bindings_digest(const struct cluster_map *map);

#endif
