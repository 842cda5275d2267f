/* domctl shard check: compares the copies of one shard or of meta, and lets the operator choose among them. */
#include <string.h>

#include "base/units.h"
#include "client/view/copy_checks.h"
#include "tools/cli/errors.h"
#include "tools/cli/output.h"
#include "tools/recovery/copy_diff.h"
#include "tools/recovery/copy_view.h"
#include "wire/message.h"

static int find_group(const struct session *session, const char *text, uint64_t *group)
{
	*group = META_GROUP;
	if (!map_feature(session->map, FEATURE_COPY_CHECK))
		return fail(session->invocation, "DOM-P005", "cannot compare the copies",
			"upgrade all nodes, and run `domctl cluster upgrade finalize`", "that needs feature level 5");
	if (strcmp(text, "meta") == 0 || (parse_u64(text, group) && *group == META_GROUP))
		return EXIT_OK;
	return session_shard(session, text) != NULL ? EXIT_OK : EXIT_NOT_FOUND;
}

static int reach_goal(struct session *session, struct copy_task *task, enum copy_goal goal)
{
	task->goal = goal;
	copy_tasks_run(session, task, 1);
	if (task->done || (task->all_damaged && goal != COPY_GOAL_KEEP))
		return EXIT_OK;
	if (task->refusal != STATUS_OK)
		return fail(session->invocation, task->refusal == STATUS_DENIED ? "DOM-G001" : "DOM-P005",
			goal == COPY_GOAL_KEEP ? "that copy cannot be kept" : "cannot compare the copies", NULL, "%s",
			task->why);
	if (task->group != META_GROUP && session_refresh(session) == EXIT_OK &&
		map_shard_find(session->map, task->group) == NULL)
		return fail(session->invocation, "DOM-S026", "the shard was merged or deleted before it answered",
			"run `domctl cluster check`", "a merge goes on as soon as the copies agree or one is chosen");
	return fail(session->invocation, "DOM-S026",
		goal == COPY_GOAL_KEEP ? "the choice may or may not have been recorded"
				       : "the copies were not compared",
		"run `domctl doctor`, and then this command again", "%s", task->why);
}

/* Takes over `diff`, which may be NULL. */
static void show(const struct session *session, const struct copy_task *task, json_t *diff)
{
	json_t *view = copy_view_new(session->map, task), *items = json_pack("[o]", view);

	if (diff != NULL)
		set(view, "diff", diff);
	if (!output_machine(session->invocation, "ShardCheck", session->map->name, items, "verdict")) {
		copy_view_print(view);
		if (diff != NULL)
			copy_diff_print(diff);
	}
	json_decref(items);
	fflush(stdout);
}

static int compare(struct session *session, struct copy_task *task)
{
	const struct invocation *invocation = session->invocation;
	const bool lists_keys = flag_given(invocation, "diff");
	json_t *diff = NULL;
	int code = lists_keys || invocation->dry_run ? reach_goal(session, task, COPY_GOAL_LATEST) : EXIT_OK;

	if (code == EXIT_OK && !invocation->dry_run && copy_task_verdict(task) != COPIES_NO_MAJORITY)
		code = reach_goal(session, task, COPY_GOAL_CHECK);
	if (code == EXIT_OK && lists_keys && copy_task_verdict(task) == COPIES_NO_MAJORITY)
		code = copy_diff_run(invocation, session->map, task, &diff);
	if (code != EXIT_OK)
		return code;
	show(session, task, diff);
	if (copy_task_verdict(task) == COPIES_CLEAN)
		return EXIT_OK;
	if (copy_task_verdict(task) == COPIES_INCOMPLETE)
		return fail(invocation, "DOM-S026", "not every copy was compared", NULL, NULL);
	return fail(invocation, "DOM-S025", "a copy differs or is damaged", NULL, NULL);
}

static const struct copy_result *copy_on(const struct copy_check_result *result, uint64_t node)
{
	for (const struct copy_result *copy = result->copies; copy < result->copies + result->count; copy++)
		if (copy->node == node && copy->variant != 0)
			return copy;
	return NULL;
}

static int check_choice(const struct session *session, const struct copy_task *task)
{
	const struct invocation *invocation = session->invocation;
	const char *name = invocation->arguments[0];

	if (copy_task_verdict(task) != COPIES_NO_MAJORITY)
		return fail(invocation, "DOM-P005", "there is nothing to choose", "run the command without --keep",
			"the latest check of %s has found no disagreement without a majority",
			copy_group_name(task->group).text);
	if (copy_on(&task->result, task->keep_node) == NULL)
		return fail(invocation, "DOM-P005", "that copy cannot be kept",
			"choose a node that the command lists as undecided without --keep",
			"the latest check has read no copy on %s", flag_text(invocation, "keep"));
	if (!invocation->dry_run && (invocation->confirm == NULL || strcmp(invocation->confirm, name) != 0))
		return fail(invocation, "DOM-A001",
			"--keep replaces every copy that differs from the chosen one or was absent", NULL,
			"nothing was changed: pass --confirm %s", name);
	return EXIT_OK;
}

/* The result that the choice would have. */
static void assume_choice(struct copy_task *task)
{
	struct copy_check_result *result = &task->result;
	const uint8_t kept = copy_on(result, task->keep_node)->variant;

	for (struct copy_result *copy = result->copies; copy < result->copies + result->count; copy++)
		copy->state = copy->variant == kept ? COPY_AGREES : COPY_DIFFERS;
}

static int keep(struct session *session, struct copy_task *task)
{
	const struct invocation *invocation = session->invocation;
	const struct map_node *node = session_node(session, flag_text(invocation, "keep"));

	if (node == NULL)
		return EXIT_NOT_FOUND;
	int code = reach_goal(session, task, COPY_GOAL_LATEST);

	task->keep_node = node->id;
	if (code == EXIT_OK)
		code = check_choice(session, task);
	if (code == EXIT_OK && invocation->dry_run)
		assume_choice(task);
	else if (code == EXIT_OK)
		code = reach_goal(session, task, COPY_GOAL_KEEP);
	if (code != EXIT_OK)
		return code;
	const struct copy_result *kept = copy_on(&task->result, node->id);

	show(session, task, NULL);
	if (invocation->dry_run)
		fprintf(stderr, "dry run: this is what the choice would do; nothing was changed\n");
	if (kept != NULL && kept->state == COPY_AGREES)
		return EXIT_OK;
	return fail(invocation, "DOM-P005", "the choice was not applied", "look at the new result, and choose again",
		"another check or choice came first");
}

int run_shard_check(const struct invocation *invocation)
{
	struct copy_task task = { 0 };
	struct session session;

	if (flag_given(invocation, "keep") && flag_given(invocation, "diff"))
		return fail(invocation, "DOM-U003", "--diff and --keep cannot be combined",
			"compare with --diff first, and then choose with --keep", NULL);
	int code = session_open_with_map(&session, invocation, AS_ADMIN);

	if (code == EXIT_OK)
		code = find_group(&session, invocation->arguments[0], &task.group);
	if (code == EXIT_OK)
		code = flag_given(invocation, "keep") ? keep(&session, &task) : compare(&session, &task);
	session_close(&session);
	return code;
}
