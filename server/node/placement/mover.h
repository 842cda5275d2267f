/* Carries out what the map wants of this node: it creates and removes replicas, and changes the membership and
 * leadership of the groups that it leads. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_PLACEMENT_MOVER_H
#define DOMICILE_SERVER_NODE_PLACEMENT_MOVER_H

#include "policy/map/change.h"

struct command;
struct hosted;
struct node;

enum {
	LEADER_LAG_ENTRIES = 64, /* A replica that lacks this many log entries may not vote or lead yet. */
	FENCE_SCAN_ROWS = 4096,	 /* A fence report counts at most this many keys. */
};

struct mover {
	bool leads_move; /* A leader here may have to move although nothing else changes, so each tick starts a run. */
	uint64_t addresses_ns, issuer_ns, features_ns; /* When meta was last sent each of these. */
	bool addresses_agreed;			       /* Since this start, the map has had the configured addresses. */
	uint64_t gone;		/* On meta's leader: a hash of the decommissioned nodes outside meta, or 0. */
	uint64_t gone_ns;	/* When `gone` last changed. */
	uint64_t central_ns;	/* When the current period of transfers for latency began. */
	unsigned central_count; /* Transfers in that period. */
};

void mover_hand_over(struct node *node, struct hosted *hosted); /* Transfers leadership to a live, current voter. */

#endif
