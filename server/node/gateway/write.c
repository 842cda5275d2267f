/* See write.h. */
#include "server/node/gateway/write.h"

#include "base/text.h"
#include "policy/map/outage.h"
#include "server/node/gateway/gateway.h"
#include "server/node/residency.h"
#include "server/replica/duplicates.h"
#include "server/replica/hold/holds.h"
#include "server/replica/hold/retention.h"
#include "wire/command_add.h"

bool gateway_check_origin(struct node *node, struct client_write *write)
{
	const struct hosted *hosted = write->hosted;
	const bool may_hold = driver_leads(hosted->driver) || residency_hold(node, hosted->policy, false);

	if (!may_hold)
		node_count_refusal(node, RESIDENCY_STORAGE);
	/* RT1: a leader takes a forwarded write even if its map is older, so it must be seen to have the rule. */
	const uint32_t retain_s = write->request->policy->retain_s;
	const bool lacks_rule =
		retain_s != 0 && retain_s > driver_retention(hosted->driver)->retain_s && !driver_leads(hosted->driver);

	return (may_hold && !lacks_rule && driver_takes_writes(hosted->driver)) ||
	       request_not_leader(write->request, hosted);
}

bool gateway_check_evacuation(struct node *node, struct client_write *write)
{
	if (!residency_pauses_writes(node, write->hosted))
		return true;
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_shard *shard = write->request->shard;
	char detail[256];
	struct text text;

	text_init(&text, detail, sizeof(detail));
	text_add(&text, "the shard is moving to places that its policy allows; retry after the move");
	if (shard->operation != 0) {
		text_add(&text, "; ");
		outage_describe_destination(map, shard, &text);
	}
	return request_busy(write->request, BUSY_MOVING, detail);
}

/* This saves the commit that would say the same. A retry goes on, since it may have a recorded answer. */
bool gateway_check_fence(struct node *node, struct client_write *write)
{
	const struct message_request *ask = write->ask;

	(void)node;
	if (ask->retry || operation_has_parts(ask->operation) || !write->request->plain ||
		!driver_fenced(write->hosted->driver, ask->key, NULL))
		return true;
	return request_refuse(write->request, STATUS_STALE_MAP, "the key is moving to another shard");
}

/* An older client sends no start time. Its first copy gets one here, so that this node can resend it in a failover.
 * That copy may have been delayed for any time, so the shard must keep the record of a retry that overtakes it. */
static uint64_t start_of_write(const struct node *node, const struct hosted *hosted, const struct message_request *ask)
{
	if (ask->start_us != 0 || ask->client == 0 || !map_feature(node_map_in_force(node), FEATURE_SESSION_FLOOR))
		return ask->start_us;
	return ask->retry ? SESSION_START_UNKNOWN : driver_session_start_us(hosted->driver);
}

/* The policy's TTL is read once, here, from the map that routed the key. */
static void set_expiry(struct command *command, const struct message_request *ask, const struct policy *policy)
{
	if (!command_has_trait(command->kind, COMMAND_STORES))
		return;
	command->expires_us = ask->expires_us;
	if (ask->expires_us == 0 && ask->life_us == 0)
		command->life_us = policy->ttl_ms * 1000;
	else if (ask->life_us != LIFE_FOR_EVER)
		command->life_us = ask->life_us;
}

/* A copy of a write that this replica has applied is answered before this returns. */
static void propose(struct node *node, struct hosted *hosted, uint64_t token, const struct command *command)
{
	struct driver_outcome outcome;

	if (driver_has_applied(hosted->driver, command, &outcome))
		pending_proposed(node, hosted, token, &outcome);
	else
		driver_propose(hosted->driver, command, command_key_hash(command), token, node_time(node));
}

static const struct pending_type write_type = { .kind = PENDING_WRITE, .proposed = gateway_answer_write };

#define PASSES(step) step(node, write) &&

static void start(struct node *node, struct client_write *write)
{
	struct hosted *hosted = write->hosted;
	struct pending *pending = write->pending;

	pending->yields = write->yields;
	pending->path = driver_leads(hosted->driver) ? PATH_LOCAL : PATH_ORIGIN;
	if (pending->propose == NULL)
		pending->propose = propose;
	set_expiry(&write->command, write->ask, write->request->policy);
	if (WRITE_STEPS(PASSES) true)
		pending->propose(node, hosted, write->token, &write->command);
	if (!hosted->queued) /* Otherwise its turn does this. */
		node_touch(node, hosted);
}

static bool admit(struct node *node, struct client_write *write)
{
	return WRITE_CHECKS(PASSES) true;
}

void gateway_serve_write(struct node *node, const struct client_request *request)
{
	const struct message_request *ask = &request->message->ask;
	struct client_write write = {
		.request = request,
		.ask = ask,
		.hosted = request->hosted,
		.command = {
			.kind = request_info(ask->operation)->command,
			.retry = ask->retry,
			.client = ask->client,
			.sequence = ask->sequence,
			.low_water = ask->low_water,
			.start_us = start_of_write(node, request->hosted, ask),
			.map_epoch = ask->map_epoch,
			.version = ask->version,
			.key = ask->key,
			.value = ask->value,
			.guard.version_floor = ask->restore_version,
			.txn_step = ask->txn_step,
		},
	};

	if (!admit(node, &write))
		return;
	write.pending = request_take_slot(node, request, &write_type, &write.token);
	if (write.pending != NULL)
		start(node, &write);
}

/* The fewest copies that a committed write can have, by the membership under which it was committed. If the log has a
 * later membership, that one is no longer known. */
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

void gateway_outcome_reply(struct node *node, struct hosted *hosted, const struct pending *pending,
	const struct driver_outcome *outcome, struct message *reply)
{
	gateway_reply_begin(node, reply, pending->request, outcome->status);
	reply->reply.version = outcome->version;
	reply->reply.leader_node = driver_leader_node(hosted->driver);
	reply->reply.index = outcome->index;
	reply->reply.duplicate = outcome->duplicate;
	reply->reply.degraded = outcome->degraded;
	reply->reply.more = pending->yields && outcome->status == STATUS_OK;
	if (outcome->status == STATUS_OK || outcome->status == STATUS_NOT_FOUND)
		reply->reply.copies = copies_of(hosted, outcome);
}

static const char *why_held(const struct driver *driver)
{
	if (driver_retention(driver)->retain_s == 0)
		return "a legal hold preserves the key, so it cannot be overwritten or deleted";
	if (driver_holds(driver)->shape_count == 0)
		return "the policy retains the key, so it cannot be overwritten or deleted yet";
	return "the policy retains the key, or a legal hold preserves it, so it cannot be overwritten or deleted";
}

void gateway_answer_write(
	struct node *node, struct hosted *hosted, struct pending *pending, const struct driver_outcome *outcome)
{
	const uint64_t sum = htole64(outcome->masked_sum);
	const struct reply_row row = {
		.key = outcome->key, .value = bytes_of(&sum, sum != 0 ? sizeof(sum) : 0), .version = outcome->version
	};
	struct message reply;

	pending_answered(pending, outcome->status);
	if (outcome->times != NULL)
		phases_of_write(&pending->phases, outcome->times, pending->arrived_ns);
	if (outcome->status == STATUS_NOT_LEADER) {
		gateway_not_leader(node, pending->connection, pending->request,
			gateway_leader_node(node, hosted, outcome->leader));
		pending_release(node, pending);
		return;
	}
	gateway_outcome_reply(node, hosted, pending, outcome, &reply);
	reply.reply.row_count = row.key.size + row.value.size > 0;
	reply.reply.rows = &row;
	if (pending->lock_timed_out)
		reply.reply.detail = bytes_text(reply_lock_timed_out);
	else if (outcome->status == STATUS_HELD)
		reply.reply.detail = bytes_text(why_held(hosted->driver));
	else if (outcome->status == STATUS_QUORUM_UNAVAILABLE)
		reply.reply.detail = bytes_text("the shard has no quorum at the moment; nothing was proposed");
	node_reply(node, pending->connection, &reply);
	pending_release(node, pending);
}

static enum status check_addition(const struct node *node, const struct message_request *ask, const char **why)
{
	struct addition addition;

	(void)node;
	*why = "the addition is malformed";
	return addition_decode(ask->value, &addition) ? STATUS_OK : STATUS_INVALID;
}

const struct request_handler HANDLER_OF(OPERATION_PUT) = { .serve = gateway_serve_write };
const struct request_handler HANDLER_OF(OPERATION_DELETE) = { .serve = gateway_serve_write };
const struct request_handler HANDLER_OF(OPERATION_CAS) = { .serve = gateway_serve_write };
const struct request_handler HANDLER_OF(OPERATION_ADD) = { .check = check_addition, .serve = gateway_serve_write };
