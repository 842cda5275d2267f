/* See operation_history.h. */
#include "policy/map/operation_history.h"

#include <assert.h>

static bool may_be_kept(const struct cluster_map *map, const struct map_operation *operation)
{
	return operation->kind == OPERATION_BINDING && map_feature(map, FEATURE_KEPT_REBINDS);
}

static uint32_t kept_max(const struct cluster_map *map)
{
	return map->operation_max / 2;
}

/* The map has no rules of a deleted policy, so that one counts with the longest time that any can have. */
static bool may_have_bytes(
	const struct cluster_map *map, const uint64_t policies[], unsigned count, uint64_t since_us, uint64_t now_us)
{
	for (unsigned i = 0; i < count; i++) {
		const struct policy *policy = map_policy_find(map, policies[i]);
		const uint64_t within_s = policy != NULL ? policy->erase_within_s : ERASE_WITHIN_S_MAX;

		if (now_us <= since_us + within_s * 1000000)
			return true;
	}
	return false;
}

/* A rebind that failed has left its bytes in the targets. */
bool map_operation_is_kept(const struct cluster_map *map, const struct map_operation *operation, uint64_t now_us)
{
	if (!may_be_kept(map, operation) || operation->state == OPERATION_RUNNING)
		return false;
	if (operation->state == OPERATION_FAILED)
		return may_have_bytes(map, operation->targets, operation->target_count, operation->ended_us, now_us);
	return may_have_bytes(map, operation->sources, operation->source_count, operation->ended_us, now_us);
}

uint32_t map_operation_to_forget(const struct cluster_map *map, uint64_t now_us)
{
	uint32_t oldest = 0, kept = 0;

	for (uint32_t at = 0; at < map->operation_count && kept <= kept_max(map); at++) {
		if (map->operations[at].state == OPERATION_RUNNING)
			continue;
		if (!map_operation_is_kept(map, &map->operations[at], now_us))
			return at;
		if (kept++ == 0)
			oldest = at;
	}
	assert(kept > 0);
	return oldest;
}

/* map_operation_to_forget() has never passed over the operation that this finds. */
uint64_t map_operations_complete_from(const struct cluster_map *map)
{
	uint32_t kept = 0;

	if (map->operation_count < map->operation_max)
		return 0;
	for (const struct map_operation *at = map->operations; at < map->operations + map->operation_count; at++)
		if (at->state != OPERATION_RUNNING && (!may_be_kept(map, at) || kept++ == kept_max(map)))
			return at->id;
	return UINT64_MAX;
}
