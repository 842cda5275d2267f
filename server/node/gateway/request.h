/* The handlers of clients' requests. Each row of wire/request_kind.h has one, defined in the file that implements the
 * operation; a row without one fails to link. They run on the event loop. */
#ifndef DOMICILE_SERVER_NODE_GATEWAY_REQUEST_H
#define DOMICILE_SERVER_NODE_GATEWAY_REQUEST_H

#include "server/node/subject/route.h"
#include "wire/message.h"

struct hosted;
struct node;
struct peer_identity;
struct pending;
struct request_handler;
struct stored_value;

/* A valid request that residency and access control allow. Everything is borrowed for the handler's call. */
struct client_request {
	uint64_t connection;
	const struct peer_identity *who;
	const struct message *message;
	const struct request_handler *handler;
	/* The rest is zero with REQUEST_ON_NODE. */
	const struct policy *policy;
	struct hosted *hosted; /* This node's replica of the shard. It holds data. */
	struct subject_route route;
};

struct request_handler {
	/* Checks what only this operation demands of a request. Sets *why unless the result is OK. May be NULL. */
	enum status (*check)(const struct node *node, const struct message_request *ask, const char **why);
	/* Replies exactly once: now, or later through a struct pending. */
	void (*serve)(struct node *node, const struct client_request *request);
	/* With gateway_serve_read: reads the rows and replies. Returns false if it continues later, with `pending`. */
	bool (*read)(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token);
	/* With gateway_read_key: completes the reply and sends it. `stored` is valid only if its status is OK. */
	void (*reply)(struct node *node, uint64_t connection, struct message *reply, const struct stored_value *stored);
};

#define HANDLER_OF(operation)		handler_of_##operation
#define HANDLER_DECLARE(operation, ...) extern const struct request_handler HANDLER_OF(operation);
OPERATION_LIST(HANDLER_DECLARE)

/* Proposes the command that the operation's row names. */
void gateway_serve_write(struct node *node, const struct client_request *request);
/* Calls the handler's `read` once the read level, fences, subject markers and intents allow it. */
void gateway_serve_read(struct node *node, const struct client_request *request);
/* For a handler that does its own waiting: copies a request on a prefix into a slot. NULL: it has been refused. */
struct pending *gateway_take_scan(struct node *node, const struct client_request *request, uint64_t *token);
/* Reads the request's key, on the pool if it is not cached. Checks the lease and rights again, then calls `reply`. */
bool gateway_read_key(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token);

/* For struct pending: the operation under which a request is counted, or 0. */
static inline uint8_t request_counted_as(const struct message_request *ask)
{
	return request_info(ask->operation)->metric != NULL ? ask->operation : 0;
}

#endif
