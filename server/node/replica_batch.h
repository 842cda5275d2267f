/* Creates and deletes the files of replicas on the block pool. Each takes dozens of syncs and unlinks, which on the
 * event loop would let the leases of all other shards expire.
 *
 * A reconciliation fills a batch, and one batch runs at a time. A replica in it is neither hosted nor closed, and has
 * no driver. After a crash it is either whole or absent, and the mover decides again. */
#ifndef DOMICILE_SERVER_NODE_REPLICA_BATCH_H
#define DOMICILE_SERVER_NODE_REPLICA_BATCH_H

#include "server/node/service.h"
#include "server/replica/new_engine.h"
#include "server/replica/pool_job.h"

enum { REPLICA_BATCH_MAX = 16 }; /* Of each kind, so that new replicas cannot hold up the removals that make room. */

struct replica_creation {
	struct stored_replica stored;
	struct new_engine files;
	bool joins; /* It learns its membership from the leader. */
};

struct replica_removal {
	struct stored_replica stored;
	struct engine *engine; /* NULL once it is closed. */
	enum status status;
};

struct replica_batch {
	struct pool_job job;
	struct replica_creation creations[REPLICA_BATCH_MAX];
	struct replica_removal removals[REPLICA_BATCH_MAX];
	uint32_t creation_count, removal_count;
	uint64_t retry_ns; /* After a creation has failed, none begins before this. */
};

uint32_t replica_batch_count(const struct node *node);
const struct stored_replica *replica_batch_at(const struct node *node, uint32_t at);
/* While this is true, the group gets no other replica here, and its files do not count as gone. */
bool replica_batch_has(const struct node *node, uint64_t group);

/* Adds the replica to the batch, unless it must wait. The mover asks until it is hosted. `birth` is its first
 * membership, or NULL if it learns that from the leader. */
void replica_batch_create(struct node *node, const struct stored_replica *stored, const struct membership *birth);
bool replica_batch_takes_removal(const struct node *node);
/* Takes over `engine`, which is NULL for a closed replica. */
void replica_batch_remove(struct node *node, const struct stored_replica *stored, struct engine *engine);

void replica_batch_start(struct node *node);  /* After a reconciliation. */
void replica_batch_settle(struct node *node); /* Before one: hosts the replicas whose files are ready. */
void replica_batch_close(struct node *node);

#endif
