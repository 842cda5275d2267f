/* Scenarios: a policy's `ack` rule or witness changes under load. */
#include "server/node/core.h"
#include "server/node/residency.h"
#include "tests/sim/found.h"
#include "tests/sim/policy_changes.h"

enum { CHANGES = 8, POLL_MS = 5 };

static uint64_t apply_ack(struct world *world, uint8_t ack_copies)
{
	static struct policy policy;
	uint32_t count;

	found_policy_world(&policy, false, 3, 1, world->knobs.local_reads);
	policy.ack_count = ack_copies;
	policy.survive = SURVIVE_NONE;
	story_apply_policy(world, &policy);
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

static unsigned draw(struct world *world, unsigned bound)
{
	return (unsigned)prng_below(&world->faults, bound);
}

static void draw_policy(struct world *world, struct policy *policy)
{
	static const char *const witnesses[] = { NULL, "us", "ap" };
	static const uint8_t acks[] = { ACK_MAJORITY, ACK_COPIES, ACK_REGIONS, ACK_ALL_OF, ACK_ALL_OF };
	const unsigned first = draw(world, EU_REGIONS), copies = 1 + draw(world, EU_REGIONS);
	const unsigned count = 1 + draw(world, copies);

	inner_policy(policy, first, copies, copies == 2 ? witnesses[draw(world, 3)] : NULL);
	if (draw(world, 3) == 0)
		set_eu_regions(&policy->store_in, 0, EU_REGIONS);
	if (policy->witness_in.count > 0)
		return;
	policy->reads = draw(world, 2) == 0 ? READS_LOCAL : READS_LEADER;
	policy->ack = acks[draw(world, sizeof(acks))];
	if (policy->ack == ACK_ALL_OF)
		set_eu_regions(&policy->ack_areas, first, count);
	else if (policy->ack != ACK_MAJORITY)
		policy->ack_count = (uint8_t)count;
}

static void play_ack_rules(struct world *world)
{
	static struct policy policy;

	story_wait_ms(world, 3000);
	for (unsigned i = 0; i < CHANGES; i++) {
		const unsigned slot = (unsigned)prng_below(&world->faults, world->node_count);

		draw_policy(world, &policy);
		story_apply_policy(world, &policy);
		story_disturb(world, slot, (slot + 1) % world->node_count);
		if (i % 2 == 1) /* The other changes may be superseded. */
			story_await_rules(world);
	}
}

static void play_witness_replaced(struct world *world)
{
	static struct policy policy;

	inner_policy(&policy, 0, 2, "us");
	const unsigned lost = inner_apply_and_lose_follower(world, &policy);

	inner_policy(&policy, 0, 2, "ap");
	story_apply_policy(world, &policy);
	story_wait_ms(world, 20000);
	if (inner_shard(world)->operation != 0)
		world_fail(world, "the witness was not replaced while a copy was down");
	story_start(world, lost);
	story_await_rules(world);
}

/* Returns the node that the map wants as a witness and that the replica's membership still lacks, or 0. */
static uint64_t joining_witness(const struct node *node, const struct hosted *hosted)
{
	const struct map_shard *shard = map_shard_find(node_map_in_force(node), hosted->group);

	for (const struct map_replica *wanted = shard->wanted; wanted < shard->wanted + shard->wanted_count; wanted++)
		if (wanted->role == ROLE_WITNESS &&
			membership_find(group_membership(driver_group(hosted->driver)), wanted->replica) < 0)
			return wanted->node;
	return 0;
}

static void play_witness_joining(struct world *world)
{
	static struct policy policy;

	story_wait_ms(world, 3000);
	inner_policy(&policy, 0, 1, NULL);
	story_apply_policy(world, &policy);
	story_await_rules(world);
	struct node *node = world->nodes[story_slot_of(world, inner_shard(world)->wanted[0].node)].node;
	struct hosted *hosted = node_hosted(node, inner_shard(world)->id);
	const struct entry entry = { .kind = ENTRY_COMMAND };
	const struct bytes body = bytes_text("forged");
	const struct message append = { .kind = MESSAGE_APPEND,
		.append = { .first = 1, .last = 1, .entries = &entry, .bodies = &body } };

	inner_policy(&policy, 0, 2, "us");
	story_apply_policy(world, &policy);
	for (unsigned ms = 0; ms < 5000 && joining_witness(node, hosted) == 0; ms += POLL_MS)
		story_wait_ms(world, POLL_MS);
	if (joining_witness(node, hosted) == 0)
		world_fail(world, "the witness was not seen joining");
	else if (residency_receive(node, hosted, joining_witness(node, hosted), &append))
		world_fail(world, "a copy accepts entries from a witness that is joining");
	world->stats.faults++;
	story_await_rules(world);
}

static void play_old_rule(struct world *world)
{
	static struct policy policy;

	inner_policy(&policy, 0, EU_REGIONS, NULL);
	policy.ack = ACK_ALL_OF;
	policy.ack_areas = policy.store_in;
	const unsigned lost = inner_apply_and_lose_follower(world, &policy);

	inner_policy(&policy, 0, EU_REGIONS, NULL);
	story_apply_policy(world, &policy);
	story_wait_ms(world, 8000);
	if (story_follows_policy(world, world_newest_map(world), inner_shard(world)))
		world_fail(world, "the change was committed without a copy that the old rule needs");
	story_start(world, lost);
	story_await_rules(world);
}

static void two_witness_regions(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->regions = 5;
}

static const struct scenario scenarios[] = {
	{ "ack-witness-replaced", "witness_in changes while the witness stands in for a copy", two_witness_regions,
		play_witness_replaced },
	{ "ack-witness-joining", "a witness poses as the leader before it is a member", two_witness_regions,
		play_witness_joining },
	{ "ack-old-rule", "all_of is dropped while one of its copies is down", story_calm, play_old_rule },
	{ "ack-unreachable", "a stricter ack needs a node that is down; it is reverted, and applied again", story_calm,
		play_ack_unreachable },
	{ "ack-rules", "every form of ack changes into every other, with the copies and their places, amid faults",
		two_witness_regions, play_ack_rules },
};
const struct stories stories_ack = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
