/* domctl shard recover and domctl cluster recover: connects procedure.h to a cluster and asks for confirmation. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "tools/cli/errors.h"
#include "tools/cli/output.h"
#include "tools/cli/session.h"
#include "tools/recover/call_status.h"
#include "tools/recover/consent.h"
#include "tools/recover/plan_view.h"

enum {
	SURVEY_TIMEOUT_MS = 5000, /* A node that is silent for this long counts as lost, unless a peer hears it. */
	STEP_TIMEOUT_MS = 60000,  /* A rebuild flushes the replica's engine. */
	RUN_TIMEOUT_MS = 600000,  /* Without --timeout. */
	PAUSE_US = 100000,
};

struct cluster {
	struct session session;
	uint64_t deadline_ns;
};

static void ask_nodes(void *arg, const struct node_set *nodes, const char *verb, struct bytes body,
	recovery_answer_fn *answered, void *answered_arg)
{
	const struct cluster *cluster = arg;
	const uint32_t timeout_ms = strcmp(verb, REBUILD_VERB_REBUILD) == 0 ? STEP_TIMEOUT_MS : SURVEY_TIMEOUT_MS;
	dom_call *calls[NODE_SET_MAX];
	for (unsigned i = 0; i < nodes->count; i++) {
		calls[i] = client_admin(cluster->session.client, nodes->ids[i], verb, body, timeout_ms);
		if (calls[i] == NULL)
			abort();
	}
	for (unsigned i = 0; i < nodes->count; i++) {
		const enum dom_status status = dom_call_wait(calls[i]);
		const dom_bytes value = status == DOM_OK ? dom_call_value(calls[i], 0) : (dom_bytes){ 0 };
		answered(answered_arg, nodes->ids[i], status_of_answer(status, dom_call_served_by(calls[i])),
			status == DOM_OK ? bytes_of(value.data, value.size) : bytes_text(dom_call_message(calls[i])));
		dom_call_free(calls[i]);
	}
}

static const struct cluster_map *fetch_map(void *arg, uint64_t epoch)
{
	struct session *session = &((struct cluster *)arg)->session;
	if (session->map->epoch < epoch && session_refresh_upto(session, epoch) != EXIT_OK)
		return NULL;
	return session->map;
}

static enum status change_map(void *arg, struct change *change, char why[RECOVERY_TEXT_MAX])
{
	const struct session *session = &((struct cluster *)arg)->session;
	dom_call *call = client_change(session->client, change, STEP_TIMEOUT_MS);
	if (call == NULL)
		abort();
	const enum dom_status status = dom_call_wait(call);
	snprintf(why, RECOVERY_TEXT_MAX, "%s", status == DOM_OK ? "" : dom_call_message(call));
	dom_call_free(call);
	return status_of(status);
}

static bool pause_briefly(void *arg)
{
	usleep(PAUSE_US);
	return clock_boot_ns() < ((const struct cluster *)arg)->deadline_ns;
}

static int report_failure(const struct invocation *invocation, const struct recovery *recovery, const char *what)
{
	const char *code = "DOM-P005";
	if (recovery->status == STATUS_QUORUM_UNAVAILABLE)
		code = "DOM-Q001";
	else if (recovery->status == STATUS_TIMED_OUT)
		code = "DOM-Q003";
	return fail(invocation, code, what, recovery->fix, "%s", recovery->why);
}

static int check_confirmation(const struct invocation *invocation, const struct recovery *recovery, const char *name)
{
	const struct consent given = { .name = invocation->confirm,
		.fence = flag_text(invocation, "fence"),
		.abandons_shards = flag_given(invocation, "abandon-shards") };
	char why[RECOVERY_TEXT_MAX];
	if (consent_covers(&given, recovery, name, why))
		return EXIT_OK;
	return fail(invocation, "DOM-A001", "recovery can lose acknowledged writes and cannot be undone",
		"make sure that the nodes to fence are lost and stopped, then run the command that ends the plan",
		"nothing was changed: %s", why);
}

/* Machine-readable output is one document, so it waits for the result. */
static int show_and_run(const struct invocation *invocation, struct recovery *recovery, const char *name)
{
	const bool text =
		!invocation->quiet && (invocation->output == OUTPUT_TABLE || invocation->output == OUTPUT_WIDE);
	json_t *view = plan_view_new(recovery), *items = json_array();
	json_array_append_new(items, view);
	char *command = consent_command(recovery, name, flag_given(invocation, "all"));
	set(view, "command", json_string(command));
	if (text) {
		plan_view_print(view);
		printf("Command for this plan: %s\n", command);
	}
	free(command);
	fflush(stdout);
	int code = invocation->dry_run ? EXIT_OK : check_confirmation(invocation, recovery, name);
	const bool runs = code == EXIT_OK && !invocation->dry_run;
	const bool recovers_signed_meta =
		invocation->command->run == run_cluster_recover && signed_rules_required(&recovery->map->signed_rules);
	if (runs && !recovery_run(recovery))
		code = report_failure(invocation, recovery, "the recovery did not finish");
	if (runs && code == EXIT_OK) {
		plan_view_finish(view, recovery);
		if (text)
			plan_view_print_result(view);
		if (recovers_signed_meta)
			fputs("the rules are signed: restart all clients, and check `domctl rules status`\n", stderr);
		code = recovery->hopeless_count > 0 ? EXIT_PARTIAL : EXIT_OK;
	}
	if (!text)
		(void)output_machine(invocation, "RecoveryPlan", recovery->map->name, items, "recovered");
	json_decref(items);
	return code;
}

/* `shard_name` is NULL unless the scope is one shard. */
static int recover(const struct invocation *invocation, uint64_t scope, const char *shard_name)
{
	const uint64_t timeout_ms = flag_given(invocation, "timeout") ? invocation->timeout_ms : RUN_TIMEOUT_MS;
	struct cluster cluster;
	struct recovery recovery = { .io = { &cluster, ask_nodes, fetch_map, change_map, pause_briefly },
		.starts_empty = scope != META_GROUP && flag_given(invocation, "start-empty") };
	int code = session_open_with_map(&cluster.session, invocation, AS_ADMIN);
	if (code != EXIT_OK)
		return code;
	const struct map_shard *shard = shard_name == NULL ? NULL : session_shard(&cluster.session, shard_name);
	if (shard_name != NULL && shard == NULL) {
		code = EXIT_NOT_FOUND;
	} else if (!recovery_plan(&recovery, shard != NULL ? shard->id : scope)) {
		code = report_failure(invocation, &recovery, "the recovery is refused");
	} else {
		cluster.deadline_ns = clock_boot_ns() + timeout_ms * 1000000;
		code = show_and_run(invocation, &recovery, shard_name != NULL ? shard_name : recovery.map->name);
	}
	recovery_free(&recovery);
	session_close(&cluster.session);
	return code;
}

int run_shard_recover(const struct invocation *invocation)
{
	const bool all = flag_given(invocation, "all");
	if (all == (invocation->argument_count == 1))
		return fail(invocation, "DOM-U003", "shard recover needs either a shard or --all",
			"`domctl shard recover --all` shows every shard that has lost its quorum", NULL);
	return recover(invocation, RECOVER_ALL_SHARDS, all ? NULL : invocation->arguments[0]);
}

int run_cluster_recover(const struct invocation *invocation)
{
	return recover(invocation, META_GROUP, NULL);
}
