/* See waiting.h. */
#include "policy/autopilot/waiting.h"

static enum wait_reason general_reason(const struct cluster_map *map)
{
	if (map->controller.paused)
		return WAIT_PAUSED;
	return map->controller.holding ? WAIT_HOLDING : WAIT_QUEUED;
}

enum wait_reason replica_wait_reason(struct replacer *replacer, unsigned replica)
{
	const struct map_shard *shard = replacer->shard;
	unsigned voters = 0, dead = 0;
	for (unsigned i = 0; i < shard->member_count; i++) {
		if (shard->replicas[i].role == ROLE_LEARNER)
			continue;
		voters++;
		dead += controller_dead(&replacer->map->controller, shard->replicas[i].node) != NULL;
	}
	if (2 * dead >= voters)
		return WAIT_NO_QUORUM;
	for (uint16_t to = 0; to < replacer->map->node_count; to++) {
		if (replacer_check(replacer, replica, to) != REPLACE_FORBIDDEN)
			return general_reason(replacer->map);
	}
	return WAIT_NO_NODE;
}

bool spare_voter_exists(const struct cluster_map *map)
{
	for (uint32_t i = 0; i < map->node_count; i++) {
		const struct map_node *node = &map->nodes[i];
		if (!node->meta_voter && map_node_takes_replicas(map, node) &&
			!controller_dead(&map->controller, node->id))
			return true;
	}
	return false;
}

enum wait_reason vote_wait_reason(const struct cluster_map *map)
{
	return spare_voter_exists(map) ? general_reason(map) : WAIT_NO_NODE;
}
