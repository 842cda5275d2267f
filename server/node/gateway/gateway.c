/* Checks a client's request and hands it to its operation's handler. Every request on keys passes the same checks, in
 * this order: its sizes, the feature level, the handler's own check, routing, residency and access control. Keys are
 * resolved again with this node's map, so nothing is stored under a rule that the client did not know. Any replica with
 * data takes a write: the leader proposes it, and another forwards it as its origin. Runs on the event loop. */
#include "server/node/scan/export.h"
#include "server/node/node_internal.h"
#include "server/node/recovery/check_verbs.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/text.h"
#include "policy/map/outage.h"
#include "server/node/access/gate.h"
#include "server/node/access_log/access_log.h"
#include "server/node/restore/fence.h"
#include "server/node/residency.h"
#include "server/node/map_gate.h"
#include "server/node/subject/subject_jobs.h"
#include "server/node/encryption/locking.h"
#include "server/node/subject/alias_request.h"
#include "server/node/subject/alias_route.h"
#include "server/node/txn/fairness.h"
#include "server/node/feed/feed.h"
#include "server/node/gateway/gateway.h"
#include "server/node/gateway/request.h"
#include "server/node/restore/access.h"
#include "server/node/subject/request.h"
#include "server/node/subject/places.h"
#include "server/node/health/disk_space.h"
#include "server/node/large/collector.h"
#include "server/node/large/sharing.h"
#include "server/node/autopilot/autopilot.h"
#include "server/node/placement/leading.h"
#include "server/node/placement/moves.h"
#include "server/node/placement/rebind.h"
#include "server/node/reply.h"
#include "server/node/txn/txn.h"
#include "server/replica/disk_pressure.h"
#include "server/replica/duplicates.h"
#include "server/replica/large/upload_tracker.h"
#include "wire/large.h"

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

	if (ask->subject.id != 0 || operation_scope(ask->operation) == REQUEST_ON_SUBJECT)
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

bool gateway_keys_fit(const struct cluster_map *map, const struct map_shard *shard, const struct message_request *ask)
{
	return keys_fit(map, shard, ask);
}

/* The keys, judged by our own map. NULL: answered. */
static const struct policy *judge_keys(struct node *node, uint64_t connection, const struct peer_identity *who,
	const struct message *message, bool as_reader, struct subject_route *route)
{
	const struct message_request *ask = &message->ask;
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_shard *shard = map_shard_find(map, ask->shard);
	const struct policy *policy = map_policy_find(map, ask->policy);
	bool behind = map->epoch < ask->map_epoch;
	bool fits = shard != NULL && policy != NULL && shard->policy == ask->policy &&
		    (keys_fit(map, shard, ask) || subject_route_of(map, shard, ask, route));
	char why[256];

	if (!fits) {
		if (behind)
			gateway_busy(node, connection, message->request, BUSY_BEHIND,
				"this node has not received the client's cluster map yet; retry shortly");
		else if (route->invalid != NULL && map->epoch == ask->map_epoch)
			gateway_reply(node, connection, message->request, STATUS_INVALID, route->invalid);
		else
			gateway_reply(
				node, connection, message->request, STATUS_STALE_MAP, "the cluster map is out of date");
		return NULL;
	}
	/* What the client wants kept by newer rules is not kept by older ones; what it judged by older ones is judged
	 * again by the newer. */
	if (ask->policy_epoch != 0 && policy->epoch != ask->policy_epoch) {
		if (policy->epoch < ask->policy_epoch)
			gateway_busy(node, connection, message->request, BUSY_BEHIND,
				"this node has not received the policy change yet; retry shortly");
		else
			gateway_reply(node, connection, message->request, STATUS_STALE_MAP,
				"the policy has changed since the client fetched the cluster map");
		return NULL;
	}
	if (ask->restore_version != 0 && (who->role != PEER_NODE || !map_feature(map, FEATURE_BACKUP))) {
		gateway_reply(node, connection, message->request, STATUS_INVALID,
			"only a node can restore keys, at feature level 2; run `domctl backup restore`");
		return NULL;
	}
	if (ask->restore_version != 0 && restore_access_allows(node, policy, who, ask, route))
		return policy;
	if (ask->restore_version != 0 && behind) {
		gateway_busy(node, connection, message->request, BUSY_BEHIND,
			"this node has not received the record of the restore yet; retry shortly");
		return NULL;
	}
	if (ask->operation == OPERATION_FEED_STATUS) /* Its answer has no user data. */
		return policy;
	if (route->kind == ROUTE_ALIAS && alias_checked_by_claimant(node, who, ask))
		return policy;
	if (subject_marker_read_by_writer(node, policy, who, ask, route))
		return policy;
	if (!residency_reader(node, policy, &who->place, who->role == PEER_NODE, !as_reader, why, sizeof(why)) ||
		(ask->operation == OPERATION_SUBJECT_JOB &&
			!subject_job_is_allowed(node, policy, who, ask, why, sizeof(why)))) {
		gateway_reply(node, connection, message->request, STATUS_RESIDENCY_REFUSED, why);
		return NULL;
	}
	return policy;
}

static enum status check_expiry(const struct message_request *ask, const char **why)
{
	if (ask->life_us != LIFE_FOR_EVER && ask->life_us > LIFE_US_MAX)
		*why = "the TTL is too large";
	else if (ask->expires_us > LIFE_US_MAX)
		*why = "the expiry time is too far in the future";
	else if (ask->life_us != 0 && ask->expires_us != 0)
		*why = "both a TTL and an expiry time are set; set only one";
	else
		return STATUS_OK;
	return STATUS_INVALID;
}

/* A restore writes rows of large values in any order; judge_keys() admits it only from a node. */
static enum status check_upload_step(const struct node *node, const struct message_request *ask, const char **why)
{
	if (!map_feature(node_map_in_force(node), FEATURE_LARGE_VALUES)) {
		*why = "this node has not reached feature level 2, which large values need; retry shortly";
		return STATUS_BUSY;
	}
	*why = ask->restore_version != 0 ? NULL : large_txn_refusal(ask->value, ask->life_us);
	return *why == NULL ? STATUS_OK : STATUS_INVALID;
}

static enum status check_transaction(const struct node *node, const struct message_request *ask, const char **why)
{
	if (check_expiry(ask, why) != STATUS_OK)
		return STATUS_INVALID;
	enum status status = ask->key.size > 0 ? STATUS_INVALID : txn_check(ask->value);
	if (status == STATUS_INVALID && operation_is_write(ask->operation) && ask->txn_step.size == 0 &&
		ask->key.size == 0 && txn_check_large(ask->value) == STATUS_OK)
		return check_upload_step(node, ask, why);
	*why = status == STATUS_TOO_LARGE
		       ? "the transaction exceeds its limits: 256 expected keys, 256 written keys and 1 MiB in total"
		       : "the transaction is malformed";
	return status;
}

static enum status check_limits(const struct node *node, const struct message_request *ask, const char **why)
{
	if (operation_has_parts(ask->operation))
		return check_transaction(node, ask, why);
	*why = ask->value.size > VALUE_SIZE_MAX ? "the value exceeds 1 MiB" : "the key exceeds 4 KiB";
	const enum large_row row = ask->operation == OPERATION_GET ? large_row_of(ask->key) : LARGE_ROW_NONE;
	const bool reads_row = row == LARGE_ROW_CHUNK || (row == LARGE_ROW_ALIAS && ask->restore_version != 0);
	if ((ask->key.size > KEY_SIZE_MAX && !reads_row) || ask->value.size > VALUE_SIZE_MAX ||
		key_owner(ask->after).size > KEY_SIZE_MAX)
		return STATUS_TOO_LARGE;
	if (operation_has_prefix(ask->operation))
		return STATUS_OK;
	*why = "the key begins with ten bytes that are reserved for feeds";
	if (key_is_feed_row(ask->key))
		return STATUS_INVALID;
	*why = "the key is empty";
	return ask->key.size > 0 ? check_expiry(ask, why) : STATUS_INVALID;
}

static enum status check_feature(const struct node *node, const struct message_request *ask, const char **why)
{
	const struct cluster_map *map = node_map_in_force(node);
	const uint8_t feature = ask->txn_step.size > 0 ? FEATURE_TRANSACTIONS : request_info(ask->operation)->feature;

	if (map_feature(map, (enum feature)feature) && (ask->start_us == 0 || map_feature(map, FEATURE_SESSION_FLOOR)))
		return STATUS_OK;
	*why = feature == FEATURE_TRANSACTIONS && !map_feature(map, FEATURE_TRANSACTIONS)
		       ? "transactions across shards need feature level 2; run `domctl cluster upgrade finalize`"
		       : "the operation needs a higher feature level; run `domctl cluster upgrade finalize`";
	return map->epoch < ask->map_epoch ? STATUS_BUSY : STATUS_INVALID;
}

static enum status check_read_level(const struct message_request *ask, const char **why)
{
	if (operation_is_write(ask->operation) ||
		operation_has_trait(ask->operation, REQUEST_LONG_POLL | REQUEST_OF_FEED))
		return STATUS_OK;
	*why = "unknown read level; use strong, session, bounded or nearest";
	return ask->level >= READ_STRONG && ask->level <= READ_NEAREST ? STATUS_OK : STATUS_INVALID;
}

/* What the entry says of it: the policy's word is asked for here, by the map that judged the key, and never again. */
static void command_live(struct command *command, const struct message_request *ask, const struct policy *policy)
{
	if (!command_has_trait(command->kind, COMMAND_STORES))
		return;
	command->expires_us = ask->expires_us;
	if (ask->expires_us == 0 && ask->life_us == 0)
		command->life_us = policy->ttl_ms * 1000;
	else if (ask->life_us != LIFE_FOR_EVER)
		command->life_us = ask->life_us;
}

/* `more` tells the client that it may poll, and that a transaction should release its other pieces meanwhile. */
static void reply_wait_for_turn(
	struct node *node, uint64_t connection, uint64_t request, enum busy reason, const char *detail)
{
	struct message reply;

	gateway_reply_begin(node, &reply, request, STATUS_BUSY);
	reply.reply.more = true;
	reply.reply.detail = bytes_text(detail);
	node->counts->busy[reason]++;
	node->io.reply(node->io.arg, connection, &reply);
}

/* Names this node if its disk is full, and otherwise another member whose disk is. */
static void reply_disk_full(struct node *node, uint64_t connection, uint64_t request, const struct hosted *hosted)
{
	const struct membership *membership = group_membership(driver_group(hosted->driver));
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_node *full = map_node_find(map, node_self(node));
	char detail[256];
	struct text text;

	for (unsigned i = 0; disk_space_level(node) == DISK_HAS_SPACE && i < membership->count; i++)
		if (probes_disk_full(node, membership->at[i].node))
			full = map_node_find(map, membership->at[i].node);
	text_init(&text, detail, sizeof(detail));
	text_add(&text, status_text(STATUS_NO_SPACE));
	if (full != NULL) {
		text_add(&text, " on node ");
		text_add(&text, map_node_name(map, full->id));
		text_add(&text, " in region ");
		text_add(&text, map->regions[full->region].name);
	}
	text_add(&text, "; delete keys, free space or add a node");
	gateway_busy(node, connection, request, BUSY_GROUP, detail);
}

static void reply_evacuating(struct node *node, uint64_t connection, uint64_t request, const struct hosted *hosted)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_shard *shard = map_shard_find(map, hosted->group);
	char detail[256];
	struct text text;

	text_init(&text, detail, sizeof(detail));
	text_add(&text, "the shard is moving to places that its policy allows; retry after the move");
	if (shard != NULL && shard->operation != 0) {
		text_add(&text, "; ");
		outage_describe_destination(map, shard, &text);
	}
	gateway_busy(node, connection, request, BUSY_MOVING, detail);
}

/* Tells the replicas what the entry may claim when it meets others. See docs/internals/turns.md. */
static void set_contention_flags(
	struct node *node, const struct policy *policy, const struct peer_identity *who, struct command *command)
{
	const struct cluster_map *map = node_map_in_force(node);
	const uint8_t step = txn_step_kind(command->txn_step);
	const bool has_parts = command->kind == COMMAND_TXN && (step == 0 || step == TXN_STEP_PREPARE);
	const bool may_write = !has_parts || (node_access_may_write_parts(node, command->value) &&
						     residency_reader(node, policy, &who->place, who->role == PEER_NODE,
							     true, NULL, 0));

	command->front_end = may_write && who->role == PEER_NODE && map_feature(map, FEATURE_TRANSACTIONS);
	command->by_writer = may_write && has_parts && map_feature(map, FEATURE_WATCH_TURNS);
	command->knows_own_reservation = step == TXN_STEP_PREPARE && map_feature(map, FEATURE_WATCH_TURNS);
}

/* The leader's map may be older than this node's, and lack a feed or binding that the write must be captured for. */
static bool takes_writes(const struct node *node, struct hosted *hosted)
{
	return driver_takes_writes(hosted->driver) && (driver_leads(hosted->driver) || feeds_in_sync(node, hosted));
}

/* An older client sends no start time. Its first copy gets one here, so that this node can resend it in a failover. */
static uint64_t start_of_write(const struct node *node, const struct hosted *hosted, const struct message_request *ask)
{
	if (ask->start_us != 0 || ask->retry || ask->client == 0 ||
		!map_feature(node_map_in_force(node), FEATURE_SESSION_FLOOR))
		return ask->start_us;
	return driver_session_start_us(hosted->driver);
}

void gateway_serve_write(struct node *node, const struct client_request *request)
{
	const struct message *message = request->message;
	const struct message_request *ask = &message->ask;
	const struct peer_identity *who = request->who;
	const struct subject_route *route = &request->route;
	const uint64_t connection = request->connection;
	struct hosted *hosted = request->hosted;
	struct command command = {
		.kind = request_info(ask->operation)->command,
		.retry = ask->retry,
		.client = ask->client,
		.sequence = ask->sequence,
		.low_water = ask->low_water,
		.start_us = start_of_write(node, hosted, ask),
		.map_epoch = ask->map_epoch,
		.version = ask->version,
		.key = ask->key,
		.value = ask->value,
		.guard.version_floor = ask->restore_version,
		.txn_step = ask->txn_step,
	};
	struct pending *pending;
	uint64_t token;

	if (ask->restore_version == 0) /* A restore must not draw leaders to its node. */
		leading_wrote_at(node, hosted, &who->place, ask);
	bool holds = driver_leads(hosted->driver) || residency_hold(node, hosted->policy, false);
	if (!holds)
		node->residency.refused[RESIDENCY_STORAGE]++;
	if (!holds || !takes_writes(node, hosted)) {
		gateway_not_leader(node, connection, message->request, driver_leader_node(hosted->driver));
		return;
	}
	if (residency_evacuates(node, hosted)) {
		reply_evacuating(node, connection, message->request, hosted);
		return;
	}
	if (ask->operation != OPERATION_SUBJECT_JOB && driver_refuses_data(hosted->driver, &command, node->time)) {
		reply_disk_full(node, connection, message->request, hosted);
		return;
	}
	const bool yields = sharing_note(node, hosted, ask); /* A refused chunk is not other traffic either. */
	if (ask->operation == OPERATION_TXN && !driver_takes_chunks(hosted->driver) &&
		large_txn_has_chunk(ask->value)) {
		gateway_busy(node, connection, message->request, BUSY_MEMORY,
			"the disk cannot keep up with large values; retry shortly");
		return;
	}
	set_contention_flags(node, request->policy, who, &command);
	/* This saves the commit that would say the same. A retry goes on, since it may have a recorded answer. */
	if (!ask->retry && !operation_has_parts(ask->operation) && route->kind == ROUTE_PLAIN &&
		driver_fenced(hosted->driver, ask->key, NULL)) {
		gateway_reply(
			node, connection, message->request, STATUS_STALE_MAP, "the key is moving to another shard");
		return;
	}
	const bool takes_turns = who->role == PEER_NODE ||
				 (node->fairness->all_clients && !command_has_trait(command.kind, COMMAND_COMPARES));
	if ((takes_turns && fairness_must_wait(node->fairness, &command, ask->timeout_ms, node->time.now_ns)) ||
		fairness_refuses_prepare(node->fairness, &command, node->time.now_ns)) {
		reply_wait_for_turn(node, connection, message->request, BUSY_CONTENTION,
			"other clients have waited longer to update this key; retry shortly");
		return;
	}
	if (!txn_has_room(node, hosted, &command)) {
		reply_wait_for_turn(node, connection, message->request, BUSY_MEMORY,
			"other transactions are using a node's memory for intents; retry shortly, or raise `memory`");
		return;
	}
	pending = pending_take(node, PENDING_WRITE, &token);
	if (pending == NULL) {
		gateway_busy(node, connection, message->request, BUSY_REQUESTS,
			"too many requests are pending on this node; retry shortly");
		return;
	}
	pending->connection = connection;
	pending->request = message->request;
	pending->group = hosted->group;
	pending->policy = hosted->policy;
	pending->arrived_ns = node->time.now_ns;
	pending->operation = request_counted_as(ask);
	pending->trace = ask->trace;
	pending->restore_version = ask->restore_version;
	pending->restore_ticket = ask->restore_ticket;
	pending->yields = yields;
	pending->path = driver_leads(hosted->driver) ? PATH_LOCAL : PATH_ORIGIN;
	place_copy(&pending->place, &who->place);
	actor_copy(&pending->actor, &node->access->actor);
	command_live(&command, ask, request->policy);
	txn_track_write(node, pending, &command);
	if (txn_step_resolves(pending->txn.step))
		txn_propose_resolve(node, hosted, token, &command);
	else if (route->kind != ROUTE_PLAIN)
		subject_write(node, hosted, token, ask, route, &command);
	else
		gateway_propose(node, hosted, token, &command);
	if (!hosted->queued) /* else its turn comes, and looks anew at all that this does */
		node_touch(node, hosted);
}

void gateway_propose(struct node *node, struct hosted *hosted, uint64_t token, const struct command *command)
{
	struct driver_outcome outcome;

	if (pending_find(node, token)->restore_version != 0)
		restore_fence_propose(node, hosted, command, command_key_hash(command), token);
	else if (driver_has_applied(hosted->driver, command, &outcome))
		gateway_proposed(node, hosted, token, &outcome);
	else
		driver_propose(hosted->driver, command, command_key_hash(command), token, node->time);
}

static enum status check_parts(const struct node *node, const struct message_request *ask, const char **why)
{
	const struct cluster_map *map = node_map_in_force(node);

	*why = alias_rows_refusal(map, ask);
	if (*why != NULL)
		return map->epoch < ask->map_epoch ? STATUS_BUSY : STATUS_INVALID;
	return txn_check_step(node, ask, why);
}

static void reply_locked(struct node *node, uint64_t connection, uint64_t request, const struct policy *policy);

/* A ping that names a policy also asks whether it is locked here, which the node's status shows to anybody. */
static void serve_ping(struct node *node, const struct client_request *request)
{
	const uint64_t id = request->message->ask.policy;
	const struct policy *policy = id != 0 ? map_policy_find(node_map_in_force(node), id) : NULL;

	if (policy != NULL && node_policy_locked(node, id))
		reply_locked(node, request->connection, request->message->request, policy);
	else
		gateway_reply(node, request->connection, request->message->request, STATUS_OK, NULL);
}

const struct request_handler HANDLER_OF(OPERATION_PUT) = { .serve = gateway_serve_write };
const struct request_handler HANDLER_OF(OPERATION_DELETE) = { .serve = gateway_serve_write };
const struct request_handler HANDLER_OF(OPERATION_CAS) = { .serve = gateway_serve_write };
const struct request_handler HANDLER_OF(OPERATION_SUBJECT_JOB) = { .serve = gateway_serve_write };
const struct request_handler HANDLER_OF(OPERATION_TXN) = { .check = check_parts, .serve = gateway_serve_write };
const struct request_handler HANDLER_OF(OPERATION_PING) = { .serve = serve_ping };

/* NULL if the operation is unknown. */
static const struct request_handler *handler_of(uint8_t operation)
{
#define HANDLER_ADDRESS(name, ...) [name] = &HANDLER_OF(name),
	static const struct request_handler *const handlers[] = { OPERATION_LIST(HANDLER_ADDRESS) };

	return operation_is_known(operation) ? handlers[operation] : NULL;
}

/* Everything that can be checked without resolving the keys. Sets *why unless the result is OK. */
static enum status check_request(const struct node *node, const struct request_handler *handler,
	const struct message_request *ask, const char **why)
{
	*why = "this node belongs to no cluster yet";
	if (node_map_in_force(node)->epoch == 0)
		return STATUS_QUORUM_UNAVAILABLE;
	enum status status = check_limits(node, ask, why);
	if (status == STATUS_OK)
		status = check_feature(node, ask, why);
	if (status == STATUS_OK && handler->check != NULL)
		status = handler->check(node, ask, why);
	return status == STATUS_OK ? check_read_level(ask, why) : status;
}

/* `more` tells the client that waiting for an election is of no use here. */
static void reply_locked(struct node *node, uint64_t connection, uint64_t request, const struct policy *policy)
{
	char detail[256];
	struct message reply;
	struct text text;

	text_init(&text, detail, sizeof(detail));
	text_add(&text, "the encryption key of policy ");
	text_add(&text, policy->name);
	text_add(&text, " is unavailable, so its data is locked; see `domctl encryption status`");
	gateway_reply_begin(node, &reply, request, STATUS_QUORUM_UNAVAILABLE);
	reply.reply.more = true;
	reply.reply.detail = bytes_text(detail);
	node_reply(node, connection, &reply);
}

/* A new check that applies to a GET also belongs in shared_read.c. */
void gateway_request(
	struct node *node, uint64_t connection, const struct peer_identity *who, const struct message *message)
{
	const struct message_request *ask = &message->ask;
	const struct request_handler *handler = handler_of(ask->operation);
	struct client_request request = {
		.connection = connection, .who = who, .message = message, .handler = handler
	};
	struct message step;
	struct hosted *hosted;
	const char *why;

	node->requests++;
	if (handler == NULL) {
		gateway_reply(node, connection, message->request, STATUS_INVALID,
			"unknown operation; check whether the client is newer than the node");
		return;
	}
	if (operation_scope(ask->operation) == REQUEST_ON_NODE) {
		assert(request_info(ask->operation)->rights == RIGHTS_NONE);
		handler->serve(node, &request);
		return;
	}
	const enum status status = check_request(node, handler, ask, &why);
	if (status != STATUS_OK) {
		gateway_reply(node, connection, message->request, status, why);
		return;
	}
	bool as_reader = !operation_is_write(ask->operation);
	if (ask->txn_step.size > 0) {
		step = *message;
		as_reader = txn_admit_as_reader(node, who, &step.ask);
		request.message = message = &step;
	}
	request.policy = judge_keys(node, connection, who, message, as_reader, &request.route);
	if (request.policy == NULL || node_access_refuses(node, connection, who, message))
		return;
	if (node_policy_locked(node, ask->policy)) {
		reply_locked(node, connection, message->request, request.policy);
		return;
	}
	request.hosted = hosted = node_hosted(node, ask->shard);
	if (hosted == NULL || hosted->doomed || driver_is_witness(hosted->driver)) {
		/* Only a client with an old map comes here for a shard that moved; one with ours came before the
		 * replica was born, or by a hint of a leader that has gone: it looks elsewhere and drops the hint. */
		gateway_reply(node, connection, message->request,
			node_map_in_force(node)->epoch > ask->map_epoch ? STATUS_STALE_MAP : STATUS_QUORUM_UNAVAILABLE,
			"this node has no replica of the shard");
		return;
	}
	if (driver_diverged(hosted->driver)) {
		gateway_reply(node, connection, message->request, STATUS_QUORUM_UNAVAILABLE,
			"this node's replica of the shard has diverged; run domctl doctor");
		return;
	}
	hosted->load->reads += !operation_is_write(ask->operation);
	(request.route.kind == ROUTE_ALIAS ? alias_serve_index : handler->serve)(node, &request);
}

/* On how many copies a committed write is for certain. It was committed by the last membership before it, or by a joint
 * one that asks for as much; where a later one is in our log, we know that one no more. */
static uint32_t copies_of(struct hosted *hosted, const struct driver_outcome *outcome)
{
	const struct membership *membership = group_membership(driver_group(hosted->driver));

	if (outcome->degraded || membership->index > outcome->index)
		return 1;
	if (hosted->gateway->copies == 0 || hosted->gateway->copies_index != membership->index) {
		hosted->gateway->copies = quorum_copies_min(membership);
		hosted->gateway->copies_index = membership->index;
	}
	return hosted->gateway->copies;
}

void gateway_proposed(struct node *node, struct hosted *hosted, uint64_t token, const struct driver_outcome *outcome)
{
	char text[sizeof(outcome->meta->flaw.reason) + sizeof(outcome->meta->flaw.cure) + 64];
	struct pending *pending = pending_find(node, token);
	struct reply_row differs = { .key = outcome->key, .version = outcome->version };
	const bool locked = outcome->status == STATUS_LOCKED;
	struct driver_outcome told;
	struct message reply;

	if (pending == NULL)
		return;
	if (locked || pending->txn.step != 0) {
		told = txn_outcome_for_client(node, pending, outcome);
		outcome = &told;
	}
	if (pending->kind == PENDING_INTERNAL) { /* our own; the mover judges by what came of it */
		moves_proposed(node, hosted, pending->request, outcome->status);
		pending_release(node, pending);
		return;
	}
	if (pending->kind == PENDING_COLLECTION) {
		collector_proposed(node, hosted, pending->request, outcome->status);
		pending_release(node, pending);
		return;
	}
	if (pending->kind == PENDING_SUBJECT_STEP) {
		subject_step_proposed(node, hosted, pending, outcome);
		pending_release(node, pending);
		return;
	}
	if (pending->kind == PENDING_FEED) {
		feed_proposed(node, hosted, token, outcome->status);
		return;
	}
	if (pending->kind == PENDING_REPAIR) {
		check_proposed(hosted, pending, outcome);
		pending_release(node, pending);
		return;
	}
	if (pending->kind == PENDING_ADOPT) {
		rebind_proposed(node, hosted, pending, outcome);
		pending_release(node, pending);
		return;
	}
	if (pending->subject.expected.id != 0 && subject_write_decided(node, hosted, token, outcome))
		return;
	pending_answered(pending, outcome->status);
	if (outcome->times != NULL)
		phases_of_write(&pending->phases, outcome->times, pending->arrived_ns);
	if (outcome->status == STATUS_NOT_LEADER) {
		gateway_not_leader(node, pending->connection, pending->request,
			gateway_leader_node(node, hosted, outcome->leader));
		pending_release(node, pending);
		return;
	}
	gateway_reply_begin(node, &reply, pending->request, outcome->status);
	reply.reply.version = outcome->version;
	reply.reply.leader_node = driver_leader_node(hosted->driver);
	reply.reply.index = outcome->index;
	reply.reply.duplicate = outcome->duplicate;
	reply.reply.degraded = outcome->degraded;
	reply.reply.more = pending->yields && outcome->status == STATUS_OK;
	if (outcome->status == STATUS_OK || outcome->status == STATUS_NOT_FOUND)
		reply.reply.copies = copies_of(hosted, outcome);
	reply.reply.row_count = outcome->key.size > 0;
	reply.reply.rows = &differs;
	if (outcome->meta != NULL) {
		/* A change of the map: the id it made, and why not when it was refused. */
		struct text line;

		text_init(&line, text, sizeof(text));
		if (outcome->meta->status == STATUS_RESIDENCY_REFUSED)
			node->residency.refused[RESIDENCY_POLICY]++;
		if (outcome->meta->status != STATUS_OK) {
			if (outcome->meta->flaw.line != 0) {
				text_add(&line, "line ");
				text_add_u64(&line, outcome->meta->flaw.line);
				text_add(&line, ": ");
			}
			text_add(&line, outcome->meta->flaw.reason);
			text_add(&line, "; ");
			text_add(&line, outcome->meta->flaw.cure);
		}
		reply.reply.status = (uint32_t)outcome->meta->status;
		reply.reply.version = outcome->meta->id;
		reply.reply.index = outcome->meta->epoch;
		reply.reply.detail = bytes_text(text);
		if (pending->kind == PENDING_JOIN && outcome->meta->status == STATUS_OK && !map_gate_update(node))
			reply.reply.status = STATUS_DENIED,
			reply.reply.detail = bytes_text(node->map_gate->rejection.reason);
		else if (pending->kind == PENDING_JOIN && outcome->meta->status == STATUS_OK)
			reply.reply.detail = node_map_bytes(node);
	} else if (locked) {
		reply.reply.detail = bytes_text(txn_locked_text);
	} else if (outcome->status == STATUS_QUORUM_UNAVAILABLE) {
		reply.reply.detail = bytes_text("the shard has no quorum at the moment; nothing was proposed");
	}
	node->io.reply(node->io.arg, pending->connection, &reply);
	pending_release(node, pending);
}

static bool gateway_requested(
	struct node *node, uint64_t connection, const struct peer_identity *who, const struct message *message)
{
	if (message->kind != MESSAGE_REQUEST)
		return false;
	if (!gateway_redirect(node, connection, message) && access_log_begin(node, connection, who, message))
		gateway_request(node, connection, who, message);
	access_log_end(node);
	return true;
}

static void end_exports(struct node *node, struct hosted *hosted)
{
	(void)node;
	exports_end(hosted);
}

static void on_proposed(void *arg, struct driver *driver, uint64_t token, const struct driver_outcome *outcome)
{
	struct node *node = arg;
	struct hosted *hosted = node_hosted(node, driver_group_id(driver));

	restore_fence_decided(node, token, outcome->status);
	if (hosted != NULL)
		gateway_proposed(node, hosted, token, outcome);
}

static void on_readable(void *arg, struct driver *driver, uint64_t token, enum status status, uint64_t leader)
{
	struct node *node = arg;
	struct hosted *hosted = node_hosted(node, driver_group_id(driver));

	if (hosted != NULL)
		gateway_readable(node, hosted, token, status, leader);
}

static uint64_t on_read_key_hash(void *arg, struct driver *driver, uint64_t token)
{
	const struct pending *pending = pending_find(arg, token);

	/* A subject's key also depends on its marker, a session read on an index, and GET_MANY on more keys. */
	if (pending == NULL || pending->operation != OPERATION_GET || pending->kind != PENDING_READ ||
		pending->txn.keys != NULL || pending->subject.expected.id != 0 ||
		pending->session_index > driver_applied(driver))
		return 0;
	return hash64(buffer_bytes(pending->key));
}

static void gateway_attach(struct driver_owner *owner)
{
	owner->proposed = on_proposed;
	owner->readable = on_readable;
	owner->read_key_hash = on_read_key_hash;
}

const struct service gateway_service = {
	.replica_size = sizeof(struct gateway_replica),
	.woken = exports_expire,
	.requested = gateway_requested,
	.attach = gateway_attach,
	.on_replica[REPLICA_ENGINE_CLOSING] = end_exports,
};
