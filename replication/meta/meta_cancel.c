/* replication/meta_cancel.c: operations that an administrator ends before they are done.
 *
 * What a move has not brought to where it was wanted goes back to where it was, if the rules in force and the nodes
 * there allow it: as what is drained, or placed, only the other way, so it takes its time too. What may not go back
 * goes on. So it is with what was levelled. A drain that is cancelled is none any more: its node, or region, is had
 * back. When the last shard is in its place, the operation has failed, and is marked as cancelled.
 *
 * A policy that has changed is in force at once, and copies follow it: they do not go back while it says otherwise. A
 * binding, or a shard, is as before at once, until the switch; from there on it only goes forward. */
#include "replication/meta/meta_internal.h"

#include <assert.h>
#include <string.h>

#include "base/text.h"
#include "policy/autopilot/revert.h"

/* --- moves ------------------------------------------------------------------------------------------------ */

typedef bool return_rule(const struct cluster_map *map, const struct map_shard *shard, struct placement *placement);

static void go_back(struct cluster_map *map, struct map_operation *operation, return_rule *rule)
{
	struct placement placement;
	struct map_loads loads;
	unsigned back = 0, on = 0;
	map_loads_count(map, &loads);
	map->loads = &loads;
	for (uint32_t i = 0; i < map->shard_count; i++) {
		struct map_shard *shard = &map->shards[i];
		if (shard->operation != operation->id)
			continue;
		const bool may = rule(map, shard, &placement);
		if (may)
			meta_shard_want(map, shard, &placement);
		back += may;
		on += !may;
	}
	map->loads = NULL;
	operation->cancelled = true;
	struct text text;
	const size_t said = strlen(operation->text);
	text_init(&text, operation->text + said, sizeof(operation->text) - said);
	text_add(&text, "; cancelled: ");
	text_add_u64(&text, back);
	text_add(&text, " unfinished moves are reverted");
	if (on > 0) {
		text_add(&text, ", ");
		text_add_u64(&text, on);
		text_add(&text, " cannot be reverted and continue");
	}
}

static bool cancel_place(
	struct cluster_map *map, struct map_operation *operation, bool dry_run, struct meta_result *result)
{
	struct placement placement;
	for (uint32_t i = 0; i < map->shard_count; i++)
		if (map->shards[i].operation == operation->id && !shard_returns(map, &map->shards[i], &placement))
			return meta_refuse(result, STATUS_CONFLICT, 0,
				TEXTS("shard ", meta_number(map->shards[i].id).text,
					" cannot move back: its policy or a drained node rules out the previous "
					"placement"),
				TEXTS("let it finish: domctl operation wait ", meta_number(operation->id).text,
					"; or drain the destination node"));
	if (!dry_run)
		go_back(map, operation, shard_returns);
	return true;
}

static_assert((int)NODE_ACTIVE == (int)REGION_ACTIVE, "drained_state() serves both");

/* The state of the node or region that the operation drains. NULL if there is none, or if it is no longer draining. */
static uint8_t *drained_state(struct cluster_map *map, const struct map_operation *operation)
{
	if (operation->kind != OPERATION_DRAIN)
		return NULL;
	if (operation->node == 0) {
		struct map_region *region = &map->regions[operation->region];
		return region->state == REGION_DRAINING ? &region->state : NULL;
	}
	struct map_node *node = meta_node(map, operation->node);
	return node && node->state == NODE_DRAINING ? &node->state : NULL;
}

static void undrain(struct cluster_map *map, const struct map_operation *operation)
{
	uint8_t *state = drained_state(map, operation);
	if (!state)
		return;
	*state = NODE_ACTIVE;
	meta_voters_choose(map);
}

static bool cancel_drain(
	struct cluster_map *map, struct map_operation *operation, bool dry_run, struct meta_result *result)
{
	struct map_region *region = operation->node == 0 ? &map->regions[operation->region] : NULL;
	if (region && region->state == REGION_FENCED)
		return meta_refuse(result, STATUS_CONFLICT, 0,
			TEXTS("region ", region->site.place.text, " is fenced and its replicas are being replaced"),
			TEXTS("if it has recovered, readmit it first: domctl region readmit ", region->name));
	if (dry_run)
		return true;
	undrain(map, operation);
	go_back(map, operation, shard_returns);
	return true;
}

static bool may_abandon(struct cluster_map *map, const struct map_operation *operation, const struct map_shard *shard)
{
	struct placement placement;
	uint8_t *state = drained_state(map, operation);
	const uint8_t before = state ? *state : 0;
	if (state)
		*state = NODE_ACTIVE;
	const bool may =
		operation_may_be_abandoned(map, operation) && shard_returns_beside_dead(map, shard, &placement);
	if (state)
		*state = before;
	return may;
}

bool meta_abandon(struct cluster_map *map, const struct map_shard *shard, uint64_t full_node, bool dry_run)
{
	struct map_operation *operation = meta_operation(map, shard->operation);
	assert(operation);
	if (!may_abandon(map, operation, shard))
		return false;
	if (dry_run)
		return true;
	const size_t said = strlen(operation->text);
	meta_join(operation->text + said, sizeof(operation->text) - said,
		TEXTS("; ", map_node_find(map, full_node)->place.text, " ran out of disk space"));
	undrain(map, operation);
	go_back(map, operation, shard_returns_beside_dead);
	return true;
}

/* --- all kinds ---------------------------------------------------------------------------------------------- */

static bool refuse_policy(
	const struct cluster_map *map, const struct map_operation *operation, struct meta_result *result)
{
	const struct policy *policy = map_policy_find(map, operation->policy);
	uint64_t before = 0; /* the rules that were in force last */
	for (uint32_t i = 0; i < map->version_count; i++)
		if (map->versions[i].rules.id == operation->policy)
			before = map->versions[i].rules.epoch;
	assert(policy);
	return meta_refuse(result, STATUS_CONFLICT, 0,
		TEXTS("policy ", policy->name, " has already changed, and its shards must adopt it"),
		TEXTS("revert the policy instead: domctl policy rollback ", policy->name, " --to ",
			before != 0 ? meta_number(before).text : "EPOCH"));
}

static bool cancel_keys(struct cluster_map *map, struct map_operation *operation, const struct change *change,
	struct meta_result *result)
{
	if (operation->phase == PHASE_ABORT)
		return meta_refuse(result, STATUS_CONFLICT, 0,
			TEXTS("the operation is already aborting and removing the copied keys"),
			TEXTS("wait for it: domctl operation wait ", meta_number(operation->id).text));
	if (operation->phase >= PHASE_PURGE)
		return meta_refuse(result, STATUS_CONFLICT, 0,
			TEXTS("the keys have already switched to their destination, so the operation cannot be "
			      "cancelled"),
			TEXTS("wait until it is done, then move them back: domctl operation wait ",
				meta_number(operation->id).text));
	if (change->dry_run)
		return true;
	operation->cancelled = true;
	bool cancelled = meta_rebind_cancel(map, operation, change->now_us);
	assert(cancelled);
	return true;
}

static bool apply_cancel(
	struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed)
{
	struct map_operation *operation = meta_operation(map, change->cancelled_operation);
	if (!operation)
		return meta_refuse(result, STATUS_NOT_FOUND, 0,
			TEXTS("there is no operation ", meta_number(change->cancelled_operation).text),
			TEXTS("see `domctl operation list`"));
	result->id = operation->id;
	*changed = !operation->cancelled;
	if (operation->cancelled)
		return true;
	if (operation->state != OPERATION_RUNNING)
		return meta_refuse(result, STATUS_CONFLICT, 0,
			TEXTS("operation ", meta_number(operation->id).text,
				operation->state == OPERATION_DONE ? " is done" : " has failed", " already"),
			TEXTS("domctl operation show ", meta_number(operation->id).text, " shows the result"));
	switch ((enum operation_kind)operation->kind) {
	case OPERATION_POLICY:
		return refuse_policy(map, operation, result);
	case OPERATION_BINDING:
	case OPERATION_SPLIT:
	case OPERATION_MERGE:
		return cancel_keys(map, operation, change, result);
	case OPERATION_PLACE:
		return cancel_place(map, operation, change->dry_run, result);
	case OPERATION_REBALANCE: /* what may not go back goes on: nobody asked for a place */
		if (!change->dry_run)
			go_back(map, operation, shard_returns);
		return true;
	case OPERATION_DRAIN:
		return cancel_drain(map, operation, change->dry_run, result);
	}
	assert(false); /* the map has no other */
	return false;
}

META_HANDLER(CHANGE_CANCEL, apply_cancel);
