/* Sends the node's own reports and requests to meta. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_META_CHANGE_H
#define DOMICILE_SERVER_NODE_META_CHANGE_H

#include "policy/map/change.h"

struct node;

/* Sets the change's time, and proposes it here or at meta's leader. It may be lost, so repeat it until the map shows
 * its effect. */
void meta_send_change(struct node *node, struct change *change);

#endif
