/* See strays.h. */
#include "policy/recovery/strays.h"

enum { CLOCK_SLACK_US = 1000 * 1000 }; /* Operations have meta's time, and lost periods their shard's. */

static bool overlaps(const struct map_operation *operation, struct lost_period lost)
{
	return operation->started_us < lost.to_us && operation->ended_us + CLOCK_SLACK_US > lost.from_us;
}

enum stray stray_explain(const struct cluster_map *map, const struct map_shard *shard, struct bytes key,
	uint64_t written_us, struct lost_period lost)
{
	enum stray stray = STRAY_UNEXPLAINED;

	for (uint32_t i = 0; i < map->operation_count; i++) {
		const struct map_operation *operation = &map->operations[i];

		if (!operation_moves_keys(operation->kind))
			continue;
		const bool source = map_operation_has_source(operation, shard);
		const bool target = map_operation_has_target(operation, shard);
		if ((!source && !target) || !map_operation_has(map, operation, key))
			continue;
		if (operation->state == OPERATION_RUNNING)
			return STRAY_MOVING;
		const bool purged =
			operation->state == OPERATION_DONE ? source || map_splits_in_place(operation) : target;
		if (purged && overlaps(operation, lost) && written_us <= operation->ended_us + CLOCK_SLACK_US)
			stray = STRAY_LEFT_BEHIND;
	}
	return stray;
}

/* A replica of a split's child has all keys from its start. */
bool stray_arrivals_lost(const struct map_operation *operation, const struct map_shard *shard, struct lost_period lost)
{
	return operation_moves_keys(operation->kind) && operation->phase == PHASE_PURGE &&
	       !map_splits_in_place(operation) && map_operation_has_target(operation, shard) &&
	       (operation->state == OPERATION_RUNNING ? operation->started_us < lost.to_us : overlaps(operation, lost));
}
