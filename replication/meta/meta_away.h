/* Placement while meta's leader does not hear some nodes. The change lists those nodes, so that every replica of meta
 * decides alike, and the map has their `away` flags only while that change is applied. Pure. */
#ifndef DOMICILE_REPLICATION_META_META_AWAY_H
#define DOMICILE_REPLICATION_META_META_AWAY_H

#include "policy/map/change.h"
#include "policy/placement/placement.h"

void meta_mark_away(struct cluster_map *map, const struct change *change, bool away);

/* Like meta_shard_placement(), for a change of policies. It avoids the unreachable nodes unless more copies would then
 * share a zone or a host: nothing would separate those again, whereas the autopilot replaces a node that stays away. */
struct placement meta_policy_placement(struct cluster_map *map, const struct change *change,
	const struct policy *policy, const struct map_shard *current);

#endif
