/* See txns.h. */
#include "tests/sim/txns.h"

#include <inttypes.h>

#include "policy/map/subject.h"
#include "server/node/node_internal.h"
#include "server/node/txn/txn.h"
#include "server/replica/txn/intents.h"
#include "tests/sim/accidents.h"
#include "tests/sim/backups.h"
#include "tests/sim/checkers.h"
#include "tests/sim/faults.h"
#include "tests/sim/feed_rows.h"
#include "tests/sim/feeds.h"
#include "tests/sim/found.h"
#include "tests/sim/keys.h"
#include "tests/sim/ranges.h"
#include "tests/sim/standing.h"
#include "tests/sim/txns_internal.h"

enum {
	FAULTY_MS = 4000,
	STEP_MS = 100,
	PATIENT_MS = 60000,    /* For anything that must happen on a healthy cluster. */
	BLOCKED_MS_MAX = 5000, /* The product's promise about a dead client. */
	IN_FLIGHT_MS = 300,    /* By then, a dead client's last requests have arrived. */
	COMMITS_MIN = 2,
};

static unsigned draw(struct world *world, unsigned below)
{
	return (unsigned)prng_below(&world->faults, below);
}

static void choose_knobs(struct world_knobs *knobs)
{
	knobs->regions = TXN_CLIENTS;
	knobs->nodes_per_region = 1;
	knobs->copies = 3;
	knobs->fault_gap_ms /= 4;
	knobs->bindings = knobs->drains = knobs->ranges = knobs->watched = knobs->follow = false;
	knobs->erase_within_s = 0;
	if (knobs->cold == 2)
		knobs->job_wait_us = 400000;
}

/* Runs until `unmet` returns NULL. Otherwise it returns what is wrong, which fails the run after PATIENT_MS. */
static bool await(struct txn_run *run, const char *unmet(struct txn_run *run), unsigned poll_ms)
{
	struct world *world = run->world;
	const uint64_t end_ns = world->now_ns + MS(PATIENT_MS);

	for (const char *why; world->failure[0] == '\0' && (why = unmet(run)) != NULL;) {
		if (world->now_ns > end_ns) {
			checkers_describe(world);
			world_fail(world, "%s on a healthy cluster", why);
		}
		(void)world_run_until(world, world->now_ns + MS(poll_ms));
	}
	return world->failure[0] == '\0';
}

static const char *clients_busy(struct txn_run *run)
{
	return txn_clients_idle(run) ? NULL : "a client never becomes idle";
}

/* Only tombstones may. Without them, the node's count of transaction memory must be back at 0. */
static bool txn_remains(const struct node *node)
{
	bool tombstones = false;

	for (size_t i = 0; i < node->table_size; i++) {
		if (node->table[i] == NULL)
			continue;
		if (driver_txn_count(node->table[i]->driver) > 0)
			return true;
		tombstones = tombstones || driver_has_txn_records(node->table[i]->driver);
	}
	return node->txns->memory.proposed > 0 || (node->txns->memory.held > 0) != tombstones;
}

static void note_job(void *arg, uint64_t policy, struct bytes key, struct bytes value)
{
	struct hash128 hash;

	(void)policy;
	(void)value;
	*(bool *)arg |= guard_parse_key(key, &hash) == SUBJECT_ROW_JOB;
}

static const char *unsettled(struct txn_run *run)
{
	struct world *world = run->world;
	bool moving = false;

	checkers_report_damage(world);
	found_maps(world);
	for (const struct world_node *at = world->nodes; at < world->nodes + world->node_count; at++)
		if (at->node != NULL && txn_remains(at->node))
			return "locks or transaction records remain";
	if (!checkers_settled(world))
		return "a split, merge or rebind never ends";
	feed_rows_scan(world, bytes_text("s/"), note_job, &moving);
	if (moving)
		return "a subject's move never ends";
	return accidents_recovered(world) && checkers_converged(world) ? feeds_unsettled(world)
								       : "replicas do not become equal";
}

static bool call_and_wait(struct txn_run *run, enum workload_action action)
{
	txn_client_call(run, draw(run->world, TXN_CLIENTS), action, run->world->now_ns + MS(PATIENT_MS));
	return await(run, clients_busy, 10);
}

bool txns_deal(struct txn_run *run)
{
	if (!run->world->knobs.everything && map_feature(world_newest_map(run->world), FEATURE_TXN_RANGES))
		workload_use_level_5(run->workload);
	return await(run, clients_busy, 20) && call_and_wait(run, WORKLOAD_DEAL);
}

/* A client dies at a random step of a transaction. Others must be able to read and overwrite its keys in time. */
static bool outlive_dead_client(struct txn_run *run)
{
	static const enum workload_action actions[] = { WORKLOAD_DEAL, WORKLOAD_TRANSFER };
	struct world *world = run->world;
	const unsigned victim = draw(world, TXN_CLIENTS);

	world->healing = true;
	txn_client_doom(run, victim, 1 + draw(world, 4));
	txn_client_call(run, victim, actions[draw(world, 2)], world->now_ns + MS(PATIENT_MS));
	if (!await(run, clients_busy, 10))
		return false;
	txn_client_doom(run, victim, 0);
	const uint64_t deadline_ns = world->now_ns + MS(BLOCKED_MS_MAX);
	if (!world_run_until(world, world->now_ns + MS(IN_FLIGHT_MS)))
		return false;
	txn_client_call(run, (victim + 1) % TXN_CLIENTS, draw(world, 2) == 0 ? WORKLOAD_DEAL : WORKLOAD_AUDIT,
		world->now_ns + MS(PATIENT_MS));
	/* The call has a later deadline, because a client does not begin an attempt that its deadline might cut short.
	 */
	if (await(run, clients_busy, 10) && world->now_ns > deadline_ns)
		world_fail(world, "a dead client kept its keys locked for more than %d ms", BLOCKED_MS_MAX);
	world->healing = false;
	return world->failure[0] == '\0';
}

/* A restart this short is over before the next fault, and makes the node rebuild its locks from disk. */
static void restart_node(struct world *world)
{
	const unsigned slot = draw(world, world->node_count);

	if (!world_node_up(world, slot))
		return;
	node_crash(world, slot, world->knobs.power_cuts);
	node_start(world, slot);
	world->stats.crashes++;
}

static bool run_faulty(struct txn_run *run)
{
	struct world *world = run->world;
	const bool ranges = draw(world, 3) == 0, rebinds = draw(world, 3) == 0, restarts = draw(world, 3) == 0;

	if (world->knobs.backups && backups_begin(world))
		backups_request(world, true, 0);
	txn_clients_work(run, MS(FAULTY_MS));
	feeds_operate(world, "w/");
	faults_start(world);
	for (unsigned tick = 0; tick < FAULTY_MS / STEP_MS && world_run_until(world, world->now_ns + MS(STEP_MS));
		tick++) {
		if (ranges && draw(world, 12) == 0)
			ranges_change_any(world);
		if (rebinds && draw(world, 6) == 0)
			txn_layout_rebind(run);
		if (world->knobs.moves && draw(world, 20) == 0)
			txn_layout_move_replicas(run);
		if (restarts && draw(world, 20) == 0)
			restart_node(world);
		if (world->knobs.backups && draw(world, 8) == 0)
			backups_request(world, draw(world, 2) == 0, 0);
		if (draw(world, 3) == 0)
			txn_layout_move_subject(run);
	}
	faults_stop(world);
	world_heal(world);
	return world->failure[0] == '\0';
}

static bool run_standing(struct txn_run *run)
{
	struct world *world = run->world;

	standing_prepare(world);
	if (world->knobs.backups && backups_begin(world))
		backups_request(world, true, 0);
	txn_clients_work(run, standing_duration_ns());
	feeds_operate(world, "w/");
	faults_start_compactions(world);
	standing_play(world);
	faults_stop(world);
	world_heal(world);
	return world->failure[0] == '\0';
}

/* A client waits out every other fault, but fails at once if all replicas are locked. */
static const char *key_missed(struct txn_run *run)
{
	return keys_missed(run->world) ? "an encryption key stays unavailable" : NULL;
}

/* Both workloads must make progress again, and every key is read once more. */
static bool use_healed_cluster(struct txn_run *run)
{
	struct world *world = run->world;
	bool more = true;

	for (unsigned step = 0; more && await(run, clients_busy, 20);)
		for (unsigned i = 0; more && i < TXN_CLIENTS; i++)
			more = txn_client_sweep(run, i, step++, world->now_ns + MS(PATIENT_MS));
	if (!await(run, clients_busy, 20))
		return false;
	txn_client_call(run, 0, WORKLOAD_APPEND, world->now_ns + MS(PATIENT_MS));
	txn_client_call(run, 1, WORKLOAD_DEAL, world->now_ns + MS(PATIENT_MS));
	return await(run, clients_busy, 20);
}

bool txns_finish(struct txn_run *run)
{
	struct world *world = run->world;

	if (!await(run, key_missed, 20) || !use_healed_cluster(run) || !await(run, unsettled, 200))
		return false;
	const char *failure = workload_check(run->workload, world->verbose ? stderr : NULL);
	if (failure != NULL)
		world_fail(world, "%s", failure);
	if (world->stats.txns < COMMITS_MIN)
		world_fail(world, "only %" PRIu64 " transactions committed: the run does not count", world->stats.txns);
	return world->failure[0] == '\0';
}

static void check_run(struct txn_run *run)
{
	struct world *world = run->world;

	feeds_check(world);
	checkers_search(world);
	checkers_homes(world);
	if (world->failure[0] != '\0' || !world->knobs.backups)
		return;
	(void)backups_complete(world, false);
	if (world->failure[0] == '\0')
		txn_backups_restore(run);
}

static void choose_accidents(const struct txn_run *run)
{
	struct world_knobs *knobs = &run->world->knobs;

	if (run->has_subjects) /* A log that is an hour ahead refuses claims for that long. */
		knobs->clock_jumps = false;
	knobs->disk_accidents = draw(run->world, 3) == 0 && !knobs->bit_flips && !knobs->damages;
	knobs->clock_steps = draw(run->world, 4) == 0 && !knobs->clock_jumps;
	if (knobs->clock_steps)
		knobs->wall_error_ms = CLOCK_TOLERANCE_US / 2000;
}

struct world *txns_run(uint64_t seed, bool backups, bool verbose, uint64_t trace_group)
{
	struct txn_run run = { .world = world_new(seed, choose_knobs, verbose) };
	struct world *world = run.world;

	world->trace_group = trace_group;
	world->knobs.backups = (draw(world, 6) == 0 || backups) && !standing_loses_eu();
	txn_layout_choose(&run);
	if (!standing_everywhere)
		choose_accidents(&run);
	world->tap = txn_layout_check_message;
	world->tap_arg = &run;
	run.workload = workload_new(seed, run.prefixes);
	txn_clients_new(&run);
	world_on_reply(world, txn_clients_replied, txn_clients_lost);
	if (found_nodes(world) && txn_layout_apply(&run) && txns_deal(&run) &&
		(draw(world, 4) != 0 || outlive_dead_client(&run)) &&
		(standing_everywhere ? run_standing(&run) : run_faulty(&run)) && txns_finish(&run))
		check_run(&run);
	txn_clients_free(&run);
	workload_free(run.workload);
	world->tap = NULL;
	world->tap_arg = NULL;
	return world;
}
