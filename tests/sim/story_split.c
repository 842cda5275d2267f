/* Scenarios for the in-place split (docs/internals/placement.md). story_ranges.c mixes splits with other operations. */
#include "tests/sim/story.h"

#include <string.h>

#include "policy/map/change.h"
#include "policy/quorum.h"
#include "server/node/erasure/erasure.h"
#include "server/node/node_internal.h"
#include "server/replica/placement/split_point.h"
#include "tests/sim/engine_model.h"
#include "tests/sim/erased.h"
#include "tests/sim/faults.h"
#include "tests/sim/found.h"

enum { BLOCKED_MAX_MS = 1100, END_MAX_MS = 40000 };

struct split {
	uint64_t operation, parent, child;
};

static bool failed(const struct world *world)
{
	return world->failure[0] != '\0';
}

static struct hosted *replica_at(const struct world *world, unsigned slot, uint64_t shard)
{
	return world->nodes[slot].node == NULL ? NULL : node_hosted(world->nodes[slot].node, shard);
}

static const struct map_operation *operation_of(const struct world *world, const struct split *split)
{
	const struct cluster_map *map = world_newest_map(world);

	return map == NULL ? NULL : map_operation_find(map, split->operation);
}

static bool has_ended(const struct world *world, const struct split *split)
{
	const struct map_operation *operation = operation_of(world, split);

	return operation != NULL && operation->state != OPERATION_RUNNING;
}

/* Requests the split of a random shard, and returns as soon as a node's map has the operation. */
static bool begin_split(struct world *world, struct split *split)
{
	const struct cluster_map *map = world_newest_map(world);
	const struct map_shard *shard = &map->shards[prng_below(&world->ranges, map->shard_count)];
	const struct change change = { .kind = CHANGE_SHARD_SPLIT, .range.shard = shard->id };
	const uint64_t first_id = map->id_next;

	found_change_async(world, &change);
	world->stats.ranges++;
	world->stats.faults++;
	for (unsigned ms = 0; ms < 3000 && !failed(world); ms++) {
		story_wait_ms(world, 1);
		map = world_newest_map(world);
		const struct map_operation *last =
			map->operation_count == 0 ? NULL : &map->operations[map->operation_count - 1];
		if (last != NULL && last->id >= first_id && last->kind == OPERATION_SPLIT) {
			*split = (struct split){ last->id, last->shard_from, last->shard_to };
			return true;
		}
	}
	return false;
}

static unsigned count_fenced(const struct world *world, const struct split *split)
{
	unsigned count = 0;

	for (unsigned i = 0; i < world->node_count; i++) {
		const struct hosted *parent = replica_at(world, i, split->parent);
		count += parent != NULL && driver_fence_of(parent->driver, split->operation);
	}
	return count;
}

/* Returns true if the split succeeded. One that failed must leave no fence. */
static bool await_end(struct world *world, const struct split *split)
{
	for (unsigned ms = 0; ms < END_MAX_MS && !failed(world); ms += 50) {
		const bool done = has_ended(world, split) && operation_of(world, split)->state == OPERATION_DONE;
		if (done || (has_ended(world, split) && count_fenced(world, split) == 0))
			return done;
		story_wait_ms(world, 50);
	}
	if (!failed(world))
		world_fail(world, "the split of shard %llx neither ends nor lifts its fence",
			(unsigned long long)split->parent);
	return false;
}

static unsigned count_switched(const struct world *world, const struct split *split)
{
	unsigned count = 0;

	for (unsigned i = 0; i < world->node_count; i++) {
		const struct map_shard *child = map_shard_find(node_map(world->nodes[i].node), split->child);
		count += child != NULL && !map_shard_empty(child);
	}
	return count;
}

/* --- without faults ------------------------------------------------------------------------------- */

static void wide_and_calm(struct world_knobs *knobs)
{
	story_five_regions(knobs);
	knobs->wide = knobs->watched = true;
	knobs->outside = false;
	knobs->support_us = 1000000;
	knobs->heartbeat_us = 100000;
	knobs->jitter_percent = 5;
}

static void wide_with_witness(struct world_knobs *knobs)
{
	wide_and_calm(knobs);
	knobs->witness = true;
}

/* The keys are blocked from the first fence until every node has the new ranges. */
static void play_in_place(struct world *world)
{
	story_wait_ms(world, 3000);
	for (unsigned round = 0; round < 12 && !failed(world); round++) {
		struct split split;
		unsigned blocked_ms = 0;

		if (!begin_split(world, &split)) {
			world_fail(world, "a split was refused");
			return;
		}
		while (!failed(world) && count_switched(world, &split) < world->node_count &&
			!has_ended(world, &split)) {
			story_wait_ms(world, 5);
			blocked_ms += count_fenced(world, &split) > 0 ? 5 : 0;
		}
		world_log(world, "the split blocked keys for %u ms", blocked_ms);
		if (!await_end(world, &split) || blocked_ms > BLOCKED_MAX_MS)
			world_fail(
				world, "an undisturbed split failed or blocked keys for too long (%u ms)", blocked_ms);
		story_wait_ms(world, 2000);
		for (unsigned i = 0; i < world->node_count; i++) {
			const struct hosted *child = replica_at(world, i, split.child);
			if (child != NULL && driver_installed(child->driver))
				world_fail(world, "node %u got the new shard's data over the network", i);
		}
	}
}

/* --- scans by the map from before a split ---------------------------------------------------------- */

enum { SCAN_CONNECTION = 0x5ca9, SCAN_WAIT_MS = 10000 };

static struct {
	struct node_io io; /* The node's own, which catch_scan_reply() stands in for. */
	enum status status;
} scan;

static void catch_scan_reply(void *arg, uint64_t connection, const struct message *message)
{
	if (connection == SCAN_CONNECTION)
		scan.status = (enum status)message->reply.status;
	else
		scan.io.reply(arg, connection, message);
}

static void expect_scan(struct world *world, uint64_t shard, uint64_t map_epoch, enum status expected)
{
	const int slot = story_leader_slot_of(world, shard);
	const struct message message = { .kind = MESSAGE_REQUEST,
		.ask = { .operation = OPERATION_SCAN,
			.level = READ_STRONG,
			.map_epoch = map_epoch,
			.policy = map_shard_find(world_newest_map(world), shard)->policy,
			.shard = shard,
			.limit = 100 } };

	if (slot < 0) {
		world_fail(world, "an undisturbed shard has no leader");
		return;
	}
	struct world_node *at = &world->nodes[slot];
	scan.io = at->node->io;
	scan.status = STATUS_TIMED_OUT;
	at->node->io.reply = catch_scan_reply;
	node_requested(at->node, SCAN_CONNECTION, &at->who, &message, node_now(at));
	node_kick(at);
	for (unsigned ms = 0; scan.status == STATUS_TIMED_OUT && ms < SCAN_WAIT_MS; ms++)
		story_wait_ms(world, 1);
	at->node->io.reply = scan.io.reply;
	if (scan.status != expected)
		world_fail(world, "a scan got %s, not %s", status_name(scan.status), status_name(expected));
}

/* A client with the old map would not ask the new shard, and so miss its rows. */
static void play_stale_scan(struct world *world)
{
	struct split split;

	story_wait_ms(world, 3000);
	const uint64_t old_epoch = world_newest_map(world)->epoch;
	if (!begin_split(world, &split) || !await_end(world, &split)) {
		world_fail(world, "an undisturbed split failed");
		return;
	}
	story_wait_ms(world, 3000);
	expect_scan(world, split.parent, world_newest_map(world)->epoch, STATUS_OK);
	expect_scan(world, split.parent, old_epoch, STATUS_STALE_MAP);
}

/* --- crashes -------------------------------------------------------------------------------------- */

static void slow_jobs(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->keys = 16;
	knobs->lives = knobs->watched = true;
	knobs->job_wait_us = 300000;
}

enum { POINT_SEEDED = SPLIT_READY + 1, POINT_ELECTED, POINT_SWITCHED, POINTS };

/* Points below POINT_SEEDED are the stages of the parent's checkpoint. */
static bool has_reached(const struct world *world, unsigned slot, const struct split *split, unsigned point)
{
	const struct hosted *parent = replica_at(world, slot, split->parent);
	const struct hosted *child = replica_at(world, slot, split->child);

	if (parent == NULL || child == NULL)
		return false;
	if (point == POINT_SWITCHED)
		return !map_shard_empty(map_shard_find(node_map(world->nodes[slot].node), split->child));
	if (point == POINT_ELECTED)
		return driver_leads(child->driver);
	return driver_applied(child->driver) > 0 || driver_split_stage(parent->driver, split->operation) >= point;
}

/* Returns the first node to reach the point, or node_count if the split ends before any does. */
static unsigned run_to(struct world *world, const struct split *split, unsigned point)
{
	const uint64_t end_ns = world->now_ns + 10 * (uint64_t)WORLD_SECOND;

	do {
		for (unsigned i = 0; i < world->node_count; i++)
			if (!has_ended(world, split) && has_reached(world, i, split, point))
				return i;
	} while (!has_ended(world, split) && world->now_ns < end_ns && world_step(world));
	return world->node_count;
}

static void play_crashes(struct world *world)
{
	unsigned done = 0;

	story_wait_ms(world, 2000);
	for (unsigned round = 0; round < 3 * POINTS && !failed(world); round++) {
		const bool everyone = round >= 2 * POINTS, other = !everyone && round >= POINTS;
		struct split split;

		if (!begin_split(world, &split))
			continue;
		unsigned victim = run_to(world, &split, round % POINTS);
		if (other)
			victim = (victim + 1 + (unsigned)prng_below(&world->faults, world->node_count - 1)) %
				 world->node_count;
		for (unsigned i = 0; i < world->node_count; i++)
			if (everyone || i == victim)
				story_kill(world, i, prng_chance(&world->faults, 500000));
		story_wait_ms(world, prng_below(&world->faults, 1500));
		for (unsigned i = 0; i < world->node_count; i++)
			story_start(world, i);
		done += await_end(world, &split);
		story_wait_ms(world, 1500);
	}
	if (!failed(world) && done < POINTS)
		world_fail(world, "only %u splits survived a crash", done);
}

/* --- replicas without a checkpoint ---------------------------------------------------------------- */

static void check_quorum_has_state(struct world *world, const struct split *split)
{
	unsigned holders = 0, members = 0;

	for (unsigned i = 0; i < world->node_count; i++) {
		const struct hosted *child = replica_at(world, i, split->child);
		members += child != NULL;
		holders += child != NULL && engine_flushed(driver_engine(child->driver)) > 0;
	}
	if (holders <= members / 2)
		world_fail(world, "the ranges switched while %u of %u replicas had the data", holders, members);
}

/* If only the parent's leader can link its files, snapshots complete the split. If nobody can, it is aborted. */
static void play_unlinked(struct world *world)
{
	unsigned done = 0;

	story_wait_ms(world, 3000);
	for (unsigned round = 0; round < 12 && !failed(world); round++) {
		const bool nobody = round % 4 == 3;
		struct split split;

		if (!begin_split(world, &split))
			continue;
		const int leader = story_leader_slot_of(world, split.parent);
		for (unsigned i = 0; i < world->node_count; i++)
			engine_model_links_fail(world->nodes[i].dir, nobody || (int)i != leader);
		if (run_to(world, &split, POINT_SWITCHED) < world->node_count)
			check_quorum_has_state(world, &split);
		done += await_end(world, &split);
		story_wait_ms(world, 1000);
	}
	if (!failed(world) && done < 6)
		world_fail(world, "only %u splits were completed by snapshots", done);
}

static void losing_state(struct world_knobs *knobs)
{
	knobs->ranges = knobs->disk_accidents = knobs->crashes = true;
	knobs->bit_flips = knobs->damages = false;
}

/* --- erasure -------------------------------------------------------------------------------------- */

static void erasing(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->keys = 16;
	knobs->value_size_max = 3000; /* Frequent flushes leave overwritten rows in the files. */
	knobs->erase_within_s = 16;
	knobs->erased_in_time = true;
}

/* A replica has no rows that were obsolete at the mark once they are due, or once it claims to be clean. */
static void check_erased(struct world *world, unsigned slot, uint64_t marked_ns, bool due)
{
	const struct node *node = world->nodes[slot].node;

	for (size_t i = 0; i < node->table_size; i++) {
		const struct hosted *hosted = node->table[i];
		if (hosted == NULL || hosted == node->meta || !(due || hosted->clean->since_ns > (int64_t)marked_ns))
			continue;
		if (engine_model_stale(world->nodes[slot].dir, driver_replica_id(hosted->driver), false) > 0)
			world_fail(world, "shard %llx on node %u still has rows that were deleted before a split",
				(unsigned long long)hosted->group, slot);
	}
}

/* Rows that were deleted before a split leave both shards by their original deadline. */
static void play_erased(struct world *world)
{
	const uint64_t within_ns = world->knobs.erase_within_s * (uint64_t)WORLD_SECOND;

	erased_begin(within_ns);
	for (unsigned round = 0; round < 3 && !failed(world); round++) {
		uint64_t marked_ns[WORLD_NODES_MAX] = { 0 };
		struct split split;

		story_wait_ms(world, 3000 + prng_below(&world->faults, 4000));
		erased_mark(world);
		for (unsigned i = 0; i < world->node_count; i++)
			marked_ns[i] = node_now(&world->nodes[i]).now_ns;
		const uint64_t due_ns = world->now_ns + within_ns + WORLD_SECOND / 2;
		story_wait_ms(world, 3000);
		/* This node creates no replica for a while, so its parents hold their checkpoints during a cleaning. */
		struct node *slow = world->nodes[round % world->node_count].node;
		slow->replica_batch.retry_ns = slow->time.now_ns + 9 * (uint64_t)WORLD_SECOND;
		for (unsigned step = 0; world->now_ns < due_ns && !failed(world); step++) {
			if (step < 8)
				(void)begin_split(world, &split);
			story_wait_ms(world, 100);
			for (unsigned i = 0; i < world->node_count; i++)
				check_erased(world, i, marked_ns[i], world->now_ns >= due_ns);
		}
	}
}

static void one_node_a_region(struct world_knobs *knobs)
{
	story_five_regions(knobs);
	knobs->nodes_per_region = 1;
	knobs->wide = false;
	knobs->job_wait_us = 300000;
}

/* A node misses a split, and catches up just as the policy moves to the EU. The audit at the end checks its ledger. */
static void play_late_and_moved(struct world *world)
{
	for (unsigned round = 0; round < 8 && !failed(world); round++) {
		unsigned slot = 0;
		struct split split;

		while (strncmp(world_region_names[world->nodes[slot].region], "us-", 3) != 0)
			slot++;
		story_apply_world(world, false, 5);
		story_wait_ms(world, 8000);
		story_kill(world, slot, false);
		story_wait_ms(world, 3000);
		const bool done = begin_split(world, &split) && await_end(world, &split);
		story_start(world, slot);
		for (unsigned ms = 0; done && ms < 2000 && replica_at(world, slot, split.child) == NULL; ms++)
			story_wait_ms(world, 1);
		story_apply_world(world, true, 3);
		story_wait_ms(world, 8000);
	}
}

static const struct scenario scenarios[] = {
	{ "split-in-place", "a split over a WAN sends no data and blocks keys for about a second at most",
		wide_and_calm, play_in_place },
	{ "split-in-place-witness", "the same for shards with a witness", wide_with_witness, play_in_place },
	{ "split-stale-scan", "a shard refuses a scan by the map from before its split", story_calm, play_stale_scan },
	{ "split-crashes", "one node or all of them crash at each step of a split", slow_jobs, play_crashes },
	{ "split-unlinked", "replicas cannot make a checkpoint for a split", story_calm, play_unlinked },
	{ "split-accidents", "shards split while files are lost and disks rolled back", losing_state, faults_start },
	{ "split-late-and-moved", "a replica reaches a split point after its policy has left the node",
		one_node_a_region, play_late_and_moved },
	{ "split-erased", "a new shard meets the erasure deadline of the files that it shares", erasing, play_erased },
};
const struct stories stories_split = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
