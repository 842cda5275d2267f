/* See reply.h. */
#include "server/node/reply.h"

#include <string.h>

#include "server/node/node_internal.h"

const char reply_lock_timed_out[] = "a transaction that has not finished holds a lock on the key; retry shortly";

void gateway_reply_begin(const struct node *node, struct message *reply, uint64_t request, enum status status)
{
#define CALL_HOOK(name) name(node, request, status);
	REPLY_HOOKS(CALL_HOOK)
	memset(reply, 0, sizeof(*reply));
	reply->kind = MESSAGE_REPLY;
	reply->request = request;
	reply->reply.status = (uint32_t)status;
	reply->reply.map_epoch = node_map_in_force(node)->epoch;
}

void gateway_reply(struct node *node, uint64_t connection, uint64_t request, enum status status, const char *detail)
{
	struct message reply;

	gateway_reply_begin(node, &reply, request, status);
	if (detail != NULL)
		reply.reply.detail = bytes_text(detail);
	node->io.reply(node->io.arg, connection, &reply);
}

void gateway_busy(struct node *node, uint64_t connection, uint64_t request, enum busy reason, const char *detail)
{
	node->counts->busy[reason]++;
	gateway_reply(node, connection, request, STATUS_BUSY, detail);
}

bool pending_refuse(struct node *node, struct pending *pending, enum status status, const char *detail)
{
	pending_answered(pending, status);
	gateway_reply(node, pending->connection, pending->request, status, detail);
	return false;
}

bool pending_busy(struct node *node, struct pending *pending, enum busy reason, const char *detail)
{
	node->counts->busy[reason]++;
	return pending_refuse(node, pending, STATUS_BUSY, detail);
}

uint64_t gateway_leader_node(const struct node *node, const struct hosted *hosted, uint64_t leader_replica)
{
	const struct membership *membership = group_membership(driver_group(hosted->driver));
	int at = leader_replica == 0 ? -1 : membership_find(membership, leader_replica);

	(void)node;
	return at < 0 ? 0 : membership->at[at].node;
}

void gateway_not_leader(struct node *node, uint64_t connection, uint64_t request, uint64_t leader_node)
{
	struct message reply;

	gateway_reply_begin(node, &reply, request, leader_node == 0 ? STATUS_QUORUM_UNAVAILABLE : STATUS_NOT_LEADER);
	reply.reply.leader_node = leader_node;
	reply.reply.detail = bytes_text(leader_node == 0 ? "no leader is known: the shard has no quorum at the moment"
							 : "this replica is not the leader");
	node->io.reply(node->io.arg, connection, &reply);
}
