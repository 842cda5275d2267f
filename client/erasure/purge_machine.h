/* The polls of a purge (purge.h) as a state machine without sockets or clock: answers in, polls out. It polls every
 * node of the plan until that confirms. Once all have, it asks them all again: until the last log was trimmed, a new
 * replica on a node that had already confirmed could still receive the deleted data. A newer map that widens the plan
 * restarts the erasure. The client library and the simulator drive it. One thread, the router's. */
#ifndef DOMICILE_CLIENT_PURGE_MACHINE_H
#define DOMICILE_CLIENT_PURGE_MACHINE_H

#include "client/erasure/purge.h"
#include "client/erasure/receipt.h"
#include "client/routing/router.h"
#include "policy/erasure/scope.h"

enum { PURGE_POLL_TIMEOUT_MS = 3000 };

struct purge_node {
	struct erase_start start;
	bool awaits_targets;
	bool polled;	       /* A poll is open. */
	struct buffer *answer; /* What its outcome borrows from; may be NULL. */
	uint64_t due_ns;       /* Of the next poll; UINT64_MAX if none is needed. */
	uint64_t stalled_ns;   /* Since when it has been unreachable, locked or full; 0 if it is not. */
};

struct purge {
	/* The driver sets these and the receipt's salt before the first step. */
	const struct router *router;
	struct bytes requester_place, requester_name;
	uint64_t deadline_ns;
	uint64_t stall_limit_ns; /* If not 0, it waits no longer for a stalled node. */

	/* The outcome. */
	bool finished, has_receipt;
	enum status status;
	char message[DOM_MESSAGE_SIZE];
	char found_in[POLICY_NAME_MAX]; /* Where a node found the name; empty if none did. */
	bool deletes_again;		/* The driver must delete it there, and start the next round. */
	struct receipt receipt;		/* Unsigned. Its request lists the nodes, which the polls name by position. */

	struct erase_target target;
	struct erase_query query; /* Without `known`, which depends on the node. */
	struct place written_for; /* Empty unless a gateway acts for a client. */
	uint64_t subject_home;	  /* See purge_options.home. For a subject, where it was erased. */
	uint64_t erased_in;	  /* As some node has answered. */
	bool found;		  /* This erasure or one on record has found the name. */
	uint32_t finder;	  /* The position of a node that found the name, if `found_in` is not empty. */
	unsigned round;
	bool no_wait, ignores_targets;
	bool rechecking;	/* Every node has confirmed, and is being asked once more. */
	uint64_t now_ns;	/* Of the current event. */
	uint64_t began_ns;	/* When the current request was planned. */
	uint64_t planned_epoch; /* The request is known to suffice for this map. */
	uint64_t heard_epoch;	/* The newest map that a node has reported. */
	struct buffer *request; /* Encoded; NULL before the first plan. */
	struct erase_request newer;
	struct purge_node nodes[MAP_NODES_MAX];
};

/* What to do after a step, unless the purge has finished. The driver then sends the polls that are due. */
struct purge_action {
	bool restarted;	     /* The open polls must be dropped. */
	uint64_t map_wanted; /* If not 0, the router needs a map of this epoch. */
	uint64_t until_ns;   /* The next step is due then, or after the next answer. */
};

/* For zeroed memory. Borrows the name and the shard key. False if the kind or the number of policies is invalid. */
bool purge_init(struct purge *purge, const struct purge_options *options) MUST;
void purge_clear(struct purge *purge);

struct purge_action purge_step(struct purge *purge, uint64_t now_ns) MUST;
bool purge_poll_is_due(const struct purge *purge, uint32_t at);
/* The body of ERASE_VERB for that node, which the caller releases. NULL: out of memory. */
struct buffer *purge_poll(struct purge *purge, uint32_t at) MUST;
/* `answer` counts if the status is OK, and otherwise `message`. A node's refusal of the client finishes the purge. */
void purge_polled(struct purge *purge, uint32_t at, enum status status, struct bytes answer, const char *message,
	uint64_t now_ns);

#endif
