/* Cross-shard transactions at a node: their steps at the gateway, reads of several keys, and the messages between
 * shards. Runs on the event loop. See docs/internals/transactions.md. */
#ifndef DOMICILE_SERVER_NODE_TXN_TXN_H
#define DOMICILE_SERVER_NODE_TXN_TXN_H

#include "server/node/shard_call.h"
#include "server/node/txn/memory.h"
#include "server/replica/txn/intents.h"

struct hosted;
struct metrics;
struct node;
struct peer_identity;
struct pending;

enum { TXN_LEADER_HINTS = 256 };

enum txn_result { TXN_RESULT_PREPARED, TXN_RESULT_CONFLICT, TXN_RESULT_ABORTED, TXN_RESULT_LOCKED, TXN_RESULTS };

struct node_txns {
	uint64_t wake_ns; /* When recovery.c runs next. */
	uint32_t turn;	  /* Picks a replica where no leader is known. */
	struct leader_hint hints[TXN_LEADER_HINTS];
	struct txn_recovered recovered;
	uint64_t results[TXN_RESULTS]; /* Of the PREPAREs and LOCKs that this node has answered. */
	uint64_t wait_timeouts;
	struct txn_memory memory;
};

/* request.c */
extern const char txn_locked_text[];
/* These validate a GET_MANY and the step of a TXN, if it has one. The parts are well-formed, and the cluster has
 * FEATURE_TRANSACTIONS. They set *why unless the result is OK. */
enum status txn_check_get_many(const struct node *node, const struct message_request *ask, const char **why);
enum status txn_check_step(const struct node *node, const struct message_request *ask, const char **why);
/* Whether the request needs only the permission of a reader's place. May clear the subject's claim in *ask. */
bool txn_admit_as_reader(struct node *node, const struct peer_identity *who, struct message_request *ask);
/* Whether it resolves a piece that is held here. Rate limits do not apply to that. */
bool txn_releases_locks(const struct node *node, const struct message_request *ask);
/* False: the write is a PREPARE or LOCK for which this node or another replica has no memory now. */
bool txn_has_room(struct node *node, const struct hosted *hosted, const struct command *command);
/* For each write that the gateway has taken. */
void txn_track_write(struct node *node, struct pending *pending, const struct command *command);
void txn_propose_resolve(struct node *node, struct hosted *hosted, uint64_t token, struct command *command);
/* Counts the outcome of a write, and turns it into the one that its client is to see. */
struct driver_outcome txn_outcome_for_client(
	struct node *node, const struct pending *pending, const struct driver_outcome *outcome);
void txn_metrics(const struct node *node, struct metrics *metrics);

/* read.c */
/* True if the read waits for an intent, or has been answered and released. */
bool txn_read_waits(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token);
/* After txn_read_waits(): the read is served again when an intent is resolved, or refused when its time is up. */
void txn_read_await_intents(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token);
void txn_read_timed_out(struct node *node, struct pending *pending);
/* Iterates over the keys of a GET or GET_MANY, or the prefix of a scan. Start with *at = 0. */
bool txn_read_next_key(const struct pending *pending, size_t *at, struct bytes *key);
/* False: it goes on later, and keeps its `pending`. */
bool txn_answer_get_many(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token);

/* recovery.c */
void txn_run(struct node *node);
void txn_received(struct node *node, uint64_t from, const struct message *message);

#endif
