/* The part of a backup that runs at each shard's leader (docs/internals/backup.md): it archives the shard's changes and
 * scans its rows. A leader keeps nothing that its successor needs. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_BACKUP_CAPTURE_H
#define DOMICILE_SERVER_NODE_BACKUP_CAPTURE_H

#include <stdbool.h>

struct node;
struct hosted;

void capture_wake(struct node *node);
void capture_drop(struct hosted *hosted);

#endif
