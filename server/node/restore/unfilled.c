/* Refuses the requests for an unfilled policy (UF1 of policy/restore/unfilled.h). The checks are rows of the lists in
 * server/node/gateway/stages.h, and also run on reactors. */
#include "base/text.h"
#include "policy/map/awaited.h"
#include "policy/map/inventory.h"
#include "policy/restore/unfilled.h"
#include "server/node/gateway/at_once.h"
#include "server/node/subject/request.h"
#include "wire/large.h"

/* Whether the transaction only writes or polls a LARGE_ERASURE row, as in client/erasure/uploads.c. */
static bool only_erases_uploads(struct bytes parts)
{
	struct unpacker unpacker;
	struct txn_part part;
	struct large_key row;

	unpack_init(&unpacker, parts);
	return txn_part_next(&unpacker, &part) && unpack_end(&unpacker) && part.kind != TXN_DELETE &&
	       large_key_decode(part.key, &row) && row.row == LARGE_ROW_UPLOAD && row.upload == LARGE_ERASURE;
}

/* An erasure scans, deletes, removes the chunks of uploads with transactions, and queues a subject's job. It also
 * waits for the acknowledgements of feeds. */
static bool belongs_to_erasure(const struct message_request *ask)
{
	switch (ask->operation) {
	case OPERATION_SCAN:
	case OPERATION_DELETE:
		return ask->erases;
	case OPERATION_TXN:
		return ask->erases && ask->txn_step.size == 0 && only_erases_uploads(ask->value);
	case OPERATION_SUBJECT_JOB:
		return ask->version == 0;
	default:
		return ask->operation == OPERATION_FEED_ACK || ask->operation == OPERATION_FEED_STATUS;
	}
}

/* Directory entries, aliases, markers and jobs. Their absence proves nothing while a home is awaited (awaited.h). */
static bool locates_subjects(const struct client_request *request)
{
	const struct subject_route *route = request_route(request);

	return !request->plain && route->kind != ROUTE_SUBJECT;
}

/* LH7: the request erases a subject's data in a home whose holds may be only in its backups, or any data of a policy
 * whose retained keys may be. */
static bool may_override_hold(const struct cluster_map *map, const struct client_request *request)
{
	const struct message_request *ask = &request->message->ask;
	const bool of_subject = !request->plain && request_route(request)->kind == ROUTE_SUBJECT;

	return !locates_subjects(request) && belongs_to_erasure(ask) && ask->operation != OPERATION_FEED_ACK &&
	       ask->operation != OPERATION_FEED_STATUS &&
	       ((of_subject && policy_may_hide_holds(map, request->policy)) ||
		       policy_may_hide_retained_keys(map, request->policy));
}

/* A transaction that was prepared before the policy became unfilled must still release its locks. */
static bool is_exempt(const struct message_request *ask)
{
	return ask->restore_version != 0 || belongs_to_erasure(ask) ||
	       (ask->operation == OPERATION_TXN && txn_step_resolves(txn_step_kind(ask->txn_step)));
}

/* The request's policy, or the destination of a subject's move, if that is unfilled. An emptied one counts for LH7. */
static const struct policy *unfilled_policy_of(const struct cluster_map *map, const struct client_request *request)
{
	const struct message_request *ask = &request->message->ask;

	if (policy_is_unfilled(map, request->policy->name) ||
		(policy_is_emptied(map, request->policy->name) && may_override_hold(map, request)))
		return request->policy;
	const struct policy *destination =
		ask->operation == OPERATION_SUBJECT_JOB ? map_policy_find(map, ask->version) : NULL;

	return destination != NULL && policy_is_unfilled(map, destination->name) ? destination : NULL;
}

/* Every release knows this status, and takes it to mean that nothing was changed. With `more`, a client stops once each
 * replica has refused.
 *
 * The deletes of a level 4 client's erasure lack `erases`. That client takes AWAITED_HOME_TEXT to mean that there is
 * nothing to delete, and reports success. The policy may have the key even if this replica lacks it, so no delete gets
 * that text. */
static void refuse(const struct client_request *request, const struct policy *policy)
{
	const struct message_request *ask = &request->message->ask;
	const struct cluster_map *map = node_map_in_force(request->loop);
	const bool deletes = ask->operation == OPERATION_DELETE ||
			     (ask->operation == OPERATION_TXN && only_erases_uploads(ask->value));
	char detail[UNFILLED_TEXT_MAX];
	struct message reply;
	struct text text;

	text_init(&text, detail, sizeof(detail));
	text_add(&text, "policy ");
	text_add(&text, policy->name);
	text_add(&text, deletes ? " is not restored yet; " : AWAITED_HOME_TEXT "key in its backups; ");
	text_add(&text, unfilled_fix(map));
	if (may_override_hold(map, request))
		unfilled_explain_holds(map, policy, detail, sizeof(detail));
	gateway_reply_begin(request->loop, &reply, request->message->request, STATUS_QUORUM_UNAVAILABLE);
	reply.reply.more = true;
	reply.reply.detail = bytes_text(detail);
	node_reply(request->loop, request->connection, &reply);
}

static __attribute__((noinline)) bool check_while_restoring(const struct node *node, struct client_request *request)
{
	if (is_exempt(&request->message->ask) && !may_override_hold(node_map_in_force(node), request))
		return true;
	if (locates_subjects(request)) {
		request->at_once = false; /* Only a read with a slot gets unfilled_explain_miss(). */
		return true;
	}
	const struct policy *unfilled = unfilled_policy_of(node_map_in_force(node), request);

	if (unfilled == NULL)
		return true;
	if (request_is_ahead(node, request)) /* The policy may be filled in the client's map. */
		return request_busy(
			request, BUSY_BEHIND, "this node has not received the client's cluster map yet; retry shortly");
	if (request->loop != NULL)
		refuse(request, unfilled);
	return false;
}

bool restore_check_filled(const struct node *node, struct client_request *request)
{
	const struct cluster_map *map = node_map_in_force(node);

	if (map->inventory->policy_count > 0 && may_override_hold(map, request))
		return check_while_restoring(node, request);
	return !map_has_unfilled_policy(map) || check_while_restoring(node, request);
}

bool restore_check_key_read(const struct node *node, struct key_read *read)
{
	const struct cluster_map *map = node_map_in_force(node);

	if (!map_has_unfilled_policy(map))
		return true;
	const struct policy *policy = map_policy_find(map, read->hosted->policy);

	return policy != NULL && !policy_is_unfilled(map, policy->name);
}
