/* Cross-shard transactions at a node: their steps at the gateway, reads of several keys, and the messages between
 * shards. Runs on the event loop. See docs/internals/transactions.md. */
#ifndef DOMICILE_SERVER_NODE_TXN_TXN_H
#define DOMICILE_SERVER_NODE_TXN_TXN_H

#include "server/node/pending.h"
#include "server/node/shard_call.h"
#include "server/node/txn/memory.h"
#include "server/replica/txn/intents.h"

struct hosted;
struct metrics;
struct node;

enum { TXN_LEADER_HINTS = 256 };

enum txn_result { TXN_RESULT_PREPARED, TXN_RESULT_CONFLICT, TXN_RESULT_ABORTED, TXN_RESULT_LOCKED, TXN_RESULTS };

struct node_txns {
	uint64_t wake_ns; /* When recovery.c runs next. */
	uint32_t turn;	  /* Picks a replica where no leader is known. */
	struct leader_hint hints[TXN_LEADER_HINTS];
	struct txn_recovered recovered;
	uint64_t results[TXN_RESULTS]; /* Of the PREPAREs and LOCKs that this node has answered. */
	struct txn_memory memory;
};

/* What a pending request has to do with transactions. */
struct pending_txn {
	uint64_t version; /* Reads: they wait for the intents up to this version. */
	uint32_t size;	  /* PREPARE, LOCK: its share of `memory.proposed`. */
	uint8_t step;	  /* Writes: enum txn_step_kind, or 0. */
	bool loaded;	  /* GET_MANY: a pool job has brought its rows into the cache. */
};
PRIVATE_PART(pending_txn, struct pending_txn, struct pending, txn)

/* request.c */
void txn_metrics(const struct node *node, struct metrics *metrics);

/* read.c */
/* For a read that has passed READ_WAITS: it is served again when an intent is resolved, or refused when its time is up.
 */
void txn_read_await_intents(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token);

/* recovery.c */
void txn_run(struct node *node);
void txn_received(struct node *node, uint64_t from, const struct message *message);

#endif
