/* Scenarios that compare latency in virtual time with the round trips of the wan3 topology. CPUs take no time here, so
 * any excess is queueing or an extra message in the protocol. `--verbose` prints the figures. */
#include "tests/sim/story.h"

#include <stdlib.h>
#include <string.h>

#include "server/node/node_internal.h"
#include "tests/sim/found.h"
#include "tests/sim/paced_load.h"

enum { EU = 0, US = 2, AP = 4 }; /* Regions, and the slots of their nodes. */
enum { NEAR_US = 68000, FAR_US = 175000, LONGEST_US = 215000, LEASE_US = 1000000 };
enum { ALL_REGIONS = (1 << WORLD_REGIONS_MAX) - 1 };

static void wan3(struct world_knobs *knobs)
{
	story_five_regions(knobs);
	knobs->wide = knobs->ordered = true;
	knobs->follow = knobs->watched = knobs->outside = knobs->levels = knobs->local_reads = false;
	knobs->jitter_percent = knobs->value_size_max = knobs->cold = 0;
	knobs->clients_per_region = 1;
	knobs->keys = 15;
	knobs->support_us = LEASE_US;
	knobs->heartbeat_us = 100000;
	knobs->disk_us = 300;
	knobs->check_interval_us = 0; /* An entry of the copy check holds all reads until it is applied. */
	knobs->memory_size = UINT64_C(64) << 20;
}

static void select_regions(struct selectors *selectors, unsigned regions)
{
	selectors->count = 0;
	for (unsigned i = 0; i < WORLD_REGIONS_MAX; i++)
		if ((regions >> i & 1) && !selector_parse(world_places[i], &selectors->at[selectors->count++], NULL))
			abort();
}

/* The policy `world` in the three regions of wan3, with the leaders in EU. Regions are given as bits. */
static void wan3_policy(struct policy *policy, unsigned lease_regions)
{
	const unsigned three = 1 << EU | 1 << US | 1 << AP;

	found_policy_world(policy, false, 3, 0, lease_regions != 0);
	select_regions(&policy->local_in, three);
	for (unsigned i = 0; i < 3; i++)
		policy->copy_in[policy->copy_in_count++] = (struct copy_rule){ policy->local_in.at[i], 1 };
	select_regions(&policy->lead_in, 1 << EU);
	select_regions(&policy->local_in, lease_regions == three ? 0 : lease_regions);
}

static bool apply_wan3(struct world *world, unsigned lease_regions)
{
	static struct change change;
	static struct policy policy;

	wan3_policy(&policy, lease_regions);
	change = (struct change){ .kind = CHANGE_APPLY, .policies = &policy, .policy_count = 1 };
	if (found_change(world, &change, 10 * (uint64_t)WORLD_SECOND) != STATUS_OK)
		world_fail(world, "the policy is refused: %s", found_detail());
	world->stats.faults++;
	story_wait_ms(world, 20000);
	return world->failure[0] == '\0';
}

/* The limits are percentages of `floor_us`. */
static void expect(
	struct world *world, const struct paced_stream *stream, uint64_t floor_us, unsigned p50, unsigned p99)
{
	const char *what = stream->operation == OPERATION_PUT ? "writes" : "reads";

	world_log(world, "latency: %u %s/s from %s: p50 %llu us, p99 %llu us, floor %llu us", stream->rate, what,
		world_region_names[stream->region], (unsigned long long)stream->p50_us,
		(unsigned long long)stream->p99_us, (unsigned long long)floor_us);
	if (stream->p50_us * 100 > floor_us * p50 || stream->p99_us * 100 > floor_us * p99)
		world_fail(world, "%s from %s take %llu us (p50) and %llu us (p99), against a floor of %llu us", what,
			world_region_names[stream->region], (unsigned long long)stream->p50_us,
			(unsigned long long)stream->p99_us, (unsigned long long)floor_us);
}

/* Runs the streams without the ordinary clients. */
static void measure(struct world *world, struct paced_stream *streams, unsigned count, bool one_shard)
{
	world->silent = ALL_REGIONS;
	paced_load_run(world, streams, count, one_shard, 2000);
	world->silent = 0;
}

static void play_local_in(struct world *world)
{
	enum { SAME_REGION_US = 1000 };
	struct paced_stream streams[] = { { .region = US, .operation = OPERATION_PUT, .rate = 50 },
		{ .region = EU, .operation = OPERATION_PUT, .rate = 50 },
		{ .region = US, .operation = OPERATION_GET, .rate = 100 },
		{ .region = AP, .operation = OPERATION_GET, .rate = 20 } };

	if (!map_feature(world_newest_map(world), FEATURE_LOCAL_IN)) {
		(void)apply_wan3(world, 0);
		return;
	}
	/* From leases everywhere, so that AP has one to give up. */
	if (!apply_wan3(world, 1 << EU | 1 << US | 1 << AP) || !apply_wan3(world, 1 << EU | 1 << US))
		return;
	measure(world, streams, 4, false);
	expect(world, &streams[0], NEAR_US, 105, 105);
	expect(world, &streams[1], NEAR_US, 105, 105);
	expect(world, &streams[2], SAME_REGION_US, 120, 120);
	if (streams[3].p50_us < FAR_US)
		world_fail(world, "%s reads without asking the leader", world_region_names[AP]);
}

static void play_writes(struct world *world)
{
	struct paced_stream streams[] = { { .region = US, .operation = OPERATION_PUT, .rate = 1000 },
		{ .region = EU, .operation = OPERATION_PUT, .rate = 1000 },
		{ .region = AP, .operation = OPERATION_PUT, .rate = 1000 } };

	if (!apply_wan3(world, 0))
		return;
	for (unsigned round = 0; round < 2; round++) {
		measure(world, streams, 3, round == 0);
		expect(world, &streams[0], NEAR_US, 105, 115);
		expect(world, &streams[1], NEAR_US, 105, 115);
		expect(world, &streams[2], FAR_US, 105, 115);
	}
}

static void play_reads(struct world *world)
{
	static const unsigned rates[][2] = { { 100, 5 }, { 1000, 500 } }; /* Of reads, and of each region's writes. */

	if (!apply_wan3(world, 0))
		return;
	for (unsigned i = 0; i < 2; i++) {
		struct paced_stream streams[] = { { .region = AP, .operation = OPERATION_GET, .rate = rates[i][0] },
			{ .region = US, .operation = OPERATION_GET, .rate = rates[i][0] },
			{ .region = US, .operation = OPERATION_PUT, .rate = rates[i][1] },
			{ .region = EU, .operation = OPERATION_PUT, .rate = rates[i][1] } };

		measure(world, streams, 4, true);
		expect(world, &streams[0], FAR_US, 110, 110);
		expect(world, &streams[1], NEAR_US, 110, 110);
	}
}

static void on_kill(struct world *world, void *arg, uint64_t slot, struct buffer *bytes)
{
	(void)arg;
	(void)bytes;
	story_kill(world, (unsigned)slot, false);
}

static void on_start(struct world *world, void *arg, uint64_t slot, struct buffer *bytes)
{
	(void)arg;
	(void)bytes;
	story_start(world, (unsigned)slot);
}

/* The stall is the slowest write less a normal one. */
static void kill_leader(struct world *world, uint64_t down_ms, uint64_t us_normal_us, uint64_t ap_normal_us)
{
	struct paced_stream streams[] = { { .region = US, .operation = OPERATION_PUT, .rate = 200, .retries = true },
		{ .region = AP, .operation = OPERATION_PUT, .rate = 200, .retries = true } };
	const uint64_t kill_ns = world->now_ns + WORLD_SECOND / 2;
	/* A node that is back so soon may get its leaders again just after the election. */
	const uint64_t handover_us = down_ms * 1000 < LEASE_US ? 2 * NEAR_US : 0;

	world_at(world, kill_ns, on_kill, NULL, EU, NULL);
	world_at(world, kill_ns + down_ms * 1000000, on_start, NULL, EU, NULL);
	measure(world, streams, 2, false);
	for (unsigned i = 0; i < 2 && world->failure[0] == '\0'; i++) {
		const uint64_t stall_us = streams[i].max_us - (i == 0 ? us_normal_us : ap_normal_us);

		world_log(world, "latency: leader down for %llu ms: writes from %s stall for %llu us",
			(unsigned long long)down_ms, world_region_names[streams[i].region],
			(unsigned long long)stall_us);
		/* Clock drift lengthens a promise by up to 2%. */
		if (stall_us > LEASE_US + LEASE_US / 50 + 3 * LONGEST_US + handover_us)
			world_fail(world, "writes from %s stall for %llu us", world_region_names[streams[i].region],
				(unsigned long long)stall_us);
	}
	story_wait_ms(world, 12000);
	const struct cluster_map *map = world_newest_map(world);
	for (uint32_t i = 0; i < map->shard_count; i++)
		if (story_of_world(map, &map->shards[i]) && story_leader_slot_of(world, map->shards[i].id) != EU)
			world_fail(world, "the leader of shard %llx does not return",
				(unsigned long long)map->shards[i].id);
}

static void play_failover(struct world *world)
{
	enum { ALL_COPIES_US = 229000 }; /* Half of the three round trips. */
	const bool local = world->seed % 2 == 0;

	if (!apply_wan3(world, local ? 1 << EU | 1 << US | 1 << AP : 0))
		return;
	kill_leader(world, 3000, local ? ALL_COPIES_US : NEAR_US, local ? ALL_COPIES_US : FAR_US);
	kill_leader(world, 200, local ? ALL_COPIES_US : NEAR_US, local ? ALL_COPIES_US : FAR_US);
}

/* --- Narrow links --- */

static void narrow_wan3(struct world_knobs *knobs)
{
	wan3(knobs);
	knobs->clock_error_ppm = 100; /* Drift passes for a queue on the way back, which widens the window. */
	knobs->memory_size = UINT64_C(1) << 30;
	knobs->large_memtables = true;
}

/* A second policy like `world`, for the keys under "bulk/". */
static bool add_bulk_policy(struct world *world)
{
	static struct change change;
	static struct policy policy;
	struct change_binding binding = { .prefix = "bulk/", .prefix_size = 5, .policy = "bulk" };

	if (!apply_wan3(world, 0))
		return false;
	wan3_policy(&policy, 0);
	strcpy(policy.name, "bulk");
	change = (struct change){
		.kind = CHANGE_APPLY, .policies = &policy, .policy_count = 1, .bindings = &binding, .binding_count = 1
	};
	if (found_change(world, &change, 10 * (uint64_t)WORLD_SECOND) != STATUS_OK)
		world_fail(world, "the policy is refused: %s", found_detail());
	story_wait_ms(world, 20000);
	return world->failure[0] == '\0';
}

/* Rises with every election, and whenever a node declares another down. */
static uint64_t disturbances(const struct world *world)
{
	const struct cluster_map *map = world_newest_map(world);
	uint64_t sum = 0;

	for (unsigned slot = 0; slot < world->node_count; slot++) {
		const struct node *node = world->nodes[slot].node;

		sum += node->lease_expired;
		for (uint32_t i = 0; i < map->shard_count; i++)
			if (node_group(node, map->shards[i].id) != NULL)
				sum += group_status(node_group(node, map->shards[i].id), node->time.now_ns).term;
	}
	return sum;
}

/* The bulk writer is at the leaders or at a follower, and its values fill a fragment or a hundred. */
static void play_narrow(struct world *world)
{
	enum { LOAD_MS = 15000, EXTRA_US = 150000 };
	const uint64_t bytes_per_s = world->seed % 2 == 0 ? 1250000 : 2500000;
	const bool is_large = world->seed / 2 % 2 == 0;
	struct paced_stream streams[] = { { .region = US, .operation = OPERATION_PUT, .rate = 20 },
		{ .region = AP, .operation = OPERATION_GET, .rate = 20 },
		{ .region = world->seed / 4 % 2 == 0 ? EU : US,
			.operation = OPERATION_PUT,
			.prefix = "bulk/",
			.depth = is_large ? 3 : 60,
			.value_size = is_large ? 1000000 : 30000 } };

	if (!add_bulk_policy(world))
		return;
	const uint64_t before = disturbances(world), sent_before = world->links[EU][AP].bytes;

	world->knobs.link_bytes_per_s = bytes_per_s;
	world->silent = ALL_REGIONS;
	paced_load_run(world, streams, 3, false, LOAD_MS);
	world->silent = 0;
	expect(world, &streams[0], NEAR_US + EXTRA_US, 100, 100);
	expect(world, &streams[1], FAR_US + EXTRA_US, 100, 100);

	const uint64_t written = (uint64_t)streams[2].completed * streams[2].value_size;
	const uint64_t percent = written * 100 * 1000 / LOAD_MS / bytes_per_s;
	const uint64_t sent = world->links[EU][AP].bytes - sent_before;

	world_log(world, "narrow: %llu bytes written use %llu%% of the link; %llu bytes went to the farthest follower",
		(unsigned long long)written, (unsigned long long)percent, (unsigned long long)sent);
	if (disturbances(world) != before)
		world_fail(world, "the full link has caused an election, or a node was declared down");
	if (percent < 75)
		world_fail(world, "the bulk writes use %llu%% of the link", (unsigned long long)percent);
	if (sent > (written + (uint64_t)streams[2].depth * streams[2].value_size) * 11 / 10)
		world_fail(world, "entries were sent twice: %llu bytes for %llu", (unsigned long long)sent,
			(unsigned long long)written);
}

static void shortest_lease(struct world_knobs *knobs)
{
	wan3(knobs);
	knobs->support_us = 200000;
}

/* Any accepted pair below the default lease, taken from the knobs that the seed has drawn. */
static void short_lease(struct world_knobs *knobs)
{
	const uint64_t drawn = knobs->support_us;

	wan3(knobs);
	knobs->support_us = 200000 + drawn % 8 * 100000;
	knobs->heartbeat_us = drawn / 8 % 2 == 0 ? 10000 : knobs->support_us / 2;
}

static void short_lease_five_copies(struct world_knobs *knobs)
{
	short_lease(knobs);
	knobs->copies = 5;
}

static void lose_node(struct world *world, unsigned slot, bool silently)
{
	enum { FAILOVER_MS = 5000 }; /* Enough for three split votes. */

	if (silently)
		story_cut_regions(world, 1u << slot);
	else
		story_kill(world, slot, false);
	world->stats.faults++;
	story_wait_ms(world, FAILOVER_MS);
}

static void return_node(struct world *world, unsigned slot, bool silently)
{
	if (silently)
		story_whole_again(world);
	else
		story_start(world, slot);
	story_wait_ms(world, 12000);
}

/* No request is repeated, so the new leaders must also keep their leases. */
static void play_short_lease(struct world *world)
{
	struct paced_stream streams[] = { { .region = US, .operation = OPERATION_PUT, .rate = 20 },
		{ .region = AP, .operation = OPERATION_PUT, .rate = 20 },
		{ .region = US, .operation = OPERATION_GET, .rate = 20 },
		{ .region = AP, .operation = OPERATION_GET, .rate = 20 } };

	if (world->knobs.copies == 3 && !apply_wan3(world, world->seed % 2 == 0 ? 1 << EU | 1 << US | 1 << AP : 0))
		return;
	for (unsigned silently = 0; silently < 2 && world->failure[0] == '\0'; silently++) {
		lose_node(world, EU, silently);
		measure(world, streams, 4, false);
		return_node(world, EU, silently);

		const int leader = story_leader_slot_of(world, META_GROUP);
		if (leader < 0) {
			world_fail(world, "meta has no leader");
			return;
		}
		lose_node(world, (unsigned)leader, silently);
		const int successor = story_leader_slot_of(world, META_GROUP);
		story_wait_ms(world, 1000);
		if (successor < 0 || successor == leader || successor != story_leader_slot_of(world, META_GROUP))
			world_fail(world, "meta has no stable leader after losing node %d", leader);
		return_node(world, (unsigned)leader, silently);
	}
}

static const struct scenario scenarios[] = {
	{ "shortest-lease", "with a lease below the round trip, leaders are replaced", shortest_lease,
		play_short_lease },
	{ "short-lease", "the same with any lease and heartbeat below the default", short_lease, play_short_lease },
	{ "short-lease-five", "the same with five copies", short_lease_five_copies, play_short_lease },
	{ "latency-local-in", "writes do not wait for a region without a read lease", wan3, play_local_in },
	{ "latency-writes", "3,000 writes a second stay at the floor, on one shard or many", wan3, play_writes },
	{ "latency-reads", "a strong read without a lease takes one round trip, during writes", wan3, play_reads },
	{ "latency-narrow", "bulk writes fill a narrow link, and another policy hardly notices", narrow_wan3,
		play_narrow },
	{ "latency-failover", "writes resume within the lease and three round trips", wan3, play_failover },
};
const struct stories stories_latency = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
