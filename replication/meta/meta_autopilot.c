/* Applies the placement controller's decisions to the map. The controller decides on an older map than the one that a
 * decision reaches, so each is checked again here, in log order: against the pause flag, the policy, dead nodes and
 * what has happened to the shard since. A refused decision changes nothing, and the controller decides anew. */
#include "replication/meta/meta_autopilot.h"

#include "policy/autopilot/replace.h"
#include "replication/meta/meta_internal.h"

static_assert((int)DEAD_NODES_MAX >= (int)MAP_NODES_MAX, "every node can be marked dead");

bool meta_autopilot_supported(const struct cluster_map *map, struct meta_result *result)
{
	return map_feature(map, FEATURE_AUTOPILOT) ||
	       meta_refuse(result, STATUS_UNSUPPORTED, 0,
		       TEXTS("the autopilot needs feature level ", meta_number(FEATURE_AUTOPILOT).text,
			       ", and the cluster is at level ", meta_number(map->feature_level).text),
		       TEXTS("upgrade every node, then run `domctl cluster upgrade finalize`"));
}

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

static bool apply_merge(
	struct cluster_map *map, const struct change *change, struct map_shard *shard, struct meta_result *result)
{
	const struct map_shard *other = unchanged_shard(map, change->decision.other, change->decision.epoch);
	struct change merge = *change;
	uint32_t count;
	if (!other || shard_on_dead_node(map, other))
		return refuse(result, "the neighbouring shard has changed, or is on a dead node");
	if (change->decision.kind == DECISION_COLOCATE)
		return apply_colocate(map, change, shard, other, result);
	meta_shards_of(map, shard->policy, &count);
	if (count <= policy_shards(map_policy_find(map, shard->policy)) || meta_range_under_way(map, shard->policy))
		return refuse(result, "the policy could be left with fewer shards than it started with");
	merge.kind = CHANGE_SHARD_MERGE;
	merge.shard = other->id;
	merge.merged = shard->id;
	return meta_apply_shard_merge(map, &merge, result);
}

static bool apply_to_shard(struct cluster_map *map, const struct change *change, struct meta_result *result)
{
	const struct decision *decision = &change->decision;
	struct map_shard *shard = unchanged_shard(map, decision->shard, decision->epoch);
	struct change split = *change;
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
		split.kind = CHANGE_SHARD_SPLIT;
		split.shard = shard->id;
		return meta_check_dead_nodes(map, &split, result) && meta_apply_shard_split(map, &split, result);
	}
}

/* --- entry points --- */

/* Liveness is tracked during a pause too, so that placement by operators avoids dead nodes. */
static bool apply_decision(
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

bool meta_apply_autopilot(
	struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed)
{
	struct decision record = change->decision;
	if (!meta_autopilot_supported(map, result))
		return false;
	if (change->kind == CHANGE_AUTOPILOT_PAUSE) {
		const bool paused = change->state != 0;
		record = (struct decision){ .kind = paused ? DECISION_PAUSE : DECISION_RESUME, .epoch = map->epoch };
		*changed = paused != map->controller.paused;
		if (!change->dry_run)
			map->controller.paused = paused;
	} else if (!apply_decision(map, change, &record, result)) {
		return false;
	}
	record.time_us = change->now_us;
	record.operation = result->id;
	if (*changed && !change->dry_run)
		controller_record(&map->controller, &record);
	return true;
}

static bool refuse_dead(const struct cluster_map *map, uint64_t node, const char *fix, struct meta_result *result)
{
	return meta_refuse(result, STATUS_CONFLICT, 0,
		TEXTS(map_node_find(map, node)->place.text, " is dead and accepts no new replicas"), TEXTS(fix));
}

bool meta_check_dead_nodes(const struct cluster_map *map, const struct change *change, struct meta_result *result)
{
	const bool split = change->kind == CHANGE_SHARD_SPLIT, place = change->kind == CHANGE_SHARD_PLACE;
	const struct map_shard *shard = split || place ? map_shard_find(map, change->shard) : NULL;
	for (unsigned i = 0; shard && split && i < shard->wanted_count; i++) {
		if (controller_dead(&map->controller, shard->wanted[i].node))
			return refuse_dead(map, shard->wanted[i].node,
				"split the shard once that replica is replaced: domctl autopilot status", result);
	}
	for (unsigned i = 0; shard && place && i < change->replica_count; i++) {
		const uint64_t node = change->replicas[i].node;
		if (controller_dead(&map->controller, node) &&
			!map_replica_on(shard->wanted, shard->wanted_count, node))
			return refuse_dead(map, node, "choose another node, or restart that one", result);
	}
	return true;
}

const char *meta_autopilot_hint(const struct cluster_map *map, uint64_t operation)
{
	const struct map_operation *blocking = map_operation_find(map, operation);
	if (!map_feature(map, FEATURE_AUTOPILOT) || map->controller.paused || !blocking ||
		!operation_of_range(blocking->kind))
		return "";
	return "; to keep the autopilot from starting more splits or merges: domctl autopilot pause";
}

bool meta_shard_fits_beside_dead(const struct cluster_map *map, const struct policy *policy,
	const struct map_shard *shard, struct placement *placement)
{
	struct flaw flaw;
	if (!shard || map->controller.dead_count == 0)
		return false;
	struct cluster_map unloaded = *map; /* The answer must not depend on where other shards go. */
	unloaded.shard_count = 0;
	return placement_choose(&unloaded, policy, shard, placement, &flaw);
}

bool meta_policy_fits_beside_dead(const struct cluster_map *map, const struct policy *policy)
{
	const struct policy *now = map_policy_by_name(map, policy->name);
	struct placement placement;
	uint32_t count = 0;
	const struct map_shard *shards = now ? meta_shards_of(map, now->id, &count) : NULL;
	for (uint32_t i = 0; i < count; i++) {
		if (!meta_shard_fits_beside_dead(map, policy, &shards[i], &placement))
			return false;
	}
	return count > 0;
}

/* A cancelled move, split or merge must not start again after the next cooldown. */
static void pin_cancelled(struct cluster_map *map, const struct change *change)
{
	const struct map_operation *operation = map_operation_find(map, change->operation);
	if (operation && operation_of_range(operation->kind))
		controller_pin(&map->controller, operation->shard_from, change->now_us);
	for (uint32_t i = 0; operation && operation->kind == OPERATION_PLACE && i < map->shard_count; i++) {
		if (map->shards[i].operation == operation->id)
			controller_pin(&map->controller, map->shards[i].id, change->now_us);
	}
}

void meta_autopilot_observe(struct cluster_map *map, const struct change *change)
{
	struct controller_state *state = &map->controller;
	if (!map_feature(map, FEATURE_AUTOPILOT))
		return;
	if (change->kind == CHANGE_SHARD_PLACE || change->kind == CHANGE_SHARD_MERGE)
		controller_pin(state, change->shard, change->now_us);
	if (change->kind == CHANGE_SHARD_SPLIT)
		controller_pin(state, map_shard_find(map, change->shard)->policy, change->now_us);
	if (change->kind == CHANGE_CANCEL)
		pin_cancelled(map, change);
	for (unsigned i = state->dead_count; i-- > 0;) {
		if (!map_node_find(map, state->dead[i].node))
			controller_unmark_dead(state, state->dead[i].node);
	}
}
