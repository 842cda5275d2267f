/* Scenarios: a policy's `ack` rule changes under load. */
#include "policy/placement/placement.h"
#include "tests/sim/found.h"
#include "tests/sim/story.h"

enum { CHANGES = 8, SETTLE_SECONDS = 60 };

static void apply(struct world *world, struct policy *policy)
{
	static struct change change;

	change = (struct change){ .kind = CHANGE_APPLY, .policies = policy, .policy_count = 1 };
	if (found_change(world, &change, 30 * (uint64_t)WORLD_SECOND) != STATUS_OK)
		world_fail(world, "the ack rule was not applied: %s", found_detail());
}

static uint64_t apply_ack(struct world *world, uint8_t ack_copies)
{
	static struct policy policy;
	uint32_t count;

	found_policy_world(&policy, false, 3, 1, world->knobs.local_reads);
	policy.ack_count = ack_copies;
	policy.survive = SURVIVE_NONE;
	apply(world, &policy);
	story_wait_ms(world, 8000);
	const struct cluster_map *map = world_newest_map(world);

	return map_shards_of(map, map_policy_by_name(map, "world")->id, &count)->id;
}

static void check_ack(struct world *world, uint64_t shard, uint8_t ack_copies, bool pending)
{
	const int leader = story_leader_slot_of(world, shard);
	const struct membership *membership =
		leader < 0 ? NULL : group_membership(node_group(world->nodes[leader].node, shard));

	if (membership == NULL || membership->joint || membership->rule_new.copies != ack_copies)
		world_fail(world, "the shard does not commit with %u copies", ack_copies);
	else if ((map_shard_find(world_newest_map(world), shard)->operation != 0) != pending)
		world_fail(world, "the change of ack should be %s", pending ? "pending" : "done");
}

static void play_ack_unreachable(struct world *world)
{
	story_wait_ms(world, 3000);
	if (!map_feature(world_newest_map(world), FEATURE_ACK_OPERATION))
		return;
	const uint64_t shard = apply_ack(world, 2);
	const unsigned slot =
		story_slot_of(world, map_shard_find(world_newest_map(world), shard)->wanted[world->seed % 3].node);

	story_kill(world, slot, false);
	story_wait_ms(world, 10000);
	check_ack(world, apply_ack(world, 3), 2, true);
	check_ack(world, apply_ack(world, 2), 2, false);
	check_ack(world, apply_ack(world, 3), 2, true);
	story_start(world, slot);
	story_wait_ms(world, 15000);
	check_ack(world, shard, 3, false);
	check_ack(world, apply_ack(world, 2), 2, false);
}

static void draw_policy(struct world *world, struct policy *policy)
{
	const unsigned copies = 2 + (unsigned)prng_below(&world->faults, 3);
	const unsigned first = (unsigned)prng_below(&world->faults, world->knobs.regions);
	const unsigned count = 1 + (unsigned)prng_below(&world->faults, copies);

	found_policy_world(
		policy, false, copies, (unsigned)prng_below(&world->faults, 3), prng_below(&world->faults, 2));
	policy->survive = SURVIVE_NONE;
	if (policy->ack != ACK_MAJORITY)
		policy->ack_count = (uint8_t)count;
	if (prng_below(&world->faults, 2) == 0)
		return;
	policy->ack = ACK_ALL_OF;
	policy->ack_count = 0;
	policy->ack_areas.count = (uint8_t)count;
	for (unsigned i = 0; i < count; i++)
		if (!selector_parse(world_places[(first + i) % world->knobs.regions], &policy->ack_areas.at[i], NULL))
			world_fail(world, "a region's place is no selector");
}

/* Whether the same sets of members commit in the leader's membership as under the policy. */
static bool follows_policy(const struct world *world, const struct cluster_map *map, const struct map_shard *shard)
{
	const int leader = story_leader_slot_of(world, shard->id);
	struct map_replica members[REPLICAS_MAX];
	struct membership wanted;

	if (leader < 0 || shard->operation != 0)
		return false;
	const struct membership *actual = group_membership(node_group(world->nodes[leader].node, shard->id));

	for (unsigned i = 0; i < actual->count; i++)
		members[i] = (struct map_replica){ .node = actual->at[i].node, .role = ROLE_VOTER };
	if (actual->joint ||
		!placement_membership(map, map_policy_find(map, shard->policy), members, actual->count, &wanted))
		return false;
	for (member_set set = 0; set < (member_set)1 << actual->count; set++)
		if (quorum_commits(actual, set) != quorum_commits(&wanted, set))
			return false;
	return true;
}

static void await_rules(struct world *world)
{
	for (unsigned second = 0; second < SETTLE_SECONDS; second++) {
		story_wait_ms(world, 1000);
		const struct cluster_map *map = world_newest_map(world);
		bool settled = true;

		for (uint32_t i = 0; i < map->shard_count; i++)
			settled = settled && follows_policy(world, map, &map->shards[i]);
		if (settled)
			return;
	}
	world_fail(world, "a shard has not adopted its policy's ack rule");
}

static void play_ack_rules(struct world *world)
{
	static struct policy policy;

	story_wait_ms(world, 3000);
	for (unsigned i = 0; i < CHANGES; i++) {
		const unsigned slot = (unsigned)prng_below(&world->faults, world->node_count);

		draw_policy(world, &policy);
		apply(world, &policy);
		story_disturb(world, slot, (slot + 1) % world->node_count);
		if (i % 2 == 1) /* The other changes may be superseded. */
			await_rules(world);
	}
}

static const struct scenario scenarios[] = {
	{ "ack-unreachable", "a stricter ack needs a node that is down; it is reverted, and applied again", story_calm,
		play_ack_unreachable },
	{ "ack-rules", "every form of ack changes into every other, with the number of copies, amid faults", story_calm,
		play_ack_rules },
};
const struct stories stories_ack = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
