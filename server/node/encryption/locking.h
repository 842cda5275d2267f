/* Closes a policy's replicas on this node while its key is unavailable, and reopens them afterwards. A policy is *held*
 * from node_lock_policy() until node_unlock_policy(). The node also holds a policy by itself if one of its replicas
 * needs a key that is unavailable, at startup or when it is reopened. See docs/internals/encryption.md. Runs on the
 * event loop. */
#ifndef DOMICILE_SERVER_NODE_ENCRYPTION_LOCKING_H
#define DOMICILE_SERVER_NODE_ENCRYPTION_LOCKING_H

#include "server/node/closed.h"

/* The policy is held, and neither a replica nor the journal needs its keys. Poll it after node_lock_policy(). */
bool locking_closed(const struct node *node, uint64_t policy);

/* Visits the closed replicas, including those that are about to be reopened. */
void locking_each(const struct node *node, closed_replica_fn *fn, void *arg);

/* Whether another node has recently said that it holds the policy. Safety never depends on this. */
bool locking_peer_holds(const struct node *node, uint64_t peer, uint64_t policy);

#endif
