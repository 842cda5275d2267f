/* See cluster_io.h. */
#include "tools/recovery/cluster_io.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/random.h"
#include "base/resolve.h"
#include "tools/cli/errors.h"
#include "tools/recovery/call_status.h"

enum {
	SURVEY_TIMEOUT_MS = 5000, /* A node that is silent for this long counts as lost, unless a peer hears it. */
	STEP_TIMEOUT_MS = 60000,  /* A rebuild flushes the replica's engine. */
	RUN_TIMEOUT_MS = 600000,  /* Without --timeout. */
	PAUSE_MS = 100,
};

static void ask_nodes(void *arg, const struct node_set *nodes, const char *verb, struct bytes body,
	recovery_answer_fn *answered, void *answered_arg)
{
	const struct cluster *cluster = arg;
	const bool writes = strcmp(verb, REBUILD_VERB_REBUILD) == 0 || strcmp(verb, CHECK_VERB_REPAIR) == 0;
	const uint32_t timeout_ms = writes ? STEP_TIMEOUT_MS : SURVEY_TIMEOUT_MS;
	dom_call *calls[NODE_SET_MAX];
	for (unsigned i = 0; i < nodes->count; i++) {
		calls[i] = client_admin(cluster->session.client, nodes->ids[i], verb, body, timeout_ms);
		if (calls[i] == NULL)
			abort();
	}
	for (unsigned i = 0; i < nodes->count; i++) {
		const enum dom_status status = dom_call_wait(calls[i]);
		const dom_bytes value = status == DOM_OK ? dom_call_value(calls[i], 0) : (dom_bytes){ 0 };
		if (status != DOM_OK && strcmp(verb, REBUILD_VERB_SURVEY) == 0 &&
			strstr(dom_call_message(calls[i]), RESOLVE_FAULT) != NULL)
			fprintf(stderr,
				"warning: node %llu was not asked and may be running: %s. Repair DNS first, unless the "
				"name was removed together with the node.\n",
				(unsigned long long)nodes->ids[i], dom_call_message(calls[i]));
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
	struct wait *wait = &((struct cluster *)arg)->wait;

	wait_for(wait, "the nodes to finish a step");
	return !wait_expired(wait);
}

struct recovery_io cluster_io(struct cluster *cluster)
{
	return (struct recovery_io){ cluster, ask_nodes, fetch_map, change_map, pause_briefly };
}

void cluster_start_clock(struct cluster *cluster, const struct invocation *invocation)
{
	cluster->wait = wait_begin(invocation, wait_timeout_ms(invocation, RUN_TIMEOUT_MS), PAUSE_MS);
}

struct check cluster_check_new(struct cluster *cluster)
{
	struct check check = { .io = cluster_io(cluster) };

	if (random_bytes(&check.ticket, sizeof(check.ticket)) != STATUS_OK)
		abort();
	return check;
}

int recovery_fail(const struct invocation *invocation, const struct recovery *recovery, const char *what)
{
	const char *code = "DOM-P005";
	if (recovery->status == STATUS_QUORUM_UNAVAILABLE)
		code = "DOM-Q001";
	else if (recovery->status == STATUS_TIMED_OUT)
		code = "DOM-Q003";
	return fail(invocation, code, what, recovery->fix, "%s", recovery->why);
}
