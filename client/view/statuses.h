/* view/statuses.h: what every node says of itself (node.status, made by server/admin.c): who leads, how far each
 * replica is, how far the nodes are apart. Gathered by who asks: domctl for one answer, a node for as long as somebody
 * looks. */
#ifndef DOMICILE_VIEW_STATUSES_H
#define DOMICILE_VIEW_STATUSES_H

#include <jansson.h>

#include "base/buffer.h"
#include "policy/placement/paths.h"

struct replica_status {
	uint64_t shard;
	const json_t *json; /* in the node's */
};
struct node_status {
	uint64_t node;
	json_t *json; /* NULL: no answer */
	char why[192];
	bool wiped;			 /* It responded without a node id; `json` is NULL. */
	bool isolated;			 /* Set by statuses_mark_isolated(). */
	bool unresolved;		 /* Set by statuses_mark_unresolved(). */
	struct replica_status *replicas; /* by shard */
	uint32_t replica_count;
};
struct statuses {
	uint32_t count; /* as the map's nodes, in their order */
	struct node_status at[MAP_NODES_MAX];
};
/* In the place of what the node said before. What is no JSON counts as no answer, and `why` says so. */
void node_status_take(struct node_status *status, struct bytes text);
void node_status_drop(struct node_status *status); /* it has not said anything */
void node_status_mark_wiped(struct node_status *status);
uint64_t node_status_hosted(const struct node_status *status); /* Replicas, including omitted ones. Accepts NULL. */
void statuses_free(struct statuses *statuses);

const struct node_status *statuses_node(const struct statuses *statuses, uint64_t node); /* NULL if unknown. */
/* The replica's entry in its node's status; NULL: the node does not answer, does not host it or has omitted it. */
const json_t *statuses_replica(const struct statuses *statuses, uint64_t node, uint64_t shard);
/* The node's status is truncated and lacks the shard, so it is unknown whether the node hosts it. */
bool statuses_omit(const struct statuses *statuses, uint64_t node, uint64_t shard);
/* The node that leads the shard, by the highest term; 0: none says so. Its followers speak for an unresolved node. */
uint64_t statuses_leader(const struct statuses *statuses, uint64_t shard);
/* No node says that it leads the shard, and no omitted or unresolved replica could do so unnoticed. */
bool statuses_lack_leader(const struct statuses *statuses, const struct map_shard *shard);
/* The node leads the shard, or no leader is known and the node is a voter that has not reported its role. */
bool statuses_may_lead(const struct statuses *statuses, const struct map_shard *shard, uint64_t node);
/* How many of the policy's shards that have keys have no leader. Sets *total to the number of those that have keys. */
uint32_t statuses_leaderless(
	const struct statuses *statuses, const struct cluster_map *map, uint64_t policy, uint32_t *total);
/* Decodes a hexadecimal member of a node's status. The caller releases it. NULL if there is no such member. */
struct buffer *statuses_encoded(const struct statuses *statuses, uint64_t node, const char *name);
/* Round trips between regions: the least that nodes of one measured to nodes of the other. */
void statuses_rtt(const struct statuses *statuses, const struct cluster_map *map, struct rtt_matrix *matrix);

/* Whether regions hear each other now. A round trip says how far they were apart when it was last measured, this
 * whether the line between them holds. */
struct hearing {
	bool told[MAP_REGIONS_MAX];		      /* some node of the region answers */
	bool heard[MAP_REGIONS_MAX][MAP_REGIONS_MAX]; /* [a][b]: a node of a that answers hears one of b */
};
void statuses_hearing(const struct statuses *statuses, const struct cluster_map *map, struct hearing *hearing);

#endif
