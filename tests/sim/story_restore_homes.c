/* A restore of one home while another is unavailable: rules F7 and F8 in server/daemon/restore/probe.c. After the
 * backup, subjects move to the second home, and one is erased there. The target takes no writes meanwhile, so only that
 * home's outbox knows. The erased subject must never return, and the others must be restored as soon as that is
 * safe. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "server/replica/group_driver_internal.h"
#include "tests/sim/backup_read.h"
#include "tests/sim/eraser.h"
#include "tests/sim/found.h"
#include "tests/sim/restore_job.h"
#include "tests/sim/story.h"
#include "tests/sim/subject_rig.h"

enum { FIRST, SECOND };
enum { ERASED, MOVED, STAYED, SUBJECTS };
enum { TEXT_MAX = 32, PATIENCE_MS = 30000, RECHECK_MS = 6000, SUSPENDED_MS = 500 };

static struct {
	struct rig rig;
	struct rig_cast second; /* Its survivor has missed the moves, if a scenario cuts it off. */
	struct sim_target *target;
	struct planned_restore plan;
} run;

static struct rig_subject subject_of(unsigned number)
{
	return (struct rig_subject){ SUBJECT_BY_SEGMENT, .number = number };
}

static struct bytes key_of(unsigned number, char text[TEXT_MAX])
{
	snprintf(text, TEXT_MAX, "seg/%u" BACKUP_UNTRACKED "key", number);
	return bytes_text(text);
}

static bool has_key(unsigned number, unsigned home)
{
	const struct rig_subject subject = subject_of(number);
	char text[TEXT_MAX];

	return rig_row(rig_await_leader(&run.rig, &subject, home), key_of(number, text)).version != 0;
}

static bool has_row(unsigned number, unsigned policy, enum subject_row row)
{
	const struct rig_subject subject = subject_of(number);
	const struct rig_leader leader = rig_await_leader(&run.rig, &subject, policy);

	return rig_row(leader, rig_row_key(&run.rig, &subject, row)).version != 0;
}

static void await_subject_job(struct world *world, unsigned number)
{
	for (unsigned ms = 0; world->failure[0] == '\0' &&
			      (has_row(number, FIRST, SUBJECT_ROW_JOB) || has_row(number, SECOND, SUBJECT_ROW_JOB));
		ms += 100) {
		if (ms > PATIENCE_MS)
			world_fail(world, "the job of subject %u does not end", number);
		story_wait_ms(world, 100);
	}
	story_wait_ms(world, 500);
}

static void move_to(struct world *world, unsigned number, const char *home)
{
	char text[TEXT_MAX];

	eraser_insist(&(struct operation_spec){ .operation = OPERATION_SUBJECT_JOB,
		.task = SUBJECT_TASK_MOVE,
		.key = key_of(number, text),
		.home = home });
	story_wait_ms(world, 500);
	await_subject_job(world, number);
}

/* Afterwards every subject is in the first home, and only the backup has its key. */
static bool back_up(struct world *world)
{
	const struct rig_subject any = subject_of(ERASED);
	char text[TEXT_MAX];

	memset(&run, 0, sizeof(run));
	run.target = &world->backups->targets[TARGET_EU];
	if (!rig_init_apart(&run.rig, world) || !rig_allow_target(&run.rig))
		return false;
	(void)eraser_start(world, 0);
	for (unsigned i = 0; i < SUBJECTS; i++)
		eraser_insist(&(struct operation_spec){ .operation = OPERATION_PUT,
			.key = key_of(i, text),
			.value = bytes_text("v"),
			.home = "first" });
	(void)backups_complete(world, true);
	for (unsigned i = 0; i < SUBJECTS; i++)
		eraser_insist(&(struct operation_spec){ .operation = OPERATION_DELETE, .key = key_of(i, text) });
	return restore_planner_plan(world, (struct restore_flags){ .policy = "first" }, &run.plan) &&
	       rig_cast_of(&run.rig, &any, SECOND, &run.second);
}

static void move_and_erase(struct world *world)
{
	char text[TEXT_MAX];

	run.target->refused_part = "";
	move_to(world, ERASED, "second");
	move_to(world, MOVED, "second");
	eraser_delete(key_of(ERASED, text));
	story_wait_ms(world, 500);
	await_subject_job(world, ERASED);
}

static void isolate(struct world *world, unsigned slot)
{
	for (unsigned other = 0; other < world->node_count; other++) {
		if (other == slot)
			continue;
		story_cut(world, slot, other);
		story_cut(world, other, slot);
	}
}

static void stop_second(struct world *world)
{
	story_kill(world, run.second.leader, true);
	story_kill(world, run.second.second, true);
	story_whole_again(world);
	run.target->refused_part = NULL;
	story_wait_ms(world, 5000);
}

static void finish(struct world *world, struct restore_job *job, const char *when)
{
	if (!restore_job_wait(job))
		world_fail(world, "a restore fails %s: %s", when, job->machine.error.text);
	else if (has_key(ERASED, FIRST) || has_row(ERASED, RIG_DIRECTORY, SUBJECT_ROW_ENTRY))
		world_fail(world, "a restore has brought back an erased subject %s", when);
}

static void expect_all_restored(struct world *world)
{
	if (has_key(ERASED, SECOND) || !has_key(MOVED, SECOND) || has_key(MOVED, FIRST) || !has_key(STAYED, FIRST))
		world_fail(world, "the keys are not restored to their subjects' homes, although both are available");
}

/* The second home is left with one stale copy. It returns in the middle of a second job. */
static void play_outage(struct world *world)
{
	if (!back_up(world))
		return;
	isolate(world, run.second.survivor);
	move_and_erase(world);
	stop_second(world);
	finish(world, restore_job_start(world, &run.plan, 0), "while another home is down");
	if (has_key(STAYED, FIRST) != map_feature(world_newest_map(world), FEATURE_RESTORE_FENCE))
		world_fail(world, "a subject that has not moved must be restored with the fence, and only with it");
	struct restore_job *job = restore_job_start(world, &run.plan, 0);

	job->pauses_at_refusal = true;
	while (job->machine.progress.counts[RESTORE_REFUSED] == 0 && !job->ended && world_step(world))
		;
	story_start(world, run.second.leader);
	story_start(world, run.second.second);
	story_wait_ms(world, RECHECK_MS);
	restore_job_resume(job);
	finish(world, job, "as another home returns");
	expect_all_restored(world);
}

static void close_second(struct world *world)
{
	static struct policy policy;
	struct change change = { .kind = CHANGE_APPLY, .policies = &policy, .policy_count = 1 };

	policy = *map_policy_find(world_newest_map(world), run.rig.policies[SECOND]);
	policy.id = policy.epoch = policy.changed_us = 0;
	policy.read_from.count = policy.write_from.count = 0;
	policy.owners.count = 1;
	if (!selector_parse(world_places[world->nodes[run.second.leader].region], &policy.owners.at[0], NULL))
		abort();
	if (found_change(world, &change, 30 * (uint64_t)WORLD_SECOND) != STATUS_OK)
		world_fail(world, "the second home cannot be closed: %s", found_detail());
	story_wait_ms(world, 1000);
}

/* The subject has been away, so its marker is not the backup's, and only the closing lets it be restored. */
static void play_closed_home(struct world *world)
{
	if (!back_up(world))
		return;
	move_to(world, MOVED, "second");
	move_to(world, MOVED, "first");
	close_second(world);
	stop_second(world);
	if (!restore_job_wait(restore_job_start(world, &run.plan, 0)) || !has_key(MOVED, FIRST))
		world_fail(world, "a closed home holds back the subjects of another");
}

static void on_suspend(struct world *world, void *arg, uint64_t suspends, struct buffer *bytes)
{
	(void)arg, (void)bytes;
	for (struct world_node *node = world->nodes; node < world->nodes + world->node_count; node++) {
		struct hosted *hosted = node_hosted(node->node, run.second.group);

		if (hosted == NULL)
			continue;
		driver_engine_suspend(hosted->driver, suspends != 0);
		node_touch(node->node, hosted);
		node_kick(node);
	}
}

static void suspend_second(struct world *world)
{
	run.target->refused_part = NULL;
	world->stats.faults++;
	on_suspend(world, NULL, true, NULL);
	world_at(world, world->now_ns + SUSPENDED_MS * UINT64_C(1000000), on_suspend, NULL, false, NULL);
}

/* The second home's engines are closed for a moment, after its leader has registered the ticket. */
static void play_closed_engines(struct world *world)
{
	if (!back_up(world))
		return;
	move_and_erase(world);
	struct restore_job *job = restore_job_start(world, &run.plan, 0);

	job->on_flush = suspend_second;
	finish(world, job, "while another home cannot read its outbox");
	story_wait_ms(world, SUSPENDED_MS);
	expect_all_restored(world);
}

static void homes_knobs(struct world_knobs *knobs)
{
	rig_knobs_apart(knobs);
	knobs->backups = true;
	knobs->wide = false;
	knobs->cold = 0;
}

static void signed_knobs(struct world_knobs *knobs)
{
	homes_knobs(knobs);
	knobs->signed_rules = true;
}

static void level_3_knobs(struct world_knobs *knobs)
{
	homes_knobs(knobs);
	knobs->feature_level = FEATURE_RESTORE_FENCE;
}

static void level_2_knobs(struct world_knobs *knobs)
{
	homes_knobs(knobs);
	knobs->feature_level = FEATURE_BACKUP;
}

static const struct scenario scenarios[] = {
	{ "restore-homes", "a restore holds back what an unavailable home may have erased, until that is back",
		homes_knobs, play_outage },
	{ "restore-homes-3", "the same at feature level 3", level_3_knobs, play_outage },
	{ "restore-homes-2", "the same at feature level 2, without tickets", level_2_knobs, play_outage },
	{ "restore-closed", "a home that has been given up holds nothing back", signed_knobs, play_closed_home },
	{ "restore-outbox", "a ticket waits for a leader that cannot read its outbox", level_3_knobs,
		play_closed_engines },
};
const struct stories stories_restore_homes = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
