/* See steps.h. */
#include "policy/upgrade/steps.h"

#include "policy/backup/users.h"
#include "policy/map/subject.h"

/* EXCLUSIONS has lines only for attached targets. An outbox row outlasts the removal of its target. */
static bool may_have_old_erasures(const struct cluster_map *map)
{
	for (uint32_t i = 0; i < map->binding_count; i++)
		if (map->bindings[i].subject != SUBJECT_NONE)
			return true;
	return map->backup.target_count > 0;
}

/* The targets are read only after every node has reported. No node then has an erasure that it could still store
 * without a record. */
const struct finalization_row finalization_rows[FINALIZATION_STEPS] = {
	[FINALIZATION_NODE_ERASURES] = { FEATURE_FINALIZATION_STEPS, FINALIZATION_OF_NODES,
		"converting the nodes' old erasures into records", may_have_old_erasures },
	[FINALIZATION_TARGET_ERASURES] = { FEATURE_FINALIZATION_STEPS, FINALIZATION_OF_TARGETS,
		"converting the backup targets' old erasures into records", NULL },
};

static bool is_of(const struct cluster_map *map, enum finalization_unit unit)
{
	return map->finalization.step != FINALIZATION_DONE && finalization_rows[map->finalization.step].unit == unit;
}

uint64_t finalization_unit_from(const struct cluster_map *map, uint64_t first)
{
	uint64_t lowest = 0;

	for (uint32_t i = 0; is_of(map, FINALIZATION_OF_NODES) && i < map->node_count; i++)
		if (map->nodes[i].id >= first && backup_node_is_trusted(map, &map->nodes[i]))
			return map->nodes[i].id;
	/* A proposal reserves its target's ID, so the targets are not sorted. */
	for (uint32_t i = 0; is_of(map, FINALIZATION_OF_TARGETS) && i < map->backup.target_count; i++)
		if (map->backup.targets[i].id >= first && (lowest == 0 || map->backup.targets[i].id < lowest))
			lowest = map->backup.targets[i].id;
	return lowest;
}

uint64_t finalization_awaited_unit(const struct cluster_map *map)
{
	return finalization_unit_from(map, map->finalization.next);
}

bool finalization_may_work(const struct cluster_map *map, uint64_t node, uint64_t unit)
{
	const struct backup_target *target = backup_target_find(&map->backup, unit);
	const struct map_node *worker = map_node_find(map, node);

	if (is_of(map, FINALIZATION_OF_NODES))
		return node == unit;
	return is_of(map, FINALIZATION_OF_TARGETS) && target != NULL && worker != NULL &&
	       backup_target_used_by(map, target, worker);
}
