/* A write needs a policy, an active binding to it, and a client in a place that the policy's write_from allows. */
#include "client/view/writable.h"
#include "policy/map/subject_binding.h"

/* Clients have a region's place; the Redis and HTTP front ends have their node's. */
static bool has_writer(const struct cluster_map *map, const struct policy *policy)
{
	struct site site;

	for (uint32_t i = 0; i < map->region_count; i++) {
		if (policy_may_write(policy, &map->regions[i].site))
			return true;
	}
	for (uint32_t i = 0; i < map->node_count; i++) {
		if (map_site(map, &map->nodes[i].place, &site) && policy_may_write(policy, &site))
			return true;
	}
	return false;
}

const struct write_obstacle *write_obstacle_find(const struct cluster_map *map)
{
	static const struct write_obstacle no_policy = { "the cluster has no policy",
		"define a policy and a binding in a file, then run `domctl policy apply FILE`" };
	static const struct write_obstacle no_binding = { "no key or prefix is bound to a policy",
		"run `domctl binding set PREFIX POLICY`; the prefix \"\" covers all keys" };
	static const struct write_obstacle no_writer = {
		"no bound policy allows writes from any of the cluster's regions",
		"extend write_from in a policy, or add the writers' region with `domctl region add`"
	};
	const struct write_obstacle *obstacle = map->policy_count == 0 ? &no_policy : &no_binding;

	for (uint32_t i = 0; i < map->binding_count; i++) {
		unsigned count;
		const uint64_t *homes = binding_homes(&map->bindings[i], &count);

		for (unsigned j = 0; j < count; j++) {
			const struct policy *policy = map_policy_find(map, homes[j]);

			if (policy == NULL || !map_binding_in_force(map, &map->bindings[i]))
				continue;
			if (has_writer(map, policy))
				return NULL;
			obstacle = &no_writer;
		}
	}
	return obstacle;
}
