/* Chooses the policies that a run of `cluster restore` restores, and runs `backup restore` for them. See recovery.h. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "client/view/json.h"
#include "policy/map/inventory.h"
#include "policy/map/reach.h"
#include "policy/map/restore_table.h"
#include "policy/restore/unfilled.h"
#include "tools/backup/control.h"
#include "tools/cli/parse.h"
#include "tools/topology/recovery.h"
#include "tools/topology/recovery_written.h"

enum { LABEL_BYTES = 4, POLICIES_PER_RUN = GIVEN_MAX - 3 };

static void add_flag(struct invocation *invocation, const char *name, const char *value)
{
	assert(invocation->given_count < GIVEN_MAX);
	invocation->given[invocation->given_count].flag = flag_anywhere(name, strlen(name));
	invocation->given[invocation->given_count++].value = value;
}

/* `domctl NOUN VERB --wait`. The result is valid until the next call. It has no --timeout: that of
 * `cluster restore` limits the wait for the nodes, and would here apply to every request. */
static struct invocation *command_line(const struct recovery *recovery, const char *noun, const char *verb)
{
	static struct invocation invocation;

	invocation = recovery->up.admin;
	invocation.command = command_find(noun, verb);
	invocation.argument_count = invocation.separator = invocation.given_count = 0;
	invocation.output = OUTPUT_TABLE;
	invocation.in_cluster_restore = true;
	add_flag(&invocation, "wait", "");
	return &invocation;
}

/* `history` may be NULL. */
static struct invocation *restore_line(const struct recovery *recovery, const char *history)
{
	struct invocation *invocation = command_line(recovery, "backup", "restore");

	invocation->awaits_nodes = recovery->up.file->node_count < recovery->up.deployment->file.node_count;
	add_flag(invocation, "to", "latest");
	if (history != NULL)
		add_flag(invocation, "history", history);
	return invocation;
}

/* Whether the text names a backup or a flag that only `backup restore` takes. */
static bool needs_backup_restore(const char *advice)
{
	char word[64];

	for (const struct flag *const *flag = command_find("backup", "restore")->flags; *flag != NULL; flag++) {
		snprintf(word, sizeof(word), "--%s", (*flag)->name);
		if (strcmp(word, "--history") != 0 && strstr(advice, word) != NULL)
			return true;
	}
	return strstr(advice, "backup from `domctl backup list`") != NULL;
}

/* Adds the failed command to advice that this one cannot follow. `cluster` made the backups, and may be NULL. */
static void complete_advice(struct kept_error *error, const struct invocation *failed, const uint8_t *cluster)
{
	const size_t size = strlen(error->fix);
	char command[RESTORE_COMMAND_MAX];

	if (needs_backup_restore(error->why) || needs_backup_restore(error->fix))
		snprintf(error->fix + size, sizeof(error->fix) - size, "%sthose arguments belong to `%s`",
			size > 0 ? "; " : "", restore_command_text(failed, cluster, command));
}

/* The other command's table is only progress here, so it goes to standard error. */
static int run(struct recovery *recovery, const struct invocation *invocation)
{
	fflush(stdout);
	const int output = dup(STDOUT_FILENO);

	if (output < 0 || dup2(STDERR_FILENO, STDOUT_FILENO) < 0)
		return fail(invocation, "DOM-X001", "cannot redirect standard output", NULL, NULL);
	const int code = invocation->command->run(invocation);

	fflush(stdout);
	dup2(output, STDOUT_FILENO);
	close(output);
	const int refreshed = session_refresh(&recovery->up.session);

	return code != EXIT_OK ? code : refreshed;
}

/* 0 if there is none. The policies of a cluster without ancestors are all missing, unless it has survived. */
static uint64_t unstarted_restore(const struct recovery *recovery)
{
	const struct cluster_map *map = recovery->up.session.map;
	const struct restore_table *table = map->restores;

	for (const struct restore_record *at = table->records; at < table->records + table->count; at++) {
		const char *policy = restore_tasks_of(table, at)->source.policy;

		if (at->request.mode == RESTORE_CHECK && at->request.selection.scope == RESTORE_ALL &&
			!restore_record_ended(table, at) &&
			((map->lineage.count == 0 && !recovery->in_place) ||
				inventory_policy_is_unrestored(map, policy)))
			return at->request.id;
	}
	return 0;
}

/* A restore whose domctl was interrupted before the writes never starts them, and this run takes its place. */
static void cancel_unstarted_restores(struct recovery *recovery)
{
	uint64_t id;

	while (!recovery->up.admin.dry_run && (id = unstarted_restore(recovery)) != 0 &&
		restore_cancel_records(&recovery->up.session, id) == EXIT_OK && unstarted_restore(recovery) != id)
		deployment_progress(recovery->up.deployment, "cancelled a restore that had not begun to write");
}

/* A restore goes on when its domctl is interrupted. Its outcome then shows in the inventory. */
static void await_running_restores(struct recovery *recovery)
{
	cancel_unstarted_restores(recovery);
	const struct restore_table *table = recovery->up.session.map->restores;
	const struct restore_record *last = table->count > 0 ? &table->records[table->count - 1] : NULL;

	if (last == NULL || last->request.mode != RESTORE_WRITE || restore_record_ended(table, last))
		return;
	deployment_progress(recovery->up.deployment, "waiting for the restore that is running");
	(void)run(recovery, command_line(recovery, "restore", "status"));
}

/* A target that cannot be read, and may have newer backups of the policy; or NULL. Without it, the policy's older state
 * would also hold back those that are restored with it. */
static const char *unread_holder(const struct cluster_map *map, const struct restore_survey *survey, const char *name)
{
	const struct policy *policy = map_policy_by_name(survey->rules, name);
	const char *elsewhere = json_string_value(json_object_get(survey->elsewhere, name));

	if (elsewhere != NULL && (map->lineage.count == 0 || inventory_target_by_name(map, elsewhere) != NULL))
		return elsewhere;
	for (const struct backup_target *at = map->backup.targets; at < map->backup.targets + map->backup.target_count;
		at++)
		if (json_object_get(survey->unread, at->name) != NULL && policy != NULL &&
			backup_place_complies(survey->rules, policy, &at->place))
			return at->name;
	return NULL;
}

/* The restore of what the target has of the policy: its last archived state, or else its newest backup. */
static struct invocation *accepting_line(
	const struct recovery *recovery, const struct restore_survey *survey, const char *policy, bool archived)
{
	static char history[2 * LABEL_BYTES + 1];
	struct invocation *invocation = command_line(recovery, "backup", "restore");

	hex_encode(history, sizeof(history), bytes_of(survey->rules->cluster, LABEL_BYTES));
	if (archived)
		add_flag(invocation, "to", "latest");
	add_flag(invocation, "target", json_string_value(json_object_get(survey->policies, policy)));
	add_flag(invocation, "policy", policy);
	/* NOLINTNEXTLINE(*.NonNullParamChecker): a survey that lists a policy has rules. */
	if (memcmp(survey->rules->cluster, recovery->up.session.map->cluster, LINEAGE_ID_SIZE) != 0)
		add_flag(invocation, "history", history);
	return invocation;
}

static json_t *explain_outdated(
	const struct recovery *recovery, const struct restore_survey *survey, const char *policy)
{
	const char *why = json_string_value(json_object_get(survey->outdated, policy));
	char command[RESTORE_COMMAND_MAX];

	if (json_object_get(survey->policies, policy) == NULL)
		return json_sprintf("%s; mount the current volume, or as a last resort give the policy up with `domctl "
				    "restore cancel --policy %s`",
			why, policy);
	struct invocation *trial = accepting_line(recovery, survey, policy, true);

	/* Nodes that have gone on writing to the old copy leave a hole in its history of the rules. */
	trial->quiet = trial->dry_run = true;
	const bool archived =
		restore_check_plan(trial) == EXIT_OK || strcmp(recovery->last.error->code, "DOM-B020") != 0;

	return json_sprintf("%s; mount the current volume, or accept %s with `%s`, and repeat the erasures since", why,
		archived ? "that state" : "the copy's last backup",
		restore_command_text(accepting_line(recovery, survey, policy, archived), NULL, command));
}

static json_t *explain_replaced(
	const struct recovery *recovery, const struct restore_survey *survey, const char *policy)
{
	char command[RESTORE_COMMAND_MAX];

	return json_sprintf("the only backups are of a deleted policy with the same name; give it up with `domctl "
			    "restore cancel --policy %s`, or fill it with the deleted policy's keys with `%s`",
		policy, restore_command_text(accepting_line(recovery, survey, policy, true), NULL, command));
}

/* Says why not, for a policy that is missing. */
static bool may_restore(struct recovery *recovery, const struct restore_survey *survey, const char *policy)
{
	const struct cluster_map *map = recovery->up.session.map;
	const char *confirm = recovery->up.admin.confirm;
	const char *unread = unread_holder(map, survey, policy);

	set(recovery->attempted, policy, json_true());
	json_object_del(recovery->without_backup, policy);
	if (unread != NULL) {
		set(recovery->policy_problems, policy, json_sprintf("it waits for target %s", unread));
		return false;
	}
	if (json_object_get(survey->outdated, policy) != NULL) {
		set(recovery->policy_problems, policy, explain_outdated(recovery, survey, policy));
		return false;
	}
	if (json_object_get(survey->policies, policy) == NULL) {
		set(recovery->without_backup, policy, json_true());
		set(recovery->policy_problems, policy,
			json_sprintf(
				"no readable target has a backup of it; add its target, remove missing targets that "
				"are lost, or as a last resort give it up with `domctl restore cancel --policy %s`",
				policy));
		return false;
	}
	if (json_object_get(survey->replaced, policy) != NULL) {
		set(recovery->policy_problems, policy, explain_replaced(recovery, survey, policy));
		return false;
	}
	if (!recovery_may_have_written(map, policy) || (confirm != NULL && strcmp(confirm, map->name) == 0))
		return true;
	set(recovery->policy_problems, policy,
		json_sprintf(
			"an earlier restore wrote a part of it, or an older state; pass --confirm %s to restore it "
			"again, which also brings back keys that were deleted since, or keep it as it is with "
			"`domctl restore cancel --policy %s`",
			map->name, policy));
	return false;
}

/* The restore of those policies in the list that are still missing, or NULL if none is. The others serve by now, and
 * restoring them again would bring back the keys that were deleted since. */
static struct invocation *remaining_line(const struct recovery *recovery, const char *history, const json_t *policies)
{
	struct invocation *invocation = NULL;

	for (size_t i = 0, count = 0; i < json_array_size(policies) && count < POLICIES_PER_RUN; i++) {
		const char *policy = json_string_value(json_array_get(policies, i));

		if (!inventory_policy_is_unrestored(recovery->up.session.map, policy))
			continue;
		if (count++ == 0)
			invocation = restore_line(recovery, history);
		add_flag(invocation, "policy", policy);
	}
	return invocation;
}

/* `all` says that the backups have no other policies. */
static int restore_policies(
	struct recovery *recovery, const char *history, const uint8_t *cluster, const json_t *policies, bool all)
{
	size_t next = 0;
	int worst = EXIT_OK;

	do {
		struct invocation *invocation = restore_line(recovery, history);
		const size_t first = next;

		for (; !all && next < json_array_size(policies) && next < first + POLICIES_PER_RUN; next++)
			add_flag(invocation, "policy", json_string_value(json_array_get(policies, next)));
		const int code = run(recovery, invocation);

		if (code == EXIT_OK)
			continue;
		const struct invocation *rest =
			code == EXIT_PARTIAL ? remaining_line(recovery, history, policies) : NULL;

		complete_advice(&recovery->last, rest != NULL ? rest : invocation, cluster);
		worst = code;
	} while (!all && next < json_array_size(policies));
	return worst;
}

static bool needs_more_nodes(const struct recovery *recovery)
{
	return strcmp(recovery->last.error->code, "DOM-B023") == 0 ||
	       strcmp(recovery->last.error->code, "DOM-B022") == 0;
}

/* The refusal of restore_check_removed_targets(). A job that fails for the same cause has begun to write. */
static bool is_in_removed_target(const struct recovery *recovery)
{
	return strstr(recovery->last.what, RESTORE_REMOVED_TARGET_REFUSAL) != NULL;
}

/* Whether the latest failure came before any change, and need not concern every policy. */
static bool is_refusal_of_policy(const struct recovery *recovery)
{
	return needs_more_nodes(recovery) || is_in_removed_target(recovery);
}

static void drop_refused(struct recovery *recovery, const char *history, const uint8_t *cluster, json_t *policies)
{
	for (size_t i = json_array_size(policies); i-- > 0;) {
		const char *policy = json_string_value(json_array_get(policies, i));
		struct invocation *invocation = restore_line(recovery, history);

		add_flag(invocation, "policy", policy);
		invocation->quiet = invocation->dry_run = true;
		if (restore_check_plan(invocation) == EXIT_OK || !is_refusal_of_policy(recovery))
			continue;
		if (needs_more_nodes(recovery)) {
			set(recovery->policy_problems, policy, json_string(recovery->last.why));
		} else {
			complete_advice(&recovery->last, invocation, cluster);
			recovery_note_problem(recovery, recovery->policy_problems, policy);
		}
		json_array_remove(policies, i);
	}
}

/* Restores them together, so that they are of the same time. `all` says that the backups have no others. */
static void restore_together(
	struct recovery *recovery, const char *history, const uint8_t *cluster, json_t *policies, bool all)
{
	if (json_array_size(policies) == 0)
		return;
	int code = restore_policies(recovery, history, cluster, policies, all);

	if (code != EXIT_OK && is_refusal_of_policy(recovery)) {
		drop_refused(recovery, history, cluster, policies);
		code = json_array_size(policies) > 0 ? restore_policies(recovery, history, cluster, policies, false)
						     : EXIT_OK;
	}
	if (code == EXIT_OK)
		return;
	for (size_t i = 0; i < json_array_size(policies); i++)
		recovery_note_problem(
			recovery, recovery->policy_problems, json_string_value(json_array_get(policies, i)));
	recovery_keep_failure(recovery);
}

static int survey_backups(struct recovery *recovery, const char *history, struct restore_survey *survey)
{
	struct invocation *invocation = restore_line(recovery, history);

	invocation->quiet = true; /* The restore that follows says which backups it uses. */
	const int code = restore_survey(invocation, survey);

	if (code != EXIT_OK)
		complete_advice(&recovery->last, invocation, NULL);
	json_object_update(recovery->target_problems, survey->unread);
	return code;
}

/* Restores from a cluster that is not an ancestor yet. Without any ancestor, the cluster lacks everything. */
static void restore_first(struct recovery *recovery, const char *history)
{
	const bool lacks_all = recovery->up.session.map->lineage.count == 0;
	struct restore_survey *survey = &recovery->survey;

	if (survey_backups(recovery, history, survey) != EXIT_OK) {
		recovery_keep_failure(recovery);
		return;
	}
	json_t *policies = json_array();
	bool all = lacks_all && json_object_size(survey->unread) == 0;

	for (const struct policy *at = survey->rules->policies;
		at < survey->rules->policies + survey->rules->policy_count; at++) {
		if ((lacks_all || inventory_policy_is_unrestored(recovery->up.session.map, at->name)) &&
			may_restore(recovery, survey, at->name))
			json_array_append_new(policies, json_string(at->name));
		else
			all = false;
	}
	restore_together(recovery, history, survey->rules->cluster, policies, all);
	json_decref(policies);
}

/* An ancestor may have been lost between restoring a policy and backing it up. An earlier one then has its keys. */
static bool is_left_to(const struct recovery *recovery, const struct inherited_policy *policy, const uint8_t *cluster)
{
	const struct cluster_map *map = recovery->up.session.map;
	const struct ancestor *owner = lineage_find(&map->lineage, policy->cluster);
	const struct ancestor *candidate = lineage_find(&map->lineage, cluster);

	if (candidate == NULL ||
		(recovery->in_place ? !policy_is_lost(map, policy->name) : owner == NULL || candidate > owner))
		return false;
	return candidate == owner || (json_object_get(recovery->without_backup, policy->name) != NULL &&
					     inventory_holders_of(map, policy->name) == 0);
}

/* A policy that the first restore took from a later ancestor's backup may still lack an earlier one's keys. */
static bool is_due(const struct recovery *recovery, const struct inherited_policy *policy, const struct ancestor *from)
{
	return policy->unrestored && is_left_to(recovery, policy, from->cluster) &&
	       (recovery->survey.rules == NULL || json_object_get(recovery->attempted, policy->name) == NULL ||
		       memcmp(recovery->survey.rules->cluster, from->cluster, LINEAGE_ID_SIZE) != 0);
}

/* The ancestor is a copy, since the map changes meanwhile. */
static void restore_rest(struct recovery *recovery, struct ancestor ancestor)
{
	const struct inventory *inventory = recovery->up.session.map->inventory;
	json_t *policies = json_array();
	char history[2 * LABEL_BYTES + 1];
	struct restore_survey survey = { 0 };

	hex_encode(history, sizeof(history), bytes_of(ancestor.cluster, LABEL_BYTES));
	for (uint32_t i = 0; i < inventory->policy_count; i++)
		if (is_due(recovery, &inventory->policies[i], &ancestor))
			json_array_append_new(policies, json_string(inventory->policies[i].name));
	const bool needed = json_array_size(policies) > 0 || recovery->survey.rules == NULL;
	const int code = needed ? survey_backups(recovery, history, &survey) : EXIT_OK;

	for (size_t i = json_array_size(policies); i-- > 0;) {
		const char *policy = json_string_value(json_array_get(policies, i));

		if (code != EXIT_OK)
			recovery_note_problem(recovery, recovery->policy_problems, policy);
		if (code != EXIT_OK || !may_restore(recovery, &survey, policy))
			json_array_remove(policies, i);
	}
	restore_together(recovery, history, ancestor.cluster, policies, false);
	json_decref(policies);
	if (recovery->survey.rules == NULL && code == EXIT_OK) {
		restore_survey_free(&recovery->survey);
		recovery->survey = survey; /* NOLINT(*.StackAddressEscape): command_line() drops old flags. */
	} else {
		restore_survey_free(&survey); /* NOLINT(*.StackAddressEscape): command_line() drops old flags. */
	}
}

static bool is_in_line(const struct cluster_map *map, const char *history)
{
	char label[2 * LABEL_BYTES + 1];

	for (uint32_t i = 0; i <= map->lineage.count; i++) {
		const uint8_t *cluster = i < map->lineage.count ? map->lineage.at[i].cluster : map->cluster;

		hex_encode(label, sizeof(label), bytes_of(cluster, LABEL_BYTES));
		if (strcmp(label, history) == 0)
			return true;
	}
	return false;
}

/* The restores of restore_rest() name their ancestor with --history, and so never ask the question of H5. */
static bool is_history_clear(struct recovery *recovery)
{
	const struct inventory *inventory = recovery->up.session.map->inventory;
	struct restore_survey survey = { 0 };
	const int code = survey_backups(recovery, NULL, &survey);

	restore_survey_free(&survey);
	if (code == EXIT_OK)
		return true;
	for (uint32_t i = 0; i < inventory->policy_count; i++)
		recovery_note_problem(recovery, recovery->policy_problems, inventory->policies[i].name);
	if (strcmp(recovery->last.error->code, "DOM-B025") == 0)
		recovery_keep_failure(recovery);
	return false;
}

/* Its erasures count from here on, and its targets, policies and feeds are missed, even if its backups have none of the
 * missing policies. */
static bool adopt_successor(struct recovery *recovery, const char *history)
{
	struct session *session = &recovery->up.session;
	struct change_answer answer;

	restore_first(recovery, history);
	if (is_in_line(session->map, history))
		return true;
	if (recovery->failure.error != NULL)
		return false;
	const struct backup_change change = { .action = BACKUP_ADD_ANCESTORS,
		.add_ancestors = { recovery->survey.ancestors, owned(&recovery->survey.inheritance) } };

	if (backup_submit(session, &change, "cannot record the backup's cluster", &answer) == EXIT_OK &&
		session_refresh_upto(session, answer.epoch) == EXIT_OK)
		return true;
	recovery_keep_failure(recovery);
	return false;
}

/* A target that has returned may show that another cluster served after the ancestors. */
static bool settle_history(struct recovery *recovery, const char *history)
{
	if (!inventory_has_unrestored_policy(recovery->up.session.map))
		return true;
	if (history == NULL)
		return is_history_clear(recovery);
	return is_in_line(recovery->up.session.map, history) || adopt_successor(recovery, history);
}

void recovery_restore_policies(struct recovery *recovery)
{
	const struct session *session = &recovery->up.session;
	const char *history = flag_text(recovery->up.deployment->invocation, "history");

	await_running_restores(recovery);
	if (session->map->lineage.count == 0)
		restore_first(recovery, history);
	else if (!settle_history(recovery, history))
		return;
	for (uint32_t i = session->map->lineage.count; i-- > 0;)
		restore_rest(recovery, session->map->lineage.at[i]);
}

/* --- in a cluster that has survived ------------------------------------------------------------------------- */

/* If so, an ancestor's backup must not stand in for it unasked, even if no target has it now. */
static bool may_have_own_backup(const struct cluster_map *map, const char *name)
{
	const uint64_t policy = map_policy_by_name(map, name)->id;
	const struct removed_targets *removed = &map->inventory->removed;
	uint32_t count;
	const struct backup_stream *streams = backup_streams_of(&map->backup, policy, &count);

	for (uint32_t i = 0; i < count; i++)
		if (streams[i].last != 0)
			return true;
	for (const struct removed_target *at = removed->at; at < removed->at + removed->count; at++)
		if (at->incomplete || removed_target_may_hold(at, policy))
			return true;
	return false;
}

/* A cluster without backups of its own would get those of an ancestor, or of a stranger. */
static void restore_own(struct recovery *recovery, json_t *policies)
{
	struct restore_survey survey = { 0 };
	const int code = survey_backups(recovery, NULL, &survey);
	const uint8_t *own = recovery->up.session.map->cluster;

	if (code == EXIT_OK && memcmp(survey.rules->cluster, own, LINEAGE_ID_SIZE) != 0) {
		json_object_clear(survey.policies);
		json_object_clear(survey.elsewhere);
		json_object_clear(survey.outdated);
	}
	for (size_t i = json_array_size(policies); i-- > 0;) {
		const char *policy = json_string_value(json_array_get(policies, i));

		if (code != EXIT_OK)
			recovery_note_problem(recovery, recovery->policy_problems, policy);
		if (code == EXIT_OK && may_restore(recovery, &survey, policy))
			continue;
		if (may_have_own_backup(recovery->up.session.map, policy))
			json_object_del(recovery->without_backup, policy);
		json_array_remove(policies, i);
	}
	restore_together(recovery, NULL, NULL, policies, false);
	restore_survey_free(&survey); /* NOLINT(*.StackAddressEscape): command_line() drops old flags. */
}

void recovery_restore_lost_policies(struct recovery *recovery)
{
	const struct session *session = &recovery->up.session;
	json_t *policies = json_array();

	if (map_has_lost_policy(session->map))
		await_running_restores(recovery);
	for (uint32_t i = 0; i < session->map->policy_count; i++) {
		const char *name = session->map->policies[i].name;

		if (policy_is_lost(session->map, name) && json_object_get(recovery->blocked, name) == NULL)
			json_array_append_new(policies, json_string(name));
	}
	if (json_array_size(policies) > 0)
		restore_own(recovery, policies);
	json_decref(policies);
	for (uint32_t i = session->map->lineage.count; i-- > 0 && json_object_size(recovery->without_backup) > 0;)
		restore_rest(recovery, session->map->lineage.at[i]);
}

static bool has_stopped(const struct cluster_map *map, const struct backup_stream *stream)
{
	const struct backup_target *target = backup_target_find(&map->backup, stream->target);
	const struct policy *policy = map_policy_find(map, stream->policy);

	return stream->id == 0 && stream->last != 0 && target->archive && target->schedule.every_s == 0 &&
	       backup_target_takes(map, policy, target) && !policy_is_unfilled(map, policy->name) &&
	       !policy_is_given_up(map, policy->name) && !policy_is_emptied(map, policy->name) &&
	       !policy_lacks_shards(map, policy);
}

void recovery_resume_archives(struct recovery *recovery)
{
	const struct session *session = &recovery->up.session;
	static char policy[POLICY_NAME_MAX], target[BACKUP_TARGET_NAME_MAX]; /* The map changes under the command. */

	for (uint32_t i = 0; i < session->map->backup.stream_count; i++) {
		const struct backup_stream *stream = &session->map->backup.streams[i];

		if (!has_stopped(session->map, stream))
			continue;
		struct invocation *invocation = command_line(recovery, "backup", "create");

		memcpy(policy, map_policy_find(session->map, stream->policy)->name, sizeof(policy));
		memcpy(target, backup_target_find(&session->map->backup, stream->target)->name, sizeof(target));
		add_flag(invocation, "policy", policy);
		add_flag(invocation, "target", target);
		if (run(recovery, invocation) != EXIT_OK)
			recovery_keep_failure(recovery);
	}
}
