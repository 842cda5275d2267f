/* Serves watches from a replica's log. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_WATCH_WATCH_H
#define DOMICILE_SERVER_NODE_WATCH_WATCH_H

#include "base/list.h"
#include "server/node/pending.h"

/* A watch's link in its replica's `awaiting` list, while it waits. */
PRIVATE_PART(watch_link, struct list, struct pending, own)
#define WATCH_OF(link) LIST_ENTRY(link, struct pending, own)

void watch_resume(struct node *node, struct hosted *hosted, struct pending *pending); /* Its marker is loaded. */

#endif
