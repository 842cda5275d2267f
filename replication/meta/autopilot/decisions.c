/* Applies the placement controller's decisions to the map. The controller decides on an older map than the one that a
 * decision reaches, so each is checked again here, in log order: against the pause flag, the policy, dead nodes and
 * what has happened to the shard since. A refused decision changes nothing, and the controller decides anew. */
#include "policy/autopilot/replace.h"
#include "replication/meta/meta_internal.h"

static_assert((int)DEAD_NODES_MAX >= (int)MAP_NODES_MAX, "every node can be marked dead");

static bool refuse(struct meta_result *result, const char *why)
{
	return meta_refuse(result, STATUS_CONFLICT, 0, TEXTS("the autopilot's decision does not apply: ", why),
		TEXTS("no action is needed; it will decide again"));
}

/* --- nodes --- */

static bool apply_liveness(struct cluster_map *map, const struct change *change, struct meta_result *result)
{
	const uint64_t node = change->decision.from;
	const bool dead = change->decision.kind == DECISION_NODE_DEAD;
	if (!map_node_find(map, node))
		return meta_refuse_node(result, node);
	if (dead == (controller_dead(&map->controller, node) != NULL))
		return refuse(result, "the node is already in that state");
	if (change->dry_run)
		return true;
	if (dead) {
		controller_mark_dead(&map->controller, node, change->now_us);
	} else {
		controller_unmark_dead(&map->controller, node);
		meta_voters_choose(map); /* Its region may have no voter. */
	}
	return true;
}

static bool apply_hold(struct cluster_map *map, const struct change *change, struct meta_result *result)
{
	const bool holding = change->decision.kind == DECISION_HOLD;
	if (holding == map->controller.holding)
		return refuse(result, "the autopilot is already in that state");
	if (!change->dry_run)
		map->controller.holding = holding;
	return true;
}

static bool apply_voter(
	struct cluster_map *map, const struct change *change, struct decision *record, struct meta_result *result)
{
	struct map_node *node = meta_node(map, record->from);
	if (!node || !node->meta_voter || !controller_dead(&map->controller, node->id))
		return refuse(result, "the node is not a dead voter");
	const struct map_node *successor = meta_voter_replace(map, node, change->dry_run);
	if (!successor)
		return refuse(result, "no other node can vote");
	record->to = successor->id;
	return true;
}

/* --- shards --- */

/* The shard, if it has the range and the placement that the controller saw; else NULL. */
static struct map_shard *unchanged_shard(struct cluster_map *map, uint64_t id, uint64_t epoch)
{
	const struct map_shard *shard = map_shard_find(map, id);
	if (!shard || shard->wanted_epoch > epoch || shard->range_epoch > epoch)
		return NULL;
	return &map->shards[shard - map->shards];
}

/* A shard that is already moving changes course within its operation. */
static bool start_move(struct cluster_map *map, const struct change *change, struct map_shard *shard,
	const struct placement *placement, struct meta_result *result)
{
	const bool repair = change->decision.kind == DECISION_REPAIR;
	const bool redirects = repair || change->decision.kind == DECISION_ABANDON;
	if (shard->operation != 0 && (!redirects || !meta_shard_turns(shard)))
		return refuse(result, "the shard is already moving");
	if (shard->operation == 0 && meta_operations_free(map) == 0)
		return refuse(result, "too many operations are running");
	if (change->dry_run)
		return true;
	const bool differs = meta_shard_want(map, shard, placement);
	assert(differs);
	if (shard->operation == 0) {
		struct map_operation *operation =
			meta_operation_begin(map, OPERATION_PLACE, shard->policy, 0, change->now_us);
		meta_operation_add_shard(operation, shard->id);
		meta_join(operation->text, sizeof(operation->text),
			TEXTS("shard ", meta_number(shard->id).text, " of ", map_policy_find(map, shard->policy)->name,
				repair ? " is replacing a replica on a dead node"
				       : " is moving to the nodes chosen by the autopilot"));
		shard->operation = operation->id;
	}
	result->id = shard->operation;
	return true;
}

static bool apply_replace(
	struct cluster_map *map, const struct change *change, struct map_shard *shard, struct meta_result *result)
{
	const struct decision *decision = &change->decision;
	const struct map_replica *leaving = map_replica_on(shard->wanted, shard->wanted_count, decision->from);
	const uint16_t to = node_position(map, decision->to);
	struct replacer replacer;
	if (!leaving || to == NODE_NONE)
		return refuse(result, "the replica or its destination is gone");
	if (decision->kind == DECISION_REPAIR && !controller_dead(&map->controller, decision->from))
		return refuse(result, "the node is not dead");
	replacer_init(&replacer, map);
	replacer_select(&replacer, shard);
	if (replacer_check(&replacer, (unsigned)(leaving - shard->wanted), to) == REPLACE_FORBIDDEN)
		return refuse(result, "the destination cannot hold the replica");
	const struct placement placement = shard_placement_with(shard, decision->from, decision->to);
	return start_move(map, change, shard, &placement, result);
}

static bool apply_abandon(
	struct cluster_map *map, const struct change *change, struct map_shard *shard, struct meta_result *result)
{
	const struct decision *decision = &change->decision;
	const struct map_replica *stuck = map_replica_on(shard->wanted, shard->wanted_count, decision->from);
	if (shard->operation == 0 || !stuck || !shard_copy_arrives(shard, stuck))
		return refuse(result, "the shard is not moving to that node");
	if (decision->to != 0)
		return apply_replace(map, change, shard, result);
	if (!meta_abandon(map, shard, decision->from, change->dry_run))
		return refuse(result, "the shard cannot go back");
	result->id = shard->operation;
	return true;
}

/* The other shard's placement satisfies the policy that both share. */
static bool apply_colocate(struct cluster_map *map, const struct change *change, struct map_shard *shard,
	const struct map_shard *other, struct meta_result *result)
{
	bool differs = false;
	for (unsigned i = 0; i < other->wanted_count; i++) {
		if (!map_node_takes_replicas(map, map_node_find(map, other->wanted[i].node)))
			return refuse(result, "a destination takes no replicas");
		differs |= !map_replica_on(shard->wanted, shard->wanted_count, other->wanted[i].node);
	}
	if (!differs || shard->operation != 0 || !shard_may_colocate(shard, other))
		return refuse(result, "the shard cannot move to its neighbour's nodes");
	const struct placement placement = shard_placement_with(other, 0, 0);
	return start_move(map, change, shard, &placement, result);
}

/* Applies the split or merge as if an administrator had asked for it. */
static bool apply_range(struct cluster_map *map, const struct change *decision, enum change_kind kind,
	struct change_range range, struct meta_result *result)
{
	const struct change change = {
		.kind = (uint8_t)kind, .dry_run = decision->dry_run, .now_us = decision->now_us, .range = range
	};
	bool changed = true;
	return meta_dispatch(map, &change, result, &changed);
}

static bool apply_merge(
	struct cluster_map *map, const struct change *change, struct map_shard *shard, struct meta_result *result)
{
	const struct map_shard *other = unchanged_shard(map, change->decision.other, change->decision.epoch);
	uint32_t count;
	if (!other || shard_on_dead_node(map, other))
		return refuse(result, "the neighbouring shard has changed, or is on a dead node");
	if (change->decision.kind == DECISION_COLOCATE)
		return apply_colocate(map, change, shard, other, result);
	meta_shards_of(map, shard->policy, &count);
	if (count <= policy_shards(map_policy_find(map, shard->policy)) || meta_range_under_way(map, shard->policy))
		return refuse(result, "the policy could be left with fewer shards than it started with");
	return apply_range(map, change, CHANGE_SHARD_MERGE, (struct change_range){ other->id, shard->id }, result);
}

static bool apply_to_shard(struct cluster_map *map, const struct change *change, struct meta_result *result)
{
	const struct decision *decision = &change->decision;
	struct map_shard *shard = unchanged_shard(map, decision->shard, decision->epoch);
	if (!shard)
		return refuse(result, "the shard has changed");
	switch (decision->kind) {
	case DECISION_REPAIR:
	case DECISION_BALANCE_BYTES:
	case DECISION_BALANCE_LOAD:
	case DECISION_SPREAD:
		return apply_replace(map, change, shard, result);
	case DECISION_ABANDON:
		return apply_abandon(map, change, shard, result);
	case DECISION_COLOCATE:
	case DECISION_MERGE:
		return apply_merge(map, change, shard, result);
	default:
		return apply_range(
			map, change, CHANGE_SHARD_SPLIT, (struct change_range){ .shard = shard->id }, result);
	}
}

/* --- entry points --- */

/* Liveness is tracked during a pause too, so that placement by operators avoids dead nodes. */
static bool carry_out(
	struct cluster_map *map, const struct change *change, struct decision *record, struct meta_result *result)
{
	if (record->kind == DECISION_NODE_DEAD || record->kind == DECISION_NODE_BACK)
		return apply_liveness(map, change, result);
	if (record->kind == DECISION_HOLD || record->kind == DECISION_RELEASE)
		return apply_hold(map, change, result);
	const bool abandons = record->kind == DECISION_ABANDON && map_feature(map, FEATURE_CAPACITY);
	const bool spreads = record->kind == DECISION_SPREAD && map_feature(map, FEATURE_HOSTS);
	if (!abandons && !spreads && (record->kind < DECISION_REPLACE_VOTER || record->kind > DECISION_BALANCE_LOAD))
		return meta_refuse(result, STATUS_INVALID, 0,
			TEXTS("unknown autopilot decision ", meta_number(record->kind).text),
			TEXTS("upgrade this node"));
	if (map->controller.paused || map->controller.holding)
		return refuse(result, "it is paused or holding back");
	if (record->kind == DECISION_REPLACE_VOTER)
		return apply_voter(map, change, record, result);
	if (autopilot_operation_room(map, change->now_us) == 0)
		return refuse(result, "it would evict an operation that has just failed");
	return apply_to_shard(map, change, result);
}

static void record_decision(
	struct cluster_map *map, const struct change *change, struct decision record, uint64_t operation)
{
	record.time_us = change->now_us;
	record.operation = operation;
	if (!change->dry_run)
		controller_record(&map->controller, &record);
}

static bool apply_decision(
	struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed)
{
	struct decision record = change->decision;
	(void)changed;
	if (!carry_out(map, change, &record, result))
		return false;
	record_decision(map, change, record, result->id);
	return true;
}

static bool apply_pause(struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed)
{
	const bool paused = change->paused != 0;
	const struct decision record = { .kind = paused ? DECISION_PAUSE : DECISION_RESUME, .epoch = map->epoch };
	*changed = paused != map->controller.paused;
	if (!change->dry_run)
		map->controller.paused = paused;
	if (*changed)
		record_decision(map, change, record, result->id);
	return true;
}

/* A cancelled move, split or merge must not start again after the next cooldown. */
static void pin_cancelled(struct cluster_map *map, const struct change *change)
{
	const struct map_operation *operation = map_operation_find(map, change->cancelled_operation);
	if (operation && operation_of_range(operation->kind))
		controller_pin(&map->controller, operation->shard_from, change->now_us);
	for (uint32_t i = 0; operation && operation->kind == OPERATION_PLACE && i < map->shard_count; i++) {
		if (map->shards[i].operation == operation->id)
			controller_pin(&map->controller, map->shards[i].id, change->now_us);
	}
}

/* Pins what an operator chose, and forgets dead nodes that left the map. */
static void after_change(struct cluster_map *map, const struct change *change, const struct meta_memo *memo)
{
	struct controller_state *state = &map->controller;
	(void)memo;
	if (!map_feature(map, FEATURE_AUTOPILOT))
		return;
	if (change->kind == CHANGE_SHARD_PLACE || change->kind == CHANGE_SHARD_MERGE)
		controller_pin(state, change_shard_id(change), change->now_us);
	if (change->kind == CHANGE_SHARD_SPLIT)
		controller_pin(state, map_shard_find(map, change->range.shard)->policy, change->now_us);
	if (change->kind == CHANGE_CANCEL)
		pin_cancelled(map, change);
	for (unsigned i = state->dead_count; i-- > 0;) {
		if (!map_node_find(map, state->dead[i].node))
			controller_unmark_dead(state, state->dead[i].node);
	}
}

static const struct level_refusal below_level = {
	.status = STATUS_UNSUPPORTED,
	.reason = "the autopilot needs feature level 2",
	.fix = META_FINALIZE_UPGRADE,
	.names_level = true,
};

META_HANDLER(CHANGE_AUTOPILOT_PAUSE, apply_pause, .below_level = &below_level);
META_HANDLER(CHANGE_AUTOPILOT_DECISION, apply_decision, .below_level = &below_level);

const struct meta_hooks meta_autopilot_hooks = { .after = after_change };
