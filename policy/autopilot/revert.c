/* See revert.h. */
#include "policy/autopilot/revert.h"

#include <assert.h>
#include <string.h>

/* Who is wanted and is no replica as far as is known. */
static unsigned newcomers(const struct map_shard *shard)
{
	unsigned count = 0;
	for (unsigned i = 0; i < shard->wanted_count; i++)
		count += map_replica_on(shard->replicas, shard->replica_count, shard->wanted[i].node) == NULL;
	return count;
}

bool shard_may_turn(const struct map_shard *shard)
{
	return shard->replica_count + newcomers(shard) <= REPLICAS_MAX;
}

/* Where the shard was before it was to move: its voters and its witness, as last reported. False: they may not all stay
 * there, by the policy as it is now, or since a node there takes no replicas any more. */
static bool placement_before(const struct cluster_map *map, const struct map_shard *shard, struct placement *placement)
{
	const struct policy *policy = map_policy_find(map, shard->policy);
	struct map_shard before = *shard;
	struct flaw flaw;
	before.replica_count = 0;
	for (unsigned i = 0; i < shard->member_count; i++)
		if (shard->replicas[i].role != ROLE_LEARNER)
			before.replicas[before.replica_count++] = shard->replicas[i];
	before.wanted_count = before.replica_count;
	memcpy(before.wanted, before.replicas, sizeof(before.wanted));
	assert(policy);
	if (!placement_choose(map, policy, &before, placement, &flaw))
		return false;
	/* It moves nobody without need. */
	struct map_replica chosen[REPLICAS_MAX];
	const uint8_t count = placement_replicas(placement, chosen);
	for (unsigned i = 0; i < count; i++)
		if (!map_replica_on(before.replicas, before.replica_count, chosen[i].node))
			return false;
	return count == before.replica_count;
}

bool shard_returns(const struct cluster_map *map, const struct map_shard *shard, struct placement *placement)
{
	return shard_may_turn(shard) && placement_before(map, shard, placement);
}

bool shard_returns_beside_dead(
	const struct cluster_map *map, const struct map_shard *shard, struct placement *placement)
{
	if (map->controller.dead_count == 0)
		return shard_returns(map, shard, placement);
	struct cluster_map all_alive = *map;
	all_alive.controller.dead_count = 0;
	return shard_returns(&all_alive, shard, placement);
}

bool operation_drains(const struct map_operation *operation, const struct map_node *node)
{
	return operation->kind == OPERATION_DRAIN &&
	       (operation->node != 0 ? node->id == operation->node : node->region == operation->region);
}

bool operation_may_be_abandoned(const struct cluster_map *map, const struct map_operation *operation)
{
	for (uint32_t i = 0; i < map->node_count; i++) {
		const struct map_node *node = &map->nodes[i];
		if (operation_drains(operation, node) && node->state != NODE_GONE &&
			controller_dead(&map->controller, node->id))
			return false;
	}
	return operation->kind != OPERATION_POLICY;
}
