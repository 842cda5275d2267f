/* Scenarios: a policy's `ack` rule, places or leader change under load. */
#include <stdlib.h>

#include "policy/placement/placement.h"
#include "server/node/core.h"
#include "server/node/residency.h"
#include "tests/sim/checkers.h"
#include "tests/sim/found.h"
#include "tests/sim/story.h"

enum { CHANGES = 8, EU_REGIONS = 3, SETTLE_SECONDS = 60, POLL_MS = 5 };

static const char *const eu_regions[EU_REGIONS] = { "eu/ie", "eu/de", "eu/se" };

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

static void add_place(struct selectors *places, const char *text)
{
	if (!selector_parse(text, &places->at[places->count++], NULL))
		abort();
}

static void set_eu_regions(struct selectors *places, unsigned first, unsigned count)
{
	*places = (struct selectors){ 0 };
	for (unsigned i = 0; i < count; i++)
		add_place(places, eu_regions[(first + i) % EU_REGIONS]);
}

/* The inner policy, since only that can be narrowed freely. `witness_in` may be NULL. */
static void inner_policy(struct policy *policy, unsigned first, unsigned regions, const char *witness_in)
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
			settled = settled && follows_policy(world, map, &map->shards[i]);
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
		if (!follows_policy(world, map, shard) && !needs_forbidden_snapshot(world, map, shard))
			return false;
	world_log(world, "the policy is widened for a copy that needs a snapshot");
	inner_policy(&policy, 0, EU_REGIONS, NULL);
	apply(world, &policy);
	return settles(world);
}

static void await_rules(struct world *world)
{
	if (settles(world) || settles_after_widening(world))
		return;
	checkers_describe(world);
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

static const struct map_shard *inner_shard(const struct world *world)
{
	const struct cluster_map *map = world_newest_map(world);
	uint32_t count;

	return map_shards_of(map, map_policy_by_name(map, "eu-only")->id, &count);
}

/* The slot of a running copy that does not lead the shard. */
static unsigned follower_slot(struct world *world, const struct map_shard *shard)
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

static unsigned apply_and_name_leader(struct world *world, struct policy *policy)
{
	story_wait_ms(world, 3000);
	apply(world, policy);
	await_rules(world);
	story_name_leader(world, inner_shard(world)->id, inner_shard(world)->wanted[0].node);
	story_wait_ms(world, 8000);
	return story_slot_of(world, inner_shard(world)->wanted[0].node);
}

static unsigned apply_and_lose_follower(struct world *world, struct policy *policy)
{
	apply_and_name_leader(world, policy);
	const unsigned slot = follower_slot(world, inner_shard(world));

	story_kill(world, slot, false);
	story_wait_ms(world, 8000);
	return slot;
}

static void play_witness_replaced(struct world *world)
{
	static struct policy policy;

	inner_policy(&policy, 0, 2, "us");
	const unsigned lost = apply_and_lose_follower(world, &policy);

	inner_policy(&policy, 0, 2, "ap");
	apply(world, &policy);
	story_wait_ms(world, 20000);
	if (inner_shard(world)->operation != 0)
		world_fail(world, "the witness was not replaced while a copy was down");
	story_start(world, lost);
	await_rules(world);
}

static void play_no_successor(struct world *world)
{
	static struct policy policy;

	inner_policy(&policy, 0, EU_REGIONS, NULL);
	policy.ack = ACK_COPIES;
	policy.ack_count = 1;
	const unsigned lost = apply_and_lose_follower(world, &policy);
	const uint64_t shard = inner_shard(world)->id;

	story_name_leader(world, shard, world->nodes[follower_slot(world, inner_shard(world))].id);
	story_wait_ms(world, 10000);
	if (story_leader_slot_of(world, shard) < 0)
		world_fail(world, "the leader handed over although nobody could be elected");
	story_start(world, lost);
	await_rules(world);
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
	const unsigned heir = follower_slot(world, inner_shard(world));

	set_eu_regions(&policy->lead_in, region_of(world, heir), 1);
	apply(world, policy);
	story_wait_ms(world, 10000);
	if (story_leader_slot_of(world, inner_shard(world)->id) != (int)heir)
		world_fail(world, "the leader is outside lead_in");
}

static void play_named_outside(struct world *world)
{
	static struct policy policy;

	inner_policy(&policy, 0, EU_REGIONS, NULL);
	apply_and_name_leader(world, &policy);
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
	const unsigned named = apply_and_name_leader(world, &policy);

	story_kill(world, named, false);
	story_wait_ms(world, 10000);
	const int leader = story_leader_slot_of(world, inner_shard(world)->id);
	const unsigned heir = follower_slot(world, inner_shard(world));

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
	await_rules(world);
}

static void three_copies_in_two_regions(struct policy *policy, unsigned first, unsigned lead_in)
{
	inner_policy(policy, first, 2, NULL);
	policy->copies = 3;
	policy->spread = SPREAD_NODE;
	set_eu_regions(&policy->lead_in, lead_in, 1);
}

static void play_evicted_lead_in(struct world *world)
{
	enum { NEW_REGION = 2 };
	static struct policy policy;
	unsigned in_first = 0, stopped[2], stopped_count = 0;

	three_copies_in_two_regions(&policy, 0, 0);
	policy.lead_in.count = 0;
	apply_and_name_leader(world, &policy);
	for (unsigned i = 0; i < policy.copies; i++)
		in_first += region_of(world, story_slot_of(world, inner_shard(world)->replicas[i].node)) == 0;
	const unsigned evicted = in_first == 1 ? 0 : 1; /* The other region has a quorum. */

	three_copies_in_two_regions(&policy, 0, evicted);
	apply(world, &policy);
	story_wait_ms(world, 8000);
	three_copies_in_two_regions(&policy, evicted + 1, NEW_REGION);
	apply(world, &policy);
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
	await_rules(world);
}

static void play_evicted_leader(struct world *world)
{
	static struct policy policy;

	inner_policy(&policy, 0, EU_REGIONS, NULL);
	policy.ack = ACK_COPIES;
	policy.ack_count = 1;
	const unsigned lost = apply_and_lose_follower(world, &policy);
	const uint64_t shard = inner_shard(world)->id;
	const int leader = story_leader_slot_of(world, shard);
	const unsigned region = region_of(world, follower_slot(world, inner_shard(world)));

	if (leader < 0) {
		world_fail(world, "the shard has no leader");
		return;
	}
	inner_policy(&policy, region, 1, NULL);
	policy.copies = 2; /* The new copy must catch up first, which leaves time for a handover. */
	policy.spread = SPREAD_NODE;
	apply(world, &policy);
	for (unsigned ms = 0; ms < 20000; ms += POLL_MS) {
		struct node *node = world->nodes[leader].node;
		struct hosted *hosted = node_hosted(node, shard);

		if (hosted != NULL && driver_leads(hosted->driver) && !residency_hold(node, hosted->policy, false) &&
			!residency_pauses_writes(node, hosted))
			world_fail(world, "a leader in a forbidden place takes writes");
		story_wait_ms(world, POLL_MS);
	}
	if (!follows_policy(world, world_newest_map(world), inner_shard(world)))
		world_fail(world, "the shard did not move while a copy was down");
	story_start(world, lost);
	await_rules(world);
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
	apply(world, &policy);
	await_rules(world);
	struct node *node = world->nodes[story_slot_of(world, inner_shard(world)->wanted[0].node)].node;
	struct hosted *hosted = node_hosted(node, inner_shard(world)->id);
	const struct entry entry = { .kind = ENTRY_COMMAND };
	const struct bytes body = bytes_text("forged");
	const struct message append = { .kind = MESSAGE_APPEND,
		.append = { .first = 1, .last = 1, .entries = &entry, .bodies = &body } };

	inner_policy(&policy, 0, 2, "us");
	apply(world, &policy);
	for (unsigned ms = 0; ms < 5000 && joining_witness(node, hosted) == 0; ms += POLL_MS)
		story_wait_ms(world, POLL_MS);
	if (joining_witness(node, hosted) == 0)
		world_fail(world, "the witness was not seen joining");
	else if (residency_receive(node, hosted, joining_witness(node, hosted), &append))
		world_fail(world, "a copy accepts entries from a witness that is joining");
	world->stats.faults++;
	await_rules(world);
}

static void play_old_rule(struct world *world)
{
	static struct policy policy;

	inner_policy(&policy, 0, EU_REGIONS, NULL);
	policy.ack = ACK_ALL_OF;
	policy.ack_areas = policy.store_in;
	const unsigned lost = apply_and_lose_follower(world, &policy);

	inner_policy(&policy, 0, EU_REGIONS, NULL);
	apply(world, &policy);
	story_wait_ms(world, 8000);
	if (follows_policy(world, world_newest_map(world), inner_shard(world)))
		world_fail(world, "the change was committed without a copy that the old rule needs");
	story_start(world, lost);
	await_rules(world);
}

static void two_witness_regions(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->regions = 5;
}

static void two_nodes_per_region(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->nodes_per_region = 2;
}

static const struct scenario scenarios[] = {
	{ "ack-witness-replaced", "witness_in changes while the witness stands in for a copy", two_witness_regions,
		play_witness_replaced },
	{ "ack-witness-joining", "a witness poses as the leader before it is a member", two_witness_regions,
		play_witness_joining },
	{ "ack-evicted-leader", "the leader's place is forbidden while an election would need a node that is down",
		two_nodes_per_region, play_evicted_leader },
	{ "evicted-lead-in", "the leader's region is replaced, in lead_in too, by one that goes down",
		two_nodes_per_region, play_evicted_lead_in },
	{ "named-leader-outside", "lead_in drops the region of a named leader", story_calm, play_named_outside },
	{ "named-leader-down", "the leader is drained while the named one is down", story_calm, play_named_down },
	{ "ack-old-rule", "all_of is dropped while one of its copies is down", story_calm, play_old_rule },
	{ "ack-no-successor", "another leader is named while an election would need a node that is down", story_calm,
		play_no_successor },
	{ "ack-unreachable", "a stricter ack needs a node that is down; it is reverted, and applied again", story_calm,
		play_ack_unreachable },
	{ "ack-rules", "every form of ack changes into every other, with the copies and their places, amid faults",
		two_witness_regions, play_ack_rules },
};
const struct stories stories_ack = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
