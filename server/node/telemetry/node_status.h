/* What a node reports about itself. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_TELEMETRY_NODE_STATUS_H
#define DOMICILE_SERVER_NODE_TELEMETRY_NODE_STATUS_H

#include <stdbool.h>

struct hosted;
struct node;

/* Whether the replica leads, or currently hears its leader. In node_metrics.c. */
bool node_leader_heard(const struct node *node, const struct hosted *hosted);

#endif
