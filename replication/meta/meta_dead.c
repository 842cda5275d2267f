/* Placement while the map lists nodes as dead. Such a node keeps its replicas, but gets no new one. Pure. */
#include "replication/meta/meta_internal.h"

bool meta_refuse_dead(const struct cluster_map *map, uint64_t node, const char *fix, struct meta_result *result)
{
	return meta_refuse(result, STATUS_CONFLICT, 0,
		TEXTS(map_node_find(map, node)->place.text, " is dead and accepts no new replicas"), TEXTS(fix));
}

bool meta_shard_fits_beside_dead(const struct cluster_map *map, const struct policy *policy,
	const struct map_shard *shard, struct placement *placement)
{
	struct flaw flaw;
	if (!shard || map->controller.dead_count == 0)
		return false;
	struct cluster_map unloaded = *map; /* The answer must not depend on where other shards go. */
	unloaded.shard_count = 0;
	return placement_choose(&unloaded, policy, shard, placement, &flaw);
}

bool meta_policy_fits_beside_dead(const struct cluster_map *map, const struct policy *policy)
{
	const struct policy *now = map_policy_by_name(map, policy->name);
	struct placement placement;
	uint32_t count = 0;
	const struct map_shard *shards = now ? meta_shards_of(map, now->id, &count) : NULL;
	for (uint32_t i = 0; i < count; i++) {
		if (!meta_shard_fits_beside_dead(map, policy, &shards[i], &placement))
			return false;
	}
	return count > 0;
}
