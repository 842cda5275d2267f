/* The part of a backup that runs at each shard's leader (docs/internals/backup.md): it archives the shard's changes and
 * scans its rows. A leader keeps nothing that its successor needs. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_BACKUP_CAPTURE_H
#define DOMICILE_SERVER_NODE_BACKUP_CAPTURE_H

#include <stdbool.h>

struct node;
struct hosted;

/* Starts capturing a shard that is led here, if it has streams. That ends by itself with the term or the streams. */
void capture_plan(struct node *node, struct hosted *hosted);
void capture_wake(struct node *node);
void capture_drop(struct hosted *hosted);
/* A merge removes its source's log. It may fence the source only while archiving works, and switch only once the log
 * is archived up to the fence. A target that keeps failing gets a gap instead, and then holds up nothing. */
bool capture_allows_merge(const struct node *node, const struct hosted *source);

#endif
