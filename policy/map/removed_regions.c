/* See removed_regions.h. */
#include "policy/map/removed_regions.h"

#include <string.h>

enum { NODE_COMPONENTS = 2 }; /* A node's place is its region's, plus a zone and a name. */

static bool is_in_region(const struct place *node, const char *name)
{
	const unsigned depth = place_depth(node);

	if (depth <= NODE_COMPONENTS)
		return false;
	const struct place region = place_prefix(node, depth - NODE_COMPONENTS);

	return strcmp(place_last(&region), name) == 0;
}

bool map_had_node_in(const struct cluster_map *map, const char *region)
{
	for (uint32_t i = 0; i < map->former_count; i++)
		if (is_in_region(&map->formers[i].place, region))
			return true;
	return false;
}

bool map_region_was_removed(const struct cluster_map *map, const char *name)
{
	if (map_region_find(map, name) != NULL)
		return false;
	for (uint32_t i = 0; i < map->retired_count; i++)
		if (strcmp(place_last(&map->retired[i].region), name) == 0)
			return true;
	return map_had_node_in(map, name);
}

bool map_has_retired_ca_for(const struct cluster_map *map, const struct place *place)
{
	for (uint32_t i = 0; i < map->retired_count; i++)
		if (place_within(place, map->retired[i].region.text))
			return true;
	return false;
}
