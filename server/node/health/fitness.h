/* Decides whether this node is impaired: its disk is full or slow, its clock is wrong, or a replica is recovering or
 * has diverged. An impaired node transfers its leaderships to healthy nodes and holds no read leases. Event loop. */
#ifndef DOMICILE_SERVER_NODE_HEALTH_FITNESS_H
#define DOMICILE_SERVER_NODE_HEALTH_FITNESS_H

#include <stdbool.h>
#include <stdint.h>

struct node;

struct fitness {
	uint64_t flush_began_ns;  /* Of the journal flush under way. */
	unsigned slow_flushes;	  /* How many of the latest flushes were slow, without a fast one between. */
	uint64_t slow_flush_ms;	  /* Duration of the last slow flush. */
	uint64_t slow_until_ns;	  /* The disk counts as slow until then. */
	uint64_t clock_agreed_ns; /* When the system clock was last seen in use. */
};

void fitness_flush_began(struct node *node);
void fitness_flush_ended(struct node *node);
/* Raises and clears the node's conditions. `rate_differs`: the clock's rate disagrees with the majority. */
void fitness_update(struct node *node, bool rate_differs);
bool fitness_impaired(const struct node *node);

#endif
