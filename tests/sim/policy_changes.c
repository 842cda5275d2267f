#include "tests/sim/policy_changes.h"

#include <stdlib.h>

#include "policy/placement/placement.h"
#include "server/node/core.h"
#include "server/node/residency.h"
#include "tests/sim/checkers.h"
#include "tests/sim/found.h"

enum { SETTLE_SECONDS = 60 };

const char *const eu_regions[EU_REGIONS] = { "eu/ie", "eu/de", "eu/se" };

void story_apply_policy(struct world *world, struct policy *policy)
{
	static struct change change;

	change = (struct change){ .kind = CHANGE_APPLY, .policies = policy, .policy_count = 1 };
	if (found_change(world, &change, 30 * (uint64_t)WORLD_SECOND) != STATUS_OK)
		world_fail(world, "the policy was not applied: %s", found_detail());
}

static void add_place(struct selectors *places, const char *text)
{
	if (!selector_parse(text, &places->at[places->count++], NULL))
		abort();
}

void set_eu_regions(struct selectors *places, unsigned first, unsigned count)
{
	*places = (struct selectors){ 0 };
	for (unsigned i = 0; i < count; i++)
		add_place(places, eu_regions[(first + i) % EU_REGIONS]);
}

void inner_policy(struct policy *policy, unsigned first, unsigned regions, const char *witness_in)
{
	*policy = (struct policy){ .name = "eu-only", .copies = (uint8_t)regions, .spread = SPREAD_REGION };
	set_eu_regions(&policy->store_in, first, regions);
	add_place(&policy->read_from, "eu");
	add_place(&policy->write_from, "eu");
	if (witness_in != NULL)
		add_place(&policy->witness_in, witness_in);
	policy_complete(policy, FIELD_STORE_IN | FIELD_READ_FROM | FIELD_WRITE_FROM | FIELD_COPIES | FIELD_SPREAD |
					FIELD_SURVIVE | FIELD_WITNESS_IN);
}

bool story_follows_policy(const struct world *world, const struct cluster_map *map, const struct map_shard *shard)
{
	const int leader = story_leader_slot_of(world, shard->id);
	struct map_replica members[REPLICAS_MAX];
	struct membership wanted;

	if (leader < 0 || shard->operation != 0)
		return false;
	const struct membership *actual = group_membership(node_group(world->nodes[leader].node, shard->id));

	for (unsigned i = 0; i < actual->count; i++)
		members[i] = (struct map_replica){ .node = actual->at[i].node, .role = actual->at[i].role_new };
	if (actual->joint ||
		!placement_membership(map, map_policy_find(map, shard->policy), members, actual->count, &wanted))
		return false;
	for (member_set set = 0; set < (member_set)1 << actual->count; set++)
		if (quorum_commits(actual, set) != quorum_commits(&wanted, set))
			return false;
	return true;
}

static bool settles(struct world *world)
{
	for (unsigned second = 0; second < SETTLE_SECONDS; second++) {
		story_wait_ms(world, 1000);
		const struct cluster_map *map = world_newest_map(world);
		bool settled = true;

		for (uint32_t i = 0; i < map->shard_count; i++)
			settled = settled && story_follows_policy(world, map, &map->shards[i]);
		if (settled)
			return true;
	}
	return false;
}

/* Whether the shard's commit rule needs a copy that is in a forbidden place and can only catch up from a snapshot. */
static bool needs_forbidden_snapshot(
	const struct world *world, const struct cluster_map *map, const struct map_shard *shard)
{
	const int leader = story_leader_slot_of(world, shard->id);
	member_set usable = 0;

	if (leader < 0)
		return false;
	const struct group *group = node_group(world->nodes[leader].node, shard->id);
	const struct membership *members = group_membership(group);

	for (unsigned i = 0; i < members->count; i++) {
		struct group_progress progress;

		if (!group_progress(group, members->at[i].replica, &progress) || !progress.snapshotting ||
			member_is_witness(&members->at[i]) ||
			residency_allows_peer(map, shard->policy, members->at[i].node))
			usable |= (member_set)1 << i;
	}
	return quorum_commits(members, membership_voters(members)) && !quorum_commits(members, usable);
}

/* Residency forbids that snapshot, so the operator allows the place again, as doctor advises. */
static bool settles_after_widening(struct world *world)
{
	static struct policy policy;
	const struct cluster_map *map = world_newest_map(world);

	for (const struct map_shard *shard = map->shards; shard < map->shards + map->shard_count; shard++)
		if (!story_follows_policy(world, map, shard) && !needs_forbidden_snapshot(world, map, shard))
			return false;
	world_log(world, "the policy is widened for a copy that needs a snapshot");
	inner_policy(&policy, 0, EU_REGIONS, NULL);
	story_apply_policy(world, &policy);
	return settles(world);
}

void story_await_rules(struct world *world)
{
	if (settles(world) || settles_after_widening(world))
		return;
	checkers_describe(world);
	world_fail(world, "a shard has not adopted its policy's ack rule");
}

const struct map_shard *inner_shard(const struct world *world)
{
	const struct cluster_map *map = world_newest_map(world);
	uint32_t count;

	return map_shards_of(map, map_policy_by_name(map, "eu-only")->id, &count);
}

unsigned story_follower_slot(struct world *world, const struct map_shard *shard)
{
	for (unsigned i = 0; i < shard->replica_count; i++) {
		const unsigned slot = story_slot_of(world, shard->replicas[i].node);

		if (shard->replicas[i].role == ROLE_VOTER && world->nodes[slot].node != NULL &&
			(int)slot != story_leader_slot_of(world, shard->id))
			return slot;
	}
	world_fail(world, "the shard has no follower");
	return 0;
}

unsigned inner_apply_and_name_leader(struct world *world, struct policy *policy)
{
	story_wait_ms(world, 3000);
	story_apply_policy(world, policy);
	story_await_rules(world);
	story_name_leader(world, inner_shard(world)->id, inner_shard(world)->wanted[0].node);
	story_wait_ms(world, 8000);
	return story_slot_of(world, inner_shard(world)->wanted[0].node);
}

unsigned inner_apply_and_lose_follower(struct world *world, struct policy *policy)
{
	inner_apply_and_name_leader(world, policy);
	const unsigned slot = story_follower_slot(world, inner_shard(world));

	story_kill(world, slot, false);
	story_wait_ms(world, 8000);
	return slot;
}
