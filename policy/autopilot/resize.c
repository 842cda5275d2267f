/* Splits large or hot shards and merges small, quiet ones. The two cannot undo each other: a merged shard has at most a
 * quarter of split_size and an eighth of split_rate. */
#include "policy/autopilot/internal.h"

enum {
	HOT_POLLS = 6,	     /* A shard must be hot for this many polls in a row. */
	QUIET_COOLDOWNS = 3, /* Shards must be small and quiet for this many cooldowns before they merge. */
	/* Load splits stop at ranges of 1 / (this * nodes) of the hash space. One hot key cannot be split at all. */
	HOT_SHARDS_PER_NODE = 4,
	LEVEL1_SCAN_SHARDS_MAX = 2048, /* The most shards that a level-1 client can scan or watch at once. */
};

/* Level-1 clients are refused above LEVEL1_SHARDS_MAX, so only an operator may take the cluster past it. */
static bool keeps_old_clients(const struct controller *controller)
{
	const uint32_t count = controller->map->shard_count;
	return count > LEVEL1_SHARDS_MAX || count + controller->resizes < LEVEL1_SHARDS_MAX;
}

/* Whether a policy with `count` shards may get another. Only an operator may take it past LEVEL1_SCAN_SHARDS_MAX. */
static bool policy_may_grow(uint32_t count)
{
	return count < SHARDS_PER_POLICY_MAX && count != LEVEL1_SCAN_SHARDS_MAX;
}

bool controller_may_split(const struct controller *controller, uint32_t shard)
{
	const struct cluster_map *map = controller->map;
	return !controller_batch_full(controller) && controller->resizes < CONTROLLER_RESIZES_MAX &&
	       map->shard_count < map->shard_max && keeps_old_clients(controller) &&
	       controller_at_rest(controller, shard) &&
	       map->shards[shard].hash_last - map->shards[shard].hash_first >= 2 * SHARD_WIDTH_MIN - 1;
}

static void consider_split(struct controller *controller, uint32_t at)
{
	const struct controller_settings *settings = &controller->settings;
	const struct map_shard *shard = &controller->map->shards[at];
	const struct shard_record *record = &controller->shards[at];
	struct decision decision = { .shard = shard->id };
	if (record->bytes > settings->split_size && !record->indivisible) {
		decision.kind = DECISION_SPLIT_SIZE;
		decision.value = record->bytes;
		decision.limit = settings->split_size;
	} else if (record->hot_polls >= HOT_POLLS &&
		   shard->hash_last - shard->hash_first >= UINT64_MAX / HOT_SHARDS_PER_NODE / controller->node_count) {
		decision.kind = DECISION_SPLIT_LOAD;
		decision.value = record->rate;
		decision.limit = settings->split_rate;
	}
	if (decision.kind != 0 && controller_may_split(controller, at)) {
		controller_emit(controller, decision);
		controller->resizes++;
	}
}

static bool is_quiet(const struct controller *controller, uint32_t at)
{
	const uint64_t quiet_us = controller->now_us - controller->shards[at].busy_us;
	return quiet_us >= QUIET_COOLDOWNS * controller->settings.cooldown_us && controller_at_rest(controller, at);
}

static bool on_same_nodes(const struct map_shard *a, const struct map_shard *b)
{
	for (unsigned i = 0; i < a->wanted_count; i++) {
		const struct map_replica *other = map_replica_on(b->wanted, b->wanted_count, a->wanted[i].node);
		if (!other || other->role != a->wanted[i].role)
			return false;
	}
	return true;
}

/* The shard may move to the nodes of its neighbour `other`, where the merge then copies it once more. */
static bool may_colocate(const struct controller *controller, uint32_t at, const struct map_shard *other)
{
	const struct map_shard *shard = &controller->map->shards[at];
	for (unsigned i = 0; i < other->wanted_count; i++) {
		const uint16_t node = node_position(controller->map, other->wanted[i].node);
		if (controller->totals[node].arriving >= controller->settings.moves ||
			!controller_has_room(controller, node, 2 * controller->shards[at].footprint, MOVE_REQUIRED))
			return false;
	}
	return controller->moves < CONTROLLER_MOVES_MAX &&
	       controller_cooled(controller, controller->shards[at].moved_us) && shard_may_colocate(shard, other);
}

/* Of the pairs (at - 1, at) that could merge, the best: one on the same nodes, and then the narrowest. 0: none. */
static uint32_t best_pair(const struct controller *controller, uint32_t first, uint32_t end)
{
	const struct map_shard *shards = controller->map->shards;
	uint32_t best = 0;
	uint64_t best_width = 0;
	bool best_together = false;
	for (uint32_t at = first + 1; at < end; at++) {
		const uint64_t width = shards[at].hash_last - shards[at - 1].hash_first;
		const bool together = on_same_nodes(&shards[at - 1], &shards[at]);
		const bool better = best == 0 || (together != best_together ? together : width < best_width);
		if (!better || controller->shards[at - 1].bytes + controller->shards[at].bytes >=
				       controller->settings.merge_size)
			continue;
		if (!is_quiet(controller, at - 1) || !is_quiet(controller, at) || shards[at].lead_wanted != 0 ||
			(!together && !may_colocate(controller, at, &shards[at - 1])))
			continue;
		best = at;
		best_width = width;
		best_together = together;
	}
	return best;
}

/* A policy takes one step at a time, so that its count never falls below the floor. */
static void consider_merge(struct controller *controller, uint32_t first, uint32_t end)
{
	const struct cluster_map *map = controller->map;
	const uint64_t policy = map->shards[first].policy;
	if (end - first <= policy_shards(map_policy_find(map, policy)) ||
		controller_pinned(&map->controller, policy, controller->wall_us))
		return;
	for (uint32_t at = first; at < end; at++) {
		if (controller->shards[at].resizing || map->shards[at].operation != 0)
			return;
	}
	const uint32_t at = best_pair(controller, first, end);
	if (at == 0)
		return;
	const struct map_shard *kept = &map->shards[at - 1];
	const bool together = on_same_nodes(kept, &map->shards[at]);
	controller_emit(controller, (struct decision){ .kind = together ? DECISION_MERGE : DECISION_COLOCATE,
					    .shard = map->shards[at].id,
					    .other = kept->id,
					    .value = controller->shards[at - 1].bytes + controller->shards[at].bytes,
					    .limit = controller->settings.merge_size });
	controller->resizes++;
	controller->moves += !together;
	for (unsigned i = 0; !together && i < kept->wanted_count; i++)
		controller->totals[node_position(map, kept->wanted[i].node)].arriving++;
}

void controller_resize(struct controller *controller)
{
	const struct cluster_map *map = controller->map;
	for (uint32_t first = 0, end = 0; first < map->shard_count; first = end) {
		const unsigned before = controller->batch->count;
		while (end < map->shard_count && map->shards[end].policy == map->shards[first].policy)
			end++;
		for (uint32_t at = first; at < end; at++) {
			if (policy_may_grow(end - first + controller->batch->count - before))
				consider_split(controller, at);
		}
		if (controller->batch->count == before && !controller_batch_full(controller) &&
			controller->resizes < CONTROLLER_RESIZES_MAX)
			consider_merge(controller, first, end);
	}
}
