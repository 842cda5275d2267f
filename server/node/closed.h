/* The replicas that this node stores but has closed, because their policy's key is unavailable. A closed replica keeps
 * its engine, its journal records and its place in the map; see docs/internals/encryption.md. encryption/locking.c
 * decides when to close and reopen. Implemented in node_closed.c; runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_CLOSED_H
#define DOMICILE_SERVER_NODE_CLOSED_H

#include "server/node/hosted.h"

struct closed_replica {
	uint64_t group, replica;
	uint64_t policy;	 /* 0 if neither the ledger nor the files tell. */
	uint64_t size;		 /* Bytes of its engine; 0 if it was closed at startup. */
	uint64_t promise_end_ns; /* It may vote again from then on. */
	uint64_t ticket;	 /* The journal's ticket that covers all its records. */
	bool diverged;		 /* It had diverged when it was closed, which the journal may not say yet. */
	bool late;		 /* It has missed an erasure deadline, and that was reported. */
	bool unreadable;	 /* The last attempt to reopen it found a key unavailable. */
};

/* The pointers are valid until a replica is closed, reopened or removed. */
struct closed_replica *node_closed(const struct node *node, uint64_t group); /* NULL if it has none. */
size_t node_closed_count(const struct node *node);
struct closed_replica *node_closed_at(const struct node *node, size_t at);
/* The ID of this node's replica of the group, open or closed; 0 if it has none. */
uint64_t node_replica_of(const struct node *node, uint64_t group);

/* Visits the stopped and closed replicas that may have data, which leaves out witnesses. `policy` is 0 if it is
 * unknown. Whatever reports on all of the node's data must count these. */
typedef void closed_replica_fn(void *arg, uint64_t group, uint64_t replica, uint64_t policy);
void node_each_closed_copy(const struct node *node, closed_replica_fn *fn, void *arg);

/* The policies whose replicas are to be closed. Locking and unlocking may be repeated, and may precede the opening of
 * the replicas. They ignore NODE_POLICY. */
void node_lock_policy(struct node *node, uint64_t policy);
void node_unlock_policy(struct node *node, uint64_t policy);
bool node_policy_locked(const struct node *node, uint64_t policy);
size_t node_locked_policies(const struct node *node, const uint64_t **policies); /* Returns their number. */

/* The first step of closing: the replica leaves its group and starts no more work. */
void hosted_stop(struct node *node, struct hosted *hosted);
/* The second step, which frees `hosted`. Returns false, and must be called again, while pool jobs pin it. */
bool hosted_close(struct node *node, struct hosted *hosted) MUST;
/* BUSY: try again soon. KEY_UNAVAILABLE: it stays closed. Any other failure has stopped the node. */
enum status closed_reopen(struct node *node, struct closed_replica *closed) MUST;
/* Begins to delete its files and records, which needs no key. Returns false if that must wait. */
bool closed_remove(struct node *node, const struct closed_replica *closed) MUST;

#endif
