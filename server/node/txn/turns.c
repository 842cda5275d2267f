/* See turns.h. */
#include "server/node/txn/turns.h"

#include "server/node/access/gate.h"
#include "server/node/gateway/write.h"
#include "server/node/residency.h"
#include "server/node/txn/fairness.h"
#include "server/replica/txn/intents.h"
#include "wire/command_txn.h"

bool turns_refuse(struct node *node, const struct client_request *request, enum busy reason, const char *why)
{
	struct message reply;

	gateway_reply_begin(node, &reply, request->message->request, STATUS_BUSY);
	reply.reply.more = true;
	reply.reply.detail = bytes_text(why);
	counts_state(node)->busy[reason]++;
	node_reply(node, request->connection, &reply);
	return false;
}

/* Tells the replicas what the entry may claim when it meets others. */
bool turns_mark_write(struct node *node, struct client_write *write)
{
	const struct peer_identity *who = write->request->who;
	const struct policy *policy = write->request->policy;
	struct command *command = &write->command;
	const struct cluster_map *map = node_map_in_force(node);
	const uint8_t step = txn_step_kind(command->txn_step);
	const bool has_parts = command->kind == COMMAND_TXN && (step == 0 || step == TXN_STEP_PREPARE);
	const bool may_write = !has_parts || (node_access_may_write_parts(node, command->value) &&
						     residency_reader(node, policy, &who->place, who->role == PEER_NODE,
							     true, NULL, 0));

	command->front_end = may_write && who->role == PEER_NODE && map_feature(map, FEATURE_TRANSACTIONS);
	command->by_writer = may_write && has_parts && map_feature(map, FEATURE_WATCH_TURNS);
	command->knows_own_reservation = step == TXN_STEP_PREPARE && map_feature(map, FEATURE_WATCH_TURNS);
	return true;
}

bool turns_check_write(struct node *node, struct client_write *write)
{
	const struct fairness *fairness = fairness_state(node);
	const struct command *command = &write->command;
	const uint64_t now_ns = node_now_ns(node);
	const bool takes_turns = write->request->who->role == PEER_NODE ||
				 (fairness->all_clients && !command_has_trait(command->kind, COMMAND_COMPARES));

	if ((takes_turns && fairness_must_wait(fairness, command, write->ask->timeout_ms, now_ns)) ||
		fairness_refuses_prepare(fairness, command, now_ns) ||
		(command->txn_step.size > 0 && driver_pauses_additions(write->hosted->driver, command, now_ns)))
		return turns_refuse(node, write->request, BUSY_CONTENTION,
			"other clients have waited longer to update this key; retry shortly");
	return true;
}
