/* The nodes that an operator has declared lost, as this node knows them (docs/internals/recovery.md). The set is in
 * the file FENCES as well as in the map, because it must hold while meta has no quorum, and directly after a restart,
 * when the active map may be an old checkpoint. A node that finds itself in the set stops and never starts again.
 * Runs on the event loop; the rare writes block it. */
#ifndef DOMICILE_SERVER_NODE_RECOVERY_FENCE_H
#define DOMICILE_SERVER_NODE_RECOVERY_FENCE_H

#include "wire/rebuild.h"

struct node;

struct node_fence {
	struct node_set nodes;
	bool dirty;	   /* `nodes` has members that the file lacks. */
	uint64_t since_ns; /* When the set last grew or was loaded, or fence_wait_again() was called. */
};

/* Takes effect at once, and is durable if the result is OK. */
enum status fence_add(struct node *node, const struct node_set *lost) MUST;
/* True if all of `lost` are durably fenced, and every lease that this node supported for them has expired. */
bool fence_has_settled(const struct node *node, const struct node_set *lost);
/* Makes the fence unsettled until the leases that this node has given so far have expired. */
void fence_wait_again(struct node *node);

#endif
