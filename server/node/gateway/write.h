/* Clients' writes. Any replica with data takes one: the leader proposes it, and another forwards it as its origin. Runs
 * on the event loop. */
#ifndef DOMICILE_SERVER_NODE_GATEWAY_WRITE_H
#define DOMICILE_SERVER_NODE_GATEWAY_WRITE_H

#include "server/node/gateway/request.h"

/* An admitted request on its way through WRITE_CHECKS and WRITE_STEPS. */
struct client_write {
	const struct client_request *request;
	const struct message_request *ask;
	struct hosted *hosted;
	struct command command;
	bool yields;   /* As in struct pending. */
	uint32_t cost; /* Its share of its policy's window, in bytes; 0 if it is exempt from admission control. */
	/* Set for WRITE_STEPS. */
	struct pending *pending;
	uint64_t token;
};

/* A handler's `serve`: proposes the command that the operation's row names. */
void gateway_serve_write(struct node *node, const struct client_request *request);
/* The `proposed` of a plain write: sends the outcome and releases the slot. */
void gateway_answer_write(
	struct node *node, struct hosted *hosted, struct pending *pending, const struct driver_outcome *outcome);
/* Starts the reply to an outcome, without rows or detail. */
void gateway_outcome_reply(struct node *node, struct hosted *hosted, const struct pending *pending,
	const struct driver_outcome *outcome, struct message *reply);

#endif
