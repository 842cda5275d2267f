/* See old_fences.h. */
#include "server/node/placement/old_fences.h"

#include "policy/subject/alias.h"
#include "server/node/core.h"
#include "server/node/placement/moves.h"

/* Fences of ranges do not pile up, since a merge lifts those that the splits have left. */
static bool is_old(const struct cluster_map *map, const struct command *fence)
{
	const struct map_operation *operation = map_operation_find(map, fence->operation);

	return !fence->range && map->epoch >= fence->map_epoch &&
	       (operation == NULL || operation->state != OPERATION_RUNNING);
}

static bool admits_stale_claims(const struct cluster_map *map, const struct hosted *hosted)
{
	if (driver_write_epoch(hosted->driver) >= map->alias_epoch)
		return false;
	for (const struct map_binding *binding = NULL; (binding = alias_next_binding(map, binding)) != NULL;)
		if (binding->directory == hosted->policy)
			return true;
	return false;
}

bool old_fences_settled(struct node *node, struct hosted *hosted)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct command fence, lift = { .kind = COMMAND_UNFENCE, .map_epoch = map->epoch };
	uint32_t count = 0;

	for (uint32_t i = 0; count <= OLD_FENCES_KEPT && driver_fence_at(hosted->driver, i, &fence); i++) {
		if (is_old(map, &fence) && count++ == 0)
			lift.operation = fence.operation;
	}
	if (count <= OLD_FENCES_KEPT) {
		if (!admits_stale_claims(map, hosted))
			return true;
		lift = (struct command){ .kind = COMMAND_UNFENCE, .map_epoch = map->alias_epoch };
	}
	moves_propose_unread(node, hosted, &lift, 0);
	node_touch(node, hosted);
	return false;
}
