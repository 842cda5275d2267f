/* Relates SWEEP commands to the cluster map. Keeps no state. */
#ifndef DOMICILE_SERVER_NODE_PLACEMENT_SWEEP_PLAN_H
#define DOMICILE_SERVER_NODE_PLACEMENT_SWEEP_PLAN_H

#include "policy/map/map.h"
#include "wire/command_sweep.h"

/* Describes the rows that the operation left in the shard. The step borrows from the map, and has no budget yet.
 * Returns false if no step can tell them from the rows that live there. */
bool sweep_plan(const struct cluster_map *map, const struct map_operation *operation, const struct map_shard *shard,
	struct sweep_step *step) MUST;
/* True if no key that the step selects lives in the shard. */
bool sweep_spares_shard(const struct cluster_map *map, const struct map_shard *shard, const struct sweep_step *step);

#endif
