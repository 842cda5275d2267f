/* See central.h. */
#include "policy/placement/central.h"

#include <assert.h>

#include "base/hash.h"

/* Means over the regions that may write. */
struct cost {
	uint64_t write_us, to_leader_us;
};

static bool has(member_set set, unsigned member)
{
	return (set >> member & 1) != 0;
}

/* The members of `set` in the region of `member`. */
static member_set same_region(const struct central_shard *shard, member_set set, unsigned member)
{
	const struct map_node *own = map_node_find(shard->map, shard->membership->at[member].node);
	member_set same = 0;

	for (unsigned i = 0; own != NULL && i < shard->membership->count; i++) {
		const struct map_node *node = map_node_find(shard->map, shard->membership->at[i].node);

		if (has(set, i) && node != NULL && node->region == own->region)
			same |= (member_set)1 << i;
	}
	return same;
}

static bool fully_measured(const struct latency_group *group, member_set reachable)
{
	for (unsigned i = 0; i < group->membership->count; i++)
		for (unsigned j = 0; j < i; j++)
			if (has(reachable, i) && has(reachable, j) && group->rtt_us[i][j] == LATENCY_UNKNOWN)
				return false;
	return true;
}

/* Fills in the costs of the candidates. Returns false if they cannot be compared. */
static bool estimate_costs(const struct central_shard *shard, member_set candidates, struct cost costs[])
{
	const unsigned count = shard->membership->count;
	struct latency_group group;
	unsigned regions = 0;

	paths_group(shard->map, shard->matrix, shard->membership, shard->reachable, shard->policy->reads == READS_LOCAL,
		&group);
	if (!fully_measured(&group, shard->reachable))
		return false;
	for (uint32_t region = 0; region < shard->map->region_count; region++) {
		struct latency_estimate estimates[REPLICAS_MAX];
		bool known = policy_may_write(shard->policy, &shard->map->regions[region].site);

		for (unsigned i = 0; known && i < count; i++) {
			if (!has(candidates, i))
				continue;
			paths_from(shard->map, shard->matrix, &group, region, i, &estimates[i]);
			known = estimates[i].write_us != LATENCY_UNKNOWN;
		}
		for (unsigned i = 0; known && i < count; i++) {
			if (!has(candidates, i))
				continue;
			costs[i].write_us += estimates[i].write_us;
			costs[i].to_leader_us += estimates[i].to_leader_us;
		}
		regions += known;
	}
	if (regions == 0)
		return false;
	for (unsigned i = 0; i < count; i++)
		costs[i] = (struct cost){ costs[i].write_us / regions, costs[i].to_leader_us / regions };
	return true;
}

/* Strong reads go to the leader, so its distance breaks ties. */
static bool cheaper(const struct cost *a, const struct cost *b)
{
	return a->write_us != b->write_us ? a->write_us < b->write_us : a->to_leader_us < b->to_leader_us;
}

static bool clearly_cheaper(const struct cost *a, const struct cost *b)
{
	return a->write_us + CENTRAL_GAIN_US < b->write_us &&
	       a->write_us * 100 < b->write_us * (100 - CENTRAL_GAIN_PERCENT);
}

/* Divides the hash space evenly among `voters` in order of node ID, so that splitting one shard moves no other's
 * leader. Each policy starts at a different voter, for the sake of policies with few shards. */
static unsigned assigned_voter(const struct central_shard *shard, member_set voters)
{
	const struct member *members = shard->membership->at;
	unsigned order[REPLICAS_MAX], count = 0;

	for (unsigned i = 0; i < shard->membership->count; i++) {
		if (!has(voters, i))
			continue;
		unsigned at = count++;
		for (; at > 0 && members[order[at - 1]].node > members[i].node; at--)
			order[at] = order[at - 1];
		order[at] = i;
	}
	assert(count > 0);
	const uint64_t share = ((shard->hash_first >> 32) * count + count - 1) >> 32;
	return order[(share + hash64(bytes_text(shard->policy->name)) % count) % count];
}

unsigned central_leader(const struct central_shard *shard, member_set able, unsigned leader)
{
	const member_set candidates = (able & shard->permitted & shard->reachable) | (member_set)1 << leader;
	const unsigned count = shard->membership->count;
	struct cost costs[REPLICAS_MAX] = { 0 };
	unsigned best = leader, worst = leader;

	assert(leader < count);
	assert(has(shard->permitted, leader));
	if (same_region(shard, candidates, leader) == candidates || !estimate_costs(shard, candidates, costs))
		return leader;
	for (unsigned i = 0; i < count; i++) {
		if (has(candidates, i) && cheaper(&costs[i], &costs[best]))
			best = i;
		if (has(candidates, i) && cheaper(&costs[worst], &costs[i]))
			worst = i;
	}
	if (!clearly_cheaper(&costs[best], &costs[leader]))
		best = leader;
	if (!clearly_cheaper(&costs[best], &costs[worst]))
		return best;
	/* Leaders gather in this region, so its voters share them. */
	const unsigned assigned = assigned_voter(shard, same_region(shard, shard->permitted, best));
	return has(candidates, assigned) ? assigned : best;
}
