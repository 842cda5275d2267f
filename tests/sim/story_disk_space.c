/* Scenarios: disks that are small, or that another program fills. */
#include "tests/sim/story.h"

#include <stdio.h>

#include "server/node/health/disk_space.h"
#include "server/node/node_internal.h"
#include "storage/journal/journal_limit.h"
#include "tests/sim/backups.h"
#include "tests/sim/disk_model.h"
#include "tests/sim/drains.h"
#include "tests/sim/engine_model.h"
#include "tests/sim/found.h"
#include "tests/sim/load.h"

enum { MIB = 1 << 20, SMALL_DISK = 24 * MIB, LARGE_DISK = 256 * MIB };
enum { EU_FIRST = 0, EU_SECOND = 1, EU_THIRD = 3 }; /* The nodes that hold every shard of the policy `eu-only`. */

static void plain(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->follow = knobs->outside = knobs->clock_jumps = knobs->clock_steps = false;
	knobs->wide = knobs->watched = knobs->txns = knobs->backups = false;
	knobs->support_us = 1000000;
	knobs->heartbeat_us = 100000;
	knobs->clients_per_region = 3;
}

static void backed_up(struct world_knobs *knobs)
{
	plain(knobs);
	knobs->backups = true;
	knobs->keys = 15;
	knobs->clients_per_region = 1;
	knobs->value_size_max = 0;
}

static void witnessed(struct world_knobs *knobs)
{
	plain(knobs);
	knobs->witness = true;
	knobs->compactions = false;
}

static void fill(struct world *world, unsigned slot)
{
	disk_model_occupy(world->nodes[slot].dir, LARGE_DISK - disk_model_used(world->nodes[slot].dir));
	world->stats.faults++;
}

static void start_all(struct world *world)
{
	for (unsigned i = 0; i < world->node_count; i++) {
		story_start(world, i);
		if (!world_node_up(world, i))
			world_fail(world, "node %u does not start", i);
	}
}

static void resize_all(struct world *world, uint64_t disk_size)
{
	char path[WORLD_DIR_MAX + 16];

	for (unsigned i = 0; i < world->node_count; i++) {
		story_kill(world, i, false);
		snprintf(path, sizeof(path), "%s/RESERVE", world->nodes[i].dir);
		disk_model_delete(path); /* It was sized for an unlimited disk. */
		disk_model_size(world->nodes[i].dir, disk_size);
	}
	start_all(world);
	story_wait_ms(world, 1500);
}

/* Of the EU's keys. A delete of an absent key commits too. */
static unsigned committed_since(const struct world *world, uint64_t since_ns, enum operation operation)
{
	size_t count;
	const struct load_record *history = load_history(world, &count);
	unsigned found = 0;

	for (const struct load_record *record = history; record < history + count; record++)
		found += record->invoked_ns >= since_ns && record->done && record->operation == operation &&
			 record->key >= world->knobs.keys &&
			 (record->status == STATUS_OK || record->status == STATUS_NOT_FOUND);
	return found;
}

/* Clients wait for each refused put until it times out, so deletes are rare. */
static void expect_only_deletes(struct world *world)
{
	story_wait_ms(world, 7000);
	const uint64_t since_ns = world->now_ns;

	story_wait_ms(world, 10000);
	for (unsigned i = 0; i < 300 && committed_since(world, since_ns, OPERATION_DELETE) == 0; i++)
		story_wait_ms(world, 1000);
	if (committed_since(world, since_ns, OPERATION_DELETE) == 0)
		world_fail(world, "no delete commits while disks are full");
	if (committed_since(world, since_ns, OPERATION_PUT) > 0)
		world_fail(world, "a put commits while disks are full");
}

static void expect_writes_after_freeing(struct world *world)
{
	for (unsigned i = 0; i < world->node_count; i++)
		disk_model_occupy(world->nodes[i].dir, 0);
	const uint64_t since_ns = world->now_ns;

	for (unsigned i = 0; i < 10 && committed_since(world, since_ns, OPERATION_PUT) == 0; i++)
		story_wait_ms(world, 1000);
	story_wait_ms(world, 1500);
	if (committed_since(world, since_ns, OPERATION_PUT) == 0)
		world_fail(world, "writes do not resume");
	for (unsigned i = 0; i < world->node_count; i++)
		if (world_node_up(world, i) && node_condition_active(world->nodes[i].node, CONDITION_DISK_FULL))
			world_fail(world, "node %u still reports a full disk", i);
}

/* The second start finds that the other program has also taken the reserve. */
static void play_filled(struct world *world)
{
	resize_all(world, LARGE_DISK);
	for (unsigned round = 0; round < 2 && world->failure[0] == '\0'; round++) {
		for (unsigned i = 0; i < world->node_count; i++) {
			story_kill(world, i, false);
			fill(world, i);
		}
		start_all(world);
		expect_only_deletes(world);
	}
	expect_writes_after_freeing(world);
}

static void play_filled_followers(struct world *world)
{
	resize_all(world, LARGE_DISK);
	fill(world, EU_SECOND);
	fill(world, EU_THIRD);
	expect_only_deletes(world);
	expect_writes_after_freeing(world);
}

static uint64_t flushes_of(const struct world *world, unsigned slot)
{
	return world_node_up(world, slot) ? journal_flushes(world->nodes[slot].node->journal) : UINT64_MAX;
}

/* Each flush takes at least a block of the journal. Neither a follower nor a backup target takes the log meanwhile. */
static void play_small(struct world *world)
{
	resize_all(world, SMALL_DISK);
	const struct backup_result first = backups_complete(world, true);
	const uint64_t goal = flushes_of(world, EU_FIRST) + SMALL_DISK / 3 / 4096;

	world->backups->targets[TARGET_EU].down_until_ns = UINT64_MAX;
	story_kill(world, EU_THIRD, false);
	for (unsigned i = 0; i < 3000 && flushes_of(world, EU_FIRST) < goal && world->failure[0] == '\0'; i++) {
		const struct node *node = world->nodes[EU_FIRST].node;

		if (journal_size(node->journal) > SMALL_DISK / 4 + MIB || disk_space_level(node) != DISK_HAS_SPACE)
			world_fail(
				world, "the journal has %llu bytes", (unsigned long long)journal_size(node->journal));
		story_wait_ms(world, 100);
	}
	if (flushes_of(world, EU_FIRST) < goal)
		world_fail(world, "too little was written: the run does not count");
	world->backups->targets[TARGET_EU].down_until_ns = 0;
	story_start(world, EU_THIRD);
	story_wait_ms(world, 4000);
	(void)backups_complete(world, false);
	const struct backup_state *state = &world_newest_map(world)->backup;
	bool renewed = false;
	for (uint32_t i = 0; i < state->stream_count; i++)
		renewed |= state->streams[i].base != first.id;
	if (!renewed)
		world_fail(world, "log that was not archived is gone, and no full backup followed");
}

static void trim_logs(struct world_node *node)
{
	for (size_t i = 0; node->node != NULL && i < node_hosted_slots(node->node); i++)
		if (node_hosted_at(node->node, i) != NULL)
			(void)!driver_flush(node_hosted_at(node->node, i)->driver, 0, node_time(node->node));
}

static unsigned exhaust_witness_flushes(struct node *node)
{
	unsigned count = 0;

	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		const struct hosted *hosted = node_hosted_at(node, i);

		if (hosted != NULL && driver_is_witness(hosted->driver)) {
			engine_model_exhaust_flush(driver_engine(hosted->driver));
			count++;
		}
	}
	return count;
}

/* A witness with nothing to apply starts no flush of its own that would notice the failed one. */
static void play_filled_witness(struct world *world)
{
	const unsigned slot = 2; /* Outside the EU. */

	story_wait_ms(world, 5000);
	trim_logs(&world->nodes[slot]);
	story_kill(world, slot, false);
	story_wait_ms(world, 10000);
	for (unsigned i = 0; i < world->node_count; i++)
		trim_logs(&world->nodes[i]);
	story_start(world, slot);
	if (exhaust_witness_flushes(world->nodes[slot].node) == 0)
		world_fail(world, "node %u has no witness: the run does not count", slot);
}

static void replaceable(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->nodes_per_region = 2;
	knobs->drains = knobs->disk_full = true;
	knobs->init_interrupted = true;
}

static void offer_joins(struct world *world, unsigned seconds)
{
	for (unsigned i = 0; i < 2 * seconds; i++) {
		found_joins(world);
		story_wait_ms(world, 500);
	}
}

static void decommission(struct world *world, const struct world_node *node)
{
	story_insist(world, CHANGE_NODE_STATE, node->id, NODE_DRAINING);
	story_insist(world, CHANGE_NODE_REMOVE, node->id, 0);
}

/* The cluster admits a node, whose disk then fills. The seed chooses how many of its first files still fit. */
static void play_filled_joiner(struct world *world)
{
	const struct world_node *node = &world->nodes[world->node_count - 1];

	decommission(world, node);
	for (unsigned i = 0; i < 60 && node->former_count == 0; i++) {
		story_wait_ms(world, 1000);
		drains_replace(world);
	}
	disk_model_quota(node->dir, UINT64_C(16) << world->seed * 7 % 20);
	world->stats.faults++;
	offer_joins(world, 10);
	disk_model_quota(node->dir, UINT64_MAX);
	offer_joins(world, 20);
	if (node->former_count == 0)
		world_fail(world, "node %u was not replaced: the run does not count", node->slot);
	else if (node->node == NULL || node->id == 0)
		world_fail(world, "node %u has space again and has not joined", node->slot);
	else if (node->node->meta == NULL && !story_is_outside(world, node->slot))
		world_fail(world, "node %u has space again and no replica of meta", node->slot);
	decommission(world, node);
	story_wait_ms(world, 30000);
	story_check_stopped(world, node->slot);
}

static const struct scenario scenarios[] = {
	{ "small-disks", "the log outgrows the disks while a follower and a backup target are down", backed_up,
		play_small },
	{ "filled-disks", "all nodes start on disks that another program has filled, twice", plain, play_filled },
	{ "filled-witness", "a witness runs out of space as it installs a snapshot", witnessed, play_filled_witness },
	{ "filled-joiner", "`cluster init` is interrupted, and a new node's disk fills as it joins", replaceable,
		play_filled_joiner },
	{ "filled-followers", "another program fills the disks of two copies out of three", plain,
		play_filled_followers },
};
const struct stories stories_disk_space = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
