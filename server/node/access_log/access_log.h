/* Records who reads and writes the keys of policies that have `access_log`. The node that serves a request appends to
 * a buffer, which the block pool writes. While a log cannot take records, its policy's requests are answered BUSY.
 * Runs on the event loop. See docs/internals/access-log.md. */
#ifndef DOMICILE_SERVER_NODE_ACCESS_LOG_H
#define DOMICILE_SERVER_NODE_ACCESS_LOG_H

#include "wire/message.h"

struct access_logs;
struct logged_request;
struct metrics;
struct node;
struct peer_identity;
struct pending;

extern const char access_log_busy[]; /* The detail of its BUSY answers. */

/* False if the policy's requests are recorded, or if the logs have not caught up with the map. */
bool access_log_is_off(const struct node *node, uint64_t policy);

/* These two enclose the handling of a client's request. If the first returns false, it has answered the request. */
bool access_log_begin(
	struct node *node, uint64_t connection, const struct peer_identity *who, const struct message *message) MUST;
void access_log_end(struct node *node);
void access_log_replied(const struct node *node, uint64_t request, enum status status);
/* The enclosed request waits in this slot, and is recorded when the slot is released. */
void access_log_deferred(struct node *node, struct pending *pending);
void access_log_released(struct node *node, struct pending *pending);
/* Records the rows of a scan or watch. If it returns false they must not be sent, and the answer is BUSY. */
bool access_log_rows(
	struct node *node, const struct pending *pending, const struct reply_row *rows, uint32_t count) MUST;

/* A read by the embedded client that needs no request. */
struct direct_read {
	const struct peer_identity *who;
	const struct dom_actor *actor; /* May be NULL. */
	uint64_t policy;
	struct bytes key;
	enum status status;
	uint64_t now_ns;
};
/* If it returns false, the read must be repeated as a request. */
bool access_log_direct(struct node *node, const struct direct_read *read) MUST;
/* A lookup has found an index row with this value. Its record then names the subject that it reveals. */
void access_log_alias_found(struct pending *pending, struct bytes value);

#endif
