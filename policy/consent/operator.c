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

static bool has_name(const struct cluster_map *map, const struct map_region *region, const char *name)
{
	return name[0] != '\0' && map_region_find(map, name) == region;
}

bool operator_may_change(const struct cluster_map *map, const struct place *place, const struct change *change)
{
	const struct map_region *region = operator_region(map, place);

	if (region == NULL || !change_may_come_from(change->kind, CHANGE_BY_OPERATOR))
		return false;
	switch (change->kind) {
	case CHANGE_REGION_STATE:
		return has_name(map, region, change->drain.region);
	case CHANGE_AUTHORITY: /* Without a name, it is the administrators' CA. */
		return has_name(map, region, change->rotation.region);
	case CHANGE_CONSENT:
		return change->consent.action == CONSENT_APPROVE && place_equal(&change->consent.record.region, place);
	default:
		return has_node(map, region, change_node_id(change));
	}
}
