/* The last phase of a run with every feature. Keys and aliases of the subjects are deleted, and domctl's planner and
 * the product's jobs restore them from the last backup. Meanwhile subjects are moved and erased, and nodes fail. In the
 * end an erased subject must have no row, and every other must have the rows that it had at the backup. */
#include <stdio.h>

#include "server/node/node_internal.h"
#include "server/replica/txn/intents.h"
#include "tests/sim/engine_model.h"
#include "tests/sim/eraser.h"
#include "tests/sim/restore_job.h"
#include "tests/sim/story.h"
#include "tests/sim/subjects_internal.h"
#include "wire/alias.h"

enum { CHANGES = 3, RERUNS_MAX = 3, SETTLE_MS = 60000, STEP_MS = 100, INDEX_ROWS = 2 };

/* The rows in the shards' leaders. */
struct contents {
	struct {
		uint64_t digest; /* Of the keys and values that do not expire, independent of their order and home. */
		unsigned rows, homes;
		bool lasting[SUBJECT_KEYS];
	} subjects[SUBJECTS];
	struct stored_alias aliases[ALIASES];
	bool settled; /* Every shard has a leader, and no subject has a job. */
};

static struct {
	struct subjects *run;
	struct contents backed_up, now;
	bool erased[SUBJECTS];
	struct caller *caller;
	struct client_coordination release;
	struct index_row index_rows[INDEX_ROWS];
	char name[SUBJECT_TEXT_MAX]; /* That is being erased. */
} phase;

static uint64_t draw(uint64_t below)
{
	return prng_below(&phase.run->world->faults, below);
}

static struct bytes name_of(unsigned subject, char text[SUBJECT_TEXT_MAX])
{
	return bytes_of(text, subject_key_text(subject, "", text).size - 1);
}

static struct bytes key_of(unsigned subject, unsigned key, char text[SUBJECT_TEXT_MAX])
{
	return subject_key_text(subject, (char[]){ 'k', (char)('0' + key), '\0' }, text);
}

/* --- what the shards have --- */

static void count_row(void *arg, uint64_t policy, struct bytes key, struct bytes row)
{
	struct contents *contents = arg;
	const int number = subject_named_in(key);
	char text[SUBJECT_TEXT_MAX];
	struct stored_value stored;
	struct subject subject;

	if (key_is_feed_row(key) || stored_value_decode(row, &stored) != STATUS_OK)
		return;
	subject_check_bytes(phase.run, policy, key, "a restored key");
	(void)alias_rows_count(phase.run, contents->aliases, policy, key, stored.value);
	if (subject_of_key(world_newest_map(phase.run->world), key, &subject) == SUBJECT_KEY_RESERVED &&
		subject_row_of(subject.binding, key) == SUBJECT_ROW_JOB)
		contents->settled = false;
	if (number < 0)
		return;
	contents->subjects[number].rows++;
	contents->subjects[number].homes |= 1U << subject_home_number(phase.run, policy);
	if (stored.expires_us != 0)
		return;
	contents->subjects[number].digest += hash64_seeded(stored.value, hash64(key));
	for (unsigned i = 0; i < SUBJECT_KEYS; i++)
		contents->subjects[number].lasting[i] |= bytes_equal(key, key_of((unsigned)number, i, text));
}

static void read_contents(struct world *world, struct contents *contents)
{
	const struct cluster_map *map = world_newest_map(world);

	*contents = (struct contents){ .settled = true };
	for (const struct map_shard *shard = map->shards; shard < map->shards + map->shard_count; shard++) {
		const int slot = story_leader_slot_of(world, shard->id);
		const struct driver *driver =
			slot >= 0 ? node_hosted(world->nodes[slot].node, shard->id)->driver : NULL;

		if (driver == NULL || !driver_rows_whole(driver) || driver_txn_counts(driver).pieces > 0 ||
			driver_applied(driver) <
				group_status(driver_group(driver), world->nodes[slot].last_local_ns).last)
			contents->settled = false;
		else
			engine_model_scan(
				driver_engine(driver), NULL, bytes_text(""), shard->policy, count_row, contents);
	}
}

static void await_contents(struct world *world, struct contents *contents)
{
	read_contents(world, contents);
	for (unsigned ms = 0; !contents->settled && world->failure[0] == '\0'; ms += STEP_MS) {
		if (ms > SETTLE_MS)
			world_fail(world, "the subjects do not come to rest around a restore");
		story_wait_ms(world, STEP_MS);
		read_contents(world, contents);
	}
}

static void check_contents(struct world *world)
{
	await_contents(world, &phase.now);
	for (unsigned i = 0; i < SUBJECTS; i++) {
		if (phase.erased[i] && phase.now.subjects[i].rows > 0)
			world_fail(world, "a restore has brought back the erased subject %u", i);
		if (!phase.erased[i] && phase.now.subjects[i].digest != phase.backed_up.subjects[i].digest)
			world_fail(world, "subject %u differs from its backup after a restore", i);
		if (__builtin_popcount(phase.now.subjects[i].homes) > 1)
			world_fail(world, "subject %u has rows in two homes after a restore", i);
	}
	for (unsigned i = 0; i < ALIASES; i++) {
		const struct stored_alias *alias = &phase.now.aliases[i];

		if (alias->subjects != 0 &&
			(alias->indexed_subject != phase.run->truth[__builtin_ctz(alias->subjects)].hash.low ||
				alias->indexed_home != alias->policy))
			world_fail(world, "alias %u has no index row for its subject and home after a restore", i);
	}
}

/* --- changes --- */

static void ignore_outcome(void *arg, const struct coordinator_outcome *outcome)
{
	(void)arg, (void)outcome;
}

static void release_alias(struct world *world, unsigned alias, unsigned subject)
{
	char text[SUBJECT_TEXT_MAX], name[SUBJECT_TEXT_MAX];
	uint8_t key[LARGE_KEY_SIZE], packed[TXN_PART_HEAD_MAX + LARGE_KEY_SIZE + SUBJECT_TEXT_MAX];
	const struct txn_part part = alias_row_part(TXN_DELETE, alias_text(alias, text), name_of(subject, name), key);
	struct packer parts;

	pack_init(&parts, packed, sizeof(packed));
	txn_part_pack(&part, &parts);
	phase.release = (struct client_coordination){ .client = &phase.caller->client, .decided = ignore_outcome };
	client_coordination_start(
		&phase.release, &(struct coordinator_spec){ .request = { .operation = OPERATION_TXN,
								    .value = pack_result(&parts),
								    .deadline_ns = world->now_ns + MS(5000) },
					.part_count = 1 + INDEX_ROWS,
					.index_rows = phase.index_rows,
					.index_capacity = INDEX_ROWS });
	while (phase.release.coordinator != NULL && world_step(world))
		;
}

static void delete_some(struct world *world)
{
	char text[SUBJECT_TEXT_MAX];

	for (unsigned i = 0; i < SUBJECTS * SUBJECT_KEYS; i++)
		if (phase.backed_up.subjects[i / SUBJECT_KEYS].lasting[i % SUBJECT_KEYS] && draw(4) != 0)
			eraser_insist(&(struct operation_spec){ .operation = OPERATION_DELETE,
				.key = key_of(i / SUBJECT_KEYS, i % SUBJECT_KEYS, text) });
	for (unsigned i = 0; i < ALIASES && world->failure[0] == '\0'; i++)
		if (phase.backed_up.aliases[i].subjects != 0 && draw(4) != 0)
			release_alias(world, i, (unsigned)__builtin_ctz(phase.backed_up.aliases[i].subjects));
}

static void erase(unsigned subject)
{
	if (phase.erased[subject])
		return;
	const struct bytes name = name_of(subject, phase.name);

	eraser_delete(name);
	eraser_begin_purge_of(name);
	eraser_confirm();
	phase.erased[subject] = true;
}

/* It may be refused, or have an unknown outcome. */
static void move(unsigned subject)
{
	const unsigned home = (unsigned)draw(HOMES);
	char name[SUBJECT_TEXT_MAX];
	struct sim_call *call =
		caller_request(phase.caller, &(struct operation_spec){ .operation = OPERATION_SUBJECT_JOB,
						     .task = SUBJECT_TASK_MOVE,
						     .key = name_of(subject, name),
						     .home = subject_home_names[home] });

	phase.run->truth[subject].allowed |= 1U << home;
	(void)sim_call_wait(call);
	sim_call_free(call);
}

static void change_any(void)
{
	const unsigned subject = (unsigned)draw(SUBJECTS);

	if (phase.backed_up.subjects[subject].rows == 0)
		return;
	if (draw(2) == 0)
		move(subject);
	else
		erase(subject);
}

static void on_heal(struct world *world, void *arg, uint64_t slot, struct buffer *bytes)
{
	(void)arg, (void)bytes;
	story_start(world, (unsigned)slot);
	story_whole_again(world);
}

/* Returns when the fault ends. */
static uint64_t start_fault(struct world *world)
{
	const unsigned slot = (unsigned)draw(world->node_count);
	const uint64_t end_ns = world->now_ns + draw(MS(4000));

	if (draw(3) == 0)
		story_cut_regions(world, 1U << world->nodes[slot].region);
	else
		story_kill(world, slot, draw(2) == 0);
	world_at(world, end_ns, on_heal, NULL, slot, NULL);
	return end_ns;
}

/* --- the phase --- */

/* Returns a job that failed or refused a row, or NULL. */
static const struct restore_job *await_jobs(struct restore_job *const *jobs, uint32_t count)
{
	const struct restore_job *incomplete = NULL;

	for (uint32_t i = 0; i < count; i++)
		if (!restore_job_wait(jobs[i]) || jobs[i]->machine.progress.counts[RESTORE_REFUSED] > 0)
			incomplete = jobs[i];
	return incomplete;
}

/* Each job's writes are held back until one of the changes has begun, or all have ended. */
static const struct restore_job *restore_amid_changes(struct world *world, const struct planned_restore *plan)
{
	struct restore_job *jobs[PLANNED_PARTS_MAX];

	restore_jobs_set_faulty(draw(2) == 0);
	for (uint32_t i = 0; i < plan->roster.count; i++) {
		jobs[i] = restore_job_start(world, plan, i);
		jobs[i]->holds_writes = true;
	}
	story_wait_ms(world, draw(1000));
	const uint64_t healed_ns = draw(3) != 0 ? start_fault(world) : 0;

	for (unsigned change = 0; change <= CHANGES; change++) {
		for (uint32_t i = 0; i < plan->roster.count; i++)
			if (change == CHANGES || draw(CHANGES) == 0)
				restore_job_resume(jobs[i]);
		if (change < CHANGES)
			change_any();
	}
	const struct restore_job *incomplete = await_jobs(jobs, plan->roster.count);

	restore_jobs_set_faulty(false);
	(void)world_run_until(world, healed_ns > world->now_ns ? healed_ns : world->now_ns);
	return incomplete;
}

void subject_restores_play(struct subjects *run)
{
	static struct planned_restore plan;
	struct world *world = run->world;
	struct eraser *eraser = eraser_start(world, 0);
	struct restore_job *jobs[PLANNED_PARTS_MAX];

	memset(&phase, 0, sizeof(phase));
	phase.run = run;
	phase.caller = eraser->caller;
	await_contents(world, &phase.backed_up);
	if (!restore_planner_plan(
		    world, (struct restore_flags){ SUBJECT_PREFIX, .to = draw(2) == 0 ? "latest" : NULL }, &plan))
		return;
	delete_some(world);
	const struct restore_job *incomplete = restore_amid_changes(world, &plan);

	/* As an operator would, after exit code 15. */
	for (unsigned reruns = 0; incomplete != NULL && world->failure[0] == '\0'; reruns++) {
		if (reruns == RERUNS_MAX)
			world_fail(world, "the restore of %s stays incomplete in a healthy cluster: %s",
				incomplete->request.source.policy,
				incomplete->status != STATUS_OK ? incomplete->machine.error.text
								: incomplete->machine.progress.cause);
		await_contents(world, &phase.now);
		for (uint32_t i = 0; i < plan.roster.count; i++)
			jobs[i] = restore_job_start(world, &plan, i);
		incomplete = await_jobs(jobs, plan.roster.count);
	}
	check_contents(world);
}
