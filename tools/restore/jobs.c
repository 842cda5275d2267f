/* Starts, follows and shows the jobs of a restore. See restore/plan.h. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "policy/map/restore_waiting.h"
#include "policy/map/subject_binding.h"
#include "policy/restore/unread.h"
#include "tools/cli/wait.h"
#include "tools/restore/plan.h"
#include "tools/restore/survey.h"
#include "tools/cli/errors.h"
#include "tools/cli/output.h"

enum {
	PROBE_TIMEOUT_MS = 2000,
	POLL_MIN_MS = 10,
	POLL_MAX_MS = 250,
	SILENCE_S = 120, /* A node may restart meanwhile, and resume its jobs. */
};

void *restore_must(void *memory)
{
	if (memory == NULL)
		abort();
	return memory;
}

void restore_reports_clear(struct restore_reports *reports)
{
	for (size_t i = 0; i < reports->count; i++) {
		free(reports->at[i].rehashes.data);
	}
	free(reports->at);
	*reports = (struct restore_reports){ 0 };
}

struct restore_report *restore_add_report(struct restore_reports *reports, uint64_t node)
{
	if (!ARRAY_APPEND(reports->at, reports->count, (struct restore_report){ .node = node }))
		abort();
	return &reports->at[reports->count - 1];
}

static dom_call *ask(const struct session *session, uint64_t node, const char *verb, uint64_t id, bool own_jobs)
{
	const uint32_t timeout_ms = own_jobs ? PROBE_TIMEOUT_MS : session->invocation->timeout_ms;
	uint8_t body[sizeof(id) + 1];
	struct packer packer;

	pack_init(&packer, body, sizeof(body));
	pack_u64(&packer, id);
	if (own_jobs)
		pack_u8(&packer, RESTORE_OWN_JOBS);
	return restore_must(client_admin(session->client, node, verb, pack_result(&packer), timeout_ms));
}

/* Adds the node's jobs of that mode, and frees the call. False if the node did not answer. */
static bool take_answer(dom_call *call, uint64_t node, enum restore_mode mode, struct restore_reports *reports)
{
	const bool answered = dom_call_wait(call) == DOM_OK;
	const dom_bytes answer = answered ? dom_call_value(call, 0) : (dom_bytes){ 0 };
	struct restore_report report = { .node = node };
	struct unpacker unpacker;

	unpack_init(&unpacker, bytes_of(answer.data, answer.size));
	while (!unpacker.bad && unpacker.at < unpacker.size) {
		restore_request_decode(&unpacker, &report.request);
		restore_progress_decode(&unpacker, &report.progress);
		const struct bytes rehashes = unpack_bytes(&unpacker, unpacker.size);
		if (unpacker.bad || report.request.mode != mode)
			continue;
		report.rehashes = (struct owned_bytes){ restore_must(malloc(rehashes.size + 1)), rehashes.size };
		if (rehashes.size > 0)
			memcpy(report.rehashes.data, rehashes.data, rehashes.size);
		*restore_add_report(reports, node) = report;
	}
	dom_call_free(call);
	return answered && !unpacker.bad;
}

static int compare_reports(const void *left, const void *right)
{
	const struct restore_report *a = left, *b = right;

	if (a->request.id != b->request.id)
		return a->request.id < b->request.id ? -1 : 1;
	return strcmp(a->request.source.policy, b->request.source.policy);
}

/* Below level 3, only the nodes know their jobs. Returns how many did not answer. */
static unsigned ask_all(struct session *session, const char *verb, uint64_t id, struct restore_reports *reports)
{
	const struct cluster_map *map = session->map;
	dom_call *calls[MAP_NODES_MAX];
	unsigned silent = 0;

	for (uint32_t i = 0; i < map->node_count; i++) {
		calls[i] = ask(session, map->nodes[i].id, verb, id, false);
	}
	for (uint32_t i = 0; i < map->node_count; i++) {
		if (take_answer(calls[i], map->nodes[i].id, RESTORE_WRITE, reports))
			continue;
		fprintf(stderr, "%s did not respond\n", map->nodes[i].place.text);
		silent++;
	}
	return silent;
}

/* --- starting ----------------------------------------------------------------------------------------------- */

struct restore_request restore_request_of(
	const struct restore_plan *plan, const struct restore_part *part, enum restore_mode mode)
{
	struct restore_request request = plan->request;

	request.mode = (uint8_t)mode;
	request.source = part->source;
	request.map_epoch = plan->session.map->epoch;
	return request;
}

/* Among equally suitable nodes, successive parts take turns. */
struct restore_task restore_task_of(const struct restore_plan *plan, uint32_t position)
{
	const struct cluster_map *map = plan->session.map;
	const struct restore_part *part = &plan->parts[position];
	struct restore_task task = { .source = part->source, .progress.state = RESTORE_QUEUED };

	for (unsigned penalty = 0; penalty < RESTORE_NODE_FORBIDDEN; penalty++) {
		uint64_t equals[MAP_NODES_MAX];
		uint32_t count = 0;

		for (uint32_t i = 0; i < map->node_count; i++)
			if (part->penalty[i] == penalty)
				equals[count++] = map->nodes[i].id;
		for (uint32_t i = 0; i < count && task.candidate_count < RESTORE_CANDIDATES_MAX; i++)
			task.candidates[task.candidate_count++] = equals[(position + i) % count];
	}
	return task;
}

uint64_t restore_node_of(const struct restore_plan *plan, uint32_t position)
{
	const struct restore_task task = restore_task_of(plan, position);
	const uint64_t node = restore_choose_node(plan->session.map, &task, 0, true);

	return node != 0 ? node : task.candidates[0];
}

int restore_start_jobs(struct restore_plan *plan, enum restore_mode mode)
{
	const struct invocation *invocation = plan->session.invocation;

	if (mode != RESTORE_WRITE)
		plan->recorded = map_feature(plan->session.map, FEATURE_RESTORE_PLAN);
	int code = plan->recorded ? restore_submit(plan, mode) : EXIT_OK;

	if (plan->recorded && mode != RESTORE_COMPARE)
		return code; /* The nodes find their jobs in the map. */
	for (uint32_t i = 0; i < plan->part_count; i++)
		plan->parts[i].node = plan->parts[i].node != 0 ? plan->parts[i].node : restore_node_of(plan, i);
	if (code == EXIT_OK && plan->recorded)
		code = restore_announce_dry_run(plan);
	for (uint32_t i = 0; code == EXIT_OK && i < plan->part_count; i++) {
		struct restore_part *part = &plan->parts[i];
		const struct restore_request request = restore_request_of(plan, part, mode);
		uint8_t body[sizeof(request) + 64];
		struct packer packer;
		char what[200 + PLACE_TEXT_MAX];

		pack_init(&packer, body, sizeof(body));
		restore_request_encode(&request, &packer);
		if (mode != RESTORE_WRITE)
			history_ids_encode(&request.ancestors, &packer);
		dom_call *call = restore_must(client_admin(plan->session.client, part->node, RESTORE_VERB_START,
			pack_result(&packer), invocation->timeout_ms));
		snprintf(what, sizeof(what), "cannot start the restore of policy %s on node %s%s", part->source.policy,
			map_node_name(plan->session.map, part->node),
			mode == RESTORE_WRITE && i > 0 ? "; others are running, see `domctl restore status`" : "");
		if (dom_call_wait(call) != DOM_OK)
			code = fail_call(invocation, dom_call_status(call), dom_call_message(call), what);
		dom_call_free(call);
	}
	return code;
}

void restore_expect_jobs(const struct restore_plan *plan, enum restore_mode mode, struct restore_reports *reports)
{
	reports->plan = plan;
	reports->recorded = plan->recorded && mode != RESTORE_COMPARE;
	for (uint32_t i = 0; i < plan->part_count; i++) {
		struct restore_report *report = restore_add_report(reports, plan->parts[i].node);

		report->request = restore_request_of(plan, &plan->parts[i], mode);
		report->progress.state = RESTORE_QUEUED;
	}
}

/* --- waiting ------------------------------------------------------------------------------------------------ */

/* Only the record ends a recorded part. A CHECK also needs its node's answer, which has the rehashes. */
static void take_job(struct restore_report *report, struct restore_report *job, bool recorded)
{
	const uint8_t state = job->progress.state;

	if (recorded && state > RESTORE_COMPLETE)
		return;
	free(report->rehashes.data);
	report->rehashes = job->rehashes;
	job->rehashes.data = NULL;
	report->progress = job->progress;
	if (recorded && state == RESTORE_COMPLETE && !(report->request.mode == RESTORE_CHECK && report->verified)) {
		report->progress.state = RESTORE_RUNNING;
		report->progress.ended_us = 0;
	}
}

/* Updates the reports that share this one's node and restore, and marks them. A job that neither the map nor its node
 * knows has failed. */
static bool update(const struct session *session, struct restore_reports *reports, size_t first, bool *asked)
{
	const uint64_t node = reports->at[first].node, id = reports->at[first].request.id;
	struct restore_reports fresh = { 0 };
	const bool answered = take_answer(ask(session, node, RESTORE_VERB_STATUS, id, reports->recorded), node,
		reports->at[first].request.mode, &fresh);

	for (size_t i = first; i < reports->count; i++) {
		struct restore_report *report = &reports->at[i];
		size_t j = 0;

		if (report->node != node || report->request.id != id || restore_has_ended(&report->progress))
			continue;
		asked[i] = true;
		while (j < fresh.count && compare_reports(&fresh.at[j], report) != 0) {
			j++;
		}
		if (j < fresh.count)
			take_job(report, &fresh.at[j], reports->recorded);
		else if (answered && !reports->recorded)
			report->progress = (struct restore_progress){ .state = RESTORE_FAILED,
				.status = STATUS_CLOSED,
				.cause = "its node restarted and lost the job" };
	}
	restore_reports_clear(&fresh);
	return answered;
}

/* Returns a node that did not answer, or 0. */
static uint64_t update_all(struct session *session, struct restore_reports *reports)
{
	uint64_t silent = 0;

	if (reports->recorded)
		restore_read_records(session, reports);
	bool *asked = restore_must(calloc(reports->count + 1, sizeof(*asked)));

	for (size_t i = 0; i < reports->count; i++) {
		if (!asked[i] && !restore_has_ended(&reports->at[i].progress) && !update(session, reports, i, asked))
			silent = reports->at[i].node;
	}
	free(asked);
	return silent;
}

int restore_list(struct session *session, uint64_t id, bool cancels, struct restore_reports *reports, unsigned *silent)
{
	const bool recorded = map_feature(session->map, FEATURE_RESTORE_PLAN);
	int code = recorded && cancels ? restore_cancel_records(session, id) : EXIT_OK;

	*silent = recorded ? 0 : ask_all(session, cancels ? RESTORE_VERB_CANCEL : RESTORE_VERB_STATUS, id, reports);
	if (recorded && code == EXIT_OK)
		code = restore_list_records(session, id, reports);
	if (reports->count > 0)
		qsort(reports->at, reports->count, sizeof(*reports->at), compare_reports);
	const uint64_t node = recorded && code == EXIT_OK ? update_all(session, reports) : 0;

	if (node != 0) {
		fprintf(stderr, "node %s did not respond, so the progress of its parts is unknown\n",
			map_node_name(session->map, node));
		*silent = 1;
	}
	return code;
}

static void show_waiting(const struct restore_reports *reports)
{
	for (size_t i = 0; i < reports->count; i++) {
		const struct restore_report *at = &reports->at[i];

		if (restore_is_waiting(&at->progress))
			fprintf(stderr,
				"policy %s is %s\nit continues when the target answers; `domctl restore cancel %" PRIu64
				"` ends it\n",
				at->request.source.policy, at->progress.cause, at->request.id);
	}
}

/* Explains each outage once. Returns whether there is one. */
static bool show_new_outage(struct wait *wait, const struct restore_reports *reports, bool shown)
{
	bool waiting = false;

	for (size_t i = 0; i < reports->count; i++)
		waiting |= restore_is_waiting(&reports->at[i].progress);
	if (waiting && !shown && !wait->quiet) {
		wait_end(wait);
		show_waiting(reports);
	}
	return waiting;
}

static void show_progress(struct wait *wait, const struct restore_reports *reports)
{
	static const char *const doing[] = {
		[RESTORE_CHECK] = "verifying", [RESTORE_COMPARE] = "comparing", [RESTORE_WRITE] = "restoring"
	};
	uint64_t done = 0, total = 0, keys = 0;
	char written[48] = "";

	for (size_t i = 0; i < reports->count; i++) {
		const struct restore_progress *progress = &reports->at[i].progress;

		done += progress->done;
		total += progress->total;
		keys += progress->counts[RESTORE_WRITTEN] + progress->counts[RESTORE_REPLACED];
	}
	if (reports->at[0].request.mode == RESTORE_WRITE)
		snprintf(written, sizeof(written), ", %" PRIu64 " keys written", keys);
	wait_progress(wait, "%s: %" PRIu64 " of %" PRIu64 " MiB read%s", doing[reports->at[0].request.mode], done >> 20,
		total >> 20, written);
}

static bool is_over(const struct restore_reports *reports)
{
	bool ended = true;

	for (size_t i = 0; i < reports->count; i++) {
		const struct restore_report *report = &reports->at[i];

		if (report->request.mode == RESTORE_CHECK && report->progress.state == RESTORE_FAILED)
			return true;
		ended = ended && restore_has_ended(&report->progress);
	}
	return ended;
}

int restore_wait(struct session *session, struct restore_reports *reports)
{
	const uint64_t silence_ms = (uint64_t)SILENCE_S * 1000;
	struct wait wait = wait_begin(session->invocation, silence_ms, POLL_MIN_MS);
	uint64_t silent = 0;
	bool waiting = false;

	while (!is_over(reports) && wait_pause(&wait)) {
		silent = update_all(session, reports);
		const uint64_t waited_ms = wait_elapsed_ms(&wait), pause_ms = POLL_MIN_MS + waited_ms / 100;

		wait.period_ms = pause_ms < POLL_MAX_MS ? (uint32_t)pause_ms : POLL_MAX_MS;
		if (silent == 0)
			wait.timeout_ms = waited_ms + silence_ms;
		waiting = show_new_outage(&wait, reports, waiting);
		if (wait_progress_due(&wait))
			show_progress(&wait, reports);
	}
	wait_end(&wait);
	if (is_over(reports))
		return EXIT_OK;
	return fail(session->invocation, "DOM-B024", "a node that runs the restore is unreachable",
		"restart the node, or run `domctl restore cancel` and then the restore again",
		"node %s has not answered for %d s", map_node_name(session->map, silent), SILENCE_S);
}

/* --- results ------------------------------------------------------------------------------------------------ */

static json_t *report_json(
	const struct session *session, const struct restore_plan *plan, const struct restore_report *report)
{
	json_t *item = restore_item(session->map, report->node, &report->request, &report->progress);

	for (uint32_t i = 0; plan != NULL && i < plan->part_count; i++)
		if (strcmp(plan->parts[i].source.policy, report->request.source.policy) == 0)
			set(item, "as_of", json_time_us(plan->parts[i].as_of_us));
	/* JSON keeps to the states that scripts know. */
	if (session->invocation->output != OUTPUT_JSON && report->progress.state == RESTORE_COMPLETE &&
		report->progress.counts[RESTORE_REFUSED] > 0)
		set(item, "state", json_string("incomplete"));
	return item;
}

void restore_print(const struct session *session, const struct restore_reports *reports)
{
	static const struct column columns[] = { { .title = "ID", .field = "id" },
		{ .title = "POLICY", .field = "policy" }, { .title = "BACKUP", .field = "backup" },
		{ .title = "AS OF", .field = "as_of" }, { .title = "STATE", .field = "state" },
		{ .title = "%", .field = "percent", .right = true },
		{ .title = "WRITTEN", .field = "written", .right = true },
		{ .title = "REPLACED", .field = "replaced", .right = true },
		{ .title = "UNCHANGED", .field = "unchanged", .right = true },
		{ .title = "DIFFERING", .field = "differing", .right = true },
		{ .title = "EXPIRED", .field = "expired", .right = true },
		{ .title = "EXCLUDED", .field = "excluded", .right = true, .wide = true },
		{ .title = "REFUSED", .field = "refused", .right = true, .wide = true },
		{ .title = "SUBJECTS", .field = "subjects", .right = true, .wide = true },
		{ .title = "TARGET", .field = "target", .wide = true },
		{ .title = "NODE", .field = "node", .wide = true },
		{ .title = "CAUSE", .field = "cause", .wide = true }, { 0 } };
	json_t *items = json_array();

	for (size_t i = 0; i < reports->count; i++) {
		json_array_append_new(items, report_json(session, reports->plan, &reports->at[i]));
	}
	if (reports->plan != NULL && session->invocation->output == OUTPUT_JSON)
		output_json_with("RestoreList", session_cluster(session), items, "omitted", reports->plan->omissions);
	else
		output_items(session->invocation, "RestoreList", session_cluster(session), items, columns, "id");
	if (session->invocation->output != OUTPUT_JSON && !session->invocation->quiet)
		show_waiting(reports);
}

static int fail_job(const struct session *session, const struct restore_report *report)
{
	const struct restore_progress *progress = &report->progress;
	const char *policy = report->request.source.policy;
	const bool trial_failed = report->request.mode != RESTORE_WRITE && progress->state == RESTORE_FAILED;

	if (trial_failed && progress->status == STATUS_QUORUM_UNAVAILABLE)
		return fail(session->invocation, "DOM-B020", "the cluster cannot take the keys; nothing was restored",
			"remove the cause, then repeat the command", "policy %s: %s", policy, progress->cause);
	if (trial_failed && progress->status != STATUS_CLOSED)
		return fail(session->invocation, "DOM-B020",
			"the backup cannot be read completely; nothing was restored",
			"repair the target, or name an older backup from `domctl backup list`", "policy %s: %s", policy,
			progress->cause);
	if (progress->state == RESTORE_COMPLETE && restore_held_back(progress))
		return fail(session->invocation, "DOM-B024",
			report->request.mode == RESTORE_WRITE
				? "some subjects were held back, and the other keys were restored"
				: "some subjects would be held back, and the other keys restored",
			"run the restore again when that region is back", "policy %s: %" PRIu64 " refused: %s", policy,
			progress->counts[RESTORE_REFUSED], progress->cause);
	if (progress->state == RESTORE_COMPLETE)
		return fail(session->invocation, "DOM-B024", "some of the keys were refused",
			"remove the cause, then run the restore again", "policy %s: %" PRIu64 " refused: %s", policy,
			progress->counts[RESTORE_REFUSED], progress->cause);
	return fail(session->invocation, "DOM-B024", "the restore did not finish",
		"the keys that were written stay; run the restore again to add the rest", "policy %s: %s", policy,
		progress->cause);
}

static void warn_of_unread_targets(const struct restore_report *report)
{
	const char *names = restore_unread_names(&report->progress);

	if (names != NULL)
		fprintf(stderr,
			"%swarning: the restore of policy %s could not read the erasures in these targets: %s%s\n"
			"  repeat the erasures whose receipts were incomplete\n",
			paint(stderr, PAINT_WARN), report->request.source.policy, names, paint(stderr, PAINT_OFF));
}

/* Nodes count a taken alias as a differing key. */
static bool may_have_taken_alias(const struct cluster_map *map, const struct restore_reports *reports)
{
	for (const struct restore_report *at = reports->at; at < reports->at + reports->count; at++) {
		const struct policy *policy = map_policy_by_name(map, at->request.source.policy);

		if (at->progress.counts[RESTORE_DIFFERING] > 0 && policy != NULL &&
			map_stores_subjects_in(map, policy->id))
			return true;
	}
	return false;
}

static void warn_of_differing(const struct session *session, const struct restore_reports *reports, uint64_t count)
{
	const char *cluster = session_cluster(session);
	char command[RESTORE_COMMAND_MAX];

	fprintf(stderr, "%swarning: %" PRIu64 " existing keys differ from the backup and %s kept%s; to replace them, ",
		paint(stderr, PAINT_WARN), count, reports->at[0].request.mode == RESTORE_WRITE ? "were" : "would be",
		paint(stderr, PAINT_OFF));
	if (reports->plan == NULL)
		fprintf(stderr, "repeat that `domctl backup restore` with --overwrite --confirm %s\n", cluster);
	else if (session->invocation->in_cluster_restore)
		fprintf(stderr, "and bring back keys deleted since, run `%s --overwrite --confirm %s`\n",
			restore_command_text(session->invocation, reports->plan->source_cluster, command), cluster);
	else
		fprintf(stderr, "add --overwrite --confirm %s\n", cluster);
	if (may_have_taken_alias(session->map, reports))
		fputs("  an alias that another subject has claimed since counts as such a key; it is restored only "
		      "after `domctl alias delete`\n",
			stderr);
}

int restore_verdict(const struct session *session, const struct restore_reports *reports)
{
	uint64_t differing = 0, excluded = 0;

	for (size_t i = 0; i < reports->count; i++) {
		warn_of_unread_targets(&reports->at[i]);
		differing += reports->at[i].progress.counts[RESTORE_DIFFERING];
		excluded += reports->at[i].progress.counts[RESTORE_EXCLUDED];
	}
	if (excluded > 0)
		fprintf(stderr, "left out %" PRIu64 " key%s erased after the backup\n", excluded,
			excluded == 1 ? " that was" : "s that were");
	if (differing > 0)
		warn_of_differing(session, reports, differing);
	const struct restore_report *worst = NULL; /* A failure may be the reason why other parts were cancelled. */
	for (size_t i = 0; i < reports->count; i++) {
		const struct restore_progress *progress = &reports->at[i].progress;

		if (progress->state == RESTORE_FAILED)
			return fail_job(session, &reports->at[i]);
		if (worst == NULL && restore_has_ended(progress) &&
			(progress->state != RESTORE_COMPLETE || progress->counts[RESTORE_REFUSED] > 0))
			worst = &reports->at[i];
	}
	return worst != NULL ? fail_job(session, worst) : EXIT_OK;
}
