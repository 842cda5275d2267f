/* See meta_batch.h. */
#include "replication/meta/meta_batch.h"

#include <assert.h>
#include <string.h>

#include "replication/meta/meta_internal.h"

/* Returns batches->count if there is no batch with this key. */
static uint32_t find_batch(const struct batches *batches, const struct batch_key *key)
{
	for (uint32_t i = 0; i < batches->count; i++) {
		const struct batch_key *other = &batches->at[i].key;

		if (other->depth == key->depth && other->target == key->target &&
			other->source_count == key->source_count &&
			memcmp(other->sources, key->sources, key->source_count * sizeof(key->sources[0])) == 0)
			return i;
	}
	return batches->count;
}

/* An exact binding has an empty prefix, so it widens the scope to all keys. */
static void widen_scope(struct map_binding *scope, const struct map_binding *binding)
{
	struct map_binding wider = { 0 };

	while (wider.prefix_size < scope->prefix_size && wider.prefix_size < binding->prefix_size &&
		scope->prefix[wider.prefix_size] == binding->prefix[wider.prefix_size])
		wider.prefix_size++;
	memcpy(wider.prefix, scope->prefix, wider.prefix_size);
	*scope = wider;
}

void batches_add(struct batches *batches, const struct batch_key *key, const struct map_binding *binding)
{
	const uint32_t at = find_batch(batches, key);

	if (at < batches->count) {
		widen_scope(&batches->at[at].scope, binding);
		batches->at[at].size++;
	} else if (at < MAP_OPERATIONS_MAX) {
		batches->at[batches->count++] = (struct batch){ .key = *key, .scope = *binding, .size = 1 };
	} else {
		batches->overflow = true;
	}
}

bool batches_may_begin(const struct batches *batches, const struct cluster_map *map)
{
	for (uint32_t i = 0; i < map->operation_count; i++) {
		const struct map_operation *operation = &map->operations[i];

		if (operation->kind != OPERATION_BINDING || operation->state != OPERATION_RUNNING)
			continue;
		for (uint32_t j = 0; j < batches->count; j++) {
			const struct map_binding *scope = &batches->at[j].scope;

			if (map_operation_overlaps(
				    operation, scope->exact, scope->hash, bytes_of(scope->prefix, scope->prefix_size)))
				return false;
		}
	}
	return !batches->overflow;
}

static void begin_batch(struct batch *batch, struct cluster_map *map, uint64_t now_us)
{
	const struct batch_key *key = &batch->key;
	struct map_operation *operation = meta_operation_begin(map, OPERATION_BINDING,
		key->source_count == 1 ? key->sources[0] : 0, map_policy_by_name(map, key->target->name)->id, now_us);

	operation->batch_size = batch->size;
	meta_rebind_begin(map, operation, &batch->scope, key->sources, key->source_count);
	batch->operation = operation->id;
}

void batches_begin(struct batches *batches, unsigned depth, struct cluster_map *map, uint64_t now_us)
{
	assert(map_feature(map, FEATURE_BINDING_BATCHES));
	for (uint32_t i = 0; i < batches->count; i++)
		if (batches->at[i].key.depth == depth)
			begin_batch(&batches->at[i], map, now_us);
}

uint64_t batches_operation(const struct batches *batches, const struct batch_key *key)
{
	const uint32_t at = find_batch(batches, key);

	assert(at < batches->count);
	assert(batches->at[at].operation != 0);
	return batches->at[at].operation;
}
