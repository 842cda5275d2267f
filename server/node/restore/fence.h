/* Keeps a running restore from writing a name that is being erased. The safety argument is in restore/fence.c. Runs on
 * the event loop. */
#ifndef DOMICILE_SERVER_NODE_BACKUP_RESTORE_FENCE_H
#define DOMICILE_SERVER_NODE_BACKUP_RESTORE_FENCE_H

#include "server/node/restore/restore.h"
#include "server/node/node.h"
#include "storage/backup/exclusion.h"

enum { RESTORE_FENCE_NAMES_MAX = 1 << 14 }; /* One more noted name ends all of a node's tickets. */

struct command;
struct hosted;

/* For erasures. Refuses the name to every ticket that is registered now. Call it in the event that queues the
 * exclusion, also if no target gets that. Its version and policy are not used. Cheap without a ticket. */
void restore_fence_note(struct node *node, const struct exclusion *item);
/* Whether a restore may still write a name that this node noted at `noted_ns`: a write that it admitted up to then is
 * undecided. The node must not look for the name, or confirm, until this is false. */
bool restore_fence_is_pending(struct node *node, uint64_t noted_ns);

/* For the gateway. Proposes a restore's write like driver_propose(), or answers the pending request with ACCESS_DENIED
 * if its ticket does not admit it. */
void restore_fence_propose(
	struct node *node, struct hosted *hosted, const struct command *command, uint64_t ticket, uint64_t token);

void restore_fence_check(
	const struct node *node); /* Asserts the invariants. The simulator calls it after each event. */

#endif
