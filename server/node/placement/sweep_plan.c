/* See sweep_plan.h. */
#include "server/node/placement/sweep_plan.h"

#include <assert.h>

#include "policy/map/subject_binding.h"

static_assert((int)BINDING_PREFIX_MAX <= (int)SWEEP_PREFIX_MAX, "a step holds any binding's prefix");

static struct bytes prefix_of(const struct map_binding *binding)
{
	return bytes_of(binding->prefix, binding->prefix_size);
}

static bool places_subjects_in(const struct cluster_map *map, const struct map_binding *binding, uint64_t policy)
{
	return binding->subject != SUBJECT_NONE && binding_uses_policy(binding, policy) &&
	       map_binding_in_force(map, binding);
}

/* The step hashes each key of the policy as the map does. */
static bool hashes_like_map(const struct cluster_map *map, uint64_t policy, const struct sweep_step *step)
{
	for (uint32_t i = 0; i < map->binding_count; i++) {
		const struct map_binding *binding = &map->bindings[i];

		if (!places_subjects_in(map, binding, policy))
			continue;
		const struct sweep_subject_binding *listed = sweep_step_subject_binding(step, prefix_of(binding));
		if (listed == NULL || listed->prefix.size != binding->prefix_size || listed->kind != binding->subject)
			return false;
	}
	return true;
}

/* The binding may give the policy a key that the step selects, whatever the binding of the step's own prefix says. */
static bool claims_selected_key(const struct cluster_map *map, const struct map_binding *binding, uint64_t policy,
	const struct sweep_step *step)
{
	if (!binding_uses_policy(binding, policy) || !map_binding_in_force(map, binding))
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
			return binding_uses_policy(binding, policy);
	}
	return false;
}

/* M12: a sweep must select no key that lives in the shard, because it deletes without comparing versions. */
bool sweep_spares_shard(const struct cluster_map *map, const struct map_shard *shard, const struct sweep_step *step)
{
	if (map_range_moved(shard, step->hash_first, step->hash_last) && hashes_like_map(map, shard->policy, step))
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

/* Lists as many as a step can name. */
static void list_subject_bindings(const struct cluster_map *map, uint64_t policy, struct sweep_step *step)
{
	for (uint32_t i = 0; i < map->binding_count && step->subject_binding_count < SWEEP_SUBJECT_BINDINGS_MAX; i++)
		if (places_subjects_in(map, &map->bindings[i], policy))
			step->subject_bindings[step->subject_binding_count++] =
				(struct sweep_subject_binding){ prefix_of(&map->bindings[i]),
					map->bindings[i].subject };
}

bool sweep_plan(const struct cluster_map *map, const struct map_operation *operation, const struct map_shard *shard,
	struct sweep_step *step)
{
	*step = (struct sweep_step){ .phase_epoch = operation->phase_epoch, .hash_last = UINT64_MAX };
	if (operation_of_range(operation->kind)) {
		const bool child = map_splits_in_place(operation) && shard->id == operation->shard_to;

		step->hash_first = child ? 0 : operation->hash_first;
		step->hash_last = child ? operation->hash_first - 1 : operation->hash_last;
		list_subject_bindings(map, shard->policy, step);
	} else if (operation->kind == OPERATION_BINDING && !operation->exact) {
		step->prefix = bytes_of(operation->prefix, operation->prefix_size);
		keep_nested_bindings(map, shard->policy, step);
		/* A sweep must select every row that its operation left, and a member of a batch may lie inside a
		 * kept prefix. Its rows would stay in the wrong places. */
		if (operation->batch_size > 1 && step->kept_prefix_count > 0)
			return false;
	} else {
		return false;
	}
	return sweep_spares_shard(map, shard, step);
}
