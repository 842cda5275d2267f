/* The restore jobs of this node: their admin verbs (policy/map/restore.h), their queue and their threads. From feature
 * level 3 on the map says which of them run. Jobs that were writing when the node stopped are resumed. Runs on the
 * event loop. */
#ifndef DOMICILE_SERVER_DAEMON_RESTORE_JOBS_H
#define DOMICILE_SERVER_DAEMON_RESTORE_JOBS_H

#include "server/node/node.h"

struct server;
struct restore_jobs;

struct restore_jobs *restore_jobs_new(struct server *server) MUST; /* The node is open. NULL: out of memory. */
/* To shut down, call stop, then free the server's own clients, then call free before the node is closed. Both accept
 * NULL. */
void restore_jobs_stop(struct restore_jobs *jobs);
void restore_jobs_free(struct restore_jobs *jobs);
void restore_jobs_map_changed(struct restore_jobs *jobs); /* Accepts NULL. */
/* The encoded jobs that are writing or verifying here, or have done so. NULL: out of memory. */
struct buffer *restore_jobs_describe(struct restore_jobs *jobs) MUST;
/* False if the message is not one of these verbs. Otherwise it has been answered. */
bool restore_jobs_requested(
	struct restore_jobs *jobs, uint64_t connection, const struct peer_identity *who, const struct message *message);

#endif
