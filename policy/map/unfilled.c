/* See unfilled.h. */
#include "policy/map/unfilled.h"

#include <string.h>

#include "policy/backup/need.h"
#include "policy/map/inventory.h"
#include "policy/map/restore_table.h"

static bool is_only_directory(const struct cluster_map *map, const char *name)
{
	const struct policy *policy = map_policy_by_name(map, name);

	return policy != NULL && backup_need_of(map, policy->id) == BACKUP_NEED_DIRECTORY;
}

bool policy_is_unfilled(const struct cluster_map *map, const char *name)
{
	const struct inventory *inventory = map->inventory;

	for (uint32_t i = 0; i < inventory->policy_count; i++)
		if (inventory->policies[i].unfilled && strcmp(inventory->policies[i].name, name) == 0)
			return !is_only_directory(map, name);
	return map->restores->all_unfilled;
}

bool map_has_unfilled_policy(const struct cluster_map *map)
{
	const struct inventory *inventory = map->inventory;

	for (uint32_t i = 0; i < inventory->policy_count; i++)
		if (inventory->policies[i].unfilled && !is_only_directory(map, inventory->policies[i].name))
			return true;
	return map->restores->all_unfilled;
}

bool policy_is_given_up(const struct cluster_map *map, const char *name)
{
	const struct inherited_policy *policy = inventory_policy_by_name(map, name);

	return policy != NULL && policy->given_up;
}

const char *unfilled_fix(const struct cluster_map *map)
{
	return map->restores->all_unfilled
		       ? "finish `domctl cluster restore`, or start without the old data with `domctl cluster up "
			 "--confirm`"
		       : "finish `domctl cluster restore`, or give the policy up with `domctl restore cancel --policy`";
}
