/* Scenarios: failed syncs and damaged blocks of the journal. */
#include "tests/sim/story.h"

#include "server/node/health/disk_loss.h"
#include "server/node/node_internal.h"
#include "tests/sim/accidents.h"
#include "tests/sim/disk_model.h"
#include "tests/sim/journal_hole.h"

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

/* The first entry of the replica's last term, if its engine has not flushed that; else 0. */
static uint64_t unflushed_term_change(const struct driver *driver)
{
	const struct log_position last = group_last_position(driver_group(driver));

	for (uint64_t index = last.index; index > engine_flushed(driver_engine(driver)); index--)
		if (group_term_of(driver_group(driver), index - 1) != last.term)
			return index;
	return 0;
}

/* The engine may have flushed the entry just before the power cut. */
static bool is_trimmed(const struct node *node, uint64_t group, uint64_t index)
{
	struct journal_state state;

	return journal_read_state(node->journal, group, &state) == STATUS_OK && state.base_index >= index;
}

/* An earlier hole has left a lost entry without a term, and the node's recovery from that hole is over. */
static void play_old_hole(struct world *world)
{
	uint64_t group = 0, index = 0;

	story_wait_ms(world, 3000);
	for (unsigned i = 0; i < world->node_count; i++) { /* Every group begins a new term. */
		story_kill(world, i, false);
		story_start(world, i);
	}
	story_wait_ms(world, 5000);
	struct node *node = world->nodes[VICTIM].node;

	for (size_t i = 0; i < node_hosted_slots(node) && index == 0; i++) {
		const struct hosted *hosted = node_hosted_at(node, i);

		if (hosted == NULL)
			continue;
		group = hosted->group;
		index = unflushed_term_change(hosted->driver);
	}
	if (index == 0 || journal_hole_forge(node->journal, group, index) != STATUS_OK) {
		world_fail(world, "node %u has no entry to lose", VICTIM);
		return;
	}
	node_flush_wanted(node);
	story_wait_ms(world, 200);
	world->nodes[VICTIM].lost_state = true;
	for (unsigned starts = 0; starts < 2; starts++) { /* The second start interrupts the poll. */
		story_kill(world, VICTIM, true);
		story_start(world, VICTIM);
		node = world->nodes[VICTIM].node;
		if (node == NULL || !(disk_loss_suspects(node, group) || is_trimmed(node, group, index)))
			world_fail(world, "node %u drops entries without a record of the loss", VICTIM);
	}
	expect_repair(world);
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
	{ "old-journal-hole", "a start drops the log behind an entry that was lost earlier", plain, play_old_hole },
	{ "renewed-journal", "a node replaces its segments periodically", checked, play_renewal },
};
const struct stories stories_journal = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
