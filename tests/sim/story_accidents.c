/* Scenarios: a disk that lost acknowledged writes, and a leader with a bad disk or clock. */
#include "tests/sim/story.h"

#include <string.h>

#include "base/time_units.h"
#include "replication/group/hlc.h"
#include "server/node/meta_change.h"
#include "server/node/node_internal.h"
#include "server/replica/recovery/polling.h"
#include "tests/sim/accidents.h"
#include "tests/sim/disk_model.h"
#include "tests/sim/ledgers.h"
#include "tests/sim/policy_changes.h"
#include "tests/sim/subject_rig.h"

/* The three nodes in the EU, which hold every shard of the policy `eu-only`. */
enum { KEEPER = 0, LAGGARD = 1, VICTIM = 3 };

static void plain(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->follow = knobs->outside = knobs->clock_jumps = false;
	knobs->support_us = 1000000;
	knobs->heartbeat_us = 100000;
}

static void expect_condition(struct world *world, unsigned slot, enum node_condition condition, bool active)
{
	const struct node *node = world->nodes[slot].node;
	if (node == NULL || node_condition_active(node, condition) != active)
		world_fail(world, "node %u: condition %d should be %s", slot, condition, active ? "raised" : "clear");
}

static void write_without_laggard(struct world *world)
{
	story_wait_ms(world, 4000);
	story_kill(world, LAGGARD, false);
	story_wait_ms(world, 10000);
	story_kill(world, KEEPER, false);
}

/* The two nodes that lack the last writes are a majority. If they elect a leader, the checkers fail the run. */
static void return_without_keeper(struct world *world)
{
	story_start(world, LAGGARD);
	story_start(world, VICTIM);
	story_wait_ms(world, 8000);
	story_kill(world, VICTIM, true); /* A restart must not end the recovery. */
	story_start(world, VICTIM);
	story_wait_ms(world, 8000);
	story_start(world, KEEPER);
	story_wait_ms(world, 15000);
	expect_condition(world, VICTIM, CONDITION_RECOVERING, false);
}

static void play_lost_journal(struct world *world)
{
	write_without_laggard(world);
	accidents_lose_files(world, VICTIM, LOST_JOURNAL);
	story_cut_regions(world, 1U << world->nodes[VICTIM].region);
	story_start(world, VICTIM);
	story_wait_ms(world, 1000);
	expect_condition(world, VICTIM, CONDITION_RECOVERING, true); /* By local evidence alone. */
	story_whole_again(world);
	return_without_keeper(world);
}

static void play_lost_engines(struct world *world)
{
	write_without_laggard(world);
	accidents_lose_files(world, VICTIM, LOST_ENGINES);
	return_without_keeper(world);
}

/* Raft messages arrive for a while before the first health message does. */
static void play_rollback(struct world *world)
{
	story_wait_ms(world, 2000);
	accidents_take_image(world, VICTIM);
	write_without_laggard(world);
	accidents_restore_image(world, VICTIM);
	story_kill(world, 2, false); /* Only the laggard can know, and only from its disk. */
	world->health_lost_until_ns = world->now_ns + 4 * (uint64_t)WORLD_SECOND;
	story_start(world, LAGGARD);
	story_start(world, VICTIM);
	story_wait_ms(world, 8000);
	expect_condition(world, VICTIM, CONDITION_RECOVERING, true);
	story_start(world, 2);
	return_without_keeper(world);
}

/* 0 if there is none. */
static uint64_t group_with_lost_quorum(const struct world *world, unsigned slot)
{
	const struct node *node = world->nodes[slot].node;
	for (size_t i = 0; node != NULL && i < node->table_size; i++)
		if (node->table[i] != NULL && driver_quorum_lost(node->table[i]->driver))
			return node->table[i]->group;
	return 0;
}

/* Both holders of the last writes have an accident, and the victim is polled before anyone can tell it of its own. The
 * keeper still has its log, so that the checkers can follow the run to its end, but it cannot know that. */
static void play_two_accidents(struct world *world)
{
	story_wait_ms(world, 2000);
	accidents_take_image(world, VICTIM);
	write_without_laggard(world);
	accidents_restore_image(world, VICTIM);
	story_start(world, KEEPER);
	accidents_lose_files(world, KEEPER, LOST_PROGRESS);
	for (unsigned slot = 0; slot < world->node_count; slot++)
		world->cut[slot][VICTIM] = world->cut[VICTIM][slot] = slot != KEEPER;
	story_start(world, LAGGARD);
	story_start(world, KEEPER);
	story_start(world, VICTIM);
	story_wait_ms(world, 8000);
	story_whole_again(world);
	story_wait_ms(world, 10000);
	const uint64_t waiting = group_with_lost_quorum(world, KEEPER);
	if (waiting == 0)
		world_fail(world, "a write quorum lost state, and its groups did not wait for the operator");
	world->nodes[KEEPER].accept_data_loss = true;
	story_kill(world, KEEPER, false);
	story_start(world, KEEPER);
	story_wait_ms(world, 15000);
	if (!ledgers_show_recovery(world, &world->nodes[KEEPER], waiting))
		world_fail(
			world, "the ledger does not show that group %llu gave up writes", (unsigned long long)waiting);
}

static unsigned groups_led(const struct world *world, unsigned slot)
{
	const struct node *node = world->nodes[slot].node;
	unsigned count = 0;
	for (size_t i = 0; node != NULL && i < node->table_size; i++)
		count += node->table[i] != NULL && driver_leads(node->table[i]->driver);
	return count;
}

/* The operator names the victim as leader. Its impairment must override that. */
static void make_victim_lead(struct world *world)
{
	const struct cluster_map *map = world_newest_map(world);
	for (uint32_t i = 0; i < map->shard_count; i++)
		story_name_leader(world, map->shards[i].id, world->nodes[VICTIM].id);
	story_wait_ms(world, 8000);
	if (groups_led(world, VICTIM) == 0)
		world_fail(world, "node %u leads nothing to begin with", VICTIM);
}

static void expect_transfer(struct world *world, enum node_condition condition)
{
	story_wait_ms(world, 10000);
	for (unsigned i = 0; i < 100; i++) {
		if (groups_led(world, VICTIM) > 0)
			world_fail(world, "the impaired node leads %u groups", groups_led(world, VICTIM));
		story_wait_ms(world, 100);
	}
	for (unsigned slot = 0; slot < world->node_count; slot++)
		expect_condition(world, slot, condition, slot == VICTIM);
}

static void expect_return(struct world *world, enum node_condition condition, uint64_t within_ms)
{
	story_wait_ms(world, within_ms);
	expect_condition(world, VICTIM, condition, false);
	if (groups_led(world, VICTIM) == 0)
		world_fail(world, "the repaired node does not lead again");
}

static void play_slow_disk(struct world *world)
{
	make_victim_lead(world);
	world->nodes[VICTIM].sync_delay_us = 300000;
	expect_transfer(world, CONDITION_DISK_SLOW);
	world->nodes[VICTIM].sync_delay_us = 0;
	expect_return(world, CONDITION_DISK_SLOW, 20000);
}

static unsigned groups_with_leader(const struct world *world)
{
	unsigned count = 0;
	for (unsigned slot = 0; slot < world->node_count; slot++)
		count += groups_led(world, slot);
	return count;
}

/* A vote takes one sync at the candidate and another at the voter, which together outlast the election timeout. */
static void elect_with_slow_syncs(struct world *world, uint32_t sync_ms)
{
	const unsigned limit_ms = 50 * sync_ms;

	make_victim_lead(world);
	const unsigned groups = groups_with_leader(world);
	for (unsigned slot = 0; slot < world->node_count; slot++)
		world->nodes[slot].sync_delay_us = sync_ms * 1000;
	story_kill(world, VICTIM, false);
	for (unsigned waited_ms = 0; waited_ms < limit_ms && groups_with_leader(world) < groups; waited_ms += 100)
		story_wait_ms(world, 100);
	if (groups_with_leader(world) < groups)
		world_fail(world, "only %u of %u groups have elected a leader", groups_with_leader(world), groups);
	for (unsigned slot = 0; slot < world->node_count; slot++)
		world->nodes[slot].sync_delay_us = 0;
	story_start(world, VICTIM);
}

static void play_slow_election(struct world *world)
{
	elect_with_slow_syncs(world, 600);
}

/* Writes can still succeed with these syncs, so elections must too. */
static void play_slowest_election(struct world *world)
{
	elect_with_slow_syncs(world, 1500);
}

static void play_full_disk(struct world *world)
{
	const struct world_node *victim = &world->nodes[VICTIM];
	make_victim_lead(world);
	for (unsigned i = 0; i < 300 && !node_condition_active(victim->node, CONDITION_DISK_FULL); i++) {
		disk_model_quota(victim->dir, 0);
		story_wait_ms(world, 100);
	}
	expect_transfer(world, CONDITION_DISK_FULL);
	disk_model_quota(victim->dir, UINT64_MAX);
	expect_return(world, CONDITION_DISK_FULL, 20000);
}

static void stepping(struct world_knobs *knobs)
{
	plain(knobs);
	knobs->lives = knobs->clock_steps = true;
	knobs->wall_error_ms = 100;
}

static void play_clock_step(struct world *world)
{
	for (int64_t sign = 1; sign >= -1; sign -= 2) {
		make_victim_lead(world);
		world->nodes[VICTIM].wall_error_us = sign * 8 * 3600 * 1000000;
		expect_transfer(world, CONDITION_CLOCK_SKEW);
		story_kill(world, VICTIM, false); /* Now only its peers can tell it the time. */
		story_start(world, VICTIM);
		expect_transfer(world, CONDITION_CLOCK_SKEW);
		world->nodes[VICTIM].wall_error_us = 0;
		expect_return(world, CONDITION_CLOCK_SKEW, 10000);
	}
}

static struct rig_leader only_copy_of(struct world *world, struct bytes key)
{
	const struct map_shard *shard = map_shard_of(world_newest_map(world), inner_shard(world)->policy, key);
	struct world_node *at = &world->nodes[story_slot_of(world, shard->wanted[0].node)];
	return (struct rig_leader){ at, node_hosted(at->node, shard->id) };
}

static void put_with_ttl(struct world *world, struct bytes key, uint64_t ttl_s)
{
	rig_propose(only_copy_of(world, key),
		(struct command){ .kind = COMMAND_PUT, .key = key, .value = key, .life_us = ttl_s * SECOND_US });
	story_wait_ms(world, 500);
}

static void expect_stored(struct world *world, struct bytes key, bool stored, const char *when)
{
	if ((rig_row(only_copy_of(world, key), key).version != 0) != stored)
		world_fail(world, "a key with a TTL is %s %s", stored ? "missing" : "still stored", when);
}

static void restart_alone(struct world *world, unsigned slot, int64_t ahead_s)
{
	story_kill(world, slot, false);
	world->nodes[slot].wall_error_us = ahead_s * SIGNED_SECOND_US;
	story_cut_regions(world, 1U << world->nodes[slot].region);
	story_start(world, slot);
}

static void play_clock_boot(struct world *world)
{
	enum { AHEAD_S = 70 };
	static struct policy policy;
	const struct bytes key = bytes_text("eu/ttl");

	story_wait_ms(world, 3000);
	inner_policy(&policy, 0, 1, NULL);
	story_apply_policy(world, &policy);
	story_await_rules(world);
	const unsigned slot = only_copy_of(world, key).at->slot;

	put_with_ttl(world, key, 50);
	restart_alone(world, slot, AHEAD_S);
	story_wait_ms(world, 4000);
	story_whole_again(world);
	story_wait_ms(world, 4000);
	expect_stored(world, key, true, "after a start with a late network");
	if (hlc_wall_us(driver_version_max(only_copy_of(world, key).hosted->driver)) > world_wall_us(world) + SECOND_US)
		world_fail(world, "a shard's versions follow one wrong clock");

	restart_alone(world, slot, AHEAD_S);
	story_wait_ms(world, 14000);
	expect_stored(world, key, true, "on a node that is cut off");
	if (!driver_leads(only_copy_of(world, key).hosted->driver))
		world_fail(world, "a node that is cut off does not lead its one-copy shard");
	story_wait_ms(world, 30000);
	expect_stored(world, key, false, "after the TTL has certainly passed");
	story_whole_again(world);
	world->nodes[slot].wall_error_us = 0;
}

static void with_read_leases(struct world_knobs *knobs)
{
	plain(knobs);
	knobs->local_reads = true;
}

static void play_clock_rate(struct world *world)
{
	struct world_node *victim = &world->nodes[VICTIM];
	make_victim_lead(world);
	victim->rate -= 0.1;
	victim->offset_ns += world->now_ns / 10; /* The clock does not jump. */
	expect_transfer(world, CONDITION_CLOCK_SKEW);
	for (size_t i = 0; i < victim->node->table_size; i++)
		if (victim->node->table[i] != NULL &&
			driver_may_read(victim->node->table[i]->driver, node_now(victim).now_ns))
			world_fail(world, "a node with a slow clock holds a read lease");
}

static bool has_address(const struct world *world, unsigned slot, const char *address)
{
	return strcmp(story_in_map(world, slot)->addresses.at[0].address, address) == 0;
}

static void play_address_return(struct world *world)
{
	story_wait_ms(world, 4000);
	const unsigned slot = story_first(world, false, false);
	const struct map_node before = *story_in_map(world, slot);
	struct change change = { .kind = CHANGE_NODE_ADDRESSES, .node = before };

	strcpy(change.node.addresses.at[0].address, "other:1");
	for (unsigned from = 0; from < world->node_count; from++)
		world->cut[from][slot] = from != slot;
	meta_send_change(world->nodes[slot].node, &change);
	story_wait_ms(world, 2000);
	if (!has_address(world, slot, "other:1"))
		world_fail(world, "meta has not taken the new address");
	story_kill(world, slot, false);
	story_start(world, slot);
	story_wait_ms(world, 2000);
	story_whole_again(world);
	story_wait_ms(world, 8000);
	if (!has_address(world, slot, before.addresses.at[0].address))
		world_fail(world, "the map keeps an address that the node has left");
}

static const struct scenario scenarios[] = {
	{ "lost-journal", "one of the two nodes with the last writes loses its journal", plain, play_lost_journal },
	{ "lost-engines", "the same, but it loses the engines of its shards", plain, play_lost_engines },
	{ "rollback", "the same, but it is restored from an older image", plain, play_rollback },
	{ "two-accidents", "both nodes with the last writes lose state, and one learns of it late", plain,
		play_two_accidents },
	{ "address-return", "a node returns to its old address before it has the map with the new one", plain,
		play_address_return },
	{ "slow-leader", "a leader's syncs take 300 ms", plain, play_slow_disk },
	{ "slow-election", "a leader dies while every node's syncs take 600 ms", plain, play_slow_election },
	{ "slowest-election", "the same with syncs of 1.5 s", plain, play_slowest_election },
	{ "full-leader", "a leader's disk fills up", plain, play_full_disk },
	{ "clock-step", "a leader's wall clock is 8 hours ahead, then behind", stepping, play_clock_step },
	{ "clock-boot", "the only copy of a shard starts without peers, with its clock ahead", plain, play_clock_boot },
	{ "clock-rate", "a leader's monotonic clock runs 10% slow", with_read_leases, play_clock_rate },
};
const struct stories stories_accidents = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
