/* What the features add to pending requests and replies. Each list becomes direct calls in the order of its rows. A row
 * is declared here and defined in the folder that its comment names. All run on the event loop. */
#ifndef DOMICILE_SERVER_NODE_PENDING_TABLE_H
#define DOMICILE_SERVER_NODE_PENDING_TABLE_H

#include <stdint.h>

#include "base/status.h"

struct node;
struct pending;

/* clang-format off */

/* PART(member, bytes): room in every struct pending, for a feature that follows requests of several types. Only that
 * feature knows the contents; see PRIVATE_PART() in pending.h. */
#define PENDING_PARTS(PART) \
	PART(access_log, 8) \
	PART(admission, 24) \
	PART(restore, 8) \
	PART(subject, 48) \
	PART(txn, 16)

/* A slot is being released. */
#define RELEASE_HOOKS(HOOK) \
	HOOK(access_log_released) /* access_log/ */ \
	HOOK(admission_released)  /* admission/ */ \
	HOOK(latency_released)    /* telemetry/ */ \
	HOOK(txn_released)        /* txn/ */

/* A client's connection has closed. Its slots are released afterwards. */
#define DISCONNECT_HOOKS(HOOK) \
	HOOK(admission_connection_closed) /* admission/ */

/* A reply is about to be sent. */
#define REPLY_HOOKS(HOOK) \
	HOOK(access_log_replied)  /* access_log/ */

/* clang-format on */

#define RELEASE_HOOK_DECLARE(name)    void name(struct node *node, struct pending *pending);
#define REPLY_HOOK_DECLARE(name)      void name(const struct node *node, uint64_t request, enum status status);
#define DISCONNECT_HOOK_DECLARE(name) void name(struct node *node, uint64_t connection);
RELEASE_HOOKS(RELEASE_HOOK_DECLARE)
DISCONNECT_HOOKS(DISCONNECT_HOOK_DECLARE)
REPLY_HOOKS(REPLY_HOOK_DECLARE)

#endif
