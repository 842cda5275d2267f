/* Admits a client's request by REQUEST_CHECKS, and hands it to its operation's handler. Keys are resolved again with
 * this node's map, so nothing is stored under a rule that the client did not know. The checks also run on reactors. */
#include "server/node/gateway/gateway.h"

#include <assert.h>

#include "base/buffer.h"
#include "base/hash.h"
#include "base/large_key.h"
#include "base/text.h"
#include "server/node/gateway/request.h"
#include "server/node/node_internal.h"
#include "server/node/residency.h"
#include "server/replica/recovery/rebuild.h"
#include "wire/txn.h"

bool request_refuse(const struct client_request *request, enum status status, const char *why)
{
	if (request->loop != NULL)
		gateway_reply(request->loop, request->connection, request->message->request, status, why);
	return false;
}

bool request_busy(const struct client_request *request, enum busy reason, const char *why)
{
	if (request->loop != NULL)
		gateway_busy(request->loop, request->connection, request->message->request, reason, why);
	return false;
}

bool request_not_leader(const struct client_request *request, const struct hosted *hosted)
{
	if (request->loop != NULL)
		gateway_not_leader(request->loop, request->connection, request->message->request,
			driver_leader_node(hosted->driver));
	return false;
}

/* `more` tells the client that waiting for an election is of no use here. */
static bool refuse_locked(const struct client_request *request, const struct policy *policy)
{
	char detail[256];
	struct message reply;
	struct text text;

	if (request->loop == NULL)
		return false;
	text_init(&text, detail, sizeof(detail));
	text_add(&text, "the encryption key of policy ");
	text_add(&text, policy->name);
	text_add(&text, " is unavailable, so its data is locked; see `domctl encryption status`");
	gateway_reply_begin(request->loop, &reply, request->message->request, STATUS_QUORUM_UNAVAILABLE);
	reply.reply.more = true;
	reply.reply.detail = bytes_text(detail);
	node_reply(request->loop, request->connection, &reply);
	return false;
}

/* A ping that names a policy also asks whether it is locked here, which the node's status shows to anybody. */
static void serve_ping(struct node *node, const struct client_request *request)
{
	const uint64_t id = request->message->ask.policy;
	const struct policy *policy = id != 0 ? map_policy_find(node_map_in_force(node), id) : NULL;

	if (policy != NULL && node_policy_locked(node, id))
		refuse_locked(request, policy);
	else
		gateway_reply(node, request->connection, request->message->request, STATUS_OK, NULL);
}

const struct request_handler HANDLER_OF(OPERATION_PING) = { .serve = serve_ping };

bool gateway_check_operation(const struct node *node, struct client_request *request)
{
#define HANDLER_ADDRESS(name, ...) [name] = &HANDLER_OF(name),
	static const struct request_handler *const handlers[] = { OPERATION_LIST(HANDLER_ADDRESS) };
	const struct message_request *ask = &request->message->ask;

	(void)node;
	if (request->loop != NULL)
		request->loop->requests += request->queued_ns == 0;
	if (!operation_is_known(ask->operation))
		return request_refuse(
			request, STATUS_INVALID, "unknown operation; check whether the client is newer than the node");
	request->handler = handlers[ask->operation];
	request->serve = request->handler->serve;
	if (operation_scope(ask->operation) == REQUEST_ON_NODE) {
		assert(request->loop != NULL && request_info(ask->operation)->rights == RIGHTS_NONE);
		request->serve(request->loop, request);
		return false;
	}
	request->as_reader = !operation_is_write(ask->operation);
	/* Reads of a large value's rows need a slot, where they learn whether to yield. */
	request->at_once = ask->operation == OPERATION_GET && ask->level == READ_STRONG && !key_is_internal(ask->key);
	return true;
}

static bool key_fits(const struct cluster_map *map, const struct map_shard *shard, uint64_t policy, struct bytes key)
{
	const struct map_binding *binding = map_binding_of(map, key);

	return binding != NULL && binding->policy == policy && map_shard_has(shard, hash_key(key)) &&
	       !map_key_would_be_stranded(map, key, policy);
}

/* The key, or each of a transaction's, is bound to that policy and lies in that shard. */
static bool keys_fit(const struct cluster_map *map, const struct map_shard *shard, const struct message_request *ask)
{
	struct unpacker parts;
	struct txn_part part;

	if (ask->subject.id != 0 || ask->operation == OPERATION_SUBJECT_JOB)
		return false;
	if (operation_has_prefix(ask->operation))
		return true;
	if (!operation_has_parts(ask->operation))
		return key_fits(map, shard, ask->policy, ask->key);
	unpack_init(&parts, ask->value);
	while (txn_part_next(&parts, &part))
		if (!key_fits(map, shard, ask->policy, part.key))
			return false;
	return true;
}

bool gateway_route_keys(const struct node *node, struct client_request *request)
{
	const struct message_request *ask = &request->message->ask;
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_shard *shard = map_shard_find(map, ask->shard);

	request->policy = map_policy_find(map, ask->policy);
	if (shard != NULL && request->policy != NULL && shard->policy == ask->policy) {
		request->shard = shard;
		request->routed = request->plain = keys_fit(map, shard, ask);
	}
	return true;
}

static bool refuse_misrouted(const struct node *node, const struct client_request *request)
{
	if (request_is_ahead(node, request))
		return request_busy(
			request, BUSY_BEHIND, "this node has not received the client's cluster map yet; retry shortly");
	if (request->invalid != NULL && node_map_in_force(node)->epoch == request->message->ask.map_epoch)
		return request_refuse(request, STATUS_INVALID, request->invalid);
	return request_refuse(request, STATUS_STALE_MAP, "the cluster map is out of date");
}

/* Client and node must also have the same version of the policy, so that neither applies weaker rules than the other.
 */
bool gateway_check_route(const struct node *node, struct client_request *request)
{
	const uint64_t policy_epoch = request->message->ask.policy_epoch;

	if (!request->routed)
		return refuse_misrouted(node, request);
	if (policy_epoch == 0 || policy_epoch == request->policy->epoch)
		return true;
	if (policy_epoch > request->policy->epoch)
		return request_busy(
			request, BUSY_BEHIND, "this node has not received the policy change yet; retry shortly");
	return request_refuse(
		request, STATUS_STALE_MAP, "the policy has changed since the client fetched the cluster map");
}

bool gateway_check_place(const struct node *node, struct client_request *request)
{
	const struct peer_identity *who = request->who;
	char why[256];

	if (request->place_exempt)
		return true;
	if (request->loop == NULL) /* residency_reader() caches its result. */
		return residency_allows(node_map_in_force(node), request->policy, &who->place, RESIDENCY_READ);
	const bool relays = who->role == PEER_NODE;
	bool allowed = residency_reader(
		request->loop, request->policy, &who->place, relays, !request->as_reader, why, sizeof(why));
	if (allowed && request_reads_and_writes(request->message->ask.operation, request->message->ask.value))
		allowed =
			residency_reader(request->loop, request->policy, &who->place, relays, false, why, sizeof(why));
	return allowed || request_refuse(request, STATUS_RESIDENCY_REFUSED, why);
}

bool gateway_check_replica(const struct node *node, struct client_request *request)
{
	const struct message_request *ask = &request->message->ask;
	struct hosted *hosted = node_hosted(node, ask->shard);

	if (node_policy_locked(node, ask->policy))
		return refuse_locked(request, request->policy);
	if (hosted == NULL || hosted->doomed || driver_is_witness(hosted->driver)) {
		/* With an older map, the shard has moved. With the same map, the replica does not exist yet or the
		 * client has followed an outdated leader hint, which this status makes it drop. */
		const bool stale = node_map_in_force(node)->epoch > ask->map_epoch;

		return request_refuse(request, stale ? STATUS_STALE_MAP : STATUS_QUORUM_UNAVAILABLE,
			"this node has no replica of the shard");
	}
	if (driver_diverged(hosted->driver))
		return request_refuse(request, STATUS_QUORUM_UNAVAILABLE,
			"this node's replica of the shard has diverged; run domctl doctor");
	if (driver_stopped_by_damage(hosted->driver))
		return request_refuse(
			request, STATUS_QUORUM_UNAVAILABLE, "every copy of the shard is damaged; run domctl doctor");
	if (driver_is_suspended(hosted->driver))
		return request_refuse(request, STATUS_QUORUM_UNAVAILABLE,
			"the directory's shard has started empty and is not rebuilt yet; run domctl cluster check "
			"--repair");
	request->hosted = hosted;
	return request->loop != NULL || driver_tracks_keys(hosted->driver); /* The first lookup starts the tracking. */
}

bool request_admit(const struct node *node, struct client_request *request)
{
#define PASSES(check) check(node, request) &&
	return REQUEST_CHECKS(PASSES) true;
}

static inline void serve(struct node *node, struct client_request *request)
{
	if (request_admit(node, request)) {
		request->hosted->gateway->reads += !operation_is_write(request->message->ask.operation);
		request->serve(node, request);
	}
#define CALL_END_HOOK(hook) hook(node);
	REQUEST_END_HOOKS(CALL_END_HOOK)
}

void gateway_request(
	struct node *node, uint64_t connection, const struct peer_identity *who, const struct message *message)
{
	struct client_request request = { .loop = node, .connection = connection, .who = who, .message = message };

	serve(node, &request);
}

void gateway_queued_request(struct node *node, uint64_t connection, const struct peer_identity *who,
	const struct message *message, uint64_t arrived_ns)
{
	struct client_request request = { .loop = node,
		.connection = connection,
		.who = who,
		.message = message,
		.queued_ns = arrived_ns,
		.rate_exempt = true };

	assert(arrived_ns != 0);
	serve(node, &request);
}

struct pending *request_take_slot(
	struct node *node, const struct client_request *request, const struct pending_type *type, uint64_t *token)
{
	const struct message_request *ask = &request->message->ask;
	struct pending *pending = pending_take(node, type, token);

	if (pending == NULL) {
		request_busy(request, BUSY_REQUESTS, "too many requests are pending on this node; retry shortly");
		return NULL;
	}
	pending->connection = request->connection;
	pending->request = request->message->request;
	pending->group = request->hosted->group;
	pending->policy = request->hosted->policy;
	pending->operation = request_info(ask->operation)->metric != NULL ? ask->operation : 0;
	pending->restore_version = ask->restore_version;
	pending->trace = ask->trace;
	pending->arrived_ns = request->queued_ns != 0 ? request->queued_ns : node->time.now_ns;
	place_copy(&pending->place, &request->who->place);
	actor_copy(&pending->actor, request->actor);
#define CALL_SLOT_HOOK(hook) hook(node, request, pending);
	SLOT_HOOKS(CALL_SLOT_HOOK)
	return pending;
}

static bool on_requested(
	struct node *node, uint64_t connection, const struct peer_identity *who, const struct message *message)
{
	if (message->kind != MESSAGE_REQUEST)
		return false;
	gateway_request(node, connection, who, message);
	return true;
}

static void on_proposed(void *arg, struct driver *driver, uint64_t token, const struct driver_outcome *outcome)
{
	struct node *node = arg;
	struct hosted *hosted = node_hosted(node, driver_group_id(driver));

#define CALL_OUTCOME_HOOK(hook) hook(node, token, outcome->status);
	OUTCOME_HOOKS(CALL_OUTCOME_HOOK)
	if (hosted != NULL)
		pending_proposed(node, hosted, token, outcome);
}

static void on_readable(void *arg, struct driver *driver, uint64_t token, enum status status, uint64_t leader)
{
	struct node *node = arg;
	struct hosted *hosted = node_hosted(node, driver_group_id(driver));

	if (hosted != NULL)
		pending_readable(node, hosted, token, status, leader);
}

/* 0 unless the read depends on one key and nothing else. */
static uint64_t on_read_key_hash(void *arg, struct driver *driver, uint64_t token)
{
	const struct pending *pending = pending_find(arg, token);

	if (pending == NULL || pending->operation != OPERATION_GET || pending->kind != PENDING_READ ||
		pending->read.parts != NULL || pending->read.guard_hash != 0 ||
		pending->read.session_index > driver_applied(driver))
		return 0;
	return hash64(buffer_bytes(pending->key));
}

static void attach(struct driver_owner *owner)
{
	owner->proposed = on_proposed;
	owner->readable = on_readable;
	owner->read_key_hash = on_read_key_hash;
}

const struct service gateway_service = {
	.replica_size = sizeof(struct gateway_replica),
	.requested = on_requested,
	.attach = attach,
};
