/* See tests/sim/subjects.h. */
#define _GNU_SOURCE
#include "tests/sim/subjects.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "server/node/node_internal.h"
#include "tests/sim/accidents.h"
#include "tests/sim/backups.h"
#include "tests/sim/checkers.h"
#include "tests/sim/everything.h"
#include "tests/sim/faults.h"
#include "tests/sim/feeds.h"
#include "tests/sim/found.h"
#include "tests/sim/keys.h"
#include "tests/sim/ranges.h"
#include "tests/sim/subjects_internal.h"
#include "tests/sim/txns_internal.h"

enum {
	FAULTY_MS = 15000,
	HEALTHY_MS = 2000,
	SETTLE_MS = 90000,
	CALM_MS = 3000, /* After settling, for clients to stop avoiding the nodes that were down. */
	HISTORY_MAX = 1 << 14,
	SEARCH_STEPS_MAX = 30000000,
	OPERATIONS_MIN = 50,
};

/* The faults change the policy `world`, so that home also moves its replicas. */
const char *const subject_home_names[HOMES] = { "eu-home", "other", "world" };

struct bytes subject_key_text(unsigned subject, const char *rest, char text[SUBJECT_TEXT_MAX])
{
	snprintf(text, SUBJECT_TEXT_MAX, SUBJECT_PREFIX SUBJECT_CANARY "%02u/%s", subject, rest);
	return bytes_text(text);
}

int subject_named_in(struct bytes bytes)
{
	const size_t size = strlen(SUBJECT_CANARY);
	const char *found = bytes.size < size + 2 ? NULL : memmem(bytes.data, bytes.size - 2, SUBJECT_CANARY, size);

	return found == NULL ? -1 : (found[size] - '0') * 10 + found[size + 1] - '0';
}

int subject_home_number(const struct subjects *run, uint64_t policy)
{
	for (int i = 0; i < HOMES; i++)
		if (run->homes[i] == policy)
			return i;
	return -1;
}

void subject_check_bytes(struct subjects *run, uint64_t policy, struct bytes bytes, const char *where)
{
	const int subject = subject_named_in(bytes), home = subject_home_number(run, policy);

	if (subject < 0 && bytes.size > 0 && memmem(bytes.data, bytes.size, ALIAS_CANARY, strlen(ALIAS_CANARY)) != NULL)
		world_fail(run->world, "an alias is in %s of policy %" PRIu64 " without its subject", where, policy);
	if (subject >= 0 && (home < 0 || !(run->truth[subject].allowed >> home & 1)))
		world_fail(run->world, "bytes of subject %d are in %s of policy %" PRIu64 ", which was never its home",
			subject, where, policy);
}

struct history_operation *subject_history_add(struct subjects *run, unsigned subject, unsigned key, uint8_t kind)
{
	if (run->history_count == HISTORY_MAX)
		abort();
	struct history_operation *operation = &run->history[run->history_count++];

	*operation = (struct history_operation){ .key = subject * SUBJECT_KEYS + key,
		.kind = kind,
		.outcome = HISTORY_DONE,
		.invoked = run->world->now_ns,
		.returned = run->world->now_ns };
	return operation;
}

/* Runs with feeds are shorter, because each of their seconds costs more. */
static unsigned scaled(const struct world *world, unsigned amount)
{
	if (world->knobs.everything)
		return amount / 2;
	return world->knobs.feeds ? amount / 3 : amount;
}

static void choose_knobs(struct world_knobs *knobs)
{
	knobs->regions = 4;
	knobs->nodes_per_region = 1;
	knobs->copies = 3;
	knobs->fault_gap_ms = knobs->fault_gap_ms / 2;
	knobs->bindings = knobs->drains = knobs->ranges = knobs->watched = false;
	if (knobs->cold == 2 || knobs->cold == 3) /* A read may wait for its thread while its subject moves. */
		knobs->job_wait_us = 800000;
	knobs->clock_jumps = false; /* A log that is an hour ahead refuses claims for that long. */
}

static void choose_knobs_of_everything(struct world_knobs *knobs)
{
	choose_knobs(knobs);
	knobs->everything = true;
}

static bool found(struct subjects *run)
{
	struct world *world = run->world;
	struct policy policies[HOMES + 1];
	const struct change_binding binding = { .prefix = SUBJECT_PREFIX,
		.prefix_size = sizeof(SUBJECT_PREFIX) - 1,
		.subject = SUBJECT_BY_SEGMENT,
		.among = bytes_text("eu-home,other,world"),
		.policy = "directory" };
	struct change_binding bindings[1 + TXN_HOMES] = { binding };
	struct change change = { .kind = CHANGE_APPLY,
		.policies = policies,
		.policy_count = HOMES + 1,
		.bindings = bindings,
		.binding_count = run->txns != NULL ? 1 + TXN_HOMES : 1 };

	txn_layout_bindings(&bindings[1]);
	if (!found_nodes(world))
		return false;
	for (unsigned i = 0; i <= HOMES; i++) {
		found_policy_world(&policies[i], i == 0, 3, 0, world->knobs.local_reads);
		snprintf(policies[i].name, sizeof(policies[i].name), "%s",
			i < HOMES ? subject_home_names[i] : binding.policy);
		policies[i].shards = strcmp(policies[i].name, "world") == 0 && world->knobs.moves ? 0 : 1 + i % 2;
	}
	const enum status status = found_change(world, &change, MS(20000));
	if (status != STATUS_OK)
		world_fail(world, "the subject binding was refused: %s: %s", status_name(status), found_detail());
	if (run->aliases != NULL && world->seed % 4 < 2 && !alias_load_add_binding(run))
		return false;
	if (!world_run_until(world, world->now_ns + MS(500)))
		return false;
	const struct cluster_map *map = world_newest_map(world);
	for (unsigned i = 0; i < HOMES; i++)
		run->homes[i] = map_policy_by_name(map, subject_home_names[i])->id;
	run->directory = map_policy_by_name(map, binding.policy)->id;
	for (unsigned i = 0; i < SUBJECTS; i++) {
		char text[SUBJECT_TEXT_MAX];
		struct subject subject;

		if (subject_of_key(map, subject_key_text(i, "", text), &subject) != SUBJECT_KEY_USER)
			world_fail(world, "the subject binding is not active");
		run->truth[i].hash = subject.hash;
	}
	return world->failure[0] == '\0' && (run->txns == NULL || everything_prepare(run));
}

static bool run_for(struct subjects *run, uint64_t ns)
{
	return world_run_until(run->world, run->world->now_ns + ns);
}

/* Claims and tombstones expire. */
static void skip_time(struct world *world)
{
	world_log(world, "all wall clocks advance by 11 minutes");
	for (unsigned i = 0; i < world->node_count; i++)
		world->nodes[i].wall_error_us += (int64_t)(SUBJECT_CLAIM_US + SUBJECT_CLAIM_US / 10);
	world->stats.clock_steps++;
}

static bool run_faulty(struct subjects *run)
{
	struct world *world = run->world;
	const bool ranges = world->seed % 2 == 0, skips = world->seed % 3 == 0, rebinds = world->seed % 5 < 2;

	if (world->knobs.backups && backups_begin(world))
		backups_operate(world);
	subject_load_start(run, MS(scaled(world, FAULTY_MS)), true);
	if (run->txns != NULL)
		txn_clients_work(run->txns, MS(scaled(world, FAULTY_MS)));
	feeds_operate(world, SUBJECT_PREFIX);
	faults_start(world);
	for (unsigned tick = 0; tick < scaled(world, FAULTY_MS) / 50; tick++) {
		if (!run_for(run, MS(50)))
			return false;
		subject_probe_send(run);
		if (ranges && prng_below(&world->ranges, 16) == 0)
			ranges_change_any(world);
		if (skips && prng_below(&world->ranges, 30) == 0)
			skip_time(world);
		if (run->txns != NULL && rebinds && prng_below(&world->ranges, 12) == 0)
			txn_layout_rebind(run->txns);
	}
	faults_stop(world);
	world_heal(world);
	return world->failure[0] == '\0';
}

static const char *unsettled(struct subjects *run)
{
	if (!subject_load_idle(run))
		return "operations never end";
	if (!checkers_settled(run->world))
		return "a split or merge never ends";
	if (!accidents_recovered(run->world) || !checkers_converged(run->world))
		return "replicas do not become equal";
	if (run->txns != NULL && everything_unsettled(run) != NULL)
		return everything_unsettled(run);
	return subject_rows_settled(run) ? feeds_unsettled(run->world) : "a subject's job never ends";
}

static bool settle(struct subjects *run)
{
	const char *why = NULL;

	for (unsigned ms = 0; ms < SETTLE_MS; ms += 500) {
		if (!run_for(run, MS(500)))
			return false;
		why = unsettled(run);
		if (why == NULL)
			return true;
		checkers_report_damage(run->world);
		found_maps(run->world);
	}
	checkers_describe(run->world);
	keys_describe(run->world);
	world_fail(run->world, "%s after healing", why);
	return false;
}

static void check_history(struct subjects *run)
{
	struct history_report report;
	const enum history_verdict verdict =
		history_check_search(run->history, run->history_count, SEARCH_STEPS_MAX, &report);

	if (verdict == HISTORY_LINEARIZABLE)
		return;
	for (size_t i = 0; i < run->history_count; i++) {
		const struct history_operation *at = &run->history[i];

		if (at->key == report.key)
			world_log(run->world,
				"history %zu: client %u kind %u outcome %u value %" PRIu64 " expected %" PRIu64
				" seen %" PRId64 " from %" PRIu64 " to %" PRIu64 " us",
				i, at->client, at->kind, at->outcome, at->value, at->expected, (int64_t)at->seen,
				at->invoked / 1000, at->returned / 1000);
	}
	world_fail(run->world, "key %" PRIu64 " of subject %" PRIu64 " is %s at operation %zu",
		report.key % SUBJECT_KEYS, report.key / SUBJECT_KEYS,
		verdict == HISTORY_VIOLATION ? "not linearizable" : "undecided", report.operation);
}

/* Most runs with feeds leave this out. */
static bool run_healthy(struct subjects *run)
{
	const struct world *world = run->world;

	/* Nodes take a second or two to agree on skipped time, and only then expire keys. */
	if (world->knobs.feeds && world->seed % 7 != 0 && world->stats.acknowledged >= OPERATIONS_MIN)
		return world->stats.clock_steps == 0 || (run_for(run, MS(CALM_MS)) && settle(run));
	if (!run_for(run, MS(CALM_MS)))
		return false;
	subject_load_start(run, MS(HEALTHY_MS), false);
	return run_for(run, MS(HEALTHY_MS)) && settle(run);
}

/* A request with an unknown outcome can start a job in any of these phases, so the logs are followed through all. */
static bool run_clients(struct subjects *run)
{
	run->world->observer = subject_logs_observe;
	run->world->observer_arg = run;
	const bool passed = run_faulty(run) && settle(run) && run_healthy(run) &&
			    (run->txns == NULL || (txns_finish(run->txns) && settle(run)));

	run->world->observer = NULL;
	return passed;
}

static void play(struct subjects *run)
{
	struct world *world = run->world;

	if (!found(run) || !run_clients(run))
		return;
	subject_rows_check(run);
	feeds_check(world);
	checkers_describe(world);
	checkers_homes(world);
	if (world->failure[0] == '\0')
		check_history(run);
	if (world->failure[0] == '\0' && world->knobs.backups)
		subject_backups_check(run);
	if (world->failure[0] == '\0' && run->txns != NULL)
		everything_check(run);
	if (world->failure[0] == '\0' && world->stats.acknowledged < scaled(world, OPERATIONS_MIN))
		world_fail(world, "only %" PRIu64 " operations succeeded: the run does not count",
			world->stats.acknowledged);
}

struct world *subjects_run(uint64_t seed, enum subjects_mix mix, bool backups, bool verbose, uint64_t trace_group)
{
	const bool everything = mix == SUBJECTS_AND_EVERYTHING;
	struct subjects run = { .world = world_new(
					seed, everything ? choose_knobs_of_everything : choose_knobs, verbose),
		.history = malloc(HISTORY_MAX * sizeof(*run.history)) };

	if (run.history == NULL)
		abort();
	run.world->trace_group = trace_group;
	run.world->knobs.backups = backups;
	subject_load_new(&run);
	subject_logs_new(&run);
	if (mix >= SUBJECTS_AND_ALIASES)
		alias_load_new(&run);
	if (everything)
		everything_new(&run);
	play(&run);
	if (everything)
		everything_free(&run);
	alias_load_free(&run);
	subject_logs_free(&run);
	subject_load_free(&run);
	free(run.history);
	return run.world;
}
