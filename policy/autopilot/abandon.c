/* Ends moves whose destination has run out of disk space. Such a move keeps that disk full, and blocks every other
 * membership change of its shard, including a repair. A copy that has to move goes to another node with room. Any other
 * move is reverted, and so is one for which no node has room. A move that cannot be reverted waits for room. */
#include "policy/autopilot/internal.h"

#include <string.h>

#include "policy/autopilot/revert.h"

/* The map as it would be after the drain's cancellation. Valid until the next call. */
static struct cluster_map undrained(struct controller *controller, const struct map_operation *drain)
{
	const struct cluster_map *map = controller->map;
	struct cluster_map view = *map;
	const uint16_t node = drain->node != 0 ? node_position(map, drain->node) : NODE_NONE;
	if (node != NODE_NONE && map->nodes[node].state == NODE_DRAINING) {
		view.nodes = memcpy(controller->scratch.nodes, map->nodes, map->node_count * sizeof(*map->nodes));
		view.nodes[node].state = NODE_ACTIVE;
	} else if (drain->node == 0 && map->regions[drain->region].state == REGION_DRAINING) {
		view.regions =
			memcpy(controller->scratch.regions, map->regions, map->region_count * sizeof(*map->regions));
		view.regions[drain->region].state = REGION_ACTIVE;
	}
	return view;
}

/* Meta's rule, and one that only its leader can check: a drained node may be lost without being marked dead yet. */
static bool may_revert(struct controller *controller, const struct map_shard *shard)
{
	const struct cluster_map *map = controller->map;
	const struct map_operation *operation = map_operation_find(map, shard->operation);
	struct placement placement;
	if (!operation_may_be_abandoned(map, operation))
		return false;
	for (uint16_t i = 0; i < controller->node_count; i++) {
		if (operation_drains(operation, &map->nodes[i]) && map->nodes[i].state != NODE_GONE &&
			!controller_reachable(controller, i))
			return false;
	}
	const struct cluster_map view = operation->kind == OPERATION_DRAIN ? undrained(controller, operation) : *map;
	return shard_returns_beside_dead(&view, shard, &placement);
}

static void abandon(struct controller *controller, uint32_t at, unsigned replica)
{
	const struct cluster_map *map = controller->map;
	const struct map_shard *shard = &map->shards[at];
	const uint8_t kind = map_operation_find(map, shard->operation)->kind;
	const uint64_t bytes = controller->shards[at].footprint;
	struct node_record *node = controller_node(controller, shard->wanted[replica].node);
	const struct decision decision = { .kind = DECISION_ABANDON,
		.shard = shard->id,
		.from = node->id,
		.value = bytes,
		.limit = node->disk.free_bytes };
	const bool must_move = kind == OPERATION_DRAIN || kind == OPERATION_POLICY || shard_is_repairing(map, shard);
	replacer_select(&controller->replacer, shard);
	const uint16_t to = must_move ? controller_choose_node(controller, replica, UINT32_MAX) : NODE_NONE;
	if (to == NODE_NONE && !may_revert(controller, shard))
		return;
	node->abandoned_us = controller->now_us;
	assert(node->arriving_bytes >= bytes);
	node->arriving_bytes -= bytes;
	if (to == NODE_NONE)
		controller_emit(controller, decision);
	else
		controller_emit_move(controller, at, replica, to, decision);
}

static bool reverts(const struct decision *decision)
{
	return decision->kind == DECISION_ABANDON && decision->to == 0;
}

void controller_abandon(struct controller *controller)
{
	const struct cluster_map *map = controller->map;
	const struct decision_batch *batch = controller->batch;
	if (!map_feature(map, FEATURE_CAPACITY))
		return;
	for (uint32_t i = 0; i < map->shard_count && !controller_batch_full(controller); i++) {
		const struct map_shard *shard = &map->shards[i];
		if (shard->operation == 0 || controller->shards[i].retry_us > controller->now_us ||
			!shard_may_turn(shard))
			continue;
		for (unsigned j = 0; j < shard->wanted_count; j++) {
			if (shard_copy_arrives(shard, &shard->wanted[j]) &&
				controller_out_of_room(controller, node_position(map, shard->wanted[j].node))) {
				abandon(controller, i, j);
				break;
			}
		}
		if (batch->count > 0 && reverts(&batch->at[batch->count - 1]))
			return; /* It changes the operation's other shards too. */
	}
}
