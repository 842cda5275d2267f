/* `domctl cluster restore`: takes empty nodes to a serving cluster, or replaces the lost nodes of one. See recovery.h.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/view/json.h"
#include "policy/backup/secrets.h"
#include "policy/consent/approval.h"
#include "policy/map/restore_table.h"
#include "policy/restore/unfilled.h"
#include "tools/backup/control.h"
#include "tools/cli/whole_file.h"
#include "tools/restore/placement.h"
#include "tools/topology/recovery.h"

enum { ABSENT_AFTER_MS = 15000, POLL_MS = 200 };

void recovery_note_problem(const struct recovery *recovery, json_t *problems, const char *name)
{
	const struct kept_error *last = &recovery->last;

	set(problems, name,
		json_sprintf("%s%s%s", last->why[0] != '\0' ? last->why : last->what, last->fix[0] != '\0' ? "; " : "",
			last->fix));
}

void recovery_keep_failure(struct recovery *recovery)
{
	if (recovery->failure.error == NULL)
		recovery->failure = recovery->last;
}

/* --- forming the cluster ------------------------------------------------------------------------------------ */

/* Sets *absent_count to the number of nodes that still do not answer. */
static int ask_absent_nodes(struct recovery *recovery, uint32_t *absent_count)
{
	struct up *up = &recovery->up;
	int code = EXIT_OK;

	*absent_count = 0;
	for (uint32_t i = 0; i < up->file->node_count && code == EXIT_OK; i++) {
		if (!recovery->absent[i])
			continue;
		up->admin.endpoint = up->file->nodes[i].address;
		code = session_try_open(&up->session, &up->admin, AS_ADMIN);
		recovery->absent[i] = up->session.client == NULL;
		*absent_count += recovery->absent[i];
		session_close(&up->session);
	}
	return code;
}

/* Takes the nodes that do not answer out of `file`. */
static int leave_out_absent_nodes(struct recovery *recovery, struct cluster_file *file)
{
	const struct invocation *invocation = recovery->up.deployment->invocation;
	const uint64_t timeout_ms = wait_timeout_ms(invocation, ABSENT_AFTER_MS);
	struct wait wait = wait_begin(invocation, timeout_ms < ABSENT_AFTER_MS ? timeout_ms : ABSENT_AFTER_MS, POLL_MS);
	uint32_t absent_count, kept = 0;
	int code;

	memset(recovery->absent, true, file->node_count);
	do
		code = ask_absent_nodes(recovery, &absent_count);
	while (code == EXIT_OK && absent_count > 0 && wait_for(&wait, "%u node(s) to start", absent_count));
	wait_end(&wait);
	if (code == EXIT_OK && absent_count == file->node_count)
		return fail(invocation, "DOM-Q003", "no node answers",
			"check that the nodes are running and read their logs, then run this command again",
			"cannot reach %s: %s", recovery->up.admin.endpoint, dom_connect_message());
	for (uint32_t i = 0; i < file->node_count; i++)
		if (!recovery->absent[i])
			file->nodes[kept++] = file->nodes[i];
	file->node_count = kept;
	return code;
}

/* The file may have the addresses of a cluster in service. */
static int check_cluster(const struct up *up)
{
	const struct cluster_map *map = up->session.map;
	const char *fix = "give the file the addresses of nodes with empty data directories";

	if (map == NULL)
		return EXIT_OK;
	if (map->restores->is_drill && !up->drill)
		return fail(&up->admin, "DOM-P005", "the cluster is a drill",
			"pass --drill to continue it; for a real restore, empty its nodes' data directories",
			"the cluster at %s was formed for a drill", up->admin.endpoint);
	if (map->policy_count + map->lineage.count > 0 && up->drill && !map->restores->is_drill)
		return fail(&up->admin, "DOM-P005", "a drill needs a new cluster", fix,
			"the cluster at %s is in use, and is no drill", up->admin.endpoint);
	if (map->policy_count > 0 && map->lineage.count == 0 && !map->restores->awaits_restore)
		return fail(&up->admin, "DOM-P005", "a restore of a whole cluster needs a new one",
			"give the file the addresses of nodes with empty data directories, or pass --lost PLACE if "
			"only a "
			"jurisdiction is lost",
			"the cluster at %s has policies, and was not restored from another", up->admin.endpoint);
	return EXIT_OK;
}

static bool has_address(const struct cluster_file *file, const char *address)
{
	for (uint32_t i = 0; i < file->node_count; i++)
		if (strcmp(file->nodes[i].address, address) == 0)
			return true;
	return false;
}

static int fail_to_read(const struct up *up, const char *path, int error)
{
	return fail(&up->admin, "DOM-D003", "cannot read the nodes of an earlier restore", NULL, "%s: %s", path,
		strerror(error));
}

/* Every node that answers is empty. The cluster of an earlier run is gone only if all its nodes are among them. */
static int check_earlier_nodes(const struct up *up, const char *path)
{
	char address[ADDRESS_TEXT_MAX + 1], fix[PKI_PATH_MAX + 128];
	FILE *list = fopen(path, "re");
	bool answers = true;

	if (list == NULL)
		return errno == ENOENT ? EXIT_OK : fail_to_read(up, path, errno);
	while (answers && fgets(address, sizeof(address), list) != NULL) {
		address[strcspn(address, "\n")] = '\0';
		answers = has_address(up->file, address);
	}
	const int error = ferror(list) ? errno : 0;

	fclose(list);
	if (error != 0)
		return fail_to_read(up, path, error);
	if (answers)
		return EXIT_OK;
	snprintf(fix, sizeof(fix),
		"list a node of that run in the file, and make it reachable; if they are all lost for good, delete %s",
		path);
	return fail(&up->admin, "DOM-P005", "this would form a second cluster", fix,
		"only empty nodes answer, and an earlier run restored into the node at %s, which does not", address);
}

/* Copies the listed addresses that the file lacks. Returns 0 or an errno value. */
static int copy_other_nodes(const struct cluster_file *file, const char *path, FILE *to)
{
	char address[ADDRESS_TEXT_MAX + 1];
	FILE *list = fopen(path, "re");

	if (list == NULL)
		return errno == ENOENT ? 0 : errno;
	while (fgets(address, sizeof(address), list) != NULL) {
		address[strcspn(address, "\n")] = '\0';
		if (!has_address(file, address))
			fprintf(to, "%s\n", address);
	}
	const int error = ferror(list) ? errno : 0;

	fclose(list);
	return error;
}

/* Lists the members and the nodes that are about to join. Any run's file may leave nodes out, so none can tell that the
 * list, or an address in it, is no longer needed. Returns 0 or an errno value. */
static int save_restored_nodes(const struct recovery *recovery, const char *path)
{
	const struct cluster_file *file = &recovery->up.deployment->file;
	const struct cluster_map *map = recovery->up.session.map;
	FILE *list = whole_file_open(path);

	if (list == NULL)
		return errno;
	const int error = copy_other_nodes(file, path, list);

	if (error != 0) {
		whole_file_discard(list);
		return error;
	}
	for (uint32_t i = 0; i < file->node_count; i++)
		if (!recovery->absent[i] || (map != NULL && map_node_by_place(map, file->nodes[i].place.text) != NULL))
			fprintf(list, "%s\n", file->nodes[i].address);
	return whole_file_commit(list);
}

/* A read-only directory must not stop a restore. */
static int prevent_second_cluster(const struct recovery *recovery)
{
	char path[PKI_PATH_MAX];

	snprintf(path, sizeof(path), "%s/restored-nodes", recovery->up.deployment->dir);
	const int code = recovery->up.session.map == NULL ? check_earlier_nodes(&recovery->up, path) : EXIT_OK;
	const int error = code == EXIT_OK ? save_restored_nodes(recovery, path) : 0;

	if (error != 0)
		fprintf(stderr, "warning: cannot update %s: %s; make sure that later runs reach a node of this one\n",
			path, strerror(error));
	return code;
}

static int form_cluster(struct recovery *recovery)
{
	struct up *up = &recovery->up;
	int code = check_cluster(up);

	if (code == EXIT_OK && !up->drill)
		code = prevent_second_cluster(recovery);
	up->installing = up->session.map == NULL; /* The members of an existing cluster may be down. */
	if (code == EXIT_OK && up->installing && recovery->absent[0])
		code = up_allow_init(up);
	if (code == EXIT_OK)
		code = up_form_cluster(up);
	if (code != EXIT_OK)
		return code;
	if (!map_feature(up->session.map, FEATURE_CLUSTER_RESTORE))
		return fail(&up->admin, "DOM-P005", "the cluster was not restored",
			"install this version on every node, or use `domctl cluster up --for-restore` and `domctl "
			"backup "
			"restore`",
			"this command requires feature level 4");
	up->installing = false; /* From here on, it does what it can. */
	if (up->deployment->file.signed_rules != SIGNED_RULES_UNSET)
		up->session.on_proposal = up_collect_approvals;
	return up_mark_unfilled(up);
}

/* --- targets ------------------------------------------------------------------------------------------------ */

const struct cluster_file_node *recovery_absent_user(
	const struct recovery *recovery, const struct backup_target *target)
{
	const struct cluster_file *file = &recovery->up.deployment->file;
	uint32_t best = 0;

	for (uint32_t i = 1; i < file->node_count; i++) {
		const unsigned nearness = backup_nearness(&file->nodes[i].place, &target->place);
		const unsigned highest = backup_nearness(&file->nodes[best].place, &target->place);

		if (nearness > highest || (nearness == highest && !recovery->absent[i]))
			best = i;
	}
	return recovery->absent[best] ? &file->nodes[best] : NULL;
}

/* `selected` has a bit for each of the file's targets. Returns those that wait for the approval of owners. */
static uint32_t add_targets(struct recovery *recovery, uint32_t selected)
{
	struct up *up = &recovery->up;
	uint32_t proposed = 0;

	for (uint32_t i = 0; i < up->file->targets.count; i++) {
		if ((selected >> i & 1) == 0)
			continue;
		const struct backup_target *target = &up->file->targets.at[i].target;
		const struct cluster_file_node *absent = recovery_absent_user(recovery, target);

		up->skipped_targets = ~(1U << i);
		json_object_del(recovery->target_problems, target->name);
		if (absent != NULL) {
			set(recovery->target_problems, target->name,
				json_sprintf(
					"it needs a node near %s, such as %s", target->place.text, absent->place.text));
		} else if (up_targets_apply(up, false) != EXIT_OK) {
			recovery_note_problem(recovery, recovery->target_problems, target->name);
			if (recovery->last.error != NULL && strcmp(recovery->last.error->code, "DOM-O001") == 0)
				proposed |= 1U << i;
		}
	}
	return proposed;
}

/* The file's, or else the one that the predecessor had for the same store. NULL if there is none. */
static const struct backup_schedule *former_schedule(
	const struct recovery *recovery, const struct backup_target *target)
{
	const struct file_targets *listed = &recovery->up.deployment->file.targets;
	const struct backup_state *then = &recovery->survey.rules->backup;

	for (uint32_t i = 0; i < listed->count; i++)
		if (strcmp(listed->at[i].target.name, target->name) == 0 && listed->at[i].target.schedule.every_s != 0)
			return &listed->at[i].target.schedule;
	for (uint32_t i = 0; i < then->target_count; i++)
		if (memcmp(then->targets[i].fingerprint, target->fingerprint, sizeof(target->fingerprint)) == 0)
			return &then->targets[i].schedule;
	return NULL;
}

/* `backup restore` sets no schedule if it leaves a policy out. What is back must not go without backups meanwhile. */
static void start_schedules(struct recovery *recovery)
{
	struct session *session = &recovery->up.session;

	for (uint32_t i = 0; i < session->map->backup.target_count; i++) {
		const struct backup_target *target = &session->map->backup.targets[i];
		struct backup_change change = backup_change_naming(BACKUP_SET_SCHEDULE, target);
		const struct backup_schedule *schedule = former_schedule(recovery, target);
		struct change_answer answer;

		if (target->read_only || target->schedule.every_s != 0 || target->scheduled_us != 0 ||
			schedule == NULL || schedule->every_s == 0)
			continue;
		change.set_schedule.schedule = *schedule;
		if (backup_submit(session, &change, "the schedule was not restored", &answer) != EXIT_OK)
			recovery_keep_failure(recovery);
		else
			deployment_progress(recovery->up.deployment, "restored the schedule of target %s",
				change.set_schedule.name);
	}
}

/* --- the command -------------------------------------------------------------------------------------------- */

/* Places the policies that an earlier run had to reduce or leave without shards. */
static int complete_policies(struct recovery *recovery)
{
	static struct change change;
	static struct policy next;
	struct session *session = &recovery->up.session;
	struct change_answer answer;
	int code = session_refresh(session);

	/* A change now would outdate the proposal that adds a target. The run after its approval does this. */
	if (json_object_size(recovery->target_problems) > 0 && proposals_waiting(session->map).count > 0)
		return code;
	for (uint32_t i = 0; code == EXIT_OK && i < session->map->policy_count; i++) {
		if (!restore_complete_policy(session->map, recovery->survey.rules, &session->map->policies[i], &next))
			continue;
		change = (struct change){ .kind = CHANGE_APPLY, .policy_count = 1, .policies = &next };
		code = session_change(
			session, &change, "cannot place a policy on the nodes that have returned", &answer);
		if (code == EXIT_OK)
			code = session_refresh_upto(session, answer.epoch);
		if (code == EXIT_OK)
			deployment_progress(recovery->up.deployment, "placing all copies of policy %s", next.name);
	}
	return code;
}

static int restore_and_report(struct recovery *recovery)
{
	struct up *up = &recovery->up;

	errors_divert(errors_keep, &recovery->last);
	const uint32_t proposed = add_targets(recovery, UINT32_MAX);

	if (up->session.map->backup.target_count > 0)
		recovery_restore_policies(recovery);
	if (complete_policies(recovery) != EXIT_OK)
		recovery_keep_failure(recovery);
	up_restart_wait(up);
	if (up_wait_until_settled(up) != EXIT_OK)
		recovery_keep_failure(recovery);
	/* By now the map shows the schedules that the restore has set. */
	if (recovery->survey.rules != NULL && !up->session.map->restores->awaits_restore)
		start_schedules(recovery);
	/* The restore's own changes outdate a proposal, and the report must name one that can be approved. */
	if (proposed != 0 && session_refresh(&up->session) == EXIT_OK && proposals_waiting(up->session.map).count == 0)
		(void)add_targets(recovery, proposed);
	errors_divert(NULL, NULL);
	return recovery_report(recovery);
}

static int check_flags(const struct invocation *invocation)
{
	const bool in_place = flag_given(invocation, "lost");

	if (invocation->dry_run && !in_place)
		return fail(invocation, "DOM-U002", "this command supports --dry-run only with --lost",
			"remove --dry-run, or rehearse with --drill",
			"it cannot read a backup before it has formed a cluster");
	if (in_place && (flag_given(invocation, "drill") || flag_given(invocation, "history")))
		return fail(invocation, "DOM-U003", "--lost does not combine with --drill or --history",
			"pass only one", "a cluster that has survived restores its own backups");
	for (int at = -1; (at = flag_next(invocation, "lost", at)) >= 0;)
		if (!place_is_valid(invocation->given[at].value))
			return fail(invocation, "DOM-U003", "--lost is not a place",
				"pass a jurisdiction or a place inside one, such as us or eu/de", "got '%s'",
				invocation->given[at].value);
	return EXIT_OK;
}

static int connect_and_restore(struct recovery *recovery, struct cluster_file *file)
{
	struct up *up = &recovery->up;
	int code = leave_out_absent_nodes(recovery, file);

	up_restart_wait(up);
	if (code == EXIT_OK)
		code = up_connect(up);
	if (code != EXIT_OK)
		return code;
	if (flag_given(&up->admin, "lost") ||
		(!up->drill && up->session.map != NULL && map_has_lost_policy(up->session.map)))
		return recovery_replace_lost_nodes(recovery);
	code = form_cluster(recovery);
	return code == EXIT_OK ? restore_and_report(recovery) : code;
}

static int recover(const struct deployment *deployment)
{
	static struct recovery recovery;
	struct up *up = &recovery.up;
	const bool drill = flag_given(deployment->invocation, "drill");
	struct cluster_file *file = up_without_restored_parts(&deployment->file, drill);
	int code = up_begin(up, deployment, file);

	up->for_restore = true;
	up->drill = drill;
	recovery.attempted = json_object();
	recovery.without_backup = json_object();
	recovery.target_problems = json_object();
	recovery.policy_problems = json_object();
	recovery.node_problems = json_object();
	recovery.blocked = json_object();
	if (code == EXIT_OK)
		code = connect_and_restore(&recovery, file);
	session_close(&up->session);
	statuses_free(&up->statuses);
	restore_survey_free(&recovery.survey);
	json_decref(recovery.attempted);
	json_decref(recovery.without_backup);
	json_decref(recovery.target_problems);
	json_decref(recovery.policy_problems);
	json_decref(recovery.node_problems);
	json_decref(recovery.blocked);
	return code;
}

int run_cluster_restore(const struct invocation *invocation)
{
	const int code = check_flags(invocation);

	return code == EXIT_OK ? deployment_run(invocation, recover) : code;
}
