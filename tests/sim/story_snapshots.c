/* Scenarios in which a node falls behind the start of its leaders' logs and catches up by snapshot. */
#include "server/node/node_internal.h"
#include "server/replica/snapshot/snapshot.h"
#include "tests/sim/engine_model.h"
#include "tests/sim/story.h"

enum { MS = 1000000 };

static void slow_transfers(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->follow = false;
	knobs->job_wait_us = 300000;
}

static void slow_completions(struct world_knobs *knobs)
{
	story_lossy(knobs);
	knobs->job_late_us = 50000;
}

static void follows_writers(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->follow = knobs->wide = true;
	knobs->local_reads = false;
	knobs->jitter_percent = 2;
	knobs->keys = 16;
}

static bool sends_snapshot_to(const struct driver *driver, uint64_t node)
{
	const struct membership *membership = group_membership(driver_group(driver));
	struct snapshot_progress progress;

	for (unsigned i = 0; i < membership->count; i++) {
		if (membership->at[i].node == node)
			return driver_snapshot_progress(driver, membership->at[i].replica, &progress);
	}
	return false;
}

/* Trims as far as allowed: every log, or only those whose leader is sending `receiver` a snapshot. Returns how many
 * bytes were retained. */
static uint64_t trim_logs(struct world *world, const struct world_node *receiver)
{
	uint64_t retained = 0;

	for (unsigned i = 0; i < world->node_count; i++) {
		struct world_node *node = &world->nodes[i];

		for (size_t t = 0; node->node != NULL && t < node->node->table_size; t++) {
			const struct hosted *hosted = node->node->table[t];

			if (hosted == NULL || (receiver != NULL && !sends_snapshot_to(hosted->driver, receiver->id)))
				continue;
			world->stats.compactions += driver_flush(hosted->driver, 0, node_now(node)) == STATUS_OK;
			retained += driver_log_retained(hosted->driver);
		}
		if (node->node != NULL)
			node_kick(node);
	}
	return retained;
}

static void fall_behind(struct world *world, unsigned slot)
{
	story_kill(world, slot, false);
	story_wait_ms(world, 4000);
	for (unsigned i = 0; i < 5; i++) { /* A replica that is flushing refuses. */
		(void)trim_logs(world, NULL);
		story_wait_ms(world, 100);
	}
	story_start(world, slot);
}

static unsigned busiest_slot(const struct world *world)
{
	unsigned best = 0;

	for (unsigned i = 1; i < world->node_count; i++) {
		if (world->nodes[i].node->hosted_count >= world->nodes[best].node->hosted_count)
			best = i;
	}
	return best;
}

static void play_once(struct world *world)
{
	const unsigned slot = busiest_slot(world);
	uint64_t retained = 0;

	engine_model_chunk_size(1);
	story_wait_ms(world, 10000);
	fall_behind(world, slot);
	for (unsigned ms = 0; ms < 40000 && world->failure[0] == '\0'; ms += 50) {
		retained += trim_logs(world, &world->nodes[slot]);
		story_wait_ms(world, 50);
	}
	if (world->failure[0] != '\0')
		return;
	const struct node *node = world->nodes[slot].node;
	const struct snapshot_counts *in = &node->snapshots.in;

	if (in->finished > node->hosted_count || snapshots_in_flight(in) > 0)
		world_fail(world, "node %u installed %llu snapshots for %zu replicas and is receiving %llu", slot,
			(unsigned long long)in->finished, node->hosted_count,
			(unsigned long long)snapshots_in_flight(in));
	else if (in->finished == 0 || retained == 0)
		world_fail(world, "nothing was written during a snapshot: the run does not count");
}

/* Writes move from region to region, which would draw the leaders after them, while a node with a very slow disk is
 * receiving snapshots. */
static void play_leader_stays(struct world *world)
{
	const unsigned slot = busiest_slot(world);

	engine_model_chunk_size(1);
	story_wait_ms(world, 10000);
	fall_behind(world, slot);
	world->nodes[slot].sync_delay_us = 4000000;
	story_wait_ms(world, 20000);
	const struct snapshot_counts *in = &world->nodes[slot].node->snapshots.in;
	const uint64_t failed = in->failed, in_flight = snapshots_in_flight(in);

	for (unsigned i = 1; i <= 2; i++) {
		world->writers = 1U << (world->nodes[slot].region + i) % world->knobs.regions;
		story_wait_ms(world, 40000);
	}
	if (world->failure[0] == '\0' && (in->failed > failed || in_flight == 0))
		world_fail(world, "%llu of %llu snapshots were abandoned", (unsigned long long)(in->failed - failed),
			(unsigned long long)in_flight);
	world->writers = 0;
	world->nodes[slot].sync_delay_us = 0;
}

/* Runs until one of the node's replicas is at `step`, and returns the slot of its leader, or -1 on a timeout. */
static int run_to_step(struct world *world, unsigned slot, enum install_step step)
{
	const struct world_node *node = &world->nodes[slot];
	const uint64_t end_ns = world->now_ns + 15000 * (uint64_t)MS;

	while (world->now_ns < end_ns && world_step(world)) {
		for (size_t t = 0; t < node->node->table_size; t++) {
			const struct hosted *hosted = node->node->table[t];

			if (hosted != NULL &&
				engine_model_install_step(node->dir, driver_replica_id(hosted->driver)) == step &&
				story_leader_slot_of(world, hosted->group) >= 0)
				return story_leader_slot_of(world, hosted->group);
		}
	}
	return -1;
}

/* The seed decides who crashes at which step. The usual checks find lost writes and unequal replicas. */
static void play_crashes(struct world *world)
{
	const unsigned slot = busiest_slot(world);

	engine_model_chunk_size(200);
	for (unsigned step = INSTALL_BEGUN; step <= INSTALL_DISCARDED && world->failure[0] == '\0'; step++) {
		const uint64_t draw = world->seed + step;

		story_wait_ms(world, 4000);
		fall_behind(world, slot);
		const int sender = run_to_step(world, slot, (enum install_step)step);

		if (sender < 0) {
			world_fail(world, "no install reached step %u: the run does not count", step);
			return;
		}
		const unsigned victim = draw % 3 == 0 ? (unsigned)sender : slot;

		story_kill(world, victim, draw % 3 != 1);
		story_wait_ms(world, 500);
		story_start(world, victim);
	}
}

static const struct scenario scenarios[] = {
	{ "snapshot-once", "a slow snapshot is sent once, although writes continue and the log is trimmed",
		slow_transfers, play_once },
	{ "snapshot-leader", "leadership does not follow the writers while a snapshot is in flight", follows_writers,
		play_leader_stays },
	{ "snapshot-crashes", "the sender or the receiver crashes at each step of an install", slow_completions,
		play_crashes },
};
const struct stories stories_snapshots = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
