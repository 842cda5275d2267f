/* See standing.h.
 *
 *     settle | baseline | failover | checked | tail | healed
 *                       ^ the fault begins
 *
 * A request belongs to the phase in which it starts. One that hangs is still open when the tail ends, and so too slow.
 */
#include "tests/sim/standing.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/time_units.h"
#include "policy/rules.h"
#include "server/node/txn/fairness.h"
#include "server/node/node_internal.h"
#include "tests/sim/disk_model.h"
#include "tests/sim/found.h"
#include "tests/sim/keys.h"
#include "tests/sim/story.h"

enum fault { FAULT_DOWN, FAULT_SILENT, FAULT_CUT_OFF, FAULT_FULL, FAULT_SLOW, FAULT_LOCKED, FAULT_COUNT };
enum extent { ONE_NODE, ALL_OF_US, ALL_OF_EU };

enum {
	SETTLE_MS = 3000,
	BASELINE_MS = 5000,
	FAILOVER_MS = 10000,
	CHANGE_MS = 5000, /* Into the failover. */
	CHECKED_MS = 15000,
	TAIL_MS = 4000,
	REFILL_MS = 100,
	ABANDON_MS = 7000,
	CHECKED_MIN = 30,
	SLOW_PERCENT_MAX = 5,
	/* Restarts that extend the time limit, plus one per rival. More would hide a lock left by the fault. */
	RESTARTS_MAX = 3,
	DISK_BYTES = 1 << 30,
	NEARLY_FULL_BYTES = 40 << 20, /* Less than the disk's margin, and more than half of it. */
};

static const char *const fault_names[FAULT_COUNT] = { "down", "silent", "cut off", "full", "slow", "locked" };

bool standing_everywhere;
static struct {
	struct prng random;
	enum fault fault;
	enum extent extent;
	bool sick[WORLD_NODES_MAX];
	char description[64];
	uint64_t baseline_ns, fault_ns; /* When these phases begin; 0 before standing_play(). */
	uint64_t usual_ns;		/* The slowest request of the baseline. */
	uint64_t free_bytes;		/* What another program leaves of a full disk. */
	unsigned checked, slow;
} run;

static unsigned draw(unsigned below)
{
	return (unsigned)prng_below(&run.random, below);
}

void standing_begin(struct world *world)
{
	struct world_knobs *knobs = &world->knobs;

	memset(&run, 0, sizeof(run));
	if (!standing_everywhere)
		return;
	prng_seed(&run.random, world->seed ^ UINT64_C(0x7374616e64));
	run.fault = (enum fault)(world->seed % FAULT_COUNT);
	run.extent = draw(3) != 0 ? ONE_NODE : draw(2) == 0 ? ALL_OF_US : ALL_OF_EU;
	if (run.extent == ALL_OF_EU) {
		knobs->regions = 4;
		knobs->nodes_per_region = knobs->copies = 3;
	}
	knobs->ordered = true;
	knobs->loss_ppm = knobs->duplicate_ppm = 0;
	knobs->job_wait_us = 0;
	knobs->txns =
		false; /* One that conflicts reserves its keys for a retry, which the default workload never makes. */
	knobs->witness = knobs->drains = knobs->ranges = knobs->bindings = knobs->moves = false;
	knobs->bit_flips = knobs->damages = knobs->disk_accidents = knobs->clock_jumps = knobs->clock_steps = false;
	knobs->local_in = knobs->local_in && run.extent != ALL_OF_EU;
}

bool standing_loses_eu(void)
{
	return run.extent == ALL_OF_EU;
}

void standing_place(struct policy *policy)
{
	const char *why;

	if (!standing_loses_eu())
		return;
	if (!selector_parse("us", &policy->store_in.at[0], &why))
		abort();
	policy->spread = SPREAD_NODE;
	policy->survive = SURVIVE_NODE;
	policy->ack = ACK_MAJORITY;
	policy->ack_count = 0;
}

void standing_prepare(struct world *world)
{
	if (standing_everywhere && run.fault == FAULT_LOCKED)
		keys_enable(world);
}

/* --- faults --- */

/* The leader of meta or of a shard, or any replica of a shard. Every region has clients, so it is an origin too. */
static unsigned choose_node(const struct world *world)
{
	const struct cluster_map *map = world_newest_map(world);
	const struct map_shard *shard = &map->shards[draw(map->shard_count)];
	const unsigned choice = draw(4);
	const int leader = story_leader_slot_of(world, choice == 0 ? META_GROUP : shard->id);

	if (choice < 2 && leader >= 0)
		return (unsigned)leader;
	return story_slot_of(world, shard->replicas[draw(shard->replica_count)].node);
}

static void choose_sick(struct world *world)
{
	const char *jurisdiction = run.extent == ALL_OF_EU ? "eu" : "us";

	if (run.extent == ONE_NODE) {
		const unsigned slot = choose_node(world);

		run.sick[slot] = true;
		snprintf(run.description, sizeof(run.description), "node %u is %s", slot, fault_names[run.fault]);
		return;
	}
	for (unsigned i = 0; i < world->node_count; i++)
		run.sick[i] = place_within(&world->nodes[i].who.place, jurisdiction);
	snprintf(run.description, sizeof(run.description), "all of %s is %s", jurisdiction, fault_names[run.fault]);
}

/* The other program also takes the space that the node gives up. */
static void on_refill(struct world *world, void *arg, uint64_t slot, struct buffer *bytes)
{
	const char *dir = world->nodes[slot].dir;

	(void)bytes;
	if (world->healing)
		return;
	disk_model_size(dir, DISK_BYTES);
	disk_model_occupy(dir, DISK_BYTES - disk_model_used(dir) - run.free_bytes);
	world_at(world, world->now_ns + REFILL_MS * MS_NS, on_refill, arg, slot, NULL);
}

/* Models client/endpoint.c, which closes a silent connection and sends nothing until a new one is established. */
static void on_abandoned(struct world *world, void *arg, uint64_t slot, struct buffer *bytes)
{
	(void)arg, (void)bytes;
	world->nodes[slot].abandoned = true;
}

/* Clients still reach it. */
static void cut_off(struct world *world, unsigned slot)
{
	for (unsigned i = 0; i < world->node_count; i++) {
		if (run.sick[i])
			continue;
		story_cut(world, slot, i);
		story_cut(world, i, slot);
	}
}

/* `variant` is below 6, and the same for all nodes. */
static void inject(struct world *world, unsigned slot, unsigned variant)
{
	static const uint64_t sync_delays_us[] = { 250000, 1000000, 6000000 };
	const enum key_access access = variant % 3 == 0 ? KEY_UNREACHABLE : KEY_REVOKED;

	world->stats.faults++;
	switch (run.fault) {
	case FAULT_DOWN:
		story_kill(world, slot, variant % 2 == 0);
		break;
	case FAULT_SILENT:
		node_pause(world, slot, (FAILOVER_MS + CHECKED_MS + TAIL_MS) * MS_NS);
		world_at(world, world->now_ns + ABANDON_MS * MS_NS, on_abandoned, NULL, slot, NULL);
		break;
	case FAULT_CUT_OFF:
		cut_off(world, slot);
		break;
	case FAULT_FULL:
		run.free_bytes = variant % 2 == 0 ? 0 : NEARLY_FULL_BYTES;
		on_refill(world, NULL, slot, NULL);
		break;
	case FAULT_SLOW:
		world->nodes[slot].sync_delay_us = sync_delays_us[variant % 3];
		break;
	default:
		keys_set_access(world, slot, KEY_OF_EU, access);
		if (variant % 2 == 0 || map_policy_by_name(world_newest_map(world), "eu-only") == NULL)
			keys_set_access(world, slot, KEY_OF_NODE, access);
		break;
	}
}

/* Clients then have a newer map than a node that hears or stores nothing. Meta may be unable to decide. */
static void change_policy(struct world *world)
{
	struct policy policy = *map_policy_by_name(world_newest_map(world), "world");

	policy.erase_within_s += 60;
	found_change_async(world, &(struct change){ .kind = CHANGE_APPLY, .policies = &policy, .policy_count = 1 });
}

unsigned standing_map_source(const struct world *world, unsigned drawn)
{
	while (run.sick[drawn] && !world->healing)
		drawn = (drawn + 1) % world->node_count;
	return drawn;
}

/* --- the check --- */

static uint64_t longest_round_trip_ns(const struct world *world)
{
	uint64_t longest_ns = 0;

	for (unsigned a = 0; a < world->knobs.regions; a++)
		for (unsigned b = 0; b < world->knobs.regions; b++)
			longest_ns = world->delay_ns[a][b] > longest_ns ? world->delay_ns[a][b] : longest_ns;
	return 2 * longest_ns * (100 + world->knobs.jitter_percent) / 100;
}

/* The nearest copy or quorum may be the sick one, so a request can need a detour. */
static uint64_t usual_limit_ns(const struct world *world)
{
	return run.usual_ns * 3 / 2 + 2 * longest_round_trip_ns(world) + 20 * MS_NS;
}

/* A few requests may wait for a lock, or test whether the sick node is back and be hedged. */
static uint64_t hard_limit_ns(const struct world *world)
{
	return 2 * usual_limit_ns(world) + 400 * MS_NS;
}

/* A turn on a hot key delays other writers for seconds, on a healthy cluster too. */
static bool had_turn_within(const struct world *world, uint64_t last_ns)
{
	for (const struct world_node *at = world->nodes; at < world->nodes + world->node_count; at++) {
		for (unsigned i = 0; !run.sick[at->slot] && at->node != NULL && i < FAIRNESS_BUCKETS * FAIRNESS_WAYS;
			i++) {
			const struct losing_streak *streak =
				&at->node->fairness->streaks[i / FAIRNESS_WAYS][i % FAIRNESS_WAYS];

			if (streak->blocks_until_ns != 0 && streak->blocks_until_ns + last_ns > at->last_local_ns)
				return true;
		}
	}
	return false;
}

void standing_check(struct world *world, const struct standing_request *request)
{
	const uint64_t took_ns = world->now_ns - request->invoked_ns, checked_ns = run.fault_ns + FAILOVER_MS * MS_NS;

	if (run.fault_ns == 0 || request->invoked_ns < run.baseline_ns || (request->needs_eu && standing_loses_eu()))
		return;
	if (world->now_ns < run.fault_ns && took_ns > run.usual_ns)
		run.usual_ns = took_ns;
	if (request->invoked_ns < checked_ns || request->invoked_ns >= checked_ns + CHECKED_MS * MS_NS)
		return;
	run.checked++;
	const unsigned restarts_max = RESTARTS_MAX + request->rivals;
	const uint64_t restarts_ns =
		(request->restarts < restarts_max ? request->restarts : restarts_max) * run.usual_ns;
	const bool slow = took_ns > usual_limit_ns(world) + restarts_ns && !had_turn_within(world, took_ns);
	run.slow += slow;
	if (slow)
		world_log(world, "standing: a request of %.6f from %s is slow", (double)request->invoked_ns / 1e9,
			world_region_names[request->region]);
	if (!request->answered || (slow && took_ns > hard_limit_ns(world) + restarts_ns))
		world_fail(world,
			"while %s, a request of kind %u from %s at %.6f takes %" PRIu64 " ms (usually up to %" PRIu64
			"): %s %s",
			run.description, request->kind, world_region_names[request->region],
			(double)request->invoked_ns / 1e9, took_ns / MS_NS, run.usual_ns / MS_NS,
			status_name(request->status), request->text);
}

uint64_t standing_duration_ns(void)
{
	return (SETTLE_MS + BASELINE_MS + FAILOVER_MS + CHECKED_MS + TAIL_MS) * MS_NS;
}

void standing_play(struct world *world)
{
	const unsigned variant = draw(6);

	run.baseline_ns = world->now_ns + SETTLE_MS * MS_NS;
	run.fault_ns = run.baseline_ns + BASELINE_MS * MS_NS;
	if (!world_run_until(world, run.fault_ns))
		return;
	choose_sick(world);
	world_log(world, "standing: %s, variant %u", run.description, variant);
	for (unsigned i = 0; i < world->node_count; i++)
		if (run.sick[i])
			inject(world, i, variant);
	story_wait_ms(world, CHANGE_MS);
	/* An EU that is cut off could still decide, and the US must refuse clients with rules that it has not seen. */
	if (draw(2) == 0 && !(standing_loses_eu() && run.fault == FAULT_CUT_OFF))
		change_policy(world);
	story_wait_ms(world, FAILOVER_MS - CHANGE_MS + CHECKED_MS + TAIL_MS);
	if (run.checked < CHECKED_MIN)
		world_fail(world, "while %s, only %u requests end", run.description, run.checked);
	if (run.slow * 100 > run.checked * SLOW_PERCENT_MAX + 100)
		world_fail(world, "while %s, %u of %u requests take more than %" PRIu64 " ms", run.description,
			run.slow, run.checked, usual_limit_ns(world) / MS_NS);
	for (unsigned i = 0; i < world->node_count; i++) {
		world->nodes[i].sync_delay_us = 0;
		world->nodes[i].abandoned = false;
		disk_model_occupy(world->nodes[i].dir, 0);
	}
}
