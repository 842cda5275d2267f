/* domctl backup prune. */
#include <inttypes.h>

#include "base/units.h"
#include "policy/map/restore_table.h"
#include "tools/backup/inventory.h"
#include "tools/backup/task_call.h"
#include "tools/backup/versioning.h"
#include "tools/cli/errors.h"
#include "tools/cli/output.h"

static int fail_without_meta(const struct availability *availability, const char *what)
{
	char outage[AVAILABILITY_TEXT_MAX];

	return fail(availability->session->invocation, "DOM-B010", what, NULL,
		"cannot record the prune in meta, so no backup was deleted; %s",
		availability_describe(availability, NULL, outage));
}

/* Deleting a backup needs meta, for which a node would wait once per target. Removing other objects does not, so a dry
 * run decides. With --timeout, the caller wants to wait. */
static int check_meta(struct session *session, const struct availability *availability,
	const struct backup_target *target, struct backup_task task, const char *what)
{
	struct task_call call;

	if (task.dry_run || !availability->meta_down || !map_feature(session->map, FEATURE_RESTORE_PLAN) ||
		flag_given(session->invocation, "timeout"))
		return EXIT_OK;
	task.dry_run = true;
	if (!task_try_with(session, availability, target, &task, &call))
		return task_fail(&call, what);
	const bool deletes = json_array_size(json_object_get(call.result, "deleted")) > 0;

	json_decref(call.result);
	return deletes ? fail_without_meta(availability, what) : EXIT_OK;
}

/* Meta may have failed since the survey. A new one names the regions, and spares the other targets the wait. */
static int fail_prune(const struct task_call *call, struct availability *availability, const char *what)
{
	if (call->status != STATUS_QUORUM_UNAVAILABLE || call->node_silent)
		return task_fail(call, what);
	availability_survey(call->session, availability);
	return availability->meta_down ? fail_without_meta(availability, what) : task_fail(call, what);
}

static int prune_target(struct session *session, struct availability *availability, const struct backup_target *target,
	struct backup_task *task, json_t *results)
{
	struct task_call call;
	char what[128];

	snprintf(what, sizeof(what), "cannot prune target %s", target->name);
	const int code = check_meta(session, availability, target, *task, what);

	if (code != EXIT_OK)
		return code;
	if (!task_try_with(session, availability, target, task, &call))
		return fail_prune(&call, availability, what);
	set(call.result, "target", json_string(target->name));
	set(call.result, "dry_run", json_boolean(task->dry_run));
	json_array_append_new(results, call.result);
	return EXIT_OK;
}

/* A prune cannot be taken back, so a target that may hang has to answer a listing first. */
static int check_answers(struct session *session, const struct availability *availability,
	struct stranded_listings *stranded, const struct backup_target *target)
{
	if (!stranded->ready[target - session->map->backup.targets] &&
		availability_strands(availability, target) == NULL)
		return EXIT_OK;
	json_t *backups = json_array();
	const int code = inventory_load_target(session, availability, stranded, target, backups);

	json_decref(backups);
	return code;
}

static bool is_pruned(const struct session *session, const struct backup_target *target)
{
	return inventory_selects_target(session, target) &&
	       (!target->read_only || flag_given(session->invocation, "target"));
}

/* `keep_us` 0: each target's own retention. */
static int prune_by_age(struct session *session, uint64_t keep_us, json_t *results)
{
	const struct backup_state *state = &session->map->backup;
	struct availability availability;
	struct stranded_listings stranded;
	int code = inventory_check_targets(session);

	availability_survey(session, &availability);
	inventory_list_stranded(session, &availability, is_pruned, &stranded);
	for (uint32_t i = 0; i < state->target_count; i++) {
		const struct backup_target *target = &state->targets[i];
		struct backup_task task = {
			.kind = BACKUP_TASK_PRUNE,
			.dry_run = session->invocation->dry_run,
			.keep_us = keep_us != 0 ? keep_us : (uint64_t)target->schedule.keep_s * 1000000,
		};
		const bool selected = is_pruned(session, target);
		int pruned = selected ? check_answers(session, &availability, &stranded, target) : EXIT_OK;

		if (selected && pruned == EXIT_OK)
			pruned = prune_target(session, &availability, target, &task, results);
		code = code == EXIT_OK ? pruned : code;
	}
	return code;
}

static int delete_from_targets(struct session *session, struct availability *availability, const json_t *backups,
	bool dry_run, json_t *results)
{
	int code = EXIT_OK;

	for (size_t i = 0; i < json_array_size(backups) && code == EXIT_OK; i++) {
		const json_t *backup = json_array_get(backups, i);
		struct backup_task task = { .kind = BACKUP_TASK_PRUNE, .dry_run = dry_run };

		snprintf(task.label, sizeof(task.label), "%s", field_text(backup, "id"));
		code = prune_target(session, availability,
			backup_target_by_name(&session->map->backup, field_text(backup, "target")), &task, results);
	}
	return code;
}

/* A dry run comes first, so that a backup is not deleted from one target when another would refuse. */
static int prune_by_id(struct session *session, const char *id, json_t *results)
{
	const struct invocation *invocation = session->invocation;
	json_t *backups;
	struct availability availability;
	int code = inventory_load(session, &availability, &backups);

	if (code == EXIT_OK)
		code = inventory_select(session, backups, id);
	if (code == EXIT_OK)
		code = delete_from_targets(session, &availability, backups, true, results);
	const char *label = field_text(json_array_get(backups, 0), "id"), *given = invocation->confirm;
	bool confirmed = invocation->yes || (given && (strcmp(given, id) == 0 || strcmp(given, label) == 0));

	if (code != EXIT_OK || !invocation->dry_run)
		json_array_clear(results);
	if (code == EXIT_OK && !invocation->dry_run)
		code = confirmed ? delete_from_targets(session, &availability, backups, false, results)
				 : fail(invocation, "DOM-A001", "deleting a backup cannot be undone",
					   "pass --confirm with the backup's ID, or -y", "backup %s would be deleted",
					   label);
	json_decref(backups);
	return code;
}

static void note_restores(const struct restore_table *table)
{
	for (uint32_t i = 0; i < table->count; i++)
		if (!restore_record_ended(table, &table->records[i]))
			fprintf(stderr,
				"the backups that restore %" PRIu64 " is reading are kept, whatever their age\n",
				table->records[i].request.id);
}

static void print_results(const struct invocation *invocation, json_t *results)
{
	static const struct column columns[] = { { .title = "TARGET", .field = "target" },
		{ .title = "KEPT", .field = "kept", .right = true },
		{ .title = "OBJECTS REMOVED", .field = "objects", .right = true },
		{ .title = "FREED", .field = "size", .right = true },
		{ .title = "BACKUPS DELETED", .field = "deleted" }, { 0 } };

	for (size_t i = 0; i < json_array_size(results); i++)
		set(json_array_get(results, i), "size", json_size_text(field_u64(json_array_get(results, i), "bytes")));
	output_table(stdout, results, columns, false);
	for (size_t i = 0; i < json_array_size(results); i++)
		versioning_print_pruned(json_array_get(results, i));
	for (size_t i = 0; i < json_array_size(results) && invocation->argument_count == 0; i++) {
		const json_t *result = json_array_get(results, i);

		if (field_u64(result, "other_clusters") > 0)
			printf("target %s also has backups of other clusters, which are deleted only by ID\n",
				field_text(result, "target"));
	}
	if (invocation->dry_run)
		puts("dry run: nothing was deleted");
}

static int read_keep(const struct invocation *invocation, uint64_t *keep_us)
{
	const char *given = flag_text(invocation, "keep");

	*keep_us = 0;
	if (given && invocation->argument_count > 0)
		return fail(invocation, "DOM-U003", "nothing was pruned", "give an ID or --keep, but not both",
			"--keep selects backups by age");
	if (given && (!parse_duration_us(given, keep_us) || *keep_us == 0))
		return fail(invocation, "DOM-U003", "invalid duration", "give a positive duration, such as 12h or 30d",
			"--keep is '%s'", given);
	return EXIT_OK;
}

int run_backup_prune(const struct invocation *invocation)
{
	struct session session;
	uint64_t keep_us;
	int code = read_keep(invocation, &keep_us);

	if (code != EXIT_OK)
		return code;
	json_t *results = json_array();

	code = session_open_with_map(&session, invocation, AS_ADMIN);
	if (code == EXIT_OK)
		code = invocation->argument_count > 0 ? prune_by_id(&session, invocation->arguments[0], results)
						      : prune_by_age(&session, keep_us, results);
	if (json_array_size(results) > 0 &&
		!output_machine(invocation, "BackupPrune", session_cluster(&session), results, "target"))
		print_results(invocation, results);
	if (code == EXIT_OK && invocation->argument_count == 0)
		note_restores(session.map->restores);
	json_decref(results);
	session_close(&session);
	return code;
}
