/* Makes a leader step down if its links carry heartbeats but not its log entries, as behind a path that drops large
 * packets. It would otherwise keep its lease for ever and commit nothing. Event loop only. */
#ifndef DOMICILE_SERVER_NODE_PLACEMENT_BROKEN_LINKS_H
#define DOMICILE_SERVER_NODE_PLACEMENT_BROKEN_LINKS_H

struct node;

void broken_links_step_down(struct node *node); /* At every tick. */

#endif
