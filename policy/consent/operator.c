/* See operator.h. */
#include "policy/consent/operator.h"

const struct map_region *operator_region(const struct cluster_map *map, const struct place *place)
{
	const struct map_region *region = place->text[0] != '\0' ? map_region_of(map, place) : NULL;

	return region != NULL && place_equal(&region->site.place, place) ? region : NULL;
}

static bool has_node(const struct cluster_map *map, const struct map_region *region, uint64_t id)
{
	const struct map_node *node = map_node_find(map, id);

	return node != NULL && &map->regions[node->region] == region;
}

bool operator_may_change(const struct cluster_map *map, const struct place *place, const struct change *change)
{
	const struct map_region *region = operator_region(map, place);

	if (region == NULL)
		return false;
	switch (change->kind) {
	case CHANGE_NODE_STATE:
	case CHANGE_NODE_REMOVE:
		return has_node(map, region, change->target_node);
	case CHANGE_NODE_ADDRESSES:
		return has_node(map, region, change->node.id);
	case CHANGE_REGION_STATE:
	case CHANGE_AUTHORITY: /* Without a name, it is the administrators' CA. */
		return change->name[0] != '\0' && map_region_find(map, change->name) == region;
	case CHANGE_CONSENT:
		return change->state == CONSENT_APPROVE && place_equal(&change->consent.region, place);
	default:
		return false;
	}
}
