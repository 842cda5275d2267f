/* Decides which fenced regions `cluster restore --lost` readmits. See recovery.h. */
#include <string.h>

#include "client/view/json.h"
#include "tools/topology/recovery.h"

/* A node that joins a fenced region becomes a member, but gets no entry of meta's log. */
static bool has_never_served(const struct up *up, const struct map_node *node)
{
	const json_t *meta = statuses_replica(&up->statuses, node->id, META_GROUP);

	return meta != NULL && field_u64(meta, "last") == 0 && map_shard_on(up->session.map, node->id) == NULL;
}

bool recovery_fence_blocks(const struct recovery *recovery, const struct map_region *region)
{
	const struct up *up = &recovery->up;

	for (const struct cluster_file_node *at = up->file->nodes; at < up->file->nodes + up->file->node_count; at++) {
		const struct map_node *member = map_node_by_place(up->session.map, at->place.text);

		if (strcmp(up->file->topology.regions[at->region].name, region->name) == 0 &&
			(member == NULL || has_never_served(up, member)))
			return region->state == REGION_FENCED;
	}
	return false;
}

/* Whether the region has lost a node, and no other member has ever served. Its fence then adds nothing. */
static bool has_only_lost_nodes(const struct recovery *recovery, const struct map_region *region)
{
	const struct cluster_map *map = recovery->up.session.map;
	bool has_lost_node = false;

	for (const struct map_node *node = map->nodes; node < map->nodes + map->node_count; node++) {
		const bool is_lost = node->lost || node_set_has(&recovery->lost_nodes, node->id);

		if (&map->regions[node->region] != region)
			continue;
		if (!is_lost && node->state != NODE_GONE && !has_never_served(&recovery->up, node))
			return false;
		has_lost_node |= is_lost;
	}
	for (const struct map_former *at = map->formers; at < map->formers + map->former_count; at++)
		has_lost_node |= !at->never_lost && map_region_of(map, &at->place) == region;
	return has_lost_node;
}

bool recovery_readmits(const struct recovery *recovery, const struct map_region *region)
{
	return recovery->lost_nodes.count > 0 && recovery_fence_blocks(recovery, region) &&
	       has_only_lost_nodes(recovery, region);
}
