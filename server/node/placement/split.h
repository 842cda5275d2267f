/* The node's part of an in-place split (docs/internals/placement.md): it proposes the split point, hands each parent
 * replica's checkpoint to the child replica on the same node, and reports to meta. Runs on the event loop. Every step
 * follows from the map and the replicas' state; the fields below only pace it. */
#ifndef DOMICILE_SERVER_NODE_PLACEMENT_SPLIT_H
#define DOMICILE_SERVER_NODE_PLACEMENT_SPLIT_H

#include <stdbool.h>
#include <stdint.h>

struct node;

struct split_progress {
	/* As a parent: */
	uint64_t operation; /* The split that since_ns and fenced refer to. */
	uint64_t since_ns;  /* When this replica first saw the operation, or its fence once that is applied. */
	bool fenced;
	uint64_t sent_ns; /* When the last proposal or report was sent, also as a child; 0 if none was. */
	/* As a child: */
	uint64_t deferred_ns; /* When the first message was deferred; 0 if none was. */
	struct {
		uint64_t node, from, term, prev_index, prev_term, probe;
	} append; /* Header of the last deferred append; `from` is 0 if there is none. */
};

bool split_run(struct node *node); /* Part of the mover's run. Returns true if nothing is left to do. */
/* The shard is the child of an in-place split. Its replicas must be created without a membership. */
bool split_is_child(const struct node *node, uint64_t shard);

#endif
