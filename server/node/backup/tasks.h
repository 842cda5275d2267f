/* Runs the tasks of policy/backup/task.h, and automatic pruning. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_BACKUP_TASKS_H
#define DOMICILE_SERVER_NODE_BACKUP_TASKS_H

#include "server/node/node.h"

#define BACKUP_VERB_RETENTION "backup.retention" /* Between nodes. The body is the target's ID. */

void backup_tasks_run(struct node *node);
/* Whether a prune of this node waits for the claim with this token, or still deletes manifests under it. */
bool backup_tasks_need_claim(const struct node *node, uint64_t token);

#endif
