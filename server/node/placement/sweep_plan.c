/* See sweep_plan.h. */
#include "server/node/placement/sweep_plan.h"

#include <assert.h>

static_assert((int)BINDING_PREFIX_MAX <= (int)SWEEP_PREFIX_MAX, "a step holds any binding's prefix");

static struct bytes prefix_of(const struct map_binding *binding)
{
	return bytes_of(binding->prefix, binding->prefix_size);
}

/* A binding without a policy of its own may place its keys in any policy, and by another hash than a step uses. */
static bool may_use_policy(const struct map_binding *binding, uint64_t policy)
{
	return binding->policy == policy || binding->policy == 0;
}

static bool all_keys_use_key_hash(const struct cluster_map *map)
{
	for (uint32_t i = 0; i < map->binding_count; i++)
		if (map->bindings[i].policy == 0)
			return false;
	return true;
}

/* The binding may give the policy a key that the step selects, whatever the binding of the step's own prefix says. */
static bool claims_selected_key(const struct cluster_map *map, const struct map_binding *binding, uint64_t policy,
	const struct sweep_step *step)
{
	if (!may_use_policy(binding, policy) || !map_binding_in_force(map, binding))
		return false;
	if (binding->exact)
		return !sweep_step_keeps_key(step, binding->hash);
	return binding->prefix_size > step->prefix.size && sweep_step_overlaps(step, prefix_of(binding));
}

static bool prefix_belongs_to(const struct cluster_map *map, struct bytes prefix, uint64_t policy)
{
	for (size_t size = prefix.size + 1; size-- > 0;) {
		const struct map_binding *binding = map_binding_by_prefix(map, bytes_of(prefix.data, size));

		if (binding != NULL && map_binding_in_force(map, binding))
			return may_use_policy(binding, policy);
	}
	return false;
}

bool sweep_spares_shard(const struct cluster_map *map, const struct map_shard *shard, const struct sweep_step *step)
{
	if (map_range_moved(shard, step->hash_first, step->hash_last) && all_keys_use_key_hash(map))
		return true;
	if (prefix_belongs_to(map, step->prefix, shard->policy))
		return false;
	for (uint32_t i = 0; i < map->binding_count; i++)
		if (claims_selected_key(map, &map->bindings[i], shard->policy, step))
			return false;
	return true;
}

/* Keeps as many as a step can name. */
static void keep_nested_bindings(const struct cluster_map *map, uint64_t policy, struct sweep_step *step)
{
	for (uint32_t i = 0; i < map->binding_count; i++) {
		const struct map_binding *binding = &map->bindings[i];

		if (!claims_selected_key(map, binding, policy, step))
			continue;
		if (binding->exact && step->kept_key_count < SWEEP_KEPT_MAX)
			step->kept_keys[step->kept_key_count++] = binding->hash;
		else if (!binding->exact && step->kept_prefix_count < SWEEP_KEPT_MAX)
			step->kept_prefixes[step->kept_prefix_count++] = prefix_of(binding);
	}
}

bool sweep_plan(const struct cluster_map *map, const struct map_operation *operation, const struct map_shard *shard,
	struct sweep_step *step)
{
	*step = (struct sweep_step){ .phase_epoch = operation->phase_epoch, .hash_last = UINT64_MAX };
	if (map_splits_in_place(operation) && shard->id == operation->shard_to) {
		step->hash_last = operation->hash_first - 1;
	} else if (operation_of_range(operation->kind)) {
		step->hash_first = operation->hash_first;
		step->hash_last = operation->hash_last;
	} else if (operation->kind == OPERATION_BINDING && !operation->exact) {
		step->prefix = bytes_of(operation->prefix, operation->prefix_size);
		keep_nested_bindings(map, shard->policy, step);
	} else {
		return false;
	}
	return sweep_spares_shard(map, shard, step);
}
