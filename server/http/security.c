/* /v1/security: access control, signed rules, owners, proposals, CRLs and keys, in the shapes that domctl prints. The
 * embedded client asks every node what domctl asks it. Concurrent requests share one round of questions, and its result
 * is reused for a second. */
#include <stdlib.h>

#include "base/clock.h"
#include "base/text.h"
#include "base/time_units.h"
#include "client/admin.h"
#include "client/view/access.h"
#include "client/view/consent.h"
#include "client/view/crls.h"
#include "client/view/json.h"
#include "client/view/refusals.h"
#include "client/view/signed_rules.h"
#include "policy/access/admin_rules.h"
#include "server/http/http_internal.h"

enum { ASK_TIMEOUT_MS = 2000, FRESH_MS = 1000 };
enum question { ASK_REFUSALS, ASK_RULES, ASK_CRLS, QUESTIONS };

struct security {
	struct http *http;
	struct list waiting; /* Of struct waiter. */
	struct asked_node {
		uint64_t id;
		dom_call *calls[QUESTIONS]; /* NULL if there was no memory. */
	} nodes[MAP_NODES_MAX];
	uint32_t node_count;
	uint32_t open;	     /* Calls that have not ended; 0 between rounds. */
	struct buffer *body; /* Of the last round; NULL if there is none. */
	uint64_t made_ns;
};

struct waiter {
	struct list link;
	struct visit *visit;
};

/* --- the document ---------------------------------------------------------------------------------------- */

typedef void answer_fn(void *arg, uint32_t position, struct bytes answer, const char *why);

/* In the order of the map, which may have changed since the nodes were asked. */
static void each_answer(const struct security *security, const struct cluster_map *map, enum question question,
	answer_fn *take, void *arg)
{
	for (uint32_t i = 0; i < map->node_count; i++) {
		const dom_call *call = NULL;

		for (uint32_t at = 0; at < security->node_count; at++)
			if (security->nodes[at].id == map->nodes[i].id)
				call = security->nodes[at].calls[question];
		if (call != NULL && dom_call_status(call) == DOM_OK)
			take(arg, i, bytes_of(dom_call_value(call, 0).data, dom_call_value(call, 0).size), NULL);
		else
			take(arg, i, bytes_of(NULL, 0), call != NULL ? dom_call_message(call) : "it was not asked");
	}
}

static json_t *access_item(const struct security *security, const struct cluster_map *map)
{
	struct refusal_survey survey;

	if (!refusal_survey_begin(&survey, map))
		return NULL;
	each_answer(security, map, ASK_REFUSALS, refusal_survey_take, &survey);
	return refusal_survey_end(&survey, NULL);
}

struct rules_survey {
	const struct cluster_map *map;
	struct node_rules *nodes;
};

static void take_rules(void *arg, uint32_t position, struct bytes answer, const char *why)
{
	const struct rules_survey *survey = arg;
	struct rules_report report;

	(void)node_rules_take(&survey->nodes[position], survey->map, answer, why, &report);
}

static json_t *rules_item(const struct security *security, const struct cluster_map *map)
{
	struct rules_survey survey = { map, calloc(map->node_count + 1, sizeof(struct node_rules)) };

	if (survey.nodes == NULL)
		return NULL;
	each_answer(security, map, ASK_RULES, take_rules, &survey);
	json_t *item = signed_rules_item(map, survey.nodes);
	free(survey.nodes);
	return item;
}

static json_t *approvals_by_policy(const struct cluster_map *map)
{
	json_t *items = json_array();

	for (uint32_t i = 0; i < map->policy_count; i++)
		if (map->policies[i].owners.count > 0)
			json_array_append_new(items, json_pack("{ssso}", "policy", map->policies[i].name, "latest",
							     approval_items(map, &map->policies[i])));
	return items;
}

static json_t *hex_of(struct bytes bytes)
{
	char hex[2 * SHA256_SIZE + 1];

	hex_encode(hex, sizeof(hex), bytes);
	return json_string(hex);
}

/* Only the CAs that the map pins. During a rotation, a name has two. */
static json_t *authority_items(const struct http *http, const struct cluster_map *map)
{
	struct x509_st *cas[HTTP_CAS_MAX];
	const size_t count = http->sources.cas(http->sources.arg, cas);
	json_t *items = json_array();

	for (size_t i = 0; i < count; i++) {
		uint8_t key[SHA256_SIZE];
		const char *name = certificate_spki_sha256(cas[i], key) == STATUS_OK ? crl_ca_name(map, key) : NULL;

		if (name != NULL)
			json_array_append_new(items,
				json_pack("{sssoso}", "ca", name, "spki_sha256", hex_of(bytes_of(key, sizeof(key))),
					"expires_at", json_time_us((uint64_t)certificate_ends_s(cas[i]) * 1000000)));
	}
	return items;
}

static json_t *backup_key_items(const struct cluster_map *map)
{
	json_t *items = json_array();

	for (uint32_t i = 0; i < map->backup.target_count; i++) {
		const struct backup_target *target = &map->backup.targets[i];

		json_array_append_new(items,
			json_pack("{ssssso}", "target", target->name, "place", target->place.text, "key_fingerprint",
				hex_of(bytes_of(target->fingerprint, sizeof(target->fingerprint)))));
	}
	return items;
}

/* NULL if a part is missing for lack of memory. */
static struct buffer *make_body(const struct security *security)
{
	const struct http *http = security->http;
	const struct cluster_map *map = http->sources.map(http->sources.arg);
	struct crl_survey crls = { .map = map, .items = json_array(), .silent = json_array() };

	each_answer(security, map, ASK_CRLS, crl_survey_take, &crls);
	json_t *items = json_pack("[{so so so sb so so so so so so}]", "access", access_item(security, map),
		"principals", access_view_principals(&map->access, NULL), "rules", rules_item(security, map),
		"signer_revoked", http->sources.signer_revoked(http->sources.arg), "approvals",
		approvals_by_policy(map), "proposals", http->sources.proposals(http->sources.arg), "crls", crls.items,
		"crls_unreachable", crls.silent, "authorities", authority_items(http, map), "backup_keys",
		backup_key_items(map));
	return items != NULL ? http_json(json_envelope("Security", map->name, items)) : NULL;
}

/* --- rounds ---------------------------------------------------------------------------------------------- */

static void answer(struct http *http, struct visit *visit, struct buffer *body)
{
	if (body == NULL) {
		http_refuse(http, visit, 503, "DOM-Q004", "the node is busy", "it is out of memory", "try again");
		return;
	}
	visit_field(visit, "Cache-Control", "no-store");
	http_answer(http, visit, 200, "application/json", buffer_ref(body));
}

static void waiter_free(void *arg)
{
	struct waiter *waiter = arg;

	list_remove(&waiter->link);
	free(waiter);
}

static void drop_calls(struct security *security)
{
	for (uint32_t i = 0; i < security->node_count; i++)
		for (unsigned question = 0; question < QUESTIONS; question++)
			dom_call_free(security->nodes[i].calls[question]);
	security->node_count = 0;
}

static void on_answered(dom_call *call, void *arg)
{
	struct security *security = arg;

	(void)call;
	if (--security->open > 0)
		return;
	buffer_unref(security->body);
	security->body = make_body(security);
	security->made_ns = clock_boot_ns();
	drop_calls(security);
	LIST_EACH_SAFE(link, &security->waiting)
	{
		struct waiter *waiter = LIST_ENTRY(link, struct waiter, link);

		answer(security->http, waiter->visit, security->body);
		waiter_free(waiter);
	}
}

static void begin_round(struct security *security)
{
	static const char *const verbs[QUESTIONS] = {
		[ASK_REFUSALS] = ACCESS_VERB_REFUSALS, [ASK_RULES] = RULES_STATUS_VERB, [ASK_CRLS] = CRL_VERB_LIST
	};
	const struct http *http = security->http;
	const struct cluster_map *map = http->sources.map(http->sources.arg);

	security->node_count = map->node_count;
	for (uint32_t i = 0; i < map->node_count; i++)
		security->nodes[i] = (struct asked_node){ .id = map->nodes[i].id };
	security->open = 1; /* A call may end at once, and must not end the round. */
	for (struct asked_node *node = security->nodes; node < security->nodes + security->node_count; node++) {
		for (unsigned question = 0; question < QUESTIONS; question++) {
			node->calls[question] = client_admin(
				http->client, node->id, verbs[question], bytes_of(NULL, 0), ASK_TIMEOUT_MS);
			if (node->calls[question] == NULL)
				continue;
			security->open++;
			dom_call_on_done(node->calls[question], on_answered, security);
		}
	}
	on_answered(NULL, security);
}

void security_serve(struct http *http, struct visit *visit, const struct http_request *request)
{
	(void)request;
	if (http->security == NULL && (http->security = calloc(1, sizeof(*http->security))) != NULL) {
		http->security->http = http;
		list_init(&http->security->waiting);
	}
	struct security *security = http->security;
	if (security != NULL && security->body != NULL && clock_boot_ns() - security->made_ns < FRESH_MS * MS_NS) {
		answer(http, visit, security->body);
		return;
	}
	struct waiter *waiter = security != NULL ? calloc(1, sizeof(*waiter)) : NULL;
	if (waiter == NULL) {
		answer(http, visit, NULL);
		return;
	}
	waiter->visit = visit;
	list_push_back(&security->waiting, &waiter->link);
	visit_on_left(visit, waiter_free, waiter);
	if (security->open == 0)
		begin_round(security);
}

void security_free(struct security *security)
{
	if (security == NULL)
		return;
	drop_calls(security);
	buffer_unref(security->body);
	free(security);
}
