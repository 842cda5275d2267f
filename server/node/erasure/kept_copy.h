/* Decides how long the files of a differing copy are kept (storage/engine/engine_kept.h): until the finding is
 * acknowledged, the disk is short of space, or an erasure pass needs them gone. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_ERASURE_KEPT_COPY_H
#define DOMICILE_SERVER_NODE_ERASURE_KEPT_COPY_H

#include <stdbool.h>

struct hosted;
struct node;

bool kept_copy_exists(const struct hosted *hosted);
/* Begins to delete the replica's kept copy, unless a deletion is running. Repeat it while the copy exists. */
void kept_copy_discard(struct node *node, const struct hosted *hosted, const char *reason);

#endif
