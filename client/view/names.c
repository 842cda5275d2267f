/* view/names.c: see view/names.h. */
#include "client/view/names.h"

#include <stdio.h>
#include <string.h>

#include "policy/map/outage.h"

const char *policy_name_of(const struct cluster_map *map, uint64_t policy)
{
	const struct policy *found = map_policy_find(map, policy);

	return found == NULL ? "?" : found->name;
}

void node_label(const struct cluster_map *map, uint64_t id, char out[PLACE_TEXT_MAX])
{
	if (strcmp(map_node_name(map, id), NODE_NAME_UNKNOWN) == 0)
		snprintf(out, PLACE_TEXT_MAX, "node %llu", (unsigned long long)id);
	else
		snprintf(out, PLACE_TEXT_MAX, "%s", map_node_name(map, id));
}

const char *region_of_node(const struct cluster_map *map, uint64_t id)
{
	const struct map_node *node = map_node_find(map, id);

	return node == NULL || node->region >= map->region_count ? "?" : map->regions[node->region].name;
}

const char *role_name(uint8_t role)
{
	static const char *const names[] = { "none", "voter", "learner", "witness" };

	return role < 4 ? names[role] : "?";
}

const char *duty_name(uint8_t role, bool leads)
{
	return leads ? "leader" : role == ROLE_WITNESS ? "witness (no data)" : role_name(role);
}
