/* Decides which running operations block a change of a policy.
 *
 * A move of keys blocks its policies until it switches or aborts. From then on it only removes its leftovers, the rows
 * on the side that does not keep the keys. That cannot be cancelled, and may wait for a shard that is stalled until its
 * policy allows an evicted voter again. So the policies may then be widened, as far as the leftovers' own policy
 * allows. Narrowing still waits: it could stall a shard, or end with leftovers in a place that it has forbidden. */
#include "replication/meta/meta_internal.h"

static uint64_t unturnable_move(const struct cluster_map *map, uint64_t policy)
{
	uint32_t count;
	const struct map_shard *shards = meta_shards_of(map, policy, &count);

	for (uint32_t i = 0; i < count; i++)
		if (shards[i].operation != 0 && !meta_shard_turns(&shards[i]))
			return shards[i].operation;
	return 0;
}

static bool moves_keys_of(const struct map_operation *operation, uint64_t policy)
{
	if (!operation_moves_keys(operation->kind) || operation->state != OPERATION_RUNNING)
		return false;
	bool involved = operation->policy == policy || operation->binding_policy == policy;

	for (unsigned i = 0; i < operation->source_count; i++)
		involved |= operation->sources[i] == policy;
	for (unsigned i = 0; i < operation->target_count; i++)
		involved |= operation->targets[i] == policy;
	return involved;
}

uint64_t meta_policy_busy(const struct cluster_map *map, uint64_t policy)
{
	uint64_t id = unturnable_move(map, policy);

	for (uint32_t i = 0; id == 0 && i < map->operation_count; i++)
		if (moves_keys_of(&map->operations[i], policy))
			id = map->operations[i].id;
	return id;
}

const char *meta_autopilot_hint(const struct cluster_map *map, uint64_t operation)
{
	const struct map_operation *blocking = map_operation_find(map, operation);
	if (!map_feature(map, FEATURE_AUTOPILOT) || map->controller.paused || !blocking ||
		!operation_of_range(blocking->kind))
		return "";
	return "; to keep the autopilot from starting more splits or merges: domctl autopilot pause";
}

static bool refuse_running(
	const struct cluster_map *map, const struct policy *next, uint64_t id, struct meta_result *result)
{
	return meta_refuse(result, STATUS_CONFLICT, next->line,
		TEXTS("operation ", meta_number(id).text, " on policy ", next->name, " is still running"),
		TEXTS("wait until it is done: domctl operation wait ", meta_number(id).text,
			"; or cancel it: domctl operation cancel ", meta_number(id).text,
			meta_autopilot_hint(map, id)));
}

static bool removes_leftovers(const struct map_operation *operation)
{
	return operation->kind == OPERATION_BINDING &&
	       (operation->phase == PHASE_PURGE || operation->phase == PHASE_ABORT);
}

static bool has_leftovers(const struct cluster_map *map, const struct map_operation *operation, uint64_t policy)
{
	uint32_t count;
	const struct map_shard *shards = meta_shards_of(map, policy, &count);

	for (uint32_t i = 0; i < count; i++)
		if (map_operation_awaits(operation, shards[i].id))
			return true;
	return false;
}

static bool stores_within(const struct cluster_map *map, const struct policy *inner, const struct policy *outer)
{
	struct site sites[MAP_REGIONS_MAX];

	for (uint32_t i = 0; i < map->region_count; i++)
		sites[i] = map->regions[i].site;
	return policy_stores_within(inner, outer, sites, map->region_count);
}

static bool check_leftovers(const struct cluster_map *map, const struct change *change, const struct policy *next,
	const struct map_operation *operation, struct meta_result *result)
{
	const struct policy *now = map_policy_by_name(map, next->name);
	const bool switched = operation->phase == PHASE_PURGE;
	const uint64_t *keepers = switched ? operation->targets : operation->sources;
	const unsigned keeper_count = switched ? operation->target_count : operation->source_count;

	if (!stores_within(map, now, next))
		return meta_refuse(result, STATUS_CONFLICT, next->line,
			TEXTS("operation ", meta_number(operation->id).text, " on policy ", next->name,
				" is still running, so the policy must allow every node that it allows now"),
			TEXTS("wait until it is done: domctl operation wait ", meta_number(operation->id).text));
	if (!has_leftovers(map, operation, now->id))
		return true;
	for (unsigned i = 0; i < keeper_count; i++) {
		const struct policy *keeper = meta_policy_after(map, change, map_policy_find(map, keepers[i])->name);

		if (!stores_within(map, next, keeper))
			return meta_refuse(result, STATUS_CONFLICT, next->line,
				TEXTS("operation ", meta_number(operation->id).text,
					" may still have to remove keys of ", keeper->name, " from policy ", next->name,
					", and this change could copy them to a node where they are forbidden"),
				TEXTS("wait until it is done: domctl operation wait ", meta_number(operation->id).text,
					"; if it is stuck, start the voters that are down, or see "
					"docs/operations/lost-quorum.md"));
	}
	return true;
}

bool meta_policy_may_change(const struct cluster_map *map, const struct change *change, const struct policy *next,
	struct meta_result *result)
{
	const uint64_t policy = map_policy_by_name(map, next->name)->id, move = unturnable_move(map, policy);

	if (move != 0)
		return refuse_running(map, next, move, result);
	for (uint32_t i = 0; i < map->operation_count; i++) {
		const struct map_operation *operation = &map->operations[i];

		if (!moves_keys_of(operation, policy))
			continue;
		if (!removes_leftovers(operation) || !map_feature(map, FEATURE_CHANGE_IN_PURGE))
			return refuse_running(map, next, operation->id, result);
		if (!check_leftovers(map, change, next, operation, result))
			return false;
	}
	return true;
}
