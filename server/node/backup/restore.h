/* What the daemon's restore jobs (server/daemon/restore_jobs.h) need from the node. These are entry points, like those
 * of node.h. */
#ifndef DOMICILE_SERVER_NODE_BACKUP_RESTORE_H
#define DOMICILE_SERVER_NODE_BACKUP_RESTORE_H

#include "policy/restore_change.h"
#include "server/node/backup/access.h"
#include "server/replica/node_time.h"

/* Opens the job's target, with the results of backup_access_open(). Also BUSY until the node has the
 * request's map, and until a WRITE is durable in the ledger. `ledger_sequence` is the job's, and 0 at first. */
enum status node_restore_begin(struct node *node, const struct restore_request *request, struct node_time time,
	uint64_t *ledger_sequence, struct backup_access **access, struct backup_error *error) MUST;
/* Sends a step to meta's leader. It may be lost. The map may have changed when this returns. */
void node_restore_send(struct node *node, const struct restore_change *step, struct node_time time);
/* restore_record_refusal() for a record of this node's map. */
const char *node_restore_refusal(const struct node *node, const struct restore_record *record);

/* The daemon says whether a job that writes is queued or running here. */
void node_restore_set_writing(struct node *node, bool writing);
bool node_restore_is_writing(const struct node *node);

#endif
