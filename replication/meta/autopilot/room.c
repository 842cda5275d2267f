/* See autopilot/room.h. Pure. */
#include "replication/meta/autopilot/room.h"

#include "policy/autopilot/describe.h"
#include "policy/autopilot/replace.h"
#include "policy/autopilot/room.h"
#include "replication/meta/meta_internal.h"

enum {
	ROUNDS_MAX = 4,		  /* Placements tried for one change. Each copies the map. */
	KEYS_BYTES_MIN = 1 << 20, /* A smaller policy may have no keys at all. */
};
static const uint64_t STAYS = UINT64_MAX; /* In place of a policy ID. */

/* By position in map->nodes. */
struct arrivals {
	uint32_t copies[MAP_NODES_MAX];
	uint64_t bytes[MAP_NODES_MAX];
	uint64_t largest[MAP_NODES_MAX]; /* Bytes of the largest resulting copy. */
};

struct room_check {
	const struct controller *controller;
	const struct cluster_map *map;
	uint64_t room[MAP_NODES_MAX]; /* Bytes that each node can take beside the running moves. */
	struct arrivals running;
	struct arrivals added; /* By the change. */
};

/* The copies that are on their way in `map` and were not in `before`, which may be NULL. */
static void count_arrivals(const struct controller *controller, const struct cluster_map *map,
	const struct cluster_map *before, struct arrivals *arrivals)
{
	*arrivals = (struct arrivals){ 0 };
	for (uint32_t i = 0; i < map->shard_count; i++) {
		const struct map_shard *shard = &map->shards[i];
		const struct map_shard *old =
			before && shard->operation != 0 ? map_shard_find(before, shard->id) : NULL;
		for (unsigned j = 0; shard->operation != 0 && j < shard->wanted_count; j++) {
			const uint64_t node = shard->wanted[j].node;
			if (!shard_copy_arrives(shard, &shard->wanted[j]) ||
				(old && map_replica_on(old->wanted, old->wanted_count, node)))
				continue;
			const uint16_t at = node_position(map, node);
			const uint64_t bytes = controller_footprint(controller, shard->id);
			arrivals->copies[at]++;
			arrivals->bytes[at] += bytes;
			arrivals->largest[at] = bytes > arrivals->largest[at] ? bytes : arrivals->largest[at];
		}
	}
}

static void begin(struct room_check *check, const struct controller *controller, const struct cluster_map *map)
{
	*check = (struct room_check){ .controller = controller, .map = map };
	count_arrivals(controller, map, NULL, &check->running);
	for (uint16_t i = 0; i < map->node_count; i++)
		check->room[i] = controller_room(controller, map->nodes[i].id, check->running.bytes[i]);
}

/* The node's room for new copies, of which the largest has `largest` bytes. */
static uint64_t room_for(const struct room_check *check, uint16_t node, uint64_t largest)
{
	const uint64_t running = check->running.largest[node];
	const uint64_t growth = controller_compaction_growth(
		check->controller, check->map->nodes[node].id, largest > running ? largest : running);
	return check->room[node] > growth ? check->room[node] - growth : 0;
}

bool meta_room_in_doubt(const struct controller *controller, const struct cluster_map *map, const struct change *change)
{
	struct room_check check;
	uint64_t bytes = 0;
	if (!change_has_trait(change->kind, CHANGE_MOVES_DATA))
		return false;
	if (change->kind == CHANGE_SHARD_PLACE) {
		bytes = controller_footprint(controller, change->shard.id);
	} else if (change->kind == CHANGE_SHARD_MERGE) {
		bytes = controller_footprint(controller, change->range.merged);
	} else {
		for (uint32_t i = 0; i < map->shard_count; i++)
			bytes += controller_footprint(controller, map->shards[i].id);
	}
	begin(&check, controller, map);
	for (uint16_t i = 0; i < map->node_count; i++) {
		if (room_for(&check, i, ROOM_COMPACTION_MAX) <= bytes)
			return true;
	}
	return false;
}

/* A merge copies the keys of one shard into the replicas of the other. */
static void count_merge(struct room_check *check, const struct change *change)
{
	const struct map_shard *kept = map_shard_find(check->map, change->range.shard);
	for (unsigned i = 0; i < kept->wanted_count; i++) {
		const uint16_t node = node_position(check->map, kept->wanted[i].node);
		check->added.copies[node] = kept->wanted[i].role != ROLE_WITNESS;
		check->added.bytes[node] = controller_footprint(check->controller, change->range.merged);
		check->added.largest[node] =
			check->added.bytes[node] + controller_footprint(check->controller, kept->id);
	}
}

static void note_destination(const struct cluster_map *map, uint64_t destinations[], uint64_t policy, uint64_t target)
{
	const struct policy *source = map_policy_find(map, policy);
	if (source == NULL)
		return;
	uint64_t *known = &destinations[source - map->policies];
	*known = target != policy && (*known == 0 || *known == target) ? target : STAYS;
}

/* By position in draft->policies: the one policy to which the change sends all of its keys, else 0 or STAYS. */
static void find_destinations(
	const struct cluster_map *before, const struct cluster_map *draft, uint64_t destinations[])
{
	for (uint32_t i = 0; i < draft->binding_count; i++) {
		const struct map_binding *binding = &draft->bindings[i];
		const bool changes = binding->pending_operation >= before->id_next;
		const struct map_operation *move =
			changes ? map_operation_find(draft, binding->pending_operation) : NULL;
		const bool leaves = move && move->target_count == 1 && map_binding_in_force(draft, binding);

		note_destination(draft, destinations, binding->policy, leaves ? move->targets[0] : STAYS);
		note_destination(draft, destinations, binding->directory, STAYS);
		for (unsigned j = 0; j < binding->among_count; j++)
			note_destination(draft, destinations, binding->among[j], STAYS);
	}
}

/* As while the move runs, a minority of copies with full disks does not count. */
static void count_keys_into(struct room_check *check, const struct map_shard *shard, uint64_t bytes)
{
	const uint64_t resulting = bytes + controller_footprint(check->controller, shard->id);
	unsigned copies = 0, full = 0;
	for (unsigned i = 0; i < shard->wanted_count; i++) {
		const bool stores = shard->wanted[i].role != ROLE_WITNESS;
		copies += stores;
		full += stores && controller_disk_is_full(check->controller, shard->wanted[i].node);
	}
	for (unsigned i = 0; i < shard->wanted_count; i++) {
		const uint16_t at = node_position(check->map, shard->wanted[i].node);
		if (shard->wanted[i].role == ROLE_WITNESS ||
			(2 * full < copies && controller_disk_is_full(check->controller, shard->wanted[i].node)))
			continue;
		check->added.copies[at]++;
		check->added.bytes[at] += bytes;
		if (check->added.largest[at] < resulting)
			check->added.largest[at] = resulting;
	}
}

/* Only shards report sizes, so that of a binding change is known only if it empties a policy. Keys spread by hash. */
static void count_keys(struct room_check *check, const struct cluster_map *draft)
{
	uint64_t destinations[MAP_POLICIES_MAX] = { 0 };
	find_destinations(check->map, draft, destinations);
	for (uint32_t i = 0; i < draft->policy_count; i++) {
		if (destinations[i] == 0 || destinations[i] == STAYS)
			continue;
		uint32_t source_count, target_count;
		const struct map_shard *sources = map_shards_of(draft, draft->policies[i].id, &source_count);
		const struct map_shard *targets = map_shards_of(draft, destinations[i], &target_count);
		uint64_t bytes = 0;
		for (uint32_t j = 0; j < source_count; j++)
			bytes += controller_footprint(check->controller, sources[j].id);
		for (uint32_t j = 0; bytes >= KEYS_BYTES_MIN && j < target_count; j++) {
			const double share =
				(double)(targets[j].hash_last - targets[j].hash_first) / (double)UINT64_MAX;
			if (!map_shard_empty(&targets[j]))
				count_keys_into(check, &targets[j], (uint64_t)((double)bytes * share));
		}
	}
}

/* False if meta refuses the change for another reason. */
static bool try_change(struct room_check *check, struct cluster_map *draft, const struct change *change)
{
	struct change real = *change;
	struct meta_result result;
	const bool copied = cluster_map_copy(check->map, draft);
	assert(copied);
	real.dry_run = false;
	meta_apply(draft, &real, &result);
	if (result.status != STATUS_OK)
		return false;
	assert(draft->node_count == check->map->node_count);
	count_arrivals(check->controller, draft, check->map, &check->added);
	if (change->kind == CHANGE_SHARD_MERGE)
		count_merge(check, change);
	count_keys(check, draft);
	return true;
}

static bool is_short(const struct room_check *check, uint16_t node)
{
	return check->added.copies[node] > 0 &&
	       check->added.bytes[node] >= room_for(check, node, check->added.largest[node]);
}

static uint16_t first_short(const struct room_check *check)
{
	for (uint16_t i = 0; i < check->map->node_count; i++) {
		if (is_short(check, i))
			return i;
	}
	return NODE_NONE;
}

static bool is_away(const struct change *change, uint64_t node)
{
	for (unsigned i = 0; i < change->away_count; i++) {
		if (change->away[i] == node)
			return true;
	}
	return false;
}

/* False if every node that is short is avoided already. */
static bool avoid_short_nodes(const struct room_check *check, struct change *change)
{
	const uint16_t before = change->away_count;
	for (uint16_t i = 0; i < check->map->node_count && change->away_count < MAP_NODES_MAX; i++) {
		if (is_short(check, i) && !is_away(change, check->map->nodes[i].id))
			change->away[change->away_count++] = check->map->nodes[i].id;
	}
	return change->away_count > before;
}

/* Looks for a placement that fits, given the first one in `check` and `draft`. Meta cannot tell a node that is avoided
 * for its disk from an unreachable one, so the result must neither use an unreachable node nor change meta's voters. */
static bool steer(struct room_check *check, struct cluster_map *draft, struct change *change)
{
	struct change steered = *change;
	bool votes[MAP_NODES_MAX] = { false };
	for (uint32_t i = 0; i < draft->node_count; i++)
		votes[i] = draft->nodes[i].meta_voter;
	for (unsigned round = 1; first_short(check) != NODE_NONE; round++) {
		if (round == ROUNDS_MAX || !avoid_short_nodes(check, &steered) || !try_change(check, draft, &steered))
			return false;
	}
	for (uint32_t i = 0; i < draft->node_count; i++) {
		const struct map_node *node = &draft->nodes[i];
		if (node->meta_voter != votes[i] || (check->added.copies[i] > 0 && is_away(change, node->id)))
			return false;
	}
	if (change_has_trait(change->kind, CHANGE_STEERABLE))
		*change = steered;
	return true;
}

static bool refuse(const struct room_check *check, uint16_t node, struct meta_result *result)
{
	char needed[32], room[32];
	struct text text;
	text_init(&text, needed, sizeof(needed));
	describe_bytes(&text, check->added.bytes[node]);
	text_init(&text, room, sizeof(room));
	describe_bytes(&text, room_for(check, node, check->added.largest[node]));
	return meta_refuse(result, STATUS_CONFLICT, 0,
		TEXTS("not enough disk space on ", check->map->nodes[node].place.text, ": it would receive ", needed,
			", and has room for ", room, " beside its reserve and the running moves"),
		TEXTS("free disk space there, add a node, or first move some shards to other nodes with `domctl shard "
		      "place`"));
}

bool meta_check_room(const struct controller *controller, const struct cluster_map *map, struct cluster_map *draft,
	struct change *change, struct meta_result *result)
{
	struct room_check first;
	begin(&first, controller, map);
	if (!try_change(&first, draft, change) || first_short(&first) == NODE_NONE)
		return true;
	/* A policy change cannot be steered. If another placement fits, the controller redirects the moves to it. */
	struct room_check other = first;
	if ((change_has_trait(change->kind, CHANGE_STEERABLE) || change->kind == CHANGE_APPLY) &&
		steer(&other, draft, change))
		return true;
	if (change->kind == CHANGE_REGION_STATE && change->drain.state == REGION_FENCED)
		return true; /* A lost region must be fenced whether or not its copies can be replaced. */
	return refuse(&first, first_short(&first), result);
}
