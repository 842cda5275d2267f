/* Scenarios: when a leader hands over, and to whom, after its policy changes or its node is drained. */
#include "server/node/core.h"
#include "server/node/residency.h"
#include "tests/sim/found.h"
#include "tests/sim/policy_changes.h"

enum { NEW_REGION = 2, POLL_MS = 5 };

static void play_no_successor(struct world *world)
{
	static struct policy policy;

	inner_policy(&policy, 0, EU_REGIONS, NULL);
	policy.ack = ACK_COPIES;
	policy.ack_count = 1;
	const unsigned lost = inner_apply_and_lose_follower(world, &policy);
	const uint64_t shard = inner_shard(world)->id;

	story_name_leader(world, shard, world->nodes[story_follower_slot(world, inner_shard(world))].id);
	story_wait_ms(world, 10000);
	if (story_leader_slot_of(world, shard) < 0)
		world_fail(world, "the leader handed over although nobody could be elected");
	story_start(world, lost);
	story_await_rules(world);
}

/* The index in eu_regions. */
static unsigned region_of(const struct world *world, unsigned slot)
{
	unsigned region = 0;

	while (region + 1 < EU_REGIONS && !place_within(&world->nodes[slot].who.place, eu_regions[region]))
		region++;
	return region;
}

static void check_lead_in_moves_leader(struct world *world, struct policy *policy)
{
	const unsigned heir = story_follower_slot(world, inner_shard(world));

	set_eu_regions(&policy->lead_in, region_of(world, heir), 1);
	story_apply_policy(world, policy);
	story_wait_ms(world, 10000);
	if (story_leader_slot_of(world, inner_shard(world)->id) != (int)heir)
		world_fail(world, "the leader is outside lead_in");
}

static void play_named_outside(struct world *world)
{
	static struct policy policy;

	inner_policy(&policy, 0, EU_REGIONS, NULL);
	inner_apply_and_name_leader(world, &policy);
	check_lead_in_moves_leader(world, &policy);
}

static void set_node_state(struct world *world, int slot, uint8_t state)
{
	static struct change change;

	change = (struct change){ .kind = CHANGE_NODE_STATE };
	change.drain.node = world->nodes[slot].id;
	change.drain.state = state;
	if (found_change(world, &change, 30 * (uint64_t)WORLD_SECOND) != STATUS_OK)
		world_fail(world, "the node's state was not changed: %s", found_detail());
}

static void play_named_down(struct world *world)
{
	static struct policy policy;

	inner_policy(&policy, 0, EU_REGIONS, NULL);
	const unsigned named = inner_apply_and_name_leader(world, &policy);

	story_kill(world, named, false);
	story_wait_ms(world, 10000);
	const int leader = story_leader_slot_of(world, inner_shard(world)->id);
	const unsigned heir = story_follower_slot(world, inner_shard(world));

	if (leader < 0) {
		world_fail(world, "the shard has no leader");
		return;
	}
	set_node_state(world, leader, NODE_LEADLESS);
	story_wait_ms(world, 10000);
	if (story_leader_slot_of(world, inner_shard(world)->id) != (int)heir)
		world_fail(world, "the drained leader has not handed over");
	set_node_state(world, leader, NODE_ACTIVE);
	story_start(world, named);
	story_await_rules(world);
}

/* Waits for the move. A client's write would not test the leader's check: only a follower with an older map forwards
 * one to a forbidden place. */
static void watch_evicted_leader(struct world *world, unsigned slot)
{
	for (unsigned ms = 0; ms < 20000; ms += POLL_MS) {
		struct node *node = world->nodes[slot].node;
		struct hosted *hosted = node_hosted(node, inner_shard(world)->id);

		if (hosted != NULL && driver_leads(hosted->driver) && !residency_hold(node, hosted->policy, false) &&
			!residency_pauses_writes(node, hosted))
			world_fail(world, "a leader in a forbidden place takes writes");
		story_wait_ms(world, POLL_MS);
	}
}

static void three_copies_in_two_regions(struct policy *policy, unsigned first, unsigned lead_in)
{
	inner_policy(policy, first, 2, NULL);
	policy->copies = 3;
	policy->spread = SPREAD_NODE;
	set_eu_regions(&policy->lead_in, lead_in, 1);
}

/* Returns the region, 0 or 1, in which the leader then is the only copy. The other has a quorum. */
static unsigned lead_from_minority(struct world *world, struct policy *policy)
{
	unsigned in_first = 0;

	three_copies_in_two_regions(policy, 0, 0);
	policy->lead_in.count = 0;
	inner_apply_and_name_leader(world, policy);
	for (unsigned i = 0; i < policy->copies; i++)
		in_first += region_of(world, story_slot_of(world, inner_shard(world)->replicas[i].node)) == 0;
	const unsigned region = in_first == 1 ? 0 : 1;

	three_copies_in_two_regions(policy, 0, region);
	story_apply_policy(world, policy);
	story_wait_ms(world, 8000);
	return region;
}

static void play_evicted_needed(struct world *world)
{
	static struct policy policy;
	const unsigned evicted = lead_from_minority(world, &policy);
	const unsigned lost = story_follower_slot(world, inner_shard(world));

	story_kill(world, lost, false);
	story_wait_ms(world, 8000);
	const int leader = story_leader_slot_of(world, inner_shard(world)->id);

	if (leader < 0) {
		world_fail(world, "the shard has no leader");
		return;
	}
	three_copies_in_two_regions(&policy, evicted + 1, NEW_REGION);
	if (world->seed % 2 == 0)
		policy.lead_in.count = 0;
	story_apply_policy(world, &policy);
	watch_evicted_leader(world, (unsigned)leader);
	if (!story_follows_policy(world, world_newest_map(world), inner_shard(world)))
		world_fail(world, "the shard did not move while a permitted copy was down");
	story_start(world, lost);
	story_await_rules(world);
}

static void play_evicted_lead_in(struct world *world)
{
	static struct policy policy;
	const unsigned evicted = lead_from_minority(world, &policy);
	unsigned stopped[2], stopped_count = 0;

	three_copies_in_two_regions(&policy, evicted + 1, NEW_REGION);
	story_apply_policy(world, &policy);
	for (unsigned slot = 0; stopped_count < 2; slot++) {
		if (place_within(&world->nodes[slot].who.place, eu_regions[NEW_REGION])) {
			story_kill(world, slot, false);
			stopped[stopped_count++] = slot;
		}
	}
	story_wait_ms(world, 10000);
	const int leader = story_leader_slot_of(world, inner_shard(world)->id);

	if (leader < 0 || region_of(world, (unsigned)leader) == evicted)
		world_fail(world, "no permitted voter leads while the region of lead_in is down");
	for (unsigned i = 0; i < stopped_count; i++)
		story_start(world, stopped[i]);
	story_await_rules(world);
}

static void play_evicted_leader(struct world *world)
{
	static struct policy policy;

	inner_policy(&policy, 0, EU_REGIONS, NULL);
	policy.ack = ACK_COPIES;
	policy.ack_count = 1;
	const unsigned lost = inner_apply_and_lose_follower(world, &policy);
	const uint64_t shard = inner_shard(world)->id;
	const int leader = story_leader_slot_of(world, shard);
	const unsigned region = region_of(world, story_follower_slot(world, inner_shard(world)));

	if (leader < 0) {
		world_fail(world, "the shard has no leader");
		return;
	}
	inner_policy(&policy, region, 1, NULL);
	policy.copies = 2; /* The new copy must catch up first, which leaves time for a handover. */
	policy.spread = SPREAD_NODE;
	story_apply_policy(world, &policy);
	watch_evicted_leader(world, (unsigned)leader);
	if (!story_follows_policy(world, world_newest_map(world), inner_shard(world)))
		world_fail(world, "the shard did not move while a copy was down");
	story_start(world, lost);
	story_await_rules(world);
}

static void two_nodes_per_region(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->nodes_per_region = 2;
}

static const struct scenario scenarios[] = {
	{ "ack-evicted-leader", "the leader's place is forbidden while an election would need a node that is down",
		two_nodes_per_region, play_evicted_leader },
	{ "evicted-lead-in", "the leader's region is replaced, in lead_in too, by one that goes down",
		two_nodes_per_region, play_evicted_lead_in },
	{ "evicted-needed", "the leader's region is replaced while the other copies cannot commit without it",
		two_nodes_per_region, play_evicted_needed },
	{ "named-leader-outside", "lead_in drops the region of a named leader", story_calm, play_named_outside },
	{ "named-leader-down", "the leader is drained while the named one is down", story_calm, play_named_down },
	{ "ack-no-successor", "another leader is named while an election would need a node that is down", story_calm,
		play_no_successor },
};
const struct stories stories_succession = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
