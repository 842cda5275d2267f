/* What the daemon's restore jobs (server/daemon/restore/jobs.h) need from the node. These are entry points, like those
 * of node.h. */
#ifndef DOMICILE_SERVER_NODE_BACKUP_RESTORE_H
#define DOMICILE_SERVER_NODE_BACKUP_RESTORE_H

#include "policy/restore/change.h"
#include "policy/restore/roster.h"
#include "server/node/backup/access.h"
#include "server/replica/node_time.h"

/* For the fence (restore/fence.c). The body is a ticket and a registration, both u64. With registration 0 the node
 * registers the ticket, and answers with a new registration. With that one it opens the ticket for writes. */
#define RESTORE_VERB_SPACE  "backup.restore.space"
#define RESTORE_VERB_TICKET "backup.restore.ticket"

/* Opens the job's target, with the results of backup_access_open(). Also BUSY until the node has the
 * request's map, and until a WRITE is durable in the ledger. `ledger_sequence` is the job's, and 0 at first. */
enum status node_restore_begin(struct node *node, const struct restore_request *request, struct node_time time,
	uint64_t *ledger_sequence, struct backup_access **access, struct backup_error *error) MUST;
/* Sends a step to meta's leader. It may be lost. The map may have changed when this returns. */
void node_restore_send(struct node *node, const struct restore_change *step, struct node_time time);
/* restore_record_refusal() for a record of this node's map. */
const char *node_restore_refusal(const struct node *node, const struct restore_record *record);
/* The roster is empty if the node does not know the restore, as below level 3. */
void node_restore_find_roster(const struct node *node, uint64_t id, struct restore_roster *roster);

/* The daemon says whether a job that writes is queued or running here. */
void node_restore_set_writing(struct node *node, bool writing);
/* Whether there was such a job below level 3 at or after `since_ns`, which is not 0. It may have written an erased name
 * after the replicas looked for it. */
bool node_restore_ran_unfenced(struct node *node, uint64_t since_ns);

#endif
