/* See encryption_survey.h. */
#include "tools/admin/encryption_survey.h"

#include <stdlib.h>

#include "tools/cli/errors.h"
#include "tools/cli/output.h"
#include "tools/cli/wait.h"

enum { CALL_TIMEOUT_MAX_MS = 30000, POLL_MS = 500, PROGRESS_MS = 5000 };

static bool is_good(enum encryption_verdict verdict)
{
	return verdict == ENCRYPTION_DONE || verdict == ENCRYPTION_NO_DATA;
}

/* Keeps the selected nodes that are still in the cluster. */
static void follow_map(struct encryption_survey *survey)
{
	const struct cluster_map *map = survey->session.map;
	const uint32_t candidates = survey->all_nodes ? map->node_count : survey->count;

	survey->count = 0;
	for (uint32_t i = 0; i < candidates; i++) {
		const struct map_node *node = survey->all_nodes ? &map->nodes[i] : map_node_find(map, survey->nodes[i]);

		if (node != NULL && node->state != NODE_GONE)
			survey->nodes[survey->count++] = node->id;
	}
}

dom_call *encryption_survey_call(
	const struct encryption_survey *survey, uint32_t at, const char *verb, struct bytes body)
{
	const uint32_t timeout_ms = survey->session.invocation->timeout_ms; /* With --wait, it may be hours. */
	dom_call *call = client_admin(survey->session.client, survey->nodes[at], verb, body,
		timeout_ms < CALL_TIMEOUT_MAX_MS ? timeout_ms : CALL_TIMEOUT_MAX_MS);

	if (call == NULL)
		abort();
	return call;
}

static bool has_older_keys(const json_t *item)
{
	const json_t *policy;
	size_t at;

	json_array_foreach(json_object_get(item, "policies"), at, policy)
	{
		if (field_u64(policy, "older_keys") > 0)
			return true;
	}
	return false;
}

static void take_answer(struct encryption_survey *survey, uint32_t at, dom_call *call)
{
	const struct cluster_map *map = survey->session.map;
	const enum dom_status status = dom_call_wait(call);
	/* The request has no body, so only its verb can be invalid. */
	struct encryption_report report = { .node = map_node_find(map, survey->nodes[at]),
		.unsupported = status == DOM_INVALID,
		.why = status == DOM_OK ? "its answer is malformed" : dom_call_message(call) };
	json_t *json = NULL;

	if (status == DOM_OK) {
		const dom_bytes answer = dom_call_value(call, 0);

		json = json_loadb(answer.data, answer.size, 0, NULL);
		report.json = field_text(json, "state")[0] != '\0' ? json : NULL;
	}
	json_t *item = encryption_item(map, map_policy_find(map, survey->policy), &report, &survey->verdicts[at]);

	if (survey->awaits_retirement && is_good(survey->verdicts[at]) && has_older_keys(item)) {
		survey->verdicts[at] = ENCRYPTION_REWRITING;
		set(item, "detail", json_string("an older data key has not been destroyed yet"));
	}
	json_array_append_new(survey->items, item);
	json_decref(json);
}

static int ask(struct encryption_survey *survey)
{
	const struct invocation *invocation = survey->session.invocation;
	dom_call *calls[MAP_NODES_MAX];

	follow_map(survey);
	const uint32_t count = survey->count;

	json_array_clear(survey->items);
	if (count == 0)
		return fail(invocation, "DOM-M001", "the node has been decommissioned", "see `domctl node list`", NULL);
	if (survey->policy != 0 && map_policy_find(survey->session.map, survey->policy) == NULL)
		return fail(invocation, "DOM-M001", "the policy has been deleted", "see `domctl policy list`", NULL);
	for (uint32_t i = 0; i < count; i++)
		calls[i] = encryption_survey_call(survey, i, "encryption.status", bytes_of(NULL, 0));
	for (uint32_t i = 0; i < count; i++) {
		take_answer(survey, i, calls[i]);
		dom_call_free(calls[i]);
	}
	return EXIT_OK;
}

int encryption_survey_open(struct encryption_survey *survey, const struct invocation *invocation)
{
	const char *policy_name = flag_text(invocation, "policy"), *node_name = flag_text(invocation, "node");

	*survey = (struct encryption_survey){ .all_nodes = node_name == NULL, .items = json_array() };
	const int code = session_open_with_map(&survey->session, invocation, AS_ADMIN);

	if (code != EXIT_OK)
		return code;
	if (policy_name != NULL) {
		const struct policy *policy = session_policy(&survey->session, policy_name);

		if (policy == NULL)
			return EXIT_NOT_FOUND;
		survey->policy = policy->id;
	}
	if (node_name != NULL) {
		const struct map_node *node = session_node(&survey->session, node_name);

		if (node == NULL)
			return EXIT_NOT_FOUND;
		survey->nodes[survey->count++] = node->id;
	}
	return ask(survey);
}

void encryption_survey_close(struct encryption_survey *survey)
{
	json_decref(survey->items);
	session_close(&survey->session);
}

int encryption_survey_repeat(struct encryption_survey *survey)
{
	const int code = session_refresh(&survey->session);

	return code == EXIT_OK ? ask(survey) : code;
}

/* A node that does not encrypt needs another configuration or release first. */
static bool may_improve(const struct encryption_survey *survey)
{
	bool pending = false;

	for (uint32_t i = 0; i < survey->count; i++) {
		if (survey->verdicts[i] == ENCRYPTION_OFF || survey->verdicts[i] == ENCRYPTION_UNSUPPORTED)
			return false;
		pending |= !is_good(survey->verdicts[i]);
	}
	return pending;
}

/* The nodes whose verdict is not good. */
struct shortfall {
	uint32_t count;
	uint64_t bytes;	     /* In plain text or under older keys. */
	const json_t *first; /* The item of one with the worst verdict. */
	enum encryption_verdict worst;
};

static struct shortfall shortfall_of(const struct encryption_survey *survey)
{
	struct shortfall shortfall = { .worst = ENCRYPTION_DONE };

	for (uint32_t i = 0; i < survey->count; i++) {
		const json_t *item = json_array_get(survey->items, i);

		if (is_good(survey->verdicts[i]))
			continue;
		shortfall.count++;
		shortfall.bytes += field_u64(item, "older_bytes") + field_u64(item, "plain_bytes");
		if (survey->verdicts[i] > shortfall.worst) {
			shortfall.worst = survey->verdicts[i];
			shortfall.first = item;
		}
	}
	return shortfall;
}

static void print_progress(const struct encryption_survey *survey)
{
	const struct shortfall shortfall = shortfall_of(survey);
	json_t *size = json_size_text(shortfall.bytes);

	fprintf(stderr, "waiting for %u of %u nodes, with %s to rewrite; %s: %s\n", shortfall.count, survey->count,
		json_string_value(size), field_text(shortfall.first, "label"), field_text(shortfall.first, "detail"));
	json_decref(size);
}

int encryption_survey_wait(struct encryption_survey *survey, bool *late)
{
	const struct invocation *invocation = survey->session.invocation;
	const bool reports = !invocation->quiet && invocation->output <= OUTPUT_WIDE;
	struct wait wait = wait_begin(invocation, wait_timeout_ms(invocation, WAIT_FOREVER), POLL_MS);
	uint64_t report_ms = 0;
	int code = EXIT_OK;

	*late = false;
	while (code == EXIT_OK && may_improve(survey)) {
		const uint64_t waited_ms = wait_elapsed_ms(&wait);

		*late = wait_expired(&wait);
		if (*late)
			break;
		if (reports && waited_ms >= report_ms) {
			print_progress(survey);
			report_ms = waited_ms + PROGRESS_MS;
		}
		wait_pause(&wait);
		code = encryption_survey_repeat(survey);
	}
	return code;
}

int encryption_survey_conclude(const struct encryption_survey *survey, bool late)
{
	const struct shortfall shortfall = shortfall_of(survey);
	const bool unknown = shortfall.worst == ENCRYPTION_NO_ANSWER;
	char what[96];

	if (shortfall.count == 0)
		return EXIT_OK;
	snprintf(what, sizeof(what), "encryption is not confirmed on %u of %u nodes%s", shortfall.count, survey->count,
		late ? " within --timeout" : "");
	return fail(survey->session.invocation, unknown ? "DOM-S031" : "DOM-S030", what,
		"`domctl help DOM-S030` says what to do for each verdict", "%s: %s",
		field_text(shortfall.first, "label"), field_text(shortfall.first, "detail"));
}
