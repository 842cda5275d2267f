/* Compacts an engine soon after much of it was deleted, so that its disk space does not wait for the next erasure.
 * Unlike erasure it has no deadline and leaves the log alone. It also rewrites engines under their active data key.
 * Runs on the event loop, with one pool job at a time. */
#ifndef DOMICILE_SERVER_NODE_COMPLIANCE_RECLAIM_H
#define DOMICILE_SERVER_NODE_COMPLIANCE_RECLAIM_H

#include <stddef.h>
#include <stdint.h>

#include "server/replica/pool_job.h"

struct reclaim {
	struct pool_job job;	/* The compaction of one replica. */
	uint64_t start_ns;	/* When the running job started, or the next one may start; 0 if none is planned. */
	uint64_t rest_until_ns; /* No job starts earlier. */
	size_t slot;		/* Where in the node's table the last candidate was, so that replicas take turns. */
	bool reencrypts;	/* The running job rewrites the replica under its active data key. */
	bool merges;		/* It only merges a level that an erasure has added. */
};

/* Returns when to call it again, or UINT64_MAX. */
uint64_t reclaim_run(struct node *node);
/* Queues one attempt to rewrite the replica under its active data key, and shortens the current pause between jobs. */
void reclaim_reencrypt(struct node *node, struct hosted *hosted, uint64_t pause_max_ns);
void reclaim_cancel(struct node *node);

#endif
