/* How long clients wait, in virtual time, while their keys switch shards across distant regions. */
#include <stdio.h>

#include "tests/sim/checkers.h"
#include "tests/sim/found.h"
#include "tests/sim/load.h"
#include "tests/sim/ranges.h"
#include "tests/sim/story.h"

enum { REGIONS = 4, PAUSE_MS_MAX = 2000, MOVES = 12 };

static void distant_regions(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->regions = REGIONS;
	knobs->clients_per_region = 3;
	knobs->keys = 6;
	knobs->bindings = knobs->wide = true;
	knobs->follow = knobs->outside = knobs->local_reads = false;
	knobs->jitter_percent = 2;
	knobs->cold = 0;
	knobs->disk_us = 1000;
	knobs->support_us = 1000000;
	knobs->heartbeat_us = 100000;
}

/* The round trips of the wan3 topology, with a fourth region like its second. */
static void set_round_trips(struct world *world)
{
	static const uint64_t rtt_ms[REGIONS][REGIONS] = { { 1, 68, 215, 68 }, { 68, 1, 175, 68 }, { 215, 175, 1, 175 },
		{ 68, 68, 175, 1 } };

	for (unsigned from = 0; from < REGIONS; from++)
		for (unsigned to = 0; to < REGIONS; to++)
			world->delay_ns[from][to] = rtt_ms[from][to] * 500000;
	story_wait_ms(world, 10000);
}

static void rebind(struct world *world, unsigned move)
{
	static struct change change;
	struct change_binding binding = { .prefix_size = 2, .prefix = "w/" };

	snprintf(binding.policy, sizeof(binding.policy), "%s", move % 2 == 0 ? "other" : "world");
	change = (struct change){ .kind = CHANGE_BINDING_SET, .bindings = &binding, .binding_count = 1 };
	found_change_async(world, &change);
	world->stats.rebinds++;
	world->stats.faults++;
}

static void split_or_merge(struct world *world, unsigned move)
{
	(void)move;
	ranges_change(world);
}

static void play(struct world *world, void (*start)(struct world *world, unsigned move))
{
	uint64_t longest_ns = 0;
	size_t count;

	set_round_trips(world);
	const uint64_t begin_ns = world->now_ns;
	for (unsigned move = 0; move < MOVES && world->failure[0] == '\0'; move++) {
		start(world, move);
		story_wait_ms(world, 6000);
		if (!checkers_settled(world))
			world_fail(world, "move %u takes more than 6 s", move);
	}
	const struct load_record *history = load_history(world, &count);
	for (size_t i = 0; i < count; i++) {
		const struct load_record *record = &history[i];
		const uint64_t took_ns = record->returned_ns - record->invoked_ns;

		if (!record->done || record->invoked_ns < begin_ns || record->operation == OPERATION_SCAN)
			continue;
		longest_ns = took_ns > longest_ns ? took_ns : longest_ns;
		if (record->status == STATUS_UNKNOWN_OUTCOME || record->status == STATUS_TIMED_OUT ||
			record->status == STATUS_BUSY || took_ns > (uint64_t)PAUSE_MS_MAX * 1000000)
			world_fail(world, "operation %u of client %u, begun at %.3f s, ended with \"%s\" after %.3f s",
				record->operation, record->client, (double)record->invoked_ns / 1e9,
				status_name(record->status), (double)took_ns / 1e9);
	}
	world_log(world, "the longest operation took %.3f s", (double)longest_ns / 1e9);
}

static void play_rebinds(struct world *world)
{
	play(world, rebind);
}

static void play_ranges(struct world *world)
{
	play(world, split_or_merge);
}

static const struct scenario scenarios[] = {
	{ "pause-rebind", "no request fails or takes over 2 s for a binding change", distant_regions, play_rebinds },
	{ "pause-ranges", "the same for splits and merges", distant_regions, play_ranges },
};
const struct stories stories_pause = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
