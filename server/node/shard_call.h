/* A call from one shard's leader to another's: which node to ask, how long to wait, and when to try again. The caller
 * owns the message, its number and its timer. Runs on the event loop.
 *
 *	to = shard_call_route(node, &call, &hint, shard);
 *	if (to != 0 && shard_call_record_rows(node, &call, &hint, shard, to, source, operation))
 *		shard_call_send(node, &call, to, &message);   and wait for shard_call_timeout_ns()
 *
 * Then report the outcome with shard_call_succeeded(), shard_call_refused() or shard_call_timed_out(). Rows go only to
 * an unfenced node that passes the residency check for the destination's policy, and never to a witness.
 * shard_call_record_rows() is in ledger/moved_rows.h. */
#ifndef DOMICILE_SERVER_NODE_SHARD_CALL_H
#define DOMICILE_SERVER_NODE_SHARD_CALL_H

#include "policy/map/map.h"
#include "wire/message.h"

struct hosted;
struct node;

/* The node that is believed to lead a shard. Zero is a valid state. */
struct leader_hint {
	uint64_t shard;
	uint64_t node;	  /* 0 if the leader is unknown. */
	uint32_t queries; /* Routed by this hint since the shard last answered one. */
};

struct shard_call_rules {
	uint32_t timeout_ms;	   /* Doubles with each timeout, up to 8 times this value. */
	uint32_t pause_ms;	   /* Before a retry. Doubles with each pause, up to 64 times this value. */
	bool pauses_after_timeout; /* Otherwise only a refusal is followed by a pause. */
	bool shares_hint; /* Other calls update the hint, so a timeout clears it only if it names the silent node. */
	bool hint_from_refusals; /* Only refusals set the hint. */
};

/* Initialize with the rules and zeros. */
struct shard_call {
	const struct shard_call_rules *rules;
	uint64_t node;		     /* The node that was asked last. */
	uint64_t sent_ns;	     /* When it was asked. */
	uint32_t refusals, timeouts; /* Since the last success. Each makes the next attempt try another voter. */
};

/* The shard's hint in a direct-mapped table. It evicts another shard's. */
struct leader_hint *leader_hint_of(struct leader_hint *hints, size_t count, uint64_t shard);
/* Whether the node has, or is about to get, a replica with data. Only such a node may speak for the shard. */
bool shard_has_copy_on(const struct map_shard *shard, uint64_t node);

/* The node to ask: the hinted one, this one if it leads the shard, or else a voter. 0 if none may hold the rows. */
uint64_t shard_call_route(struct node *node, const struct shard_call *call, const struct leader_hint *hint,
	const struct map_shard *shard);
/* Sends an ADOPT or a SUBJECT_STEP. If `to` is this node, the reply may be handled before this returns. */
void shard_call_send(struct node *node, struct shard_call *call, uint64_t to, const struct message *message);
uint64_t shard_call_timeout_ns(const struct shard_call *call);
/* The last message may still be crossing a slow link, so it has not timed out. */
bool shard_call_is_delivering(const struct node *node, const struct shard_call *call);

void shard_call_succeeded(struct shard_call *call, struct leader_hint *hint, uint64_t from);
/* These two return the pause before the next attempt. `leader` is the node that the refusal names, or 0. `hint` may be
 * NULL for a refusal by the caller's own shard. */
uint64_t shard_call_refused(
	struct shard_call *call, struct leader_hint *hint, uint64_t from, enum status status, uint64_t leader);
uint64_t shard_call_timed_out(struct shard_call *call, struct leader_hint *hint);

/* Routes a query that has no user data and that any replica answers, naming its leader. Prefers the leader that a local
 * replica hears, then the hint, and else picks a replica by *turn. The caller stores each answer's leader in the hint.
 * 0 if the shard has no replica. */
uint64_t shard_query_route(
	struct node *node, struct leader_hint *hints, size_t count, const struct map_shard *shard, uint32_t *turn);
/* Sends a query or any reply, which have no rows, to a node that may be this one. */
void shard_message_send(struct node *node, uint64_t to, const struct message *message);

#endif
