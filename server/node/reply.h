/* Replies to clients, for the gateway and for every service that answers a verb. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_REPLY_H
#define DOMICILE_SERVER_NODE_REPLY_H

#include "server/node/node.h"
#include "server/node/counts.h"

struct hosted;
struct pending;

extern const char reply_lock_timed_out[]; /* The detail of such a BUSY. */

/* Starts a reply for node_reply(), and runs REPLY_HOOKS. */
void gateway_reply_begin(const struct node *node, struct message *reply, uint64_t request, enum status status);
/* Sends a reply without rows. `detail` may be NULL. */
void gateway_reply(struct node *node, uint64_t connection, uint64_t request, enum status status, const char *detail);
void gateway_busy(struct node *node, uint64_t connection, uint64_t request, enum busy reason, const char *detail);
/* The same for a request in a slot, which the caller then releases. They return false, for the use in checks. */
bool pending_refuse(struct node *node, struct pending *pending, enum status status, const char *detail);
bool pending_busy(struct node *node, struct pending *pending, enum busy reason, const char *detail);
/* Sends NOT_LEADER, or QUORUM_UNAVAILABLE if `leader_node` is 0. */
void gateway_not_leader(struct node *node, uint64_t connection, uint64_t request, uint64_t leader_node);
/* The node that hosts this member of the replica's group; 0 if there is none. */
uint64_t gateway_leader_node(const struct node *node, const struct hosted *hosted, uint64_t leader_replica);

#endif
