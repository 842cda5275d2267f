/* Whether a move can be undone. The controller asks this before it abandons a move, and meta when it applies that
 * decision or a cancellation, so the controller proposes no revert that meta refuses. Pure. */
#ifndef DOMICILE_POLICY_CONTROLLER_REVERT_H
#define DOMICILE_POLICY_CONTROLLER_REVERT_H

#include "policy/placement/placement.h"

/* The shard has space in its list of replicas for those that a change of destination would leave behind. */
bool shard_may_turn(const struct map_shard *shard);
/* Finds the placement that the shard had before its move. False if it cannot return there. */
bool shard_returns(const struct cluster_map *map, const struct map_shard *shard, struct placement *placement);
/* The same, but a dead member may stay. The controller repairs it again once a node has room. */
bool shard_returns_beside_dead(
	const struct cluster_map *map, const struct map_shard *shard, struct placement *placement);
bool operation_drains(const struct map_operation *operation, const struct map_node *node); /* Or its region. */
/* False for a policy change, whose rules forbid the previous placement, and for the drain of a dead node: back in
 * service, that node would count as missing again, which can hold back every repair. */
bool operation_may_be_abandoned(const struct cluster_map *map, const struct map_operation *operation);

#endif
