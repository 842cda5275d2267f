/* A cluster below level 4 erases keys and subjects, and is upgraded. Some erasures are then only in its target, and the
 * others only in outbox rows and EXCLUSIONS, because the target takes no more writes. Nodes crash all through the
 * finalization. Each erasure must get a record with its own version, and so reach a target that is added later. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/time_units.h"
#include "policy/backup/change.h"
#include "server/node/backup/records.h"
#include "server/node/core.h"
#include "server/node/node_internal.h"
#include "tests/sim/backup_read.h"
#include "tests/sim/backups.h"
#include "tests/sim/eraser.h"
#include "tests/sim/feature_levels.h"
#include "tests/sim/found.h"
#include "tests/sim/story_finalization.h"
#include "tests/sim/subject_rig.h"

enum { FIRST, SECOND };
/* Numbers of subjects and keys. The target stores the first two, and the others wait for it. */
enum { STORED_ERASED, STORED_MOVED, WAITING_ERASED, WAITING_MOVED, SUBJECTS };
enum { TEXT_MAX = 40, STEP_MS = 20, PATIENCE_MS = 120000, BULK = RECORDS_PER_STEP_MAX + 10 };

struct exclusions {
	struct exclusion *at;
	size_t count;
};

struct hung_transfer {
	struct world_node *node;
	void (*job)(void *), (*done)(void *);
	void *arg;
};

static const struct exclusion_origin drill = { "drill secret", true, "drill cluster" };

static struct {
	struct rig rig;
	const struct eraser *eraser;
	struct sim_target *target;
	struct exclusions expected;
	uint64_t row_versions[SUBJECTS]; /* Of the outbox rows that wait. */
	struct hung_transfer *hung;
	size_t hung_count;
} run;

/* For the condition of a loop. False once `done` is true or the world has failed. */
static bool waiting(struct world *world, uint64_t since_ns, bool done, const char *what)
{
	if (done)
		return false;
	if (world->now_ns > since_ns + PATIENCE_MS * MS_NS)
		world_fail(world, "timed out waiting for %s", what);
	story_wait_ms(world, STEP_MS);
	return world->failure[0] == '\0';
}

#define AWAIT(world, done, what) for (const uint64_t since_ns = (world)->now_ns; waiting(world, since_ns, done, what);)

/* --- looking at the three forms --- */

static bool has(const struct exclusions *list, const struct exclusion *item)
{
	for (size_t i = 0; i < list->count; i++)
		if (list->at[i].kind == item->kind && hash128_equal(list->at[i].hash, item->hash) &&
			list->at[i].version == item->version && strcmp(list->at[i].policy, item->policy) == 0)
			return true;
	return false;
}

static void add(struct exclusions *list, const struct exclusion *item)
{
	if (!has(list, item) && !ARRAY_APPEND(list->at, list->count, *item))
		abort();
}

/* Returns how many batches the drill has there. */
static unsigned add_stored(struct world *world, struct sim_target *target, struct exclusions *list)
{
	struct backup_store *store = backup_memory_open(&target->memory);
	struct exclusion_object *objects = NULL;
	struct exclusion_batch batch;
	struct backup_error error;
	unsigned of_drill = 0;
	size_t count = 0;
	enum status status = exclusion_objects_list(store, &objects, &count, &error);

	for (size_t i = 0; status == STATUS_OK && i < count; i++) {
		status = exclusion_batch_get(store, &target->catalog, objects[i], &batch, &error);
		if (status != STATUS_OK)
			break;
		const struct exclusion_origin origin = exclusion_batch_origin(&batch);

		of_drill += exclusion_origin_equal(&origin, &drill);
		for (uint32_t j = 0; j < batch.count && !exclusion_origin_equal(&origin, &drill); j++)
			add(list, &batch.items[j]);
		free(batch.items);
	}
	if (status != STATUS_OK)
		world_fail(world, "cannot read the exclusions: %s", error.text);
	free(objects);
	backup_store_close(store);
	return of_drill;
}

/* Adds the lines of every node's EXCLUSIONS, as the node has queued them. */
static void add_lines(struct world *world, struct exclusions *list)
{
	for (unsigned slot = 0; slot < world->node_count; slot++) {
		const struct exclusion_target *targets = backup_exclusions_state(world->nodes[slot].node)->targets;

		for (const struct exclusion_target *at = targets; at < targets + BACKUP_TARGETS_MAX; at++) {
			if (backup_target_find(&world_newest_map(world)->backup, at->id) == NULL)
				continue; /* A removed target's queue stays in memory until its slot is needed. */
			for (size_t i = 0; i < at->queued; i++)
				if (!at->queue[i].in_outbox)
					add(list, &at->queue[i]);
		}
	}
}

static size_t count_lines(struct world *world)
{
	struct exclusions lines = { 0 };

	add_lines(world, &lines);
	free(lines.at);
	return lines.count;
}

static uint64_t count_records(const struct world *world)
{
	uint64_t count = 0;

	for (unsigned slot = 0; slot < world->node_count; slot++) {
		for (size_t i = 0; i < node_hosted_slots(world->nodes[slot].node); i++) {
			const struct hosted *hosted = node_hosted_at(world->nodes[slot].node, i);

			count += hosted != NULL ? driver_records(hosted->driver)->count : 0;
		}
	}
	return count;
}

static struct rig_subject subject_of(unsigned number)
{
	return (struct rig_subject){ SUBJECT_BY_SEGMENT, .number = number };
}

static uint64_t row_version(unsigned number, unsigned policy, enum subject_row row)
{
	const struct rig_subject subject = subject_of(number);
	const struct rig_leader leader = rig_await_leader(&run.rig, &subject, policy);

	return rig_row(leader, rig_row_key(&run.rig, &subject, row)).version;
}

static uint64_t outbox_version(unsigned number)
{
	return number == WAITING_MOVED ? row_version(number, SECOND, SUBJECT_ROW_ARRIVED)
				       : row_version(number, FIRST, SUBJECT_ROW_ERASED);
}

/* The exclusion that a waiting outbox row stands for. */
static struct exclusion exclusion_of_row(struct world *world, unsigned number)
{
	const struct rig_subject named = subject_of(number);
	struct subject subject;

	if (subject_of_key(world_newest_map(world), rig_key(&named, 0), &subject) != SUBJECT_KEY_USER)
		abort();
	struct exclusion item = {
		.kind = EXCLUSION_SUBJECT, .hash = subject.hash, .version = run.row_versions[number]
	};

	if (number == WAITING_MOVED) {
		item.kind = EXCLUSION_MOVE;
		snprintf(item.policy, sizeof(item.policy), "second");
	}
	return item;
}

/* By its ID, because an outbox row would reach a new target without a record too. */
static void expect_record_of_row(struct world *world, unsigned number)
{
	const struct rig_subject subject = subject_of(number);
	const bool moved = number == WAITING_MOVED;
	const struct rig_leader leader = rig_await_leader(&run.rig, &subject, moved ? SECOND : FIRST);
	const struct hash128 id = record_id_of_subject(
		exclusion_of_row(world, number).hash, moved ? SUBJECT_ROW_ARRIVED : SUBJECT_ROW_ERASED);
	struct record_found found;

	if (leader.at != NULL && (driver_record_find(leader.hosted->driver, id, &found) != STATUS_OK ||
					 found.version != run.row_versions[number]))
		world_fail(world, "the outbox row of subject %u has no record of its version", number);
}

/* --- erasing at the old level --- */

static struct bytes key_of(const char *prefix, unsigned number, char text[TEXT_MAX])
{
	snprintf(text, TEXT_MAX, "%s%u" BACKUP_UNTRACKED "key", prefix, number);
	return bytes_text(text);
}

static bool job_has_ended(unsigned number)
{
	return row_version(number, FIRST, SUBJECT_ROW_JOB) == 0 && row_version(number, SECOND, SUBJECT_ROW_JOB) == 0;
}

/* Erases the subject and the key with this number, and moves the next subject. */
static void erase_and_move(struct world *world, unsigned number)
{
	static char key[TEXT_MAX];
	char text[TEXT_MAX];

	eraser_delete(key_of("seg/", number, text));
	eraser_insist(&(struct operation_spec){ .operation = OPERATION_SUBJECT_JOB,
		.task = SUBJECT_TASK_MOVE,
		.key = key_of("seg/", number + 1, text),
		.home = "second" });
	story_wait_ms(world, 500);
	AWAIT(world, job_has_ended(number) && job_has_ended(number + 1), "the subjects' jobs");
	eraser_delete(key_of("eu/", number, key));
	eraser_begin_purge_of(bytes_text(key));
	AWAIT(world, run.eraser->purge.finished, "a receipt");
	if ((run.eraser->purge.status == STATUS_OK) == (run.target->refused_part != NULL))
		world_fail(world, "a receipt is wrong about the target: %s", run.eraser->purge.message);
	story_wait_ms(world, 2000);
}

/* More than one step of records. */
static void store_bulk(struct world *world, const struct exclusion_origin *origin)
{
	static struct exclusion items[BULK];
	const struct backup_salt salts[EXCLUSION_COPIES] = { { { origin->names_cluster, origin->cluster[0] } },
		{ { 2 } } };
	struct backup_store *store = backup_memory_open(&run.target->memory);
	struct exclusion_batch batch = { .items = items, .count = BULK };
	struct backup_error error;

	for (unsigned i = 0; i < BULK; i++)
		items[i] = (struct exclusion){
			.kind = EXCLUSION_KEY, .hash.low = i, .version = i + 1 + (origin == &drill)
		};
	exclusion_batch_set_origin(&batch, world_newest_map(world), origin);
	if (exclusion_batch_put(store, &run.target->catalog, salts, &batch, &error) != STATUS_OK)
		world_fail(world, "cannot store exclusions: %s", error.text);
	backup_store_close(store);
}

static bool erase_at_old_level(struct world *world)
{
	char text[TEXT_MAX];

	memset(&run, 0, sizeof(run));
	run.target = &world->backups->targets[TARGET_EU];
	backups_change_target(world, TARGET_US, BACKUP_REMOVE_TARGET);
	if (!rig_init(&run.rig, world))
		return false;
	run.eraser = eraser_start(world, 0);
	for (unsigned i = 0; i < SUBJECTS; i++)
		eraser_insist(&(struct operation_spec){ .operation = OPERATION_PUT,
			.key = key_of("seg/", i, text),
			.value = bytes_text("v"),
			.home = "first" });
	erase_and_move(world, STORED_ERASED);
	(void)add_stored(world, run.target, &run.expected);
	const size_t stored = run.expected.count;
	const struct exclusion_origin own = exclusion_origin_of(world_newest_map(world));

	store_bulk(world, &own);
	store_bulk(world, &drill);
	run.target->refused_part = "";
	erase_and_move(world, WAITING_ERASED);
	for (unsigned i = WAITING_ERASED; i < SUBJECTS; i++)
		run.row_versions[i] = outbox_version(i);
	if (stored < 3 || run.row_versions[WAITING_ERASED] == 0 || run.row_versions[WAITING_MOVED] == 0 ||
		count_lines(world) == 0 || count_records(world) != 0)
		world_fail(world, "the old level has not left erasures in all three forms");
	return world->failure[0] == '\0';
}

/* --- upgrading --- */

static bool all_support(const struct world *world, uint8_t level)
{
	const struct cluster_map *map = world_newest_map(world);

	for (uint32_t i = 0; i < map->node_count; i++)
		if (map->nodes[i].features.newest != level)
			return false;
	return true;
}

static void install(struct world *world, uint8_t level)
{
	feature_levels_begin_run(level);
	for (unsigned slot = 0; slot < world->node_count; slot++) {
		story_kill(world, slot, prng_below(&world->faults, 2) == 0);
		story_start(world, slot);
		story_wait_ms(world, 300);
	}
	AWAIT(world, all_support(world, level), "meta to record the nodes' version");
	story_wait_ms(world, 2000);
}

static void finalize(struct world *world, uint8_t level)
{
	struct change change = { .kind = CHANGE_FEATURE_LEVEL, .feature_level = level };

	AWAIT(world, found_change(world, &change, 30 * (uint64_t)WORLD_SECOND) == STATUS_OK, "the finalization");
	AWAIT(world, world_newest_map(world)->feature_level == level, "the new level");
}

static void expect_old_forms(struct world *world, const char *when)
{
	if (count_records(world) != 0 || count_lines(world) == 0 ||
		outbox_version(WAITING_ERASED) != run.row_versions[WAITING_ERASED])
		world_fail(world, "the old erasures have changed %s", when);
}

/* Each crash is followed by a quiet time of any length, so that the step is caught at any point and still ends. */
static void crash_during(struct world *world, enum finalization_step step)
{
	for (unsigned crashes = 0; crashes < 6 && world_newest_map(world)->finalization.step == step; crashes++) {
		const unsigned slot = (unsigned)prng_below(&world->faults, world->node_count);
		const bool all = prng_below(&world->faults, 4) == 0;

		story_wait_ms(world, prng_below(&world->faults, UINT64_C(20) << prng_below(&world->faults, 8)));
		for (unsigned i = 0; i < world->node_count; i++)
			if (all || i == slot)
				story_kill(world, i, prng_below(&world->faults, 2) == 0);
		for (unsigned i = 0; i < world->node_count; i++)
			story_start(world, i);
		story_wait_ms(world, all ? 2000 : 0);
	}
	story_wait_ms(world, 2000); /* A restarted node may begin with an older map. */
	AWAIT(world,
		world_newest_map(world)->finalization.step > step ||
			world_newest_map(world)->finalization.step == FINALIZATION_DONE,
		"a finalization step");
}

static void hang_transfer(void *node, void (*job)(void *), void (*done)(void *), void *arg)
{
	const struct hung_transfer transfer = { node, job, done, arg };

	if (!ARRAY_APPEND(run.hung, run.hung_count, transfer))
		abort();
}

/* As on a dead mount, no call to a target returns until the nodes' step has ended. No node may crash meanwhile. */
static void finalize_while_targets_hang(struct world *world)
{
	for (unsigned slot = 0; slot < world->node_count; slot++)
		world->nodes[slot].node->io.transfer = hang_transfer;
	AWAIT(world, run.hung_count > 0, "a call to the target");
	finalize(world, FEATURE_NEWEST);
	AWAIT(world, world_newest_map(world)->finalization.step == FINALIZATION_TARGET_ERASURES,
		"the nodes' step while a target hangs");
	for (unsigned slot = 0; slot < world->node_count; slot++)
		world->nodes[slot].node->io.transfer = world->nodes[slot].node->io.block;
	for (size_t i = 0; i < run.hung_count; i++)
		run.hung[i].node->node->io.transfer(
			run.hung[i].node, run.hung[i].job, run.hung[i].done, run.hung[i].arg);
	free(run.hung);
}

/* --- the scenarios --- */

static bool new_target_has_all(struct world *world)
{
	struct exclusions found = { 0 };
	bool all = true;

	if (add_stored(world, &world->backups->targets[TARGET_US], &found) != 0)
		world_fail(world, "the erasures of a drill have become records");
	for (size_t i = 0; i < run.expected.count; i++)
		all = all && has(&found, &run.expected.at[i]);
	if (found.count > run.expected.count)
		world_fail(world, "the new target has an exclusion that nobody made");
	free(found.at);
	return all;
}

static void reach_new_target(struct world *world)
{
	for (unsigned i = WAITING_ERASED; i < SUBJECTS && world->failure[0] == '\0'; i++) {
		const struct exclusion item = exclusion_of_row(world, i);

		expect_record_of_row(world, i);
		add(&run.expected, &item);
	}
	world->backups->targets[TARGET_US].removed.place = (struct place){ "eu" };
	backups_add_again(world, TARGET_US);
	AWAIT(world, new_target_has_all(world), "the old erasures to reach a new target");
	run.target->refused_part = NULL;
}

static void await_old_forms_gone(struct world *world)
{
	AWAIT(world, outbox_version(WAITING_ERASED) == 0 && outbox_version(WAITING_MOVED) == 0, "empty outboxes");
	AWAIT(world, count_lines(world) == 0, "EXCLUSIONS to drain");
}

/* The nodes' step needs no target. The targets' step waits for one that cannot be read. */
static void convert(struct world *world)
{
	(void)add_stored(world, run.target, &run.expected);
	add_lines(world, &run.expected);
	const size_t lines = count_lines(world);

	run.target->down_until_ns = UINT64_MAX;
	finalize(world, FEATURE_NEWEST);
	crash_during(world, FINALIZATION_NODE_ERASURES);
	story_wait_ms(world, 2000);
	install(world, FEATURE_NEWEST);
	if (count_lines(world) != lines)
		world_fail(world, "EXCLUSIONS has given up a line that its target lacks");
	if (world_newest_map(world)->finalization.step != FINALIZATION_TARGET_ERASURES)
		world_fail(world, "the finalization has ended without reading the target");
	run.target->down_until_ns = 0;
	crash_during(world, FINALIZATION_TARGET_ERASURES);
	reach_new_target(world);
	await_old_forms_gone(world);
}

static void play_direct(struct world *world)
{
	if (erase_at_old_level(world)) {
		install(world, FEATURE_NEWEST);
		install(world, world->knobs.feature_level);
		expect_old_forms(world, "in an upgrade that was rolled back");
		install(world, FEATURE_NEWEST);
		convert(world);
	}
	free(run.expected.at);
}

static void play_through_level_4(struct world *world)
{
	if (erase_at_old_level(world)) {
		install(world, FEATURE_ERASURE_RECORDS);
		finalize(world, FEATURE_ERASURE_RECORDS);
		install(world, FEATURE_NEWEST);
		expect_old_forms(world, "at level 4");
		convert(world);
	}
	free(run.expected.at);
}

static void play_with_hung_target(struct world *world)
{
	if (erase_at_old_level(world)) {
		(void)add_stored(world, run.target, &run.expected);
		add_lines(world, &run.expected);
		install(world, FEATURE_NEWEST);
		finalize_while_targets_hang(world);
		AWAIT(world, world_newest_map(world)->finalization.step == FINALIZATION_DONE, "the targets' step");
		reach_new_target(world);
	}
	free(run.expected.at);
}

/* Only the outbox rows outlast their target. */
static void play_without_target(struct world *world)
{
	if (erase_at_old_level(world)) {
		run.expected.count = 0;
		backups_change_target(world, TARGET_EU, BACKUP_REMOVE_TARGET);
		install(world, FEATURE_NEWEST);
		finalize(world, FEATURE_NEWEST);
		crash_during(world, FINALIZATION_NODE_ERASURES);
		reach_new_target(world);
		/* Without a target, passes end once the rows have records. A new leader deletes any that are left. */
		install(world, FEATURE_NEWEST);
		await_old_forms_gone(world);
		backups_change_target(world, TARGET_US, BACKUP_REMOVE_TARGET);
		backups_add_again(world, TARGET_EU);
	}
	free(run.expected.at);
}

static void level_3_knobs(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->backups = true;
	knobs->wide = knobs->follow = knobs->watched = knobs->witness = false;
	knobs->clock_jumps = knobs->clock_steps = false;
	knobs->clients_per_region = 1;
	knobs->feature_level = FEATURE_RESTORE_FENCE;
}

static void level_2_knobs(struct world_knobs *knobs)
{
	level_3_knobs(knobs);
	knobs->feature_level = FEATURE_BACKUP;
}

static const struct scenario scenarios[] = {
	{ "finalize-2", "the erasures of level 2 survive a rollback, become records, and reach a new target",
		level_2_knobs, play_direct },
	{ "finalize-4", "the erasures of level 3 become records in a cluster that is already at level 4", level_3_knobs,
		play_through_level_4 },
	{ "finalize-hung-target", "the nodes' erasures become records while their target hangs", level_3_knobs,
		play_with_hung_target },
	{ "finalize-no-target", "outbox rows become records although their target was removed", level_3_knobs,
		play_without_target },
};
const struct stories stories_finalization = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
