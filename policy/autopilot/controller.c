/* See controller.h. This file has the settings, the order of the steps, and the decisions about nodes. */
#include "policy/autopilot/internal.h"

#include <string.h>

enum {
	POLL_MIN_US = 200000,
	POLL_MAX_US = 10000000,
	TICK_MAX_US = 1000000,
	STEADY_POLLS = 4, /* More than STALE_POLLS, so that a single message does not make a node steady. */
};

static uint64_t min_u64(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

static uint64_t or_default(uint64_t value, uint64_t fallback)
{
	return value != 0 ? value : fallback;
}

static struct controller_settings with_defaults(const struct controller_settings *given)
{
	struct controller_settings settings = {
		.dead_after_us = or_default(given->dead_after_us, 300000000),
		.cooldown_us = or_default(given->cooldown_us, 300000000),
		.split_size = or_default(given->split_size, 512 << 20),
		.merge_size = or_default(given->merge_size, 16 << 20),
		.balance_gap = or_default(given->balance_gap, 32 << 20),
		.split_rate = (uint32_t)or_default(given->split_rate, 5000),
		.moves = (uint32_t)or_default(given->moves, 4),
	};
	/* Otherwise the halves of a split could be merged again. */
	settings.merge_size = min_u64(settings.merge_size, settings.split_size / 4);
	return settings;
}

size_t controller_size(uint32_t shard_max)
{
	return sizeof(struct controller) + MAP_NODES_MAX * sizeof(struct node_record) +
	       2 * (size_t)shard_max * sizeof(struct shard_record) + hash_index_slots(shard_max) * sizeof(uint32_t);
}

struct controller *controller_init(
	void *memory, uint32_t shard_max, const struct controller_settings *settings, uint64_t now_us)
{
	struct controller *controller = memory;
	memset(controller, 0, offsetof(struct controller, scratch));
	controller->settings = with_defaults(settings);
	const uint64_t tenth_us = min_u64(controller->settings.dead_after_us, controller->settings.cooldown_us) / 10;
	controller->poll_us = tenth_us < POLL_MIN_US ? POLL_MIN_US : min_u64(tenth_us, POLL_MAX_US);
	controller->tick_us = min_u64(controller->poll_us, TICK_MAX_US);
	controller->started_us = controller->now_us = now_us;
	controller->shard_max = shard_max;
	controller->nodes = (struct node_record *)(controller + 1);
	controller->shards = (struct shard_record *)(controller->nodes + MAP_NODES_MAX);
	controller->spare_shards = controller->shards + shard_max;
	controller->by_id.slots = (uint32_t *)(controller->spare_shards + shard_max);
	return controller;
}

uint64_t controller_tick_us(const struct controller *controller)
{
	return controller->tick_us;
}

/* --- shared by the steps --- */

bool controller_batch_full(const struct controller *controller)
{
	return controller->batch->count == CONTROLLER_BATCH_MAX;
}

/* The pause before another decision about the same shard keeps one that meta refuses from starving the others. */
void controller_emit(struct controller *controller, struct decision decision)
{
	const uint64_t shards[] = { decision.shard, decision.other };
	assert(!controller_batch_full(controller));
	decision.epoch = controller->map->epoch;
	controller->batch->at[controller->batch->count++] = decision;
	for (unsigned i = 0; i < 2; i++) {
		struct shard_record *record = controller_shard(controller, shards[i]);
		if (record)
			record->retry_us = controller->now_us + STALE_POLLS * controller->poll_us;
	}
}

void controller_emit_move(
	struct controller *controller, uint32_t shard, unsigned replica, uint16_t to, struct decision decision)
{
	const struct map_replica *leaving = &controller->map->shards[shard].wanted[replica];
	const struct shard_record *record = &controller->shards[shard];
	struct node_totals *source = &controller->totals[node_position(controller->map, leaving->node)];
	struct node_totals *destination = &controller->totals[to];
	if (leaving->role != ROLE_WITNESS) {
		const uint64_t rate = record->warm ? record->rate : 0;
		source->bytes -= record->bytes;
		source->rate -= rate;
		destination->bytes += record->bytes;
		destination->rate += rate;
		if (!shard_has_member(&controller->map->shards[shard], controller->map->nodes[to].id))
			controller_promise(controller, to, record->footprint);
	}
	source->replicas--;
	destination->replicas++;
	destination->arriving++;
	destination->repairing += decision.kind == DECISION_REPAIR;
	controller->repairs += decision.kind == DECISION_REPAIR;
	controller->moves++;
	decision.shard = record->id;
	decision.from = leaving->node;
	decision.to = controller->map->nodes[to].id;
	controller_emit(controller, decision);
}

static bool is_steady(const struct controller *controller, uint16_t node)
{
	return controller->nodes[node].steady_us >= STEADY_POLLS * controller->poll_us;
}

bool controller_healthy(const struct controller *controller, uint16_t node)
{
	return controller->replacer.usable[node] && is_steady(controller, node);
}

bool controller_cooled(const struct controller *controller, uint64_t since_us)
{
	return controller->now_us - since_us >= controller->settings.cooldown_us;
}

bool controller_at_rest(const struct controller *controller, uint32_t shard)
{
	const struct map_shard *entry = &controller->map->shards[shard];
	const struct shard_record *record = &controller->shards[shard];
	if (entry->operation != 0 || record->resizing || !record->measured || record->retry_us > controller->now_us ||
		!controller_has_leader(controller, record) || !controller_cooled(controller, record->resized_us))
		return false;
	for (unsigned i = 0; i < entry->wanted_count; i++) {
		if (!controller_healthy(controller, node_position(controller->map, entry->wanted[i].node)))
			return false;
	}
	return !controller_pinned(&controller->map->controller, entry->id, controller->wall_us);
}

/* --- totals --- */

/* A move that cannot advance, for want of a leader or of its destination, takes no slot from those that can. Only
 * repairs take slots from repairs. */
static void count_move(struct controller *controller, const struct map_shard *shard, const struct shard_record *record)
{
	const struct map_operation *operation = map_operation_find(controller->map, shard->operation);
	const bool own = operation && operation->kind == OPERATION_PLACE;
	const bool repair = own && shard_is_repairing(controller->map, shard);
	bool advances = controller_has_leader(controller, record);
	for (unsigned i = 0; advances && i < shard->wanted_count; i++) {
		const struct map_replica *there =
			map_replica_on(shard->replicas, shard->replica_count, shard->wanted[i].node);
		const uint16_t node = node_position(controller->map, shard->wanted[i].node);
		if (there && there->role != ROLE_LEARNER)
			continue;
		controller->totals[node].arriving++;
		controller->totals[node].repairing += repair;
		advances = controller_reachable(controller, node);
	}
	controller->moves += own && advances;
	controller->repairs += repair && advances;
}

static void count_totals(struct controller *controller)
{
	const struct cluster_map *map = controller->map;
	memset(controller->totals, 0, sizeof(controller->totals));
	controller->moves = controller->repairs = controller->resizes = 0;
	for (uint32_t i = 0; i < map->shard_count; i++) {
		const struct map_shard *shard = &map->shards[i];
		const struct shard_record *record = &controller->shards[i];
		for (unsigned j = 0; j < shard->wanted_count; j++) {
			struct node_totals *totals = &controller->totals[node_position(map, shard->wanted[j].node)];
			totals->replicas++;
			if (shard->wanted[j].role == ROLE_WITNESS)
				continue;
			totals->bytes += record->bytes;
			totals->rate += record->warm ? record->rate : 0;
			totals->uncertain |= !record->measured || record->resizing;
		}
		if (shard->operation != 0)
			count_move(controller, shard, record);
	}
	for (uint32_t i = 0; i < map->operation_count; i++)
		controller->resizes +=
			map->operations[i].state == OPERATION_RUNNING && operation_of_range(map->operations[i].kind);
}

/* --- nodes --- */

static void decide_liveness(struct controller *controller)
{
	const struct cluster_map *map = controller->map;
	for (uint16_t i = 0; i < map->node_count && !controller_batch_full(controller); i++) {
		const struct node_record *node = &controller->nodes[i];
		const bool dead = controller_dead(&map->controller, node->id) != NULL;
		if (dead && is_steady(controller, i))
			controller_emit(controller, (struct decision){ .kind = DECISION_NODE_BACK, .from = node->id });
		/* The node may have been heard at any time during the first tick of its silence. */
		if (!dead && map->nodes[i].state != NODE_GONE &&
			node->silent_us >= controller->settings.dead_after_us + 2 * controller->tick_us)
			controller_emit(controller, (struct decision){ .kind = DECISION_NODE_DEAD,
							    .from = node->id,
							    .value = node->silent_us,
							    .limit = controller->settings.dead_after_us });
	}
}

/* When many nodes vanish together the cause is more likely the network than the nodes, and copying their data would
 * overload the rest. Nodes that an operator has drained or fenced, and unreachable ones that hold nothing, are not
 * counted. Returns whether to hold back; the map records it once there is a dead node to hold back from. */
static bool decide_hold(struct controller *controller)
{
	const struct cluster_map *map = controller->map;
	uint64_t total = 0, missing = 0;
	for (uint16_t i = 0; i < map->node_count; i++) {
		const bool reachable = controller_reachable(controller, i);
		const bool needed = controller->totals[i].replicas > 0 || map->nodes[i].meta_voter;
		if (!map_node_takes_replicas(map, &map->nodes[i]) || (!reachable && !needed))
			continue;
		total++;
		missing += !reachable;
	}
	const bool hold = missing >= 2 && 4 * missing > total;
	const bool recorded = map->controller.holding;
	if (hold != recorded && (recorded || map->controller.dead_count > 0) && !controller_batch_full(controller))
		controller_emit(controller,
			(struct decision){
				.kind = hold ? DECISION_HOLD : DECISION_RELEASE, .value = missing, .limit = total });
	return hold || recorded;
}

void controller_decide(
	struct controller *controller, const struct cluster_map *map, uint64_t wall_us, struct decision_batch *batch)
{
	assert(map->epoch == controller->epoch);
	batch->count = 0;
	if (controller->now_us - controller->started_us <= (STEADY_POLLS + 1) * controller->poll_us)
		return; /* The first reports are still arriving. */
	controller->map = map;
	controller->wall_us = wall_us;
	controller->batch = batch;
	replacer_init(&controller->replacer, map);
	count_totals(controller);
	controller_count_room(controller);
	decide_liveness(controller);
	if (decide_hold(controller) || map->controller.paused || batch->count > 0)
		return;
	if (autopilot_operation_room(map, wall_us) < CONTROLLER_BATCH_MAX)
		return;
	controller_abandon(controller);
	controller_repair(controller);
	if (batch->count > 0)
		return;
	controller_spread(controller);
	controller_resize(controller);
	if (controller->repairs == 0)
		controller_balance(controller);
}
