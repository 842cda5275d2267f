/* The subjects' rows of REQUEST_CHECKS: routing, awaited homes, and the residency checks besides read_from and
 * write_from. See docs/internals/subjects.md. Reactors get past the routing only with a GET of a subject's own key. */
#include "policy/map/awaited.h"
#include "server/node/residency.h"
#include "server/node/subject/alias_request.h"
#include "server/node/subject/hold_rows.h"
#include "server/node/subject/request.h"
#include "wire/txn.h"

bool subject_route_request(const struct node *node, struct client_request *request)
{
	struct subject_route *route = request_route(request);

	if (request->routed || request->shard == NULL)
		return true;
	request->routed = subject_route_of(node_map_in_force(node), request->shard, &request->message->ask, route);
	request->invalid = route->invalid;
	request->may_hint = route->kind == ROUTE_ALIAS || route->kind == ROUTE_ENTRIES;
	return request->loop != NULL || route->kind == ROUTE_SUBJECT;
}

/* Whether this reads the marker in an owned home from a place that may write there. A refused write would return the
 * marker as well, so this needs no read access. */
static bool marker_read_by_writer(struct node *node, const struct policy *home, const struct peer_identity *who,
	const struct message_request *ask, const struct subject_route *route)
{
	return home->owners.count > 0 && ask->operation == OPERATION_GET && route->kind == ROUTE_PLAIN &&
	       route->subject.binding != NULL &&
	       subject_row_of(route->subject.binding, ask->key) == SUBJECT_ROW_MARKER &&
	       residency_reader(node, home, &who->place, who->role == PEER_NODE, true, NULL, 0);
}

bool subject_exempt_probes(const struct node *node, struct client_request *request)
{
	const struct subject_route *route = request_route(request);
	const struct message_request *ask = &request->message->ask;

	(void)node;
	if (request->plain || request->place_exempt || request->loop == NULL)
		return true;
	request->place_exempt =
		(route->kind == ROUTE_ALIAS && alias_checked_by_claimant(request->loop, request->who, ask)) ||
		marker_read_by_writer(request->loop, request->policy, request->who, ask, route);
	return true;
}

/* For a move or an erasure whose sender may write to `home`.
 *
 * SO1: a gateway outside the home's `store_in` cannot ask for a move, even with `transit: any`. If the home has owners,
 * it cannot ask for an erasure either. */
static bool job_is_allowed(struct node *node, const struct policy *home, const struct peer_identity *who,
	const struct message_request *ask, char *why, size_t why_size)
{
	const bool moves = ask->version != 0, gateway = who->role == PEER_NODE;
	struct text text;

	/* A move could take the keys to a home that lets this client read them. */
	if (moves && !residency_reader(node, home, &who->place, gateway, false, why, why_size))
		return false;
	/* SO1. An erased subject can be created again in another home, so an owned home guards erasures too. */
	const bool leaves = moves ? ask->version != home->id : home->owners.count > 0;

	if (!gateway || !leaves || residency_allows(node_map_in_force(node), home, &who->place, RESIDENCY_STORE))
		return true;
	node_count_refusal(node, RESIDENCY_TRANSIT);
	text_init(&text, why, why_size);
	text_add(&text, "policy ");
	text_add(&text, home->name);
	text_add(&text, " does not allow a gateway at ");
	text_add(&text, who->place.text);
	text_add(&text, moves ? " to move" : " to erase");
	text_add(&text, " its subjects; connect to a node in a place listed in store_in");
	return false;
}

/* Not inlined, so that other requests do not pay for its stack frame. */
static __attribute__((noinline)) bool check_job(const struct client_request *request)
{
	const struct message_request *ask = &request->message->ask;
	char why[256];

	if (!job_is_allowed(request->loop, request->policy, request->who, ask, why, sizeof(why)))
		return request_refuse(request, STATUS_RESIDENCY_REFUSED, why);
	return !home_retains_less(node_map_in_force(request->loop), ask->version, request->policy->id) ||
	       request_refuse(request, STATUS_HELD,
		       "the new home retains keys for less time than the present one; choose another, or raise its "
		       "`retain`");
}

bool subject_check_job(const struct node *node, struct client_request *request)
{
	(void)node;
	return request->message->ask.operation != OPERATION_SUBJECT_JOB || request->place_exempt || check_job(request);
}

/* For a request to a directory: whether it writes a row that it expects to be absent. */
static bool creates_row(const struct message_request *ask)
{
	struct unpacker parts;
	struct txn_part first;

	if (ask->operation != OPERATION_TXN)
		return ask->operation == OPERATION_CAS && ask->version == 0;
	unpack_init(&parts, ask->value);
	return !txn_step_resolves(txn_step_kind(ask->txn_step)) && txn_write_count(ask->value) > 0 &&
	       txn_part_next(&parts, &first) && first.kind == TXN_EXPECT && first.version == 0;
}

static __attribute__((noinline)) bool check_awaited(const struct node *node, const struct client_request *request)
{
	const struct subject_route *route = request_route(request);
	const struct cluster_map *map = node_map_in_force(node);
	const bool is_alias = route->kind == ROUTE_ALIAS;
	const char *home = is_alias ? awaited_home_of_aliases(map) : home_hiding_subjects(map, route->subject.binding);
	char why[256];

	if (home == NULL || request->message->ask.restore_version != 0 || !creates_row(&request->message->ask))
		return true;
	return request_refuse(request, STATUS_QUORUM_UNAVAILABLE,
		awaited_home_explain(home, is_alias ? "alias" : "subject", why, sizeof(why)));
}

/* A client of an earlier release does not know of awaited homes, and would take their subjects and aliases. */
bool subject_check_awaited(const struct node *node, struct client_request *request)
{
	const enum route_kind kind = request_route(request)->kind;

	return (kind != ROUTE_ENTRIES && kind != ROUTE_ALIAS) || check_awaited(node, request);
}

bool subject_choose_path(const struct node *node, struct client_request *request)
{
	const enum route_kind kind = request_route(request)->kind;

	(void)node;
	if (kind == ROUTE_ALIAS)
		request->serve = alias_serve_index;
	else if (kind == ROUTE_SUBJECT && request->at_once)
		request->at_once = subject_open_at_once(request);
	else if (kind == ROUTE_SUBJECT && request->message->ask.erases &&
		 request->message->ask.operation == OPERATION_SCAN)
		return request->loop != NULL && hold_check_scan(request);
	return true;
}
