/* Meta's side of the placement controller; see meta_autopilot.c. Folder-internal. */
#ifndef DOMICILE_REPLICATION_META_AUTOPILOT_H
#define DOMICILE_REPLICATION_META_AUTOPILOT_H

#include "replication/meta/meta.h"

/* After any change that took effect: pins what an operator chose, and forgets dead nodes that left the map. */
void meta_autopilot_observe(struct cluster_map *map, const struct change *change);
/* A suffix for the fix of a change that `operation` blocks. Empty unless the autopilot may start more of its kind. */
const char *meta_autopilot_hint(const struct cluster_map *map, uint64_t operation);

/* A policy that needs a dead node cannot get new shards, but its shards can keep the replicas that they have there.
 * These say whether that is enough for one shard, or for all shards of an existing policy. False if no node is dead. */
bool meta_shard_fits_beside_dead(const struct cluster_map *map, const struct policy *policy,
	const struct map_shard *shard, struct placement *placement);
bool meta_policy_fits_beside_dead(const struct cluster_map *map, const struct policy *policy);

/* meta_drain.c: gives a dead node's vote to a live node. Returns that node, or NULL if there is none. */
const struct map_node *meta_voter_replace(struct cluster_map *map, struct map_node *dead, bool dry_run);

#endif
