/* Clients come and go until the shards have forgotten most of them (churn.h). */
#include <stdio.h>

#include "policy/map/change.h"
#include "tests/sim/checkers.h"
#include "tests/sim/churn.h"
#include "tests/sim/faults.h"
#include "tests/sim/found.h"
#include "tests/sim/load.h"
#include "tests/sim/ranges.h"
#include "tests/sim/story.h"

enum { FILL_SECONDS_MAX = 120, FAILOVERS = 8, REBINDS = 6, MUTE_MS_MAX = 5000 };

static void failovers(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->session_clients = 4;
	knobs->clients_per_region = 4;
	knobs->keys = 16;
	knobs->wide = knobs->ordered = true;
	knobs->follow = knobs->outside = knobs->splits = knobs->levels = knobs->watched = knobs->txns = false;
	knobs->cold = 0;
	knobs->disk_us = 1000;
	knobs->support_us = 1000000;
	knobs->heartbeat_us = 100000;
}

static void late_copies(struct world_knobs *knobs)
{
	failovers(knobs);
	knobs->session_clients = 1;
	knobs->unruly_clients = true;
}

static void random_faults(struct world_knobs *knobs)
{
	knobs->session_clients = 1;
	knobs->unruly_clients = knobs->ranges = knobs->crashes = knobs->partitions = true;
}

static void rebinds(struct world_knobs *knobs)
{
	failovers(knobs);
	knobs->session_clients = 1024; /* Nothing is evicted. */
	knobs->bindings = true;
	knobs->wide = false;
}

static void fill_tables(struct world *world)
{
	for (unsigned second = 0; second < FILL_SECONDS_MAX && !churn_has_evicted(); second++)
		story_wait_ms(world, 1000);
	if (world->failure[0] == '\0' && !churn_has_evicted())
		world_fail(world, "no shard has evicted a record: the run does not count");
}

/* Kills the leader of a shard that clients write to, and starts it again. */
static void fail_over(struct world *world, unsigned round)
{
	const struct cluster_map *map = world_newest_map(world);
	int slot = -1;

	for (uint32_t i = 0; i < map->shard_count && slot < 0; i++) {
		const struct map_shard *shard = &map->shards[(i + round) % map->shard_count];

		if (story_of_world(map, shard))
			slot = story_leader_slot_of(world, shard->id);
	}
	if (slot < 0)
		return;
	story_kill(world, (unsigned)slot, round % 2 == 1);
	story_wait_ms(world, 4000);
	story_start(world, (unsigned)slot);
	story_wait_ms(world, 3000);
}

static void play_failovers(struct world *world)
{
	size_t count;

	fill_tables(world);
	const uint64_t begin_ns = world->now_ns;
	for (unsigned round = 0; round < FAILOVERS && world->failure[0] == '\0'; round++)
		fail_over(world, round);
	const struct load_record *history = load_history(world, &count);
	for (size_t i = 0; i < count; i++)
		if (history[i].done && history[i].invoked_ns >= begin_ns && history[i].status == STATUS_UNKNOWN_OUTCOME)
			world_fail(world, "the outcome of a write of client %u, begun at %.3f s, is unknown",
				history[i].client, (double)history[i].invoked_ns / 1e9);
}

static void play_late_copies(struct world *world)
{
	fill_tables(world);
	for (unsigned round = 0; round < FAILOVERS && world->failure[0] == '\0'; round++) {
		if (round % 2 == 1)
			ranges_change(world);
		fail_over(world, round);
	}
}

static void await_settled(struct world *world)
{
	story_wait_ms(world, 300);
	for (unsigned ms = 0; ms < 10000 && !checkers_settled(world); ms += 20)
		story_wait_ms(world, 20);
}

static void bind_keys(struct world *world, const char *policy)
{
	struct change_binding binding = { .prefix = "w/k", .prefix_size = 3 };
	struct change change = { .kind = CHANGE_BINDING_SET, .bindings = &binding, .binding_count = 1 };

	snprintf(binding.policy, sizeof(binding.policy), "%s", policy);
	found_change_async(world, &change); /* Its reply is lost too. */
	await_settled(world);
	const struct cluster_map *map = world_newest_map(world);
	if (map_binding_of(map, bytes_text("w/k"))->policy != map_policy_by_name(map, policy)->id)
		world_fail(world, "the keys are not bound to %s", policy);
	world->stats.rebinds++;
	world->stats.faults++;
}

/* Counts the writes of the moving keys that were open from `from_ns` to `to_ns`, and whose outcome is known or not. */
static unsigned count_spanning_writes(const struct world *world, uint64_t from_ns, uint64_t to_ns, bool known)
{
	size_t size;
	unsigned count = 0;
	const struct load_record *history = load_history(world, &size);

	for (const struct load_record *at = history; at < history + size; at++)
		count += operation_is_write(at->operation) && at->key < world->knobs.keys && at->done &&
			 at->invoked_ns <= from_ns && at->returned_ns >= to_ns &&
			 known == (at->status != STATUS_UNKNOWN_OUTCOME);
	return count;
}

/* Clients hear no reply while their keys move, so they resend writes that were applied. If the keys have come back, the
 * records must have stayed in the policy, through any split or merge. If not, the writes must not follow them. */
static void play_rebinds(struct world *world)
{
	static const char *const policies[] = { "world", "other" };
	unsigned home = 0, answered = 0, given_up = 0;

	for (unsigned round = 0; round < REBINDS && world->failure[0] == '\0'; round++) {
		const bool returns = round % 3 != 2;

		story_wait_ms(world, 1000);
		const uint64_t muted_ns = world->now_ns;
		world->mute = true;
		story_wait_ms(world, 300);
		const uint64_t begin_ns = world->now_ns;
		bind_keys(world, policies[!home]);
		ranges_change_any(world);
		await_settled(world);
		if (returns)
			bind_keys(world, policies[home]);
		else
			home = !home;
		const uint64_t end_ns = world->now_ns;
		world->mute = false;
		story_wait_ms(world, 9000);
		const unsigned unknown = count_spanning_writes(world, begin_ns, end_ns, false);
		if (returns && unknown > 0 && end_ns - muted_ns < MUTE_MS_MAX * (uint64_t)WORLD_SECOND / 1000)
			world_fail(world, "%u writes have an unknown outcome although their keys came back", unknown);
		answered += returns ? count_spanning_writes(world, begin_ns, end_ns, true) : 0;
		given_up += returns ? 0 : unknown;
	}
	if (world->failure[0] == '\0' && (answered == 0 || given_up == 0))
		world_fail(world, "%u writes were answered after a move, and %u given up: the run does not count",
			answered, given_up);
}

static const struct scenario scenarios[] = {
	{ "churn-failover", "after shards have forgotten clients, no write fails in a failover", failovers,
		play_failovers },
	{ "churn-late", "copies of writes arrive after their records are gone, and clients' clocks are wrong",
		late_copies, play_late_copies },
	{ "churn-rebind", "writes are resent after their keys have moved to another policy, or away and back", rebinds,
		play_rebinds },
	{ "churn-faults", "the same under random faults", random_faults, faults_start },
};
const struct stories stories_churn = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
