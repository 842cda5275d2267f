/* The handlers of clients' requests. gateway.c picks one by the request's operation. They run on the event loop. */
#ifndef DOMICILE_SERVER_NODE_GATEWAY_REQUEST_H
#define DOMICILE_SERVER_NODE_GATEWAY_REQUEST_H

#include "server/node/gateway/subject_route.h"
#include "wire/message.h"

struct hosted;
struct node;
struct peer_identity;

/* A valid request that residency and access control allow. Everything is borrowed for the handler's call. */
struct client_request {
	uint64_t connection;
	const struct peer_identity *who;
	const struct message *message;
	/* The rest is zero with REQUEST_ON_NODE. */
	const struct policy *policy;
	struct hosted *hosted; /* This node's replica of the shard. It holds data. */
	struct subject_route route;
};

/* gateway_read.c. A handler replies exactly once: now, or later through a struct pending. */
void gateway_serve_get(struct node *node, const struct client_request *request);
void gateway_serve_get_many(struct node *node, const struct client_request *request);
void gateway_serve_scan(struct node *node, const struct client_request *request);
void gateway_serve_changes(struct node *node, const struct client_request *request);

/* For struct pending: the operation under which a request is counted, or 0. */
static inline uint8_t request_counted_as(const struct message_request *ask)
{
	return request_info(ask->operation)->metric != NULL ? ask->operation : 0;
}

#endif
