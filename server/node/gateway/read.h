/* Clients' reads that wait in a slot. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_GATEWAY_READ_H
#define DOMICILE_SERVER_NODE_GATEWAY_READ_H

#include "server/node/gateway/request.h"

/* read.c */
/* A handler's `serve` for a read of keys. It consists of the next two calls. */
void gateway_serve_read(struct node *node, const struct client_request *request);
/* Copies a read of the key or prefix into a slot. NULL: it has been refused. */
struct pending *gateway_take_read(struct node *node, const struct client_request *request,
	const struct pending_type *type, struct bytes key, uint64_t *token);
/* Calls the handler's `read` once the read level, READ_ROUTE_CHECKS and READ_WAITS allow it. */
void gateway_start_read(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token);
/* The `readable` of such a read. It also answers any other request whose ReadIndex round has failed. */
void gateway_resume_read(
	struct node *node, struct hosted *hosted, struct pending *pending, enum status status, uint64_t leader);
/* A handler's `read`: reads the key, on the pool if it is not cached. Checks the lease and rights, then calls `reply`.
 */
bool gateway_read_key(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token);
/* Call it after reading rows. False: the lease has expired, and the read returns after a ReadIndex round. */
bool gateway_lease_stood(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token);
/* Starts a reply with the state's index and age, and marks the read as answered. */
void gateway_read_reply(struct node *node, const struct hosted *hosted, struct pending *pending, enum status status,
	uint64_t index, struct message *reply);
/* Whether the replica has confirmed its age since keys last moved between shards. */
bool gateway_fresh_since_switch(const struct node *node, const struct hosted *hosted);
/* Answers a read whose wait for a lock has timed out, and releases it. */
void gateway_read_timed_out(struct node *node, struct pending *pending);
/* Iterates over the keys of a read, or the prefix of a scan. Start with *at = 0. */
bool read_next_key(const struct pending *pending, size_t *at, struct bytes *key);

/* read_checks.c */
/* These run READ_PERMISSION_CHECKS, READ_ROUTE_CHECKS, and both in that order. After a refusal the read has been
 * answered, and the caller releases it. */
bool gateway_still_permitted(struct node *node, const struct hosted *hosted, struct pending *pending) MUST;
bool gateway_still_routed(struct node *node, const struct hosted *hosted, struct pending *pending) MUST;
bool gateway_refused(struct node *node, const struct hosted *hosted, struct pending *pending) MUST;
/* OK, or the status with which the replica's fences refuse the read. */
enum status fences_check_read(const struct node *node, const struct hosted *hosted, const struct pending *pending) MUST;
/* These two change nothing. The first is about the key, or with `prefix` about any key under it. */
bool fence_covers(const struct node *node, const struct command *fence, struct bytes key, bool prefix);
bool fence_has_moved(const struct node *node, const struct hosted *hosted, const struct command *fence);

#endif
