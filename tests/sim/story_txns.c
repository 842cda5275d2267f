/* tests/sim/story_txns.c: see tests/sim/story.h: several keys at once. */
#include "tests/sim/story.h"

#include "tests/sim/checkers.h"
#include "tests/sim/contenders.h"
#include "tests/sim/faults.h"
#include "tests/sim/ranges.h"

/* A pair of keys or two, so that transactions meet, and reads meet them. */
static void pairs(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->txns = knobs->local_reads = true;
	knobs->keys = 4;
	knobs->clients_per_region = 2;
	knobs->value_size_max = 0;
}

static void pairs_that_end(struct world_knobs *knobs)
{
	pairs(knobs);
	knobs->lives = true;
}

static void pairs_apart(struct world_knobs *knobs)
{
	pairs(knobs);
	knobs->wide = true;
	knobs->support_us = 1500000;
	knobs->heartbeat_us = 150000;
}

static void pairs_bound(struct world_knobs *knobs)
{
	pairs(knobs);
	knobs->bindings = true;
	knobs->local_reads = false;
}

static void pairs_split(struct world_knobs *knobs)
{
	pairs(knobs);
	knobs->keys = 12;
}

static void pairs_crossed(struct world_knobs *knobs)
{
	pairs_that_end(knobs);
	knobs->ranges = knobs->bindings = true;
	knobs->wall_error_ms = 400;
	knobs->keys = 12;
}

static void expect_txns(struct world *world, uint64_t least)
{
	if (world->failure[0] == '\0' && world->stats.txns < least)
		world_fail(world, "%llu transactions happened: the run does not count",
			(unsigned long long)world->stats.txns);
}

/* Leads go round, and now and then a leader is gone. */
static void play_txns(struct world *world)
{
	for (unsigned round = 0; round < 50 && world->failure[0] == '\0'; round++) {
		unsigned slot = round % world->node_count;
		const struct cluster_map *map =
			world->nodes[slot].node == NULL ? NULL : node_map(world->nodes[slot].node);

		if (map != NULL && map->shard_count > 0)
			story_name_leader(world, map->shards[round % map->shard_count].id,
				world->nodes[(round / 3) % world->node_count].id);
		story_disturb(world, slot, (slot + 1) % world->node_count);
	}
	expect_txns(world, 50);
}

/* Regions far apart: between the moment at which one replica has applied a transaction and that at which the next one
 * has, there is time for many reads. */
static void play_held(struct world *world)
{
	for (unsigned round = 0; round < 10 && world->failure[0] == '\0'; round++) {
		story_wait_ms(world, 9000);
		story_kill(world, round % world->node_count, false);
		story_wait_ms(world, 1000);
		story_start(world, round % world->node_count);
	}
	expect_txns(world, 50);
}

/* One key of a pair goes to another policy, and comes back. */
static void play_parted(struct world *world)
{
	for (unsigned round = 0; round < 60 && world->failure[0] == '\0'; round++) {
		faults_rebind(world);
		story_wait_ms(world, 300 + prng_below(&world->faults, 1500));
		if (round % 8 == 7)
			story_disturb(world, round / 8 % world->node_count, 0);
	}
	expect_txns(world, 20);
}

/* They are applied, their clients hear nothing, the shard splits or merges, and they are sent again. */
static void play_retried(struct world *world)
{
	for (unsigned round = 0; round < 30 && world->failure[0] == '\0'; round++) {
		world->mute = true;
		story_wait_ms(world, 200);
		ranges_change(world);
		story_wait_ms(world, 100);
		for (unsigned ms = 0; ms < 3000 && !checkers_settled(world); ms += 50)
			story_wait_ms(world, 50);
		world->mute = false;
		story_wait_ms(world, 2000);
	}
	expect_txns(world, 20);
}

/* Everything that moves keys, by turns, while clients hear nothing now and then and nodes come and go. */
static void play_crossed(struct world *world)
{
	for (unsigned round = 0; round < 60 && world->failure[0] == '\0'; round++) {
		unsigned slot = (unsigned)prng_below(&world->faults, world->node_count);
		unsigned other = (unsigned)prng_below(&world->faults, world->node_count);
		world->mute = round % 4 == 1;
		if (round % 2 == 0)
			ranges_change(world);
		else
			faults_rebind(world);
		story_wait_ms(world, 200);
		world->mute = false;
		if (round % 3 == 0)
			story_disturb(world, slot, other);
		else
			story_wait_ms(world, 700);
	}
	expect_txns(world, 100);
}

/* --- hot keys ------------------------------------------------------------------------------------------------ */

enum { EUROPE = 0, AMERICA = 2, ASIA = 4, SHARE_PERCENT_MIN = 10 };

static void hot_keys(struct world_knobs *knobs)
{
	story_five_regions(knobs);
	knobs->wide = true;
	knobs->support_us = 1500000;
	knobs->heartbeat_us = 150000;
	knobs->clients_per_region = 1;
	knobs->value_size_max = 0;
	knobs->cold = 0;
}

static void share_hot_keys(struct world *world, bool together)
{
	static const unsigned regions[] = { EUROPE, AMERICA, ASIA };

	contenders_begin(world, "shared", together);
	for (unsigned i = 0; i < 9; i++)
		contenders_add(regions[i % 3], CONTENDER_COUNTS, false);
	story_wait_ms(world, 30000);
	const struct contender_tally tally = contenders_end();
	world_log(world, "hot keys: commits %u, %u and %u", tally.commits[EUROPE], tally.commits[AMERICA],
		tally.commits[ASIA]);
	for (unsigned i = 0; i < 3; i++)
		if (tally.commits[regions[i]] * 100 <= tally.total * SHARE_PERCENT_MIN)
			world_fail(world, "%s has made %u of %u commits on hot keys", world_region_names[regions[i]],
				tally.commits[regions[i]], tally.total);
}

static void waste_turns(struct world *world, bool together)
{
	contenders_begin(world, "wasted", together);
	contenders_add(EUROPE, CONTENDER_COUNTS, false);
	contenders_add(ASIA, CONTENDER_NEVER_WINS, false);
	story_wait_ms(world, 20000);
	const struct contender_tally tally = contenders_end();
	world_log(world, "hot keys: %u commits next to unused turns", tally.total);
	/* A turn of 3 s in each shard, 2 s for the locks of a read across shards, and the round trips of one attempt.
	 */
	if (tally.pause_max_ns > (together ? 3 + 2 : 2 * 3 + 2 + 2) * (uint64_t)WORLD_SECOND)
		world_fail(world, "a client that never commits has blocked a key for %.1f s",
			(double)tally.pause_max_ns / 1e9);
}

static void play_turns(struct world *world)
{
	const bool together = prng_below(&world->faults, 2) == 0;

	story_wait_ms(world, 3000);
	share_hot_keys(world, together);
	waste_turns(world, together);
	story_kill(world, 0, false);
	story_start(world, 0);
}

/* Replicas forget when keys were deleted as they restart, and log indexes change their meaning as shards split. */
static void play_absent(struct world *world)
{
	contenders_begin(world, "absent", prng_below(&world->faults, 2) == 0);
	for (unsigned region = 0; region < world->knobs.regions; region++)
		contenders_add(region, CONTENDER_WATCHES, true);
	for (unsigned round = 0; round < 16 && world->failure[0] == '\0'; round++) {
		if (round % 4 == 3)
			ranges_change(world);
		story_disturb(world, round % world->node_count, (round + 1) % world->node_count);
		story_wait_ms(world, 1000);
	}
	const struct contender_tally tally = contenders_end();
	world_log(world, "hot keys: %u absences held, %u did not", tally.absences_held, tally.absences_broken);
	if (tally.absences_held == 0 || tally.absences_broken == 0)
		world_fail(world, "%u absences held and %u did not: the run does not count", tally.absences_held,
			tally.absences_broken);
}

static const struct scenario scenarios[] = {
	{ "txn", "two keys are written at once, while leads go round, nodes crash and values end", pairs_that_end,
		play_txns },
	{ "txn-held", "the same, with strong reads at every copy of regions far apart", pairs_apart, play_held },
	{ "txn-parted", "one key of a pair goes to another policy and back, while both are written", pairs_bound,
		play_parted },
	{ "txn-retried", "transactions are sent again when the shard that applied them has split or merged",
		pairs_split, play_retried },
	{ "txn-crossed", "all of it at once: values end, shards split and merge, keys change their policy, nodes crash",
		pairs_crossed, play_crossed },
	{ "txn-turns", "three regions share two hot keys, and a client takes turns without ever committing", hot_keys,
		play_turns },
	{ "txn-absent", "transactions depend on a key staying absent, while it comes and goes", pairs_split,
		play_absent },
};
const struct stories stories_txns = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
