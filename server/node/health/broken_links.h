/* Makes a leader step down if its links carry heartbeats but not its log entries, as behind a path that drops large
 * packets. It would otherwise keep its lease for ever and commit nothing. Event loop only. */
#ifndef DOMICILE_SERVER_NODE_HEALTH_BROKEN_LINKS_H
#define DOMICILE_SERVER_NODE_HEALTH_BROKEN_LINKS_H

#include <stdbool.h>

struct node;

/* Returns whether a leader on this node has stepped down. The node must then count as impaired for a while, or the
 * successor would transfer leadership straight back. */
bool broken_links_step_down(struct node *node);

#endif
