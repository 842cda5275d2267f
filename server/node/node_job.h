/* Starts the node's pool jobs. server/replica/pool_job.h has the rules. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_NODE_JOB_H
#define DOMICILE_SERVER_NODE_NODE_JOB_H

#include "server/replica/pool_job.h"

/* A job that uses a replica passes it as `hosted`. After `done`, the node then looks at that replica, whose engine the
 * job may have found damaged, and the event loop looks at the node's deadline.
 *
 * With `hosted` NULL, a `done` that changes the deadline calls io.flush_wanted itself. */
void node_job_start(
	struct pool_job *job, struct node *node, struct hosted *hosted, const struct pool_job_type *type, void *arg);
/* For a job that could not be prepared: completes it at once, as if `run` had returned `status`. */
void node_job_fail(struct pool_job *job, struct node *node, struct hosted *hosted, const struct pool_job_type *type,
	void *arg, enum status status);

#endif
