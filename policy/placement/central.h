/* Chooses a shard's leader among the voters that its policy ranks equally, from the round trips between regions alone.
 * The best region has the lowest mean write latency over the regions that may write. Nodes and `policy plan` both use
 * it. Pure. */
#ifndef DOMICILE_POLICY_CENTRAL_H
#define DOMICILE_POLICY_CENTRAL_H

#include "policy/placement/paths.h"

/* A leader changes region only to save more than both. Jitter in the measurements stays below them. */
enum { CENTRAL_GAIN_PERCENT = 4, CENTRAL_GAIN_US = 2000 };

struct central_shard {
	const struct cluster_map *map;
	const struct rtt_matrix *matrix;
	const struct policy *policy;
	const struct membership *membership;
	uint64_t hash_first;  /* Of the shard's range. It spreads shards over the voters of one region. */
	member_set reachable; /* Members that can acknowledge a write. */
	member_set permitted; /* Voters with the same lead_in rank as the leader, including the leader. */
};

/* Returns the member that should lead: one of `able`, or else `leader`. Both are positions in the membership. The
 * leader stays if no region is clearly worse than another, or if a round trip between reachable members is unknown.
 * The result is stable: asking again with it as the leader returns it. */
unsigned central_leader(const struct central_shard *shard, member_set able, unsigned leader);

#endif
