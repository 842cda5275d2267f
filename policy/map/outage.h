/* Names the nodes and regions that keep a Raft group from serving, for error messages. The caller supplies what it
 * knows about the nodes. The result only explains a failure and must not decide anything. Pure. */
#ifndef DOMICILE_POLICY_OUTAGE_H
#define DOMICILE_POLICY_OUTAGE_H

#include "base/text.h"
#include "policy/map/map.h"

enum node_fault { NODE_FAULT_NONE, NODE_FAULT_UNREACHABLE, NODE_FAULT_LOCKED };

struct outage {
	uint8_t faults[MAP_NODES_MAX]; /* enum node_fault, by the node's position in the map. */
};

/* Meta if `policy` is 0. Otherwise one shard of that policy, or all of its shards if `shard` is 0. */
struct outage_group {
	uint64_t policy, shard;
};

/* The name that tables and messages use, such as "eu-west-1/a/n1". It points into the map. Decommissioned nodes keep
 * their name while the map remembers them; any other id gives NODE_NAME_UNKNOWN. */
#define NODE_NAME_UNKNOWN "(unknown)"
const char *map_node_name(const struct cluster_map *map, uint64_t node);

/* Whether the shard takes no writes until it has moved, because its policy no longer allows the places of most of its
 * voters. */
bool map_shard_is_evacuating(const struct cluster_map *map, const struct map_shard *shard);

void outage_mark(struct outage *outage, const struct cluster_map *map, uint64_t node, enum node_fault fault);
/* Whether the nodes without a fault are too few for a majority of the group, or of any of the policy's shards. */
bool outage_breaks_quorum(const struct outage *outage, const struct cluster_map *map, struct outage_group group);
/* Appends one of these phrases, or nothing if the map has no voter of the group:
 *   policy us has no quorum: region us-east-1 (us-east-1/a/n3, us-east-1/b/n5) is unreachable
 *   meta is missing voters: node us-east-1/a/n3 in region us-east-1 is unreachable
 *   waiting for policy eu in regions eu-west-1, eu-central-1          (if no voter is known to have a fault)
 * A shard that takes no writes until it has moved also waits for its destination. */
void outage_describe(
	const struct outage *outage, const struct cluster_map *map, struct outage_group group, struct text *text);
/* If a node that is to get a vote in the shard has a fault, appends a phrase like this one and returns true:
 *   policy eu cannot move: region us-east-1 (us-east-1/a/n3, us-east-1/b/n5) is unreachable */
bool outage_describe_move(
	const struct outage *outage, const struct cluster_map *map, const struct map_shard *shard, struct text *text);
/* The same for the first shard of the group that is evacuating. */
bool outage_describe_evacuation(
	const struct outage *outage, const struct cluster_map *map, struct outage_group group, struct text *text);
/* Appends a phrase such as "region us-east-1 (us-east-1/a/n3) is unreachable" for the chosen nodes that have a fault.
 * `chosen` is indexed by the node's position in the map. */
void outage_describe_nodes(const struct outage *outage, const struct cluster_map *map, const bool chosen[MAP_NODES_MAX],
	struct text *text);
/* Appends "waiting for policy eu in region eu-west-1", with the regions of the nodes that are to get a vote. */
void outage_describe_destination(const struct cluster_map *map, const struct map_shard *shard, struct text *text);

#endif
