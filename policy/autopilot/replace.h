/* Whether one replica of a shard may move to another node. The controller asks this before it decides, and meta asks
 * again before it applies a decision, so neither can leave the shard's policy. */
#ifndef DOMICILE_POLICY_CONTROLLER_REPLACE_H
#define DOMICILE_POLICY_CONTROLLER_REPLACE_H

#include "policy/placement/placement.h"
#include "policy/placement/search.h"

enum { NODE_NONE = UINT16_MAX };

/* Nodes are named by their position in map->nodes. What a policy says of a node is cached until the policy changes. */
struct replacer {
	const struct cluster_map *map;
	const struct policy *policy;
	const struct map_shard *shard;
	uint16_t zones[MAP_NODES_MAX];	/* Equal for nodes of one zone. */
	uint64_t hosts[MAP_NODES_MAX];	/* See host_id(). */
	bool usable[MAP_NODES_MAX];	/* Takes replicas and is not dead. */
	bool asked[MAP_NODES_MAX];	/* The next two, and search.at, are valid for this policy. */
	bool stores[MAP_NODES_MAX];	/* May hold a copy. */
	bool witnesses[MAP_NODES_MAX];	/* May be a witness. */
	uint16_t nodes[COPIES_MAX + 1]; /* Of shard->wanted: the copies, then the witness. */
	struct placement_search search;
	/* The last answer for each zone. Most nodes of a zone are alike, and checking quorums is the costly part. */
	struct {
		const struct map_replica *replica;
		uint16_t to;
		uint8_t verdict;
	} answers[MAP_NODES_MAX];
};

enum replace_verdict {
	REPLACE_FORBIDDEN = 0,
	REPLACE_WORSE,	 /* Within the policy, but on fewer hosts, zones or regions, or with a worse lead_in rank. */
	REPLACE_AS_GOOD, /* Within the policy, and no worse in any of these. */
};

uint16_t node_position(const struct cluster_map *map, uint64_t node); /* NODE_NONE: not in the map. */

void replacer_init(struct replacer *replacer, const struct cluster_map *map);
void replacer_select(struct replacer *replacer, const struct map_shard *shard);
/* May wanted[replica] of the selected shard move to the node `to`? */
enum replace_verdict replacer_check(struct replacer *replacer, unsigned replica, uint16_t to);
/* How many of the selected shard's wanted replicas, other than wanted[replica], are on the host of `node`. */
unsigned replacer_host_copies(const struct replacer *replacer, unsigned replica, uint16_t node);

/* The shard's wanted nodes, with `to` in the place of `from`. With from == 0, as they are. */
struct placement shard_placement_with(const struct map_shard *shard, uint64_t from, uint64_t to);
/* The shard could take the placement of `other` without a node changing between copy and witness. */
bool shard_may_colocate(const struct map_shard *shard, const struct map_shard *other);
bool shard_on_dead_node(const struct cluster_map *map, const struct map_shard *shard); /* By its wanted replicas. */
bool shard_is_repairing(const struct cluster_map *map, const struct map_shard *shard); /* A dead member is leaving. */
bool shard_has_member(const struct map_shard *shard, uint64_t node); /* A voter or a witness, as last reported. */
/* `wanted`, one of the shard's wanted replicas, is a copy that has yet to become a voter. */
bool shard_copy_arrives(const struct map_shard *shard, const struct map_replica *wanted);

/* How many operations the autopilot may start before one would evict an operation that failed in the last 10 s. A
 * waiting domctl takes a missing operation for a success, so it must get to see a failure. UINT32_MAX: no limit. */
uint32_t autopilot_operation_room(const struct cluster_map *map, uint64_t wall_us);

#endif
