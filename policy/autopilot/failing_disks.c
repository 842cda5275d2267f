/* Chooses a node with a failing disk to drain. A drain removes a replica only after its successor has caught up, so it
 * never gives up a last copy. Damage on many nodes at once more likely has a cause that they share, and moving their
 * data would only load the others. */
#include "policy/autopilot/internal.h"

bool controller_disk_is_failing(const struct controller *controller, uint64_t node)
{
	const struct node_record *record = controller_node(controller, node);

	return record != NULL && record->disk.failing;
}

static bool drain_is_running(const struct cluster_map *map)
{
	for (uint32_t i = 0; i < map->operation_count; i++)
		if (map->operations[i].state == OPERATION_RUNNING && map->operations[i].kind == OPERATION_DRAIN)
			return true;
	return false;
}

uint64_t controller_choose_drain(struct controller *controller, const struct cluster_map *map)
{
	struct node_record *chosen = NULL;
	unsigned failing = 0, unreachable = 0;

	assert(map->epoch == controller->epoch);
	if (map->controller.paused || map->controller.holding || drain_is_running(map))
		return 0;
	for (uint16_t i = 0; i < map->node_count; i++) {
		struct node_record *record = &controller->nodes[i];
		const bool in_service = map_node_takes_replicas(map, &map->nodes[i]);

		if (!controller_reachable(controller, i)) {
			unreachable += in_service && !controller_dead(&map->controller, record->id);
			continue;
		}
		failing += record->disk.failing;
		if (record->disk.failing && in_service && chosen == NULL &&
			(record->drain_tried_us == 0 || controller_cooled(controller, record->drain_tried_us)))
			chosen = record;
	}
	if (chosen == NULL || (failing >= 2 && 4 * failing > map->node_count) ||
		(unreachable >= 2 && 4 * unreachable > map->node_count))
		return 0;
	chosen->drain_tried_us = controller->now_us;
	return chosen->id;
}
