/* Records who reads and writes the keys of policies that have `access_log`. The node that serves a request appends to
 * a buffer, which the block pool writes. While a log cannot take records, its policy's requests are answered BUSY.
 * Runs on the event loop. See docs/internals/security.md. */
#ifndef DOMICILE_SERVER_NODE_ACCESS_LOG_H
#define DOMICILE_SERVER_NODE_ACCESS_LOG_H

#include "wire/message.h"

struct access_logs;
struct metrics;
struct node;
struct pending;

extern const char access_log_busy[]; /* The detail of its BUSY answers. */

/* False if the policy's requests are recorded, or if the logs have not caught up with the map. */
bool access_log_is_off(const struct node *node, uint64_t policy);

/* Records the rows of a scan or watch. If it returns false they must not be sent, and the answer is BUSY. */
bool access_log_rows(
	struct node *node, const struct pending *pending, const struct reply_row *rows, uint32_t count) MUST;

/* A lookup has found an index row with this value. Its record then names the subject that it reveals. */
void access_log_alias_found(struct pending *pending, struct bytes value);

/* A transaction that the node proposes by itself. */
struct own_step {
	uint64_t policy;
	const char *principal;
	struct bytes parts;   /* Each deletion of a user's key or an alias is recorded. */
	uint8_t action;	      /* enum log_action: what it does to the subject as a whole; or 0. */
	struct bytes subject; /* Its name. */
};
/* The step is recorded when its slot is released, by the status given to pending_answered(). If this returns false, the
 * log cannot take records, and the step must not be proposed. */
bool access_log_own_step(struct node *node, struct pending *pending, const struct own_step *step) MUST;

#endif
