/* See story_central.h. `--verbose` prints the times to settle on lines that contain "central:". */
#include "tests/sim/story_central.h"

#include <stdlib.h>
#include <string.h>

#include "policy/placement/leading.h"
#include "policy/placement/plan.h"
#include "server/node/node_internal.h"
#include "server/node/placement/mover.h"
#include "server/node/placement/rtt.h"
#include "tests/sim/found.h"
#include "tests/sim/paced_load.h"

enum { EU = 0, US = 2, AP = 4 }; /* The regions of wan3, and the slots of their first nodes. */
enum { NEAR_US = 68000, FAR_US = 175000, SETTLE_MS = 30000, STEP_MS = 250 };
enum { ALL_REGIONS = (1 << WORLD_REGIONS_MAX) - 1 };

static void steady_wan(struct world_knobs *knobs)
{
	story_five_regions(knobs);
	knobs->wide = knobs->ordered = true;
	knobs->follow = knobs->watched = knobs->outside = knobs->levels = knobs->local_reads = false;
	knobs->backups = knobs->feeds = knobs->signed_rules = false;
	knobs->jitter_percent = knobs->value_size_max = knobs->cold = 0;
	knobs->clients_per_region = 1;
	knobs->keys = 15;
	knobs->support_us = 1000000;
	knobs->heartbeat_us = 100000;
	knobs->disk_us = 300;
	knobs->memory_size = UINT64_C(64) << 20;
}

static void jittery_wan(struct world_knobs *knobs)
{
	steady_wan(knobs);
	knobs->jitter_percent = 15;
}

static void three_nodes_each(struct world_knobs *knobs)
{
	steady_wan(knobs);
	knobs->regions = 4;
	knobs->nodes_per_region = 3;
}

static void set_rtt(struct world *world, unsigned a, unsigned b, uint64_t ms)
{
	world->delay_ns[a][b] = world->delay_ns[b][a] = ms * 500000;
}

/* Creates a policy with these numbers of copies by region, and binds the keys of paced_load.h to it. Returns its ID.
 * `shards` is 0 for the default. */
static uint64_t create_policy(struct world *world, const uint8_t copies[WORLD_REGIONS_MAX], uint16_t shards)
{
	static struct change change;
	static struct policy policy;
	static struct change_binding binding = { .prefix_size = 6, .prefix = "paced/", .policy = "central" };

	policy = (struct policy){ .name = "central", .follow_auto = true, .shards = shards };
	for (unsigned i = 0; i < WORLD_REGIONS_MAX; i++) {
		if (copies[i] == 0)
			continue;
		struct selector *place = &policy.store_in.at[policy.store_in.count++];
		if (!selector_parse(world_places[i], place, NULL))
			abort();
		policy.copy_in[policy.copy_in_count++] = (struct copy_rule){ *place, copies[i] };
		policy.copies = (uint8_t)(policy.copies + copies[i]);
	}
	policy_complete(&policy, FIELD_STORE_IN | FIELD_COPIES | FIELD_COPY_IN);
	change = (struct change){
		.kind = CHANGE_APPLY, .policies = &policy, .policy_count = 1, .bindings = &binding, .binding_count = 1
	};
	if (found_change(world, &change, 10 * (uint64_t)WORLD_SECOND) != STATUS_OK) {
		world_fail(world, "the policy is refused: %s", found_detail());
		return 0;
	}
	world->stats.faults++;
	return map_policy_by_name(world_newest_map(world), "central")->id;
}

/* Counts the policy's shards by the slot of their leader. Returns how many are not led in one of the regions (bits). */
static unsigned led_elsewhere(
	const struct world *world, uint64_t policy, unsigned regions, unsigned led[WORLD_NODES_MAX])
{
	const struct cluster_map *map = world_newest_map(world);
	unsigned elsewhere = 0;

	memset(led, 0, WORLD_NODES_MAX * sizeof(led[0]));
	for (uint32_t i = 0; i < map->shard_count; i++) {
		if (map->shards[i].policy != policy)
			continue;
		const int slot = story_leader_slot_of(world, map->shards[i].id);
		if (slot >= 0)
			led[slot]++;
		elsewhere += slot < 0 || (regions >> world->nodes[slot].region & 1) == 0;
	}
	return elsewhere;
}

static void expect_settled(struct world *world, uint64_t policy, unsigned regions, const char *after)
{
	unsigned led[WORLD_NODES_MAX], settled_ms = 0;

	for (unsigned ms = 0; ms < SETTLE_MS && world->failure[0] == '\0'; ms += STEP_MS) {
		if (led_elsewhere(world, policy, regions, led) > 0)
			settled_ms = ms + STEP_MS;
		story_wait_ms(world, STEP_MS);
	}
	world_log(world, "central: settled %u ms after %s", settled_ms, after);
	const unsigned elsewhere = led_elsewhere(world, policy, regions, led);
	if (elsewhere > 0)
		world_fail(world, "%u shards are not led in the best region, 30 s after %s", elsewhere, after);
}

/* Grows with every election in one of the policy's shards. */
static uint64_t sum_of_terms(const struct world *world, uint64_t policy)
{
	const struct cluster_map *map = world_newest_map(world);
	uint64_t sum = 0;

	for (uint32_t i = 0; i < map->shard_count; i++) {
		const int slot = map->shards[i].policy == policy ? story_leader_slot_of(world, map->shards[i].id) : -1;

		if (slot >= 0) {
			const struct world_node *leader = &world->nodes[slot];
			sum += group_status(node_group(leader->node, map->shards[i].id), leader->last_local_ns).term;
		}
	}
	return sum;
}

static void expect_no_transfer(struct world *world, uint64_t policy, unsigned seconds, const char *when)
{
	const uint64_t before = sum_of_terms(world, policy);

	story_wait_ms(world, seconds * UINT64_C(1000));
	if (sum_of_terms(world, policy) != before)
		world_fail(world, "leaders changed %s", when);
}

static void expect_floor(struct world *world, const char *after)
{
	struct paced_stream streams[] = { { .region = US, .operation = OPERATION_PUT, .rate = 100 },
		{ .region = EU, .operation = OPERATION_PUT, .rate = 100 },
		{ .region = AP, .operation = OPERATION_PUT, .rate = 100 } };

	if (world->failure[0] == '\0')
		paced_load_run(world, streams, 3, false, 1000);
	for (unsigned i = 0; i < 3; i++)
		if (streams[i].p99_us * 100 > (streams[i].region == AP ? FAR_US : NEAR_US) * UINT64_C(107))
			world_fail(world, "after %s, writes from %s take %llu us (p99)", after,
				world_region_names[streams[i].region], (unsigned long long)streams[i].p99_us);
}

static uint64_t first_shard(const struct world *world, uint64_t policy)
{
	return map_shard_of(world_newest_map(world), policy, bytes_text("paced/"))->id;
}

static void restart(struct world *world, unsigned slot, uint64_t down_ms)
{
	story_kill(world, slot, false);
	story_wait_ms(world, down_ms);
	story_start(world, slot);
}

static uint64_t create_on_wan3(struct world *world, unsigned best_regions)
{
	const uint64_t policy =
		create_policy(world, (const uint8_t[WORLD_REGIONS_MAX]){ [EU] = 1, [US] = 1, [AP] = 1 }, 0);

	world->silent = ALL_REGIONS;
	expect_settled(world, policy, best_regions, "creation");
	return policy;
}

static void play_settles(struct world *world)
{
	static struct change split;
	const uint64_t policy = create_on_wan3(world, 1 << EU);

	expect_floor(world, "creation");
	if (world->failure[0] != '\0')
		return;
	split = (struct change){ .kind = CHANGE_SHARD_SPLIT, .range.shard = first_shard(world, policy) };
	if (found_change(world, &split, 10 * (uint64_t)WORLD_SECOND) != STATUS_OK)
		world_fail(world, "the split is refused: %s", found_detail());
	expect_settled(world, policy, 1 << EU, "a split");
	expect_floor(world, "a split");
	/* In the second outage, the others forget the round trips of its region. */
	for (unsigned round = 0; round < 2 && world->failure[0] == '\0'; round++) {
		restart(world, EU, round == 0 ? 3000 : RTT_FRESH_MS + 10000);
		expect_settled(world, policy, 1 << EU, "a failover");
		expect_floor(world, "a failover");
	}
	world->silent = 0;
}

/* Runs strong reads from each region at these rates. Returns their median latency from the US in the last part. */
static uint64_t read_for(struct world *world, unsigned seconds, unsigned us_rate, unsigned other_rate)
{
	struct paced_stream streams[] = {
		{ .region = US, .operation = OPERATION_GET, .rate = us_rate, .retries = true },
		{ .region = EU, .operation = OPERATION_GET, .rate = other_rate, .retries = true },
		{ .region = AP, .operation = OPERATION_GET, .rate = other_rate, .retries = true }
	};

	for (unsigned done = 0; done < seconds && world->failure[0] == '\0'; done += 15)
		paced_load_run(world, streams, other_rate > 0 ? 3 : 1, false, 14000);
	return streams[0].p50_us;
}

static void play_reads(struct world *world)
{
	const uint64_t policy = create_on_wan3(world, 1 << EU);
	unsigned led[WORLD_NODES_MAX];

	if (world->failure[0] != '\0')
		return;
	uint64_t terms = sum_of_terms(world, policy);
	read_for(world, 45, 10, 10);
	if (sum_of_terms(world, policy) != terms)
		world_fail(world, "leaders changed for evenly spread readers");
	read_for(world, 75, 40, 0);
	terms = sum_of_terms(world, policy);
	const uint64_t p50_us = read_for(world, 60, 40, 0);
	world_log(world, "central: a strong read near the clients takes %llu us", (unsigned long long)p50_us);
	if (p50_us >= 2000 || led_elsewhere(world, policy, 1 << US, led) > 0 || sum_of_terms(world, policy) != terms)
		world_fail(world, "leaders did not move to the only readers and stay there");
	story_wait_ms(world, 240000); /* Eight half-lives. */
	expect_settled(world, policy, 1 << EU, "the readers left");
	world->silent = 0;
}

/* The readers have paused by the time that the leaders arrive, so the new leaders count no requests. */
static void play_burst(struct world *world)
{
	enum { SHARDS = 96, AT_ONCE_MAX = 64, LOOK_MS = 50 };
	const uint64_t policy =
		create_policy(world, (const uint8_t[WORLD_REGIONS_MAX]){ [EU] = 1, [US] = 1, [AP] = 1 }, SHARDS);
	struct paced_stream burst = { .region = US, .operation = OPERATION_GET, .rate = 6000 };
	unsigned led[WORLD_NODES_MAX], arrived = 0;

	world->silent = ALL_REGIONS;
	expect_settled(world, policy, 1 << EU, "creation");
	story_wait_ms(world, 20000);
	if (world->failure[0] != '\0')
		return;
	for (const uint64_t tick_ns = world->nodes[US].node->tick_ns; world->nodes[US].node->tick_ns == tick_ns;)
		story_wait_ms(world, STEP_MS); /* One report then covers the whole burst. */
	paced_load_run(world, &burst, 1, false, 1000);
	for (unsigned ms = 0; ms < SETTLE_MS && arrived < SHARDS; ms += LOOK_MS) {
		story_wait_ms(world, LOOK_MS);
		const unsigned now = SHARDS - led_elsewhere(world, policy, 1 << US, led);

		if (now > arrived + AT_ONCE_MAX)
			world_fail(world, "%u leaders moved at once", now - arrived);
		arrived = now;
	}
	if (arrived < SHARDS)
		world_fail(world, "only %u leaders moved to the readers", arrived);
	expect_no_transfer(world, policy, 60, "in a pause of one minute between bursts");
	story_wait_ms(world, LEADING_TRIAL_MS - 60000);
	expect_settled(world, policy, 1 << EU, "a single burst");
	world->silent = 0;
}

static void expect_idle_movers(struct world *world)
{
	const uint64_t since_ns = world->nodes[EU].node->reconciled_ns;

	story_wait_ms(world, 40000);
	if (world->failure[0] == '\0' && world->nodes[EU].node->reconciled_ns != since_ns)
		world_fail(world, "a node looks at its shards although nothing has changed");
}

static void play_changes(struct world *world)
{
	const uint64_t policy = create_on_wan3(world, 1 << EU);

	if (world->failure[0] != '\0')
		return;
	const uint64_t shard = first_shard(world, policy);
	story_name_leader(world, shard, world->nodes[AP].id);
	story_wait_ms(world, 5000);
	expect_no_transfer(world, policy, 30, "against an administrator's choice");
	if (story_leader_slot_of(world, shard) != AP)
		world_fail(world, "the shard is not led where an administrator wants it");
	story_name_leader(world, shard, 0);
	expect_settled(world, policy, 1 << EU, "the administrator's choice was cleared");
	expect_idle_movers(world);

	const uint64_t before = sum_of_terms(world, policy);
	set_rtt(world, EU, AP, 270);
	story_wait_ms(world, 8000);
	set_rtt(world, EU, AP, 175);
	story_wait_ms(world, 30000);
	if (sum_of_terms(world, policy) != before)
		world_fail(world, "leaders changed for 8 s of congestion");
	set_rtt(world, EU, AP, 270);
	expect_settled(world, policy, 1 << US, "a route changed");
	world->silent = 0;
}

static void play_cut_link(struct world *world)
{
	const uint64_t policy = create_on_wan3(world, 1 << EU);

	if (world->failure[0] != '\0')
		return;
	const uint64_t shard = first_shard(world, policy);
	story_name_leader(world, shard, world->nodes[AP].id);
	story_wait_ms(world, 5000);
	world->cut[EU][US] = world->cut[US][EU] = true;
	story_name_leader(world, shard, 0);
	story_wait_ms(world, 40000);
	if (world->failure[0] == '\0' && story_leader_slot_of(world, shard) != AP)
		world_fail(world, "a leader that reached both followers gave way to one that does not");
	world->cut[EU][US] = world->cut[US][EU] = false;
	expect_settled(world, policy, 1 << EU, "the link came back");
	world->silent = 0;
}

static void play_equal_regions(struct world *world)
{
	set_rtt(world, EU, AP, 215);
	story_wait_ms(world, 15000);
	const uint64_t policy = create_on_wan3(world, 1 << EU | 1 << US);

	expect_no_transfer(world, policy, 300, "between equally good regions");
	world->silent = 0;
}

static void expect_balance(struct world *world, uint64_t policy, const char *after)
{
	unsigned led[WORLD_NODES_MAX];

	expect_settled(world, policy, 1 << EU, after);
	(void)led_elsewhere(world, policy, 1 << EU, led);
	for (unsigned slot = EU; slot < world->node_count; slot += world->knobs.regions) {
		world_log(world, "central: node %u leads %u shards", slot, led[slot]);
		if (led[slot] < SHARDS_PER_POLICY / 3 || led[slot] > SHARDS_PER_POLICY / 3 + 1)
			world_fail(world, "after %s, node %u leads %u shards", after, slot, led[slot]);
	}
	if (world->failure[0] != '\0')
		return;
	struct node *node = world->nodes[US].node;
	const struct cluster_map *map = node_map(node);
	for (uint32_t i = 0; i < map->shard_count; i++) {
		const struct map_shard *shard = &map->shards[i];

		if (shard->policy == policy &&
			plan_leader(map, rtt_matrix_now(node), map_policy_find(map, policy), shard, 0) !=
				world->nodes[story_leader_slot_of(world, shard->id)].id)
			world_fail(world, "after %s, a plan predicts another leader", after);
	}
}

static void play_balance(struct world *world)
{
	const uint64_t policy = create_policy(world, (const uint8_t[WORLD_REGIONS_MAX]){ [EU] = 2, [US] = 1 }, 0);

	world->silent = ALL_REGIONS;
	expect_balance(world, policy, "creation");
	restart(world, EU, 20000);
	expect_balance(world, policy, "a failover");
	expect_no_transfer(world, policy, 30, "between the nodes of a region");
	world->silent = 0;
}

static const struct scenario scenarios[] = {
	{ "central-settles", "writes are at the floor 30 s after creation, a split and a failover", steady_wan,
		play_settles },
	{ "central-changes", "leaders obey an administrator, ignore congestion and follow a new route", steady_wan,
		play_changes },
	{ "central-reads", "leaders move to the only region that reads, and back when it stops", steady_wan,
		play_reads },
	{ "central-burst", "many leaders follow a burst of reads in batches, and wait for the next", steady_wan,
		play_burst },
	{ "central-cut", "leadership does not move to a voter that is cut off from another", steady_wan,
		play_cut_link },
	{ "central-equal", "jitter moves no leader between equally good regions", jittery_wan, play_equal_regions },
	{ "central-balance", "the nodes of the best region share its leaders", three_nodes_each, play_balance },
};
const struct stories stories_central = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
