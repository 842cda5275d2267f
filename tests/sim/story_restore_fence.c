/* Restore jobs are about to write keys and subjects while some of them are erased. Once an erasure is confirmed, no
 * replica may have the name again, and all other names must be restored in the end.
 *
 * Each round erases one name under a different disturbance. Two more rounds erase a subject without polls, and hide
 * that from a node behind a snapshot. Only its term or its shard's range then tells the node to refuse the ticket. */
#include <stdio.h>
#include <string.h>

#include "server/node/node_internal.h"
#include "tests/sim/backup_read.h"
#include "tests/sim/engine_model.h"
#include "tests/sim/eraser.h"
#include "tests/sim/found.h"
#include "tests/sim/keys.h"
#include "tests/sim/restore_job.h"
#include "tests/sim/story.h"

#define KEYS	 "k/"
#define SUBJECTS "s/"
enum { HOME, DIRECTORY, POLICIES };
enum { REPLICAS = 3, STEP_MS = 50, PATIENCE_MS = 60000, LATE_MS = 7000, SLOW_SYNC_US = 400000 };
enum disturbance { CALM, SLOW_WRITE, LEADER_CHANGE, CRASH, PARTITION, SPLIT, MERGE, DISTURBANCES };

/* Each round has a name that is erased, one that is not, and jobs that restore the two. */
enum { ROUNDS = 2 + 2 * DISTURBANCES, NAMES = 2 * ROUNDS, KEYS_MAX = 2, TEXT_MAX = 32 };
/* When a job's first write is sent, relative to the erasure. */
enum moment { AFTER_DELETION, DURING_POLLS, AFTER_RECEIPT, MOMENTS };

static const char *const policy_names[POLICIES] = { "home", "directory" };

/* A backed-up key, or a subject with its keys. */
struct name {
	char text[TEXT_MAX];
	char keys[KEYS_MAX][TEXT_MAX];
	unsigned key_count;
	bool erased;
};

static struct {
	struct name names[NAMES];
	unsigned round;
	struct name *victim;
	struct planned_restore plans[ROUNDS];
	bool disturbed, ended;
} run;

/* --- checks --- */

static void check_row(void *world, uint64_t id, struct bytes tagged, struct bytes value)
{
	const struct bytes key = bytes_of(tagged.data + 1, tagged.size - 1); /* After the tag of its space. */

	(void)id, (void)value;
	if (!bytes_starts_with(key, bytes_text(KEYS)) && !bytes_starts_with(key, bytes_text(SUBJECTS)))
		return;
	for (struct name *name = run.names; name < run.names + NAMES; name++)
		for (unsigned k = 0; name->erased && k < name->key_count; k++)
			if (bytes_equal(key, bytes_text(name->keys[k])))
				world_fail(world, "a replica has %s after its erasure was confirmed", name->keys[k]);
}

static void check_erased(struct world *world)
{
	for (unsigned slot = 0; slot < world->node_count; slot++)
		engine_model_rows(world->nodes[slot].dir, check_row, world);
}

static void on_check(struct world *world, void *arg, uint64_t value, struct buffer *bytes)
{
	(void)arg, (void)value, (void)bytes;
	check_erased(world);
	if (!run.ended)
		world_at(world, world->now_ns + WORLD_SECOND / 4, on_check, NULL, 0, NULL);
}

static bool is_readable(const char *key)
{
	return eraser_insist(&(struct operation_spec){ .operation = OPERATION_GET, .key = bytes_text(key) });
}

static void check_restored(struct world *world)
{
	check_erased(world);
	for (const struct name *name = run.names; name < run.names + NAMES; name++)
		for (unsigned k = 0; k < name->key_count; k++)
			if (!name->erased && !is_readable(name->keys[k]))
				world_fail(world, "%s was not restored", name->keys[k]);
}

/* For the condition of a loop. False once `done` is true or the world has failed. */
static bool waiting(struct world *world, uint64_t since_ns, bool done, const char *what)
{
	if (done)
		return false;
	if (world->now_ns > since_ns + PATIENCE_MS * UINT64_C(1000000))
		world_fail(world, "timed out waiting for %s", what);
	story_wait_ms(world, STEP_MS);
	return world->failure[0] == '\0';
}

#define AWAIT(world, done, what) for (const uint64_t since_ns = (world)->now_ns; waiting(world, since_ns, done, what);)

/* --- jobs --- */

static bool has_subjects(unsigned round)
{
	return round < 2 || round % 2 == 1;
}

static void name_names(unsigned round)
{
	for (unsigned i = 0; i < 2; i++) {
		struct name *name = &run.names[2 * round + i];
		const char *prefix = has_subjects(round) ? SUBJECTS : KEYS;

		name->key_count = has_subjects(round) ? KEYS_MAX : 1;
		for (unsigned k = 0; k < name->key_count; k++)
			snprintf(name->keys[k], TEXT_MAX, "%s%c%u" BACKUP_UNTRACKED "%u", prefix, 'a' + round, i, k);
		memcpy(name->text, name->keys[0], has_subjects(round) ? strlen(prefix) + 2 : TEXT_MAX);
	}
}

static void write_names(unsigned rounds, uint8_t operation)
{
	for (const struct name *name = run.names; name < run.names + 2 * rounds; name++)
		for (unsigned k = 0; k < name->key_count; k++)
			eraser_insist(&(struct operation_spec){ .operation = operation,
				.key = bytes_text(name->keys[k]),
				.value = bytes_text(operation == OPERATION_PUT ? "v" : ""),
				.home = name->key_count > 1 && operation == OPERATION_PUT ? policy_names[HOME]
											  : NULL });
}

/* Afterwards only the backup has the keys, and each round has the plan that restores its names. */
static bool back_up_names(struct world *world, unsigned rounds)
{
	for (unsigned round = 0; round < rounds; round++)
		name_names(round);
	write_names(rounds, OPERATION_PUT);
	(void)backups_complete(world, true);
	write_names(rounds, OPERATION_DELETE);
	for (unsigned round = 0; round < rounds; round++) {
		char prefix[TEXT_MAX];

		snprintf(prefix, sizeof(prefix), "%s%c", has_subjects(round) ? SUBJECTS : KEYS, 'a' + round);
		if (!restore_planner_plan(
			    world, (struct restore_flags){ prefix, .policy = policy_names[HOME] }, &run.plans[round]))
			return false;
	}
	run.victim = run.names;
	return true;
}

static void next_round(void)
{
	run.victim = &run.names[2 * ++run.round];
}

/* The job gets a ticket and judges the round's rows by it. Its writes wait for restore_job_resume(). */
static struct restore_job *start_held_job(struct world *world)
{
	struct restore_job *job = restore_job_start(world, &run.plans[run.round], 0);

	job->holds_writes = true;
	return job;
}

static void await_write(struct world *world, const struct restore_job *job)
{
	AWAIT(world, job->writes > 0 || job->ended, "a job's first write");
	if (job->ended)
		world_fail(world, "a job ends without a write: %s", job->machine.error.text);
}

static void finish_job(struct world *world, struct restore_job *job)
{
	restore_job_resume(job);
	if (!restore_job_wait(job))
		world_fail(world, "a job fails: %s", job->machine.error.text);
}

/* Whatever the earlier jobs of the round did, a new one finds the victim's keys excluded, and only those. */
static void expect_exclusion(struct world *world)
{
	struct restore_job *job = restore_job_start(world, &run.plans[run.round], 0);
	const uint64_t *counts = job->machine.progress.counts;

	finish_job(world, job);
	if (counts[RESTORE_EXCLUDED] != run.victim->key_count)
		world_fail(world, "a job finds %u keys excluded after the erasure of %s",
			(unsigned)counts[RESTORE_EXCLUDED], run.victim->text);
}

/* --- shards --- */

static const struct map_shard *victims_shard(const struct world *world, unsigned policy)
{
	const struct cluster_map *map = world_newest_map(world);

	return map_shard_of(map, map_policy_by_name(map, policy_names[policy])->id, bytes_text(run.victim->text));
}

/* Another shard of the same policy, or NULL. */
static const struct map_shard *neighbour_of(const struct world *world, const struct map_shard *shard)
{
	const struct cluster_map *map = world_newest_map(world);

	if (shard > map->shards && shard[-1].policy == shard->policy)
		return shard - 1;
	return shard + 1 < map->shards + map->shard_count && shard[1].policy == shard->policy ? shard + 1 : NULL;
}

static bool operations_ended(const struct world *world)
{
	const struct cluster_map *map = world_newest_map(world);

	for (uint32_t i = 0; i < map->operation_count; i++)
		if (map->operations[i].state == OPERATION_RUNNING)
			return false;
	return true;
}

/* Merges the victim's shard into its neighbour, or splits it. */
static struct change range_change(const struct world *world, unsigned policy, bool merge)
{
	const struct map_shard *shard = victims_shard(world, policy), *neighbour = neighbour_of(world, shard);

	if (merge && neighbour != NULL)
		return (struct change){
			.kind = CHANGE_SHARD_MERGE, .range.shard = neighbour->id, .range.merged = shard->id
		};
	return (struct change){ .kind = CHANGE_SHARD_SPLIT, .range.shard = shard->id };
}

static void change_range(struct world *world, unsigned policy, bool merge)
{
	struct change change = range_change(world, policy, merge);

	if (found_change(world, &change, 30 * (uint64_t)WORLD_SECOND) != STATUS_OK)
		world_fail(world, "a split or merge is refused: %s", found_detail());
	story_wait_ms(world, 500);
	AWAIT(world, operations_ended(world), "a split or merge");
	world->stats.ranges++;
}

static void lead(struct world *world, uint64_t shard, unsigned slot)
{
	story_name_leader(world, shard, world->nodes[slot].id);
	AWAIT(world, story_leader_slot_of(world, shard) == (int)slot, "a named leader");
}

static unsigned replica_slot(const struct world *world, unsigned number)
{
	return story_slot_of(world, victims_shard(world, HOME)->replicas[number % REPLICAS].node);
}

/* --- erasures with polls --- */

static void set_sync_delay(struct world *world, uint64_t delay_us)
{
	for (unsigned slot = 0; slot < world->node_count; slot++)
		world->nodes[slot].sync_delay_us = delay_us;
}

static void on_heal(struct world *world, void *arg, uint64_t slot, struct buffer *bytes)
{
	(void)arg, (void)bytes;
	story_start(world, (unsigned)slot);
	story_whole_again(world);
	run.disturbed = false;
}

static void on_disturb(struct world *world, void *arg, uint64_t disturbance, struct buffer *bytes)
{
	const uint64_t shard = victims_shard(world, HOME)->id;
	const int leader = story_leader_slot_of(world, shard);
	const unsigned number = (unsigned)prng_below(&world->faults, REPLICAS);
	const unsigned any = replica_slot(world, number);
	const unsigned slot = leader >= 0 && prng_below(&world->faults, 3) != 0 ? (unsigned)leader : any;

	(void)arg, (void)bytes;
	if (disturbance == LEADER_CHANGE) {
		story_name_leader(world, shard, world->nodes[replica_slot(world, number + ((int)any == leader))].id);
	} else if (disturbance == CRASH) {
		story_kill(world, slot, prng_below(&world->faults, 2) == 0);
	} else if (disturbance == PARTITION) {
		story_cut_regions(world, 1U << world->nodes[slot].region);
	} else if (disturbance == SPLIT || disturbance == MERGE) {
		const struct change change = range_change(world, HOME, disturbance == MERGE);

		found_change_async(world, &change);
		world->stats.ranges++;
	}
	world_at(world, world->now_ns + prng_below(&world->faults, 3 * (uint64_t)WORLD_SECOND), on_heal, NULL, slot,
		NULL);
}

/* With `slow`, the write after the deletion is still being synced when the nodes could first search. `jobs` has one for
 * each moment, or is NULL. */
static void erase(struct world *world, struct restore_job *const *jobs, bool slow)
{
	const struct bytes name = bytes_text(run.victim->text);

	eraser_delete(name);
	set_sync_delay(world, slow ? SLOW_SYNC_US : 0);
	if (jobs != NULL)
		restore_job_resume(jobs[AFTER_DELETION]);
	story_wait_ms(world, slow ? STEP_MS : prng_below(&world->faults, STEP_MS));
	set_sync_delay(world, 0);
	eraser_begin_purge_of(name);
	story_wait_ms(world, prng_below(&world->faults, 4 * STEP_MS));
	if (jobs != NULL)
		restore_job_resume(jobs[DURING_POLLS]);
	eraser_confirm();
	run.victim->erased = true;
	check_erased(world);
}

static void play_round(struct world *world, enum disturbance disturbance)
{
	struct restore_job *jobs[MOMENTS];

	world_log(world, "erasure of %s with disturbance %u", run.victim->text, disturbance);
	restore_jobs_set_faulty(disturbance > SLOW_WRITE);
	for (unsigned i = 0; i < MOMENTS; i++)
		jobs[i] = start_held_job(world);
	if (disturbance <= SLOW_WRITE || prng_below(&world->faults, 3) != 0)
		for (unsigned i = 0; i < MOMENTS; i++)
			await_write(world, jobs[i]);
	run.disturbed = true;
	world_at(world, world->now_ns + prng_below(&world->faults, WORLD_SECOND / 2 >> prng_below(&world->faults, 4)),
		on_disturb, NULL, disturbance, NULL);
	story_wait_ms(world, prng_below(&world->faults, 200));
	erase(world, jobs, disturbance == SLOW_WRITE);
	restore_job_resume(jobs[AFTER_RECEIPT]);
	/* Late answers can make a job take a node for unavailable, and fail. */
	for (unsigned i = 0; i < MOMENTS; i++)
		(void)restore_job_wait(jobs[i]);
	restore_jobs_set_faulty(false);
	AWAIT(world, !run.disturbed && operations_ended(world), "the end of a disturbance");
	expect_exclusion(world);
}

/* --- erasures that a node does not see --- */

static bool victim_is_gone(const struct world *world, unsigned policy)
{
	const uint64_t shard = victims_shard(world, policy)->id;
	const int slot = story_leader_slot_of(world, shard);
	uint8_t key[SUBJECT_ROW_KEY_MAX];
	struct subject subject;
	struct buffer *row = NULL;

	if (slot < 0 ||
		subject_of_key(world_newest_map(world), bytes_text(run.victim->text), &subject) != SUBJECT_KEY_USER)
		return false;
	const enum status status =
		engine_get(driver_engine(node_hosted(world->nodes[slot].node, shard)->driver), ENGINE_SPACE_KEYS,
			subject_row_key(&subject, policy == HOME ? SUBJECT_ROW_JOB : SUBJECT_ROW_ENTRY, key), &row);

	buffer_unref(row);
	return status == STATUS_NOT_FOUND;
}

/* Node `blind` must be cut off from the leaders of the victim's shards. It gets snapshots of them afterwards. */
static void erase_unseen(struct world *world, unsigned blind)
{
	eraser_delete(bytes_text(run.victim->text));
	AWAIT(world, victim_is_gone(world, HOME) && victim_is_gone(world, DIRECTORY), "the erasure of a subject");
	story_wait_ms(world, 1000);
	for (unsigned i = 0; i < POLICIES * REPLICAS; i++) {
		struct world_node *node = &world->nodes[replica_slot(world, i)];
		struct hosted *hosted = node_hosted(node->node, victims_shard(world, i / REPLICAS)->id);

		if (node->slot == blind)
			continue;
		if (driver_flush(hosted->driver, 0, node_now(node)) != STATUS_OK)
			world_fail(world, "node %u cannot compact a log", node->slot);
		node_touch(node->node, hosted);
		node_kick(node);
	}
	story_wait_ms(world, 500);
	story_whole_again(world);
	story_wait_ms(world, 2000);
}

/* The job's ticket is one that all leaders know. */
static struct restore_job *hold_job(struct world *world)
{
	story_wait_ms(world, 1000);
	struct restore_job *job = start_held_job(world);

	await_write(world, job);
	return job;
}

static void expect_refusal(struct world *world, struct restore_job *job, const char *after)
{
	story_wait_ms(world, 1000);
	finish_job(world, job);
	if (job->fenced == 0 || is_readable(run.victim->keys[0]))
		world_fail(world, "a ticket wrote the erased subject %s after %s", run.victim->text, after);
	erase(world, NULL, false);
	expect_exclusion(world);
	next_round();
}

static void lead_again_after_erasure(struct world *world)
{
	const unsigned blind = replica_slot(world, 1), other = replica_slot(world, 2);

	for (unsigned policy = 0; policy < POLICIES; policy++)
		lead(world, victims_shard(world, policy)->id, blind);
	struct restore_job *job = hold_job(world);

	for (unsigned policy = 0; policy < POLICIES; policy++)
		lead(world, victims_shard(world, policy)->id, other);
	story_cut_regions(world, 1U << world->nodes[blind].region);
	erase_unseen(world, blind);
	for (unsigned policy = 0; policy < POLICIES; policy++)
		lead(world, victims_shard(world, policy)->id, blind);
	expect_refusal(world, job, "a leader change");
}

/* The third node keeps both leaders in office. */
static void absorb_after_erasure(struct world *world)
{
	const unsigned blind = replica_slot(world, 1), other = replica_slot(world, 2);

	for (unsigned policy = 0; policy < POLICIES; policy++) {
		change_range(world, policy, false);
		if (world->failure[0] != '\0')
			return;
		lead(world, victims_shard(world, policy)->id, other);
		lead(world, neighbour_of(world, victims_shard(world, policy))->id, blind);
	}
	struct restore_job *job = hold_job(world);

	story_cut(world, blind, other);
	story_cut(world, other, blind);
	erase_unseen(world, blind);
	for (unsigned policy = 0; policy < POLICIES; policy++)
		change_range(world, policy, true);
	expect_refusal(world, job, "a merge");
}

/* --- the scenario --- */

/* Both policies have one shard, on the three nodes in the EU. */
static bool apply_policies(struct world *world)
{
	static struct policy policies[POLICIES];
	struct change_binding bindings[] = {
		{ .prefix_size = sizeof(KEYS) - 1, .prefix = KEYS, .policy = "home" },
		{ .prefix_size = sizeof(SUBJECTS) - 1,
			.prefix = SUBJECTS,
			.policy = "directory",
			.subject = SUBJECT_BY_SEGMENT,
			.among = bytes_text("home") },
	};
	struct change change = { .kind = CHANGE_APPLY,
		.policies = policies,
		.policy_count = POLICIES,
		.bindings = bindings,
		.binding_count = sizeof(bindings) / sizeof(bindings[0]) };

	for (unsigned i = 0; i < POLICIES; i++) {
		found_policy_world(&policies[i], true, REPLICAS, 0, false);
		policies[i].shards = 1;
		snprintf(policies[i].name, sizeof(policies[i].name), "%s", policy_names[i]);
	}
	if (found_change(world, &change, 30 * (uint64_t)WORLD_SECOND) != STATUS_OK)
		world_fail(world, "the policies are refused: %s", found_detail());
	story_wait_ms(world, 3000);
	return world->failure[0] == '\0';
}

static void play(struct world *world)
{
	static const unsigned eu_slots[REPLICAS] = { 0, 1, 3 };

	memset(&run, 0, sizeof(run));
	if (!apply_policies(world))
		return;
	(void)eraser_start(world, world->nodes[eu_slots[prng_below(&world->faults, REPLICAS)]].region);
	if (!back_up_names(world, ROUNDS))
		return;
	on_check(world, NULL, 0, NULL);
	lead_again_after_erasure(world);
	if (world->failure[0] == '\0')
		absorb_after_erasure(world);
	for (unsigned round = 0; round < 2 * DISTURBANCES && world->failure[0] == '\0'; round++, next_round())
		play_round(world, (enum disturbance)(round / 2));
	story_wait_ms(world, LATE_MS);
	check_restored(world);
	run.ended = true;
}

static void set_key_access(struct world *world, enum key_access access)
{
	for (unsigned i = 0; i < REPLICAS; i++)
		keys_set_access(world, replica_slot(world, i), KEY_OF_NODE, access);
	story_wait_ms(world, 5000);
}

/* Rule LK12 in server/node/node_closed.c. The target is full during the erasure, so only the outbox has the
 * exclusion. */
static void play_locked(struct world *world)
{
	memset(&run, 0, sizeof(run));
	keys_enable(world);
	if (!apply_policies(world))
		return;
	struct sim_target *target = &world->backups->targets[TARGET_EU];

	(void)eraser_start(world, world->nodes[0].region);
	if (!back_up_names(world, 1))
		return;
	target->refused_part = "";
	eraser_delete(bytes_text(run.victim->text));
	AWAIT(world, victim_is_gone(world, HOME) && victim_is_gone(world, DIRECTORY), "the erasure of a subject");
	set_key_access(world, KEY_REVOKED);
	target->refused_part = NULL;
	struct restore_job *job = start_held_job(world);

	AWAIT(world, job->writes > 0 || job->ended, "a job while its home is locked");
	if (job->writes > 0)
		world_fail(world, "a restore may write a subject whose exclusion is in a locked replica");
	else if (job->status != STATUS_OK && job->status != STATUS_QUORUM_UNAVAILABLE)
		world_fail(world, "a locked home fails a ticket: %s", job->machine.error.text);
	set_key_access(world, KEY_GRANTED);
	expect_exclusion(world);
}

static void fence_knobs(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->backups = true;
	knobs->wide = knobs->follow = knobs->watched = knobs->outside = false;
	knobs->clients_per_region = 1;
	knobs->cold = 0;
}

static const struct scenario scenarios[] = {
	{ "restore-fence", "a running restore never brings back a name whose erasure was confirmed", fence_knobs,
		play },
	{ "locked-restore", "a locked home delays no ticket, and does not count as collected", fence_knobs,
		play_locked },
};
const struct stories stories_restore_fence = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
