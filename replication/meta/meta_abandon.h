/* Gives up the shards of a closed policy whose owner and nodes are lost, so that their region can be removed. The
 * policy and its bindings stay in the map, which keeps its keys from falling to another policy. See A14 in
 * policy/map/reach.c. */
#ifndef DOMICILE_REPLICATION_META_ABANDON_H
#define DOMICILE_REPLICATION_META_ABANDON_H

#include "replication/meta/meta.h"

/* Whether the policy is closed, an owner is fenced or removed, and every copy is on a fenced node. */
bool meta_may_abandon(const struct cluster_map *map, const struct policy *policy);

/* Refuses unless every replica on the node belongs to a policy that can be abandoned now. */
bool meta_check_node_unused(const struct cluster_map *map, const struct map_node *node, struct meta_result *result);
/* Abandons the policies that have a replica on a node which has passed that check. */
void meta_abandon_policies_on(struct cluster_map *map, const struct map_node *node, uint64_t now_us);

/* Whether a policy of a change will have no shards: it is abandoned, or new and owned by an unregistered region, as
 * when a cluster is rebuilt from the rules of one that had abandoned it. */
bool meta_policy_gets_no_shards(const struct cluster_map *map, const struct policy *next);
/* Whether `next` leaves the policy closed and its replicas where they are, which is possible when they are lost. */
bool meta_policy_stays_closed(const struct cluster_map *map, const struct policy *next);
bool meta_refuse_abandoned(struct meta_result *result, const struct policy *policy, uint32_t line);
/* The same for a policy that is abandoned or unplaced, or is about to be. */
bool meta_refuse_shardless(
	const struct cluster_map *map, struct meta_result *result, const struct policy *policy, uint32_t line);

#endif
