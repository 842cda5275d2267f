/* Changes the map's restore table, which holds the claims of prunes as well as the restores. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_BACKUP_RESTORE_STEP_H
#define DOMICILE_SERVER_NODE_BACKUP_RESTORE_STEP_H

#include "policy/restore/change.h"

/* After this much silence a node loses its claims, and its parts if another node can take them. */
enum { RESTORE_SILENT_S = 20 };

struct node;

/* Sends a step to meta's leader. It may be lost, so the sender repeats it until the map shows its effect. */
void restore_send_step(struct node *node, const struct restore_change *step);

#endif
