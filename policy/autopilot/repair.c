/* Replaces the replicas and meta votes of dead nodes. Repairs ignore cooldowns and pins. Where the policy allows no
 * other node, nothing is decided; waiting.c explains that from the map. */
#include "policy/autopilot/internal.h"
#include "policy/autopilot/waiting.h"

enum { SHARDS_PER_TICK = 256 }; /* Damaged shards examined. */

/* A dead node that is heard again is about to be declared back. */
static bool is_lost(const struct controller *controller, uint64_t node)
{
	return controller_dead(&controller->map->controller, node) &&
	       !controller_reachable(controller, node_position(controller->map, node));
}

static void repair_votes(struct controller *controller)
{
	const struct cluster_map *map = controller->map;
	for (uint32_t i = 0; i < map->node_count; i++) {
		if (map->nodes[i].meta_voter && is_lost(controller, map->nodes[i].id) && spare_voter_exists(map)) {
			controller_emit(controller,
				(struct decision){ .kind = DECISION_REPLACE_VOTER, .from = map->nodes[i].id });
			return;
		}
	}
}

static bool may_receive(const struct controller *controller, unsigned replica, uint16_t to)
{
	const struct map_shard *shard = controller->replacer.shard;
	const uint64_t bytes =
		shard->wanted[replica].role == ROLE_WITNESS ? 0 : controller_footprint(controller, shard->id);
	return controller_healthy(controller, to) && (shard_has_member(shard, controller->map->nodes[to].id) ||
							     controller_has_room(controller, to, bytes, MOVE_REQUIRED));
}

/* Higher is better, and 0 is forbidden: first a node that already has the data, then one whose host has the fewest
 * other copies, then one that keeps the shard as widely spread, then one in the same region, which keeps its latencies.
 */
static unsigned rank_of(struct controller *controller, unsigned replica, uint16_t to)
{
	struct replacer *replacer = &controller->replacer;
	const struct map_shard *shard = replacer->shard;
	const struct map_node *nodes = controller->map->nodes;
	const enum replace_verdict verdict =
		may_receive(controller, replica, to) ? replacer_check(replacer, replica, to) : REPLACE_FORBIDDEN;
	if (verdict == REPLACE_FORBIDDEN)
		return 0;
	const bool member = map_replica_on(shard->replicas, shard->member_count, nodes[to].id) != NULL;
	const bool near = nodes[to].region == nodes[replacer->nodes[replica]].region;
	const unsigned apart = (member ? 2u : 1u) * COPIES_MAX - replacer_host_copies(replacer, replica, to);
	return 1u + 4u * apart + 2u * (verdict == REPLACE_AS_GOOD) + near;
}

/* Whether `node` would be less full than `other` if each received the selected shard. */
static bool emptier(const struct controller *controller, uint16_t node, uint16_t other)
{
	const struct node_totals *a = &controller->totals[node], *b = &controller->totals[other];
	const uint64_t bytes = controller_footprint(controller, controller->replacer.shard->id);
	const struct weighed sizes = controller_weigh(controller, node, a->bytes + bytes, other, b->bytes + bytes);
	return sizes.first != sizes.second ? sizes.first < sizes.second : a->replicas < b->replicas;
}

/* The emptiest node of the best rank. If all of those are busy, the shard waits for one of them. */
uint16_t controller_choose_node(struct controller *controller, unsigned replica, uint32_t slots)
{
	uint16_t best = NODE_NONE;
	unsigned best_rank = 1;
	for (uint16_t to = 0; to < controller->map->node_count; to++) {
		const unsigned rank = rank_of(controller, replica, to);
		if (rank > best_rank) {
			best_rank = rank;
			best = NODE_NONE;
		}
		if (rank == best_rank && controller->totals[to].repairing < slots &&
			(best == NODE_NONE || emptier(controller, to, best)))
			best = to;
	}
	return best;
}

static void repair_shard(struct controller *controller, uint32_t at)
{
	const struct map_shard *shard = &controller->map->shards[at];
	const struct shard_record *record = &controller->shards[at];
	if (record->retry_us > controller->now_us || !controller_has_leader(controller, record))
		return; /* Without a leader its membership cannot change. */
	replacer_select(&controller->replacer, shard);
	for (unsigned i = 0; i < shard->wanted_count; i++) {
		if (!is_lost(controller, shard->wanted[i].node))
			continue;
		const uint16_t to = controller_choose_node(controller, i, controller->settings.moves);
		if (to != NODE_NONE) {
			controller_emit_move(controller, at, i, to, (struct decision){ .kind = DECISION_REPAIR });
			return;
		}
	}
}

void controller_repair(struct controller *controller)
{
	const struct cluster_map *map = controller->map;
	unsigned examined = 0;
	if (map->controller.dead_count == 0 || controller_batch_full(controller))
		return;
	repair_votes(controller);
	for (uint32_t i = 0; i < map->shard_count && examined < SHARDS_PER_TICK; i++) {
		if (controller_batch_full(controller) || controller->repairs >= CONTROLLER_MOVES_MAX)
			return;
		controller->repair_cursor = (controller->repair_cursor + 1) % map->shard_count;
		if (!shard_on_dead_node(map, &map->shards[controller->repair_cursor]))
			continue;
		examined++;
		repair_shard(controller, controller->repair_cursor);
	}
}
