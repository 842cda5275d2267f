/* Closes a policy's replicas on this node while its key is unavailable, and reopens them afterwards. A policy is *held*
 * from locking_close() until locking_reopen(). The node also holds a policy by itself if one of its replicas needs a
 * key that is unavailable, at startup or when it is reopened. See docs/internals/locking.md. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_ENCRYPTION_LOCKING_H
#define DOMICILE_SERVER_NODE_ENCRYPTION_LOCKING_H

#include <stdbool.h>
#include <stdint.h>

struct node;

/* These two may be repeated, and called before the replicas are open. They ignore NODE_POLICY. */
void locking_close(struct node *node, uint64_t policy);
void locking_reopen(struct node *node, uint64_t policy);
bool locking_holds(const struct node *node, uint64_t policy);
/* The policy is held, and neither a replica nor the journal needs its keys. Poll it after locking_close(). */
bool locking_closed(const struct node *node, uint64_t policy);

/* Visits the closed replicas, including those that are about to be reopened. */
typedef void locking_replica_fn(void *arg, uint64_t group, uint64_t replica, uint64_t policy);
void locking_each(const struct node *node, locking_replica_fn *fn, void *arg);
/* Visits the stopped and closed replicas that may have data, which leaves out witnesses. `policy` is 0 if it is
 * unknown. Whatever reports on all of the node's data must count these. */
void locking_each_copy(const struct node *node, locking_replica_fn *fn, void *arg);

/* Whether another node has recently said that it holds the policy. Safety never depends on this. */
bool locking_peer_holds(const struct node *node, uint64_t peer, uint64_t policy);

#endif
