/* Decides from the damage records whether the node's disk keeps failing, and paces the repairs on such a disk. The
 * autopilot then drains the node. Event loop only. */
#ifndef DOMICILE_SERVER_NODE_HEALTH_FAILING_DISK_H
#define DOMICILE_SERVER_NODE_HEALTH_FAILING_DISK_H

#include <stdbool.h>
#include <stdint.h>

struct node;

bool failing_disk_update(struct node *node); /* Raises or clears the condition, and returns whether it is active. */
/* Whether a replica that has been damaged for `waited_ns` should wait longer for its repair. */
bool failing_disk_delays_repair(const struct node *node, uint64_t waited_ns);

#endif
