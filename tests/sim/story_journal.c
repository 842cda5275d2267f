/* Scenarios: failed syncs and damaged blocks of the journal. */
#include "tests/sim/story.h"

#include "server/node/node_internal.h"
#include "tests/sim/accidents.h"
#include "tests/sim/disk_model.h"

enum { VICTIM = 3 };

static void plain(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->follow = knobs->outside = knobs->clock_jumps = false;
	knobs->support_us = 1000000;
	knobs->heartbeat_us = 100000;
}

static void fail_all_syncs_then_cut_power(struct world *world, unsigned failures)
{
	story_wait_ms(world, 3000);
	for (unsigned round = 0; round < failures; round++) {
		const uint64_t before = world->nodes[VICTIM].incarnation;

		for (unsigned i = 0; i < world->node_count; i++)
			accidents_fail_sync(world, i, ".seg");
		story_wait_ms(world, round + 1 < failures ? 400 : 6000); /* The next one hits the start. */
		if (round + 1 == failures && world->nodes[VICTIM].incarnation == before)
			world_fail(world, "node %u did not stop after a failed sync", VICTIM);
	}
	for (unsigned i = 0; i < world->node_count; i++)
		story_kill(world, i, true);
	for (unsigned i = 0; i < world->node_count; i++)
		story_start(world, i);
	story_wait_ms(world, 5000);
}

static void play_failed_sync(struct world *world)
{
	fail_all_syncs_then_cut_power(world, 1);
	fail_all_syncs_then_cut_power(world, 2);
}

static void play_failed_sync_buffered(struct world *world)
{
	for (unsigned i = 0; i < world->node_count; i++)
		disk_model_no_direct_io(world->nodes[i].dir, true);
	play_failed_sync(world);
}

static void expect_repair(struct world *world)
{
	story_wait_ms(world, 12000);
	const struct node *node = world->nodes[VICTIM].node;

	if (node == NULL || !accidents_journal_is_whole(node) || !accidents_recovered(world))
		world_fail(world, "node %u has not repaired its journal", VICTIM);
}

/* The elections leave changes of term, and so candidates for cuts, on both sides of the damage. */
static void play_damaged_journal(struct world *world)
{
	for (enum lost_files what = LOST_OLD_SEGMENT; what <= UNREADABLE_JOURNAL_BLOCK; what++) {
		story_cut_regions(world, 1U << world->nodes[VICTIM].region);
		story_wait_ms(world, 3000);
		story_whole_again(world);
		story_wait_ms(world, 3000);
		accidents_lose_files(world, VICTIM, what);
		for (unsigned i = 0; i < 4; i++)
			accidents_damage_journal(world, VICTIM, ZEROED_JOURNAL_BLOCK);
		story_start(world, VICTIM);
		expect_repair(world);
	}
}

static void expect_clean_restart(struct world *world)
{
	story_kill(world, VICTIM, true);
	story_start(world, VICTIM);
	if (world->nodes[VICTIM].node == NULL || !accidents_journal_is_whole(world->nodes[VICTIM].node))
		world_fail(world, "node %u still has a damaged journal", VICTIM);
}

/* An erasure makes the journal read all that it holds. Afterwards a restart must find no damage. */
static void play_damage_while_running(struct world *world)
{
	struct journal_stats stats;
	uint64_t mark;

	story_wait_ms(world, 5000);
	const uint64_t incarnation = world->nodes[VICTIM].incarnation;

	for (unsigned i = 0; i < 60; i++)
		accidents_damage_journal(world, VICTIM, i % 2 ? ZEROED_JOURNAL_BLOCK : UNREADABLE_JOURNAL_BLOCK);
	if (journal_erase(world->nodes[VICTIM].node->journal, &mark) != STATUS_OK)
		world_fail(world, "out of memory");
	expect_repair(world);
	if (world->nodes[VICTIM].incarnation != incarnation || world->nodes[VICTIM].node == NULL) {
		world_fail(world, "node %u stopped", VICTIM);
		return;
	}
	journal_stats(world->nodes[VICTIM].node->journal, &stats);
	if (stats.damaged == 0)
		world_fail(world, "node %u found no damage", VICTIM);
	expect_clean_restart(world);
}

static void checked(struct world_knobs *knobs)
{
	plain(knobs);
	knobs->check_interval_us = 200000000;
	knobs->erase_within_s = 0;
	knobs->clients_per_region = 1;
}

static void play_renewal(struct world *world)
{
	story_wait_ms(world, 5000);
	const uint64_t before = journal_erased_segment(world->nodes[VICTIM].node->journal);

	story_wait_ms(world, 280000);
	if (journal_erased_segment(world->nodes[VICTIM].node->journal) != before)
		world_fail(world, "node %u replaced its segments early", VICTIM);
	for (unsigned i = 0; i < 20; i++)
		accidents_damage_journal(world, VICTIM, ZEROED_JOURNAL_BLOCK);
	story_wait_ms(world, 30000);
	if (journal_erased_segment(world->nodes[VICTIM].node->journal) == before)
		world_fail(world, "node %u keeps its segments beyond the check's interval", VICTIM);
	expect_clean_restart(world);
}

static const struct scenario scenarios[] = {
	{ "failed-sync", "a sync fails on every node, and later all lose power", plain, play_failed_sync },
	{ "failed-sync-buffered", "the same without direct I/O", plain, play_failed_sync_buffered },
	{ "damaged-journal", "a stopped node loses a segment and blocks of its journal", plain, play_damaged_journal },
	{ "rotting-journal", "a running node loses blocks of its journal", plain, play_damage_while_running },
	{ "renewed-journal", "a node replaces its segments periodically", checked, play_renewal },
};
const struct stories stories_journal = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
