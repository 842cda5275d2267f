/* How a restore creates policies while some of the cluster's nodes are absent. One that a running cluster would still
 * serve is *reduced*: it gets the copies and spread that the present nodes allow. Any other is created without shards
 * (policy_is_unplaced()). Pure. */
#ifndef DOMICILE_TOOLS_RESTORE_PLACEMENT_H
#define DOMICILE_TOOLS_RESTORE_PLACEMENT_H

#include "replication/meta/meta.h"

/* The backup's policy as a change would create it in `map`. */
struct policy restore_policy_for(const struct cluster_map *map, const struct policy *then);
/* Reduces the policy as little as lets it be placed, and never below a majority of its copies. If that is impossible,
 * it leaves the policy as it is, and says why in `refusal`. */
bool restore_reduce_policy(const struct cluster_map *map, struct policy *policy, struct meta_result *refusal);
/* Whether the policy is unplaced or reduced, and the nodes can now carry all of it. If so, *next is the policy to
 * apply. `rules` is the backup's map, or NULL. */
bool restore_complete_policy(
	const struct cluster_map *map, const struct cluster_map *rules, const struct policy *now, struct policy *next);

#endif
