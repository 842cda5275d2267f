/* tests/sim/story_lives.c: scenarios (tests/sim/scenarios.h): values that end by themselves. */
#include "tests/sim/story.h"

#include "server/replica/group_driver.h"
#include "server/node/node_internal.h"
#include "tests/sim/faults.h"
#include "tests/sim/ranges.h"

/* Every copy answers reads alone, and no two clocks agree. */
static void living(struct world_knobs *knobs)
{
	story_lossy(knobs);
	knobs->lives = knobs->local_reads = true;
	knobs->clock_jumps = knobs->old_clock = false;
	knobs->wall_error_ms = 400;
	knobs->keys = 6;
}

static void living_on_the_move(struct world_knobs *knobs)
{
	living(knobs);
	knobs->ranges = knobs->bindings = true;
	knobs->keys = 12;
}

static void clocks_stray(struct world *world)
{
	for (unsigned i = 0; i < world->node_count; i++)
		world->nodes[i].wall_error_us =
			(int64_t)prng_below(&world->faults, 2000 * (uint64_t)world->knobs.wall_error_ms + 1) -
			1000 * (int64_t)world->knobs.wall_error_ms;
}

/* Leads go round, nodes crash, and some do not hear each other, while values end all the time. */
static void play_ends(struct world *world)
{
	for (unsigned round = 0; round < 60 && world->failure[0] == '\0'; round++) {
		unsigned slot = (unsigned)prng_below(&world->faults, world->node_count);
		unsigned other = (unsigned)prng_below(&world->faults, world->node_count);
		const struct cluster_map *map = world_newest_map(world);

		if (round % 8 == 0)
			clocks_stray(world);
		for (uint32_t i = 0; map != NULL && i < map->shard_count; i++)
			story_name_leader(world, map->shards[i].id, world->nodes[(i + round) % world->node_count].id);
		story_disturb(world, slot, other);
	}
}

/* Shards are split and merged, keys go to another policy and come back, and take their ends along. */
static void play_ends_on_the_move(struct world *world)
{
	clocks_stray(world);
	for (unsigned round = 0; round < 50 && world->failure[0] == '\0'; round++) {
		unsigned slot = (unsigned)prng_below(&world->faults, world->node_count);
		unsigned other = (unsigned)prng_below(&world->faults, world->node_count);

		if (round % 2 == 0)
			ranges_change(world);
		else
			faults_rebind(world);
		story_disturb(world, slot, other);
	}
}

static const struct scenario scenarios[] = {
	{ "ends", "values end while leads go round, nodes crash and clocks disagree", living, play_ends },
	{ "ends-moves", "the same while shards split and merge, and keys go to other policies", living_on_the_move,
		play_ends_on_the_move },
};
const struct stories stories_lives = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
