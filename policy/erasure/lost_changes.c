/* See lost_changes.h. */
#include "policy/erasure/lost_changes.h"

#include "policy/map/subject.h"
#include "policy/map/versions.h"

bool any_node_awaits_decommission(const struct cluster_map *map)
{
	for (uint32_t i = 0; i < map->node_count; i++)
		if (node_awaits_decommission(&map->nodes[i]))
			return true;
	return false;
}

static bool may_have_stored_at(const struct cluster_map *map, const struct policy *policy, const struct place *place)
{
	struct site site;

	return !map_site(map, place, &site) || policy_may_have_stored(map, policy, &site);
}

/* The map does not say which recovery fenced a former node, so those of shards count too. */
static bool may_have_had_lost_node(const struct cluster_map *map, uint64_t id)
{
	const struct policy *policy = map_policy_find(map, id);
	bool found = policy == NULL || map->former_count == MAP_FORMERS_MAX; /* A full list may have dropped one. */

	for (uint32_t i = 0; !found && i < map->node_count; i++)
		found = map->nodes[i].lost && may_have_stored_at(map, policy, &map->nodes[i].place);
	for (uint32_t i = 0; !found && i < map->former_count; i++)
		found = !map->formers[i].never_lost && may_have_stored_at(map, policy, &map->formers[i].place);
	return found;
}

/* A directory can have created a subject in a home that a lost change added. A request does not show whether its key or
 * prefix belongs to a subject, so any in a home counts. */
static bool may_have_had_lost_directory(const struct cluster_map *map, uint64_t home)
{
	for (const struct map_binding *at = map->bindings; at < map->bindings + map->binding_count; at++)
		if (at->subject != SUBJECT_NONE && subject_may_live_in(at, home) &&
			may_have_had_lost_node(map, at->directory))
			return true;
	return false;
}

bool lost_changes_concern(const struct cluster_map *map, const struct erase_request *request)
{
	for (uint32_t i = 0; meta_was_rebuilt_since(0, map->epoch) && i < request->policy_count; i++)
		if (may_have_had_lost_node(map, request->policies[i].id) ||
			(request->kind != ERASE_OLD_HOME && may_have_had_lost_directory(map, request->policies[i].id)))
			return true;
	return false;
}

bool target_awaits_search(
	const struct cluster_map *map, const struct erase_request *request, const struct backup_target *target)
{
	if (target->lost_after_epoch == 0)
		return false;
	for (uint32_t i = 0; i < request->policy_count; i++)
		if (backup_target_may_hold(map, request->policies[i].id, target->id))
			return false;
	return lost_changes_concern(map, request);
}
