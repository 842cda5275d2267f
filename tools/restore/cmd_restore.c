/* domctl backup restore, restore status and restore cancel. A restore first has every policy verified, then creates the
 * missing rules, and only then starts the jobs that write. No key or value passes through domctl. */
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/units.h"
#include "policy/map/inventory.h"
#include "tools/backup/control.h"
#include "tools/restore/omissions.h"
#include "tools/restore/plan.h"
#include "tools/restore/predecessor.h"
#include "tools/restore/settings.h"
#include "tools/restore/survey.h"
#include "tools/cli/errors.h"
#include "tools/cli/output.h"
#include "wire/message.h"

enum { RATE_MIN = 1024 };

int restore_parse_flags(const struct invocation *invocation, struct restore_plan *plan)
{
	const char *prefix = flag_text(invocation, "prefix"), *subject = flag_text(invocation, "subject");
	const char *rate = flag_text(invocation, "rate"), *name = prefix != NULL ? prefix : subject;
	struct restore_request *request = &plan->request;

	request->id = clock_wall_us();
	request->overwrite = flag_given(invocation, "overwrite");
	request->relocate = flag_given(invocation, "relocate");
	request->skips_lost_exclusions = flag_given(invocation, "ignore-lost-erasures");
	request->selection.scope = prefix != NULL ? RESTORE_PREFIX : subject != NULL ? RESTORE_SUBJECT : RESTORE_ALL;
	if (prefix != NULL && subject != NULL)
		return fail(
			invocation, "DOM-U003", "--prefix and --subject exclude each other", "pass one of them", NULL);
	if (rate != NULL && (!parse_size(rate, &request->rate) || request->rate < RATE_MIN))
		return fail(invocation, "DOM-U003", "--rate is not a size of at least 1KiB",
			"pass bytes per second, such as 20MiB", "got '%s'", rate);
	if (name != NULL && name[0] == '\0')
		return fail(invocation, "DOM-U003", prefix != NULL ? "--prefix is empty" : "--subject is empty",
			"leave it out to restore every key", NULL);
	const int code = name != NULL ? argument_key(invocation, name, &plan->name) : EXIT_OK;
	if (code == EXIT_OK && plan->name.size > KEY_SIZE_MAX)
		return fail(invocation, "DOM-U003", "--prefix or --subject is longer than any key",
			"pass at most 4 KiB", "it has %zu bytes", plan->name.size);
	return code;
}

/* NULL if the restore needs no confirmation. */
static const char *danger_of(const struct restore_request *request)
{
	if (request->skips_lost_exclusions)
		return "--ignore-lost-erasures can bring back erased keys";
	if (request->overwrite)
		return "--overwrite replaces values that were written after the backup";
	return request->relocate ? "--relocate stores keys in places that their policy did not allow" : NULL;
}

static int confirm(const struct restore_plan *plan)
{
	const struct invocation *invocation = plan->session.invocation;
	const char *cluster = session_cluster(&plan->session), *danger = danger_of(&plan->request);
	char cure[160];

	if (invocation->dry_run || danger == NULL ||
		(invocation->confirm != NULL && strcmp(invocation->confirm, cluster) == 0))
		return EXIT_OK;
	snprintf(cure, sizeof(cure), "pass --confirm %s; --dry-run shows what would change", cluster);
	return fail(invocation, "DOM-A001", danger, cure, NULL);
}

/* Each of a restore's changes of the map would wait for a timeout of its own. */
static int check_meta(const struct restore_plan *plan)
{
	const struct invocation *invocation = plan->session.invocation;
	char outage[AVAILABILITY_TEXT_MAX];

	if (!plan->availability.meta_down || !map_feature(plan->session.map, FEATURE_RESTORE_PLAN) ||
		flag_given(invocation, "timeout"))
		return EXIT_OK;
	return fail(invocation, error_code_of(DOM_QUORUM_UNAVAILABLE, true),
		"cannot record the restore; nothing was restored", NULL, "nothing was changed; %s",
		availability_describe(&plan->availability, NULL, outage));
}

/* With `target`, only the policies that it may have count. */
static bool found_keys(const struct restore_reports *reports, const struct backup_target *target)
{
	for (size_t i = 0; i < reports->count; i++) {
		const uint64_t *counts = reports->at[i].progress.counts;
		const uint64_t found = counts[RESTORE_WRITTEN] + counts[RESTORE_REPLACED] + counts[RESTORE_UNCHANGED] +
				       counts[RESTORE_DIFFERING];
		const char *policy = reports->at[i].request.source.policy;

		if (found > 0 && (target == NULL || restore_target_may_have(reports->plan, target, policy)))
			return true;
	}
	return false;
}

/* A subject that was found needs no other home. It still needs each target that may have a newer backup of its own. */
static void waive_outage(struct restore_plan *plan, const struct restore_reports *reports)
{
	const struct backup_state *state = &plan->session.map->backup;

	if (plan->request.selection.scope != RESTORE_SUBJECT || !found_keys(reports, NULL))
		return;
	bool waived = omissions_waive(plan->omissions, OMITTED_UNAVAILABLE, NULL);

	for (uint32_t i = 0; i < state->target_count; i++)
		if (!found_keys(reports, &state->targets[i]))
			waived |= omissions_waive(plan->omissions, OMITTED_STRANDED_TARGET, state->targets[i].name);
	if (waived && omissions_first_requested(plan->omissions) == NULL)
		fputs("note: the subject was found in an available home, so it does not need that region\n", stderr);
}

static int run_jobs(struct restore_plan *plan, enum restore_mode mode, bool waits, struct restore_reports *reports)
{
	int code = mode == RESTORE_CHECK ? EXIT_OK : restore_await_exclusions(plan);

	if (code == EXIT_OK)
		code = restore_start_jobs(plan, mode);
	if (code != EXIT_OK)
		return code;
	plan->writing = mode == RESTORE_WRITE;
	restore_expect_jobs(plan, mode, reports);
	code = waits ? restore_wait(&plan->session, reports) : EXIT_OK;
	waive_outage(plan, reports);
	if (code == EXIT_OK && mode != RESTORE_CHECK)
		restore_print(&plan->session, reports);
	return code == EXIT_OK ? restore_verdict(&plan->session, reports) : code;
}

static int restore(struct restore_plan *plan)
{
	const struct invocation *invocation = plan->session.invocation;
	/* Only the result shows whether the subject lives in a home that was left out. */
	const bool needs_result =
		plan->request.selection.scope == RESTORE_SUBJECT && omissions_first_requested(plan->omissions) != NULL;
	const bool waits = flag_given(invocation, "wait") ||
			   ((on_terminal(stdout) || needs_result) && !flag_given(invocation, "detach"));
	struct restore_reports reports = { 0 };
	int code = run_jobs(plan, invocation->dry_run ? RESTORE_COMPARE : RESTORE_CHECK, true, &reports);

	if (code == EXIT_OK)
		code = restore_apply_settings(plan);
	if (code == EXIT_OK && !invocation->dry_run)
		code = restore_record_history(plan);
	if (code == EXIT_OK && !invocation->dry_run)
		code = restore_create_rules(plan, &reports);
	restore_reports_clear(&reports);
	if (code == EXIT_OK && !invocation->dry_run)
		code = run_jobs(plan, RESTORE_WRITE, waits, &reports);
	restore_reports_clear(&reports);
	if (code == EXIT_OK)
		code = restore_apply_schedules(plan);
	if (code == EXIT_OK && !invocation->quiet && (invocation->dry_run || !waits))
		fputs(invocation->dry_run ? "dry run: nothing was changed\n"
					  : "the restore continues; follow it with `domctl restore status --wait`\n",
			stderr);
	return code;
}

int restore_make_plan(struct restore_plan *plan)
{
	if (plan->session.map->access.withheld) /* Only administrators get the table. */
		return fail(plan->session.invocation, "DOM-G001", "the backup was not restored",
			"use an admin certificate that has the admin role", "this certificate lacks the admin role");
	int code = confirm(plan);

	if (code == EXIT_OK) {
		availability_survey(&plan->session, &plan->availability);
		code = check_meta(plan);
	}
	if (code == EXIT_OK)
		code = restore_choose_points(plan);
	if (code == EXIT_OK)
		code = restore_check_settings(plan);
	if (code == EXIT_OK)
		code = restore_check_removed_targets(plan);
	if (code != EXIT_OK)
		return code;
	restore_omit_predecessor(plan);
	return restore_check_rules(plan);
}

void restore_plan_clear(struct restore_plan *plan)
{
	json_decref(plan->omissions);
	session_close(&plan->session);
	restore_settings_free(plan->settings);
	free(plan->parts);
	free(plan->rules);
	free(plan->name.data);
}

static int plan_restore(const struct invocation *invocation, bool runs)
{
	struct restore_plan plan = { 0 };
	int code = restore_parse_flags(invocation, &plan);

	if (code == EXIT_OK)
		code = session_open_with_map(&plan.session, invocation, AS_ADMIN);
	if (code == EXIT_OK)
		code = restore_make_plan(&plan);
	if (code == EXIT_OK && runs)
		code = restore(&plan);
	if (code == EXIT_OK && runs)
		code = restore_check_omissions(&plan);
	if (code != EXIT_OK)
		restore_withdraw(&plan);
	restore_plan_clear(&plan);
	return code;
}

int run_backup_restore(const struct invocation *invocation)
{
	return plan_restore(invocation, true);
}

int restore_check_plan(const struct invocation *invocation)
{
	assert(invocation->dry_run);
	return plan_restore(invocation, false);
}

/* Drops the reports of every restore but the last, which are sorted. */
static void keep_newest(struct restore_reports *reports)
{
	size_t first = 0;

	while (first < reports->count && reports->at[first].request.id != reports->at[reports->count - 1].request.id) {
		free(reports->at[first++].rehashes.data);
	}
	reports->count -= first;
	if (first > 0)
		memmove(reports->at, reports->at + first, reports->count * sizeof(*reports->at));
}

static int show_jobs(const struct invocation *invocation, bool cancels)
{
	const char *text = invocation->argument_count > 0 ? invocation->arguments[0] : NULL;
	const bool waits = flag_given(invocation, "wait");
	struct restore_reports reports = { 0 };
	struct session session;
	uint64_t id = 0;

	if (text != NULL && (!parse_u64(text, &id) || id == 0))
		return fail(invocation, "DOM-U003", "that is not the ID of a restore",
			"`domctl restore status` lists them", "got '%s'", text);
	int code = session_open_with_map(&session, invocation, AS_ADMIN);
	if (code != EXIT_OK)
		return code;
	unsigned silent;
	code = restore_list(&session, id, cancels && !invocation->dry_run, &reports, &silent);
	const bool follows = waits || (cancels && !invocation->dry_run);
	if (follows && reports.recorded)
		silent = 0; /* The record will have the outcome of every part. */
	if (waits)
		keep_newest(&reports);
	if (code == EXIT_OK && reports.count == 0 && silent == 0 && (id != 0 || waits))
		code = fail(invocation, "DOM-M001", "no such restore", "`domctl restore status` lists them", "%s",
			text != NULL ? text : "none was started in the last 7 days");
	else if (code == EXIT_OK && follows)
		code = restore_wait(&session, &reports);
	if (code == EXIT_OK)
		restore_print(&session, &reports);
	if (code == EXIT_OK && waits)
		code = restore_verdict(&session, &reports);
	restore_reports_clear(&reports);
	session_close(&session);
	return code == EXIT_OK && silent > 0 ? EXIT_PARTIAL : code;
}

int run_restore_status(const struct invocation *invocation)
{
	return show_jobs(invocation, false);
}

static int give_up_policy(struct session *session, const char *name)
{
	static const char failure[] = "the policy was not given up";
	const struct inherited_policy *policy = inventory_policy_by_name(session->map, name);
	struct backup_change change = { .action = BACKUP_GIVE_UP_POLICY };
	struct change_answer answer;

	if (policy == NULL || !(policy->unrestored || policy->emptied))
		return fail(session->invocation, "DOM-M001", failure, "`domctl status` lists those that are",
			"no policy '%s' is waiting to be restored", name);
	memcpy(change.give_up_policy.name, policy->name, sizeof(policy->name));
	const int code = backup_submit(session, &change, failure, &answer);

	return code == EXIT_OK ? session_report_change(session, "restore cancel", &answer) : code;
}

int run_restore_cancel(const struct invocation *invocation)
{
	const char *policy = flag_text(invocation, "policy");
	struct session session;

	if (policy == NULL)
		return show_jobs(invocation, true);
	if (invocation->argument_count > 0)
		return fail(invocation, "DOM-U003", "an ID and --policy exclude each other", "pass one of them", NULL);
	int code = session_open_with_map(&session, invocation, AS_ADMIN);

	if (code == EXIT_OK)
		code = give_up_policy(&session, policy);
	session_close(&session);
	return code;
}
