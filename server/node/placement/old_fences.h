/* Bounds the fences that finished binding changes leave in a shard. Runs on the shard's leader, in the mover.
 *
 * Such a fence rejects only the stale requests for its own keys, but every request is compared with it. Lifting it is
 * safe, because the shard then rejects all requests from older maps.
 *
 * A directory's shard must likewise reject maps from before the map's alias_epoch (AL2). It does so by lifting the
 * fence of operation 0, which does not exist. That entry also dates its replicas' hints (AL11). */
#ifndef DOMICILE_SERVER_NODE_PLACEMENT_OLD_FENCES_H
#define DOMICILE_SERVER_NODE_PLACEMENT_OLD_FENCES_H

#include <stdbool.h>

struct hosted;
struct node;

enum { OLD_FENCES_KEPT = 16 };

/* Proposes to lift the oldest one if there are too many, or that of operation 0. Returns true if neither is needed. */
bool old_fences_settled(struct node *node, struct hosted *hosted);

#endif
