/* Decides whether this node is impaired: its disk is full or slow, its clock is wrong, its links lose log entries, or
 * a replica is recovering or has diverged. An impaired node transfers its leaderships to healthy nodes and holds no
 * read leases. Event loop. */
#ifndef DOMICILE_SERVER_NODE_HEALTH_FITNESS_H
#define DOMICILE_SERVER_NODE_HEALTH_FITNESS_H

#include <stdbool.h>
#include <stdint.h>

struct node;

/* Raises and clears the node's conditions. `rate_differs`: the clock's rate disagrees with the majority. */
void fitness_update(struct node *node, bool rate_differs);
bool fitness_impaired(const struct node *node);
/* A leader here has stepped down because of its links. The node is impaired from now on, for 10 minutes. */
void fitness_note_broken_links(struct node *node);

#endif
