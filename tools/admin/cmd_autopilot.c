/* domctl autopilot status, pause and resume. */
#include <stdio.h>
#include <string.h>

#include "client/view/autopilot.h"
#include "tools/cli/errors.h"
#include "tools/cli/output.h"
#include "tools/cli/session.h"

static void print_section(const char *title, json_t *rows, const struct column columns[])
{
	if (json_array_size(rows) == 0)
		return;
	printf("\n%s\n", title);
	output_table(stdout, rows, columns, false);
}

static void print_waiting(const json_t *waiting)
{
	if (json_array_size(waiting) > 0)
		printf("\nWaiting\n");
	for (size_t i = 0; i < json_array_size(waiting); i++) {
		const json_t *item = json_array_get(waiting, i);
		const unsigned long long count = field_u64(item, "replicas");

		if (json_is_null(json_object_get(item, "policy")))
			printf("the meta vote");
		else
			printf("%llu replica%s of %s", count, count == 1 ? "" : "s", field_text(item, "policy"));
		printf(" on %s: %s\n  fix: %s\n", field_text(item, "place"), field_text(item, "reason"),
			field_text(item, "fix"));
	}
}

static void print_status(const json_t *item)
{
	static const struct column dead[] = { { .title = "NODE", .field = "node", .right = true },
		{ .title = "PLACE", .field = "place" }, { .title = "SINCE", .field = "since" },
		{ .title = "REPLICAS", .field = "replicas", .right = true }, { 0 } };
	static const struct column decisions[] = { { .title = "TIME", .field = "at" },
		{ .title = "OPERATION", .field = "operation", .right = true },
		{ .title = "OUTCOME", .field = "outcome" }, { .title = "DECISION", .field = "action" },
		{ .title = "REASON", .field = "reason" }, { 0 } };
	const char *state = field_text(item, "state");

	if (strcmp(state, "unavailable") == 0) {
		printf("autopilot: unavailable until `domctl cluster upgrade finalize`\n");
		return;
	}
	printf("autopilot: %s\n", state);
	print_section("Dead nodes", json_object_get(item, "dead_nodes"), dead);
	print_waiting(json_object_get(item, "waiting"));
	print_section("Decisions, newest first", json_object_get(item, "decisions"), decisions);
	if (json_array_size(json_object_get(item, "decisions")) == 0)
		printf("no decisions yet\n");
}

int run_autopilot_status(const struct invocation *invocation)
{
	struct session session;
	const int code = session_open_with_map(&session, invocation, AS_READER);

	if (code == EXIT_OK) {
		json_t *items = autopilot_items(session.map, NULL);

		if (!output_machine(invocation, "Autopilot", session_cluster(&session), items, "state"))
			print_status(json_array_get(items, 0));
		json_decref(items);
	}
	session_close(&session);
	return code;
}

static int set_paused(const struct invocation *invocation, bool paused)
{
	const char *failure = paused ? "the autopilot was not paused" : "the autopilot was not resumed";
	struct change change = { .kind = CHANGE_AUTOPILOT_PAUSE, .paused = paused };
	struct change_answer answer;
	struct session session;
	int code = session_open_with_map(&session, invocation, AS_ADMIN);

	if (code == EXIT_OK)
		code = session_change(&session, &change, failure, &answer);
	if (code == EXIT_OK)
		code = session_report_change(&session, paused ? "autopilot pause" : "autopilot resume", &answer);
	session_close(&session);
	return code;
}

int run_autopilot_pause(const struct invocation *invocation)
{
	return set_paused(invocation, true);
}

int run_autopilot_resume(const struct invocation *invocation)
{
	return set_paused(invocation, false);
}
