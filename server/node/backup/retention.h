/* Automatic pruning. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_BACKUP_RETENTION_H
#define DOMICILE_SERVER_NODE_BACKUP_RETENTION_H

#include "policy/map/backup.h"

struct node;

/* Applies the target's keep_s and erase_within_s in the background and logs the outcome. It needs only the catalog key.
 * Does nothing while this node is pruning the target. If this node cannot reach the target, it asks one that is nearer
 * to it. */
void backup_retention_start(struct node *node, const struct backup_target *target);

#endif
