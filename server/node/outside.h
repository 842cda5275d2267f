/* Polls other nodes for the map where meta's log does not arrive, and answers such polls. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_OUTSIDE_H
#define DOMICILE_SERVER_NODE_OUTSIDE_H

#include "wire/message.h"

struct node;

enum { OUTSIDE_QUESTIONS = 32 }; /* Replies to this many of the latest requests are accepted. */
struct outside {
	bool is;			  /* By the active map, this node is not a member of meta. */
	bool keeping;			  /* A newer map is being written to disk. */
	bool needs_full;		  /* A delta did not apply, so the next request is for the full map. */
	bool replaces_log;		  /* The last map received came from a member, while meta had no leader. */
	uint32_t turn;			  /* Selects the next node to ask. */
	uint64_t next_ns;		  /* When to ask it. */
	uint64_t asked_ns;		  /* When the last request was sent. */
	uint64_t asked;			  /* The number of the last request. */
	uint64_t whom[OUTSIDE_QUESTIONS]; /* The recipients of the latest requests, by number. */
	uint64_t silent_ns;		  /* Since when no reply has come; 0 if the last request had one. */
	uint64_t leader;		  /* Meta's leader, as a peer reported at leader_ns. */
	uint64_t leader_ns;
	uint64_t head_sequence, head_us; /* The head of this node's ledger that meta keeps, as a peer reported. */
	uint64_t unheard_ns;		 /* Since when peers have heard a meta leader that this node has not; or 0. */
	uint64_t leaderless_ns;		 /* Since when this node has not heard a meta leader; or 0. */
	uint64_t kept_epoch;		 /* Of the map in the file MAP; 0 if there is none. */
};

/* At startup: activates the saved map, if it is newer. */
enum status outside_begin(struct node *node, const char **why) MUST;
void outside_heard(struct node *node, uint64_t map_epoch); /* A peer has this map. */
/* True if meta's replica here believes that it votes, but was removed while the node was unreachable. */
bool outside_left_out(const struct node *node);
uint64_t outside_meta_leader(const struct node *node); /* The node's ID; 0 if unknown. */

#endif
