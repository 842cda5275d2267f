/* A path from one node to another that drops large packets. Small messages pass on the main connection. The bulk one
 * delivers in order, so nothing passes there. One such path exists at a time. */
#ifndef DOMICILE_TESTS_SIM_MTU_HOLE_H
#define DOMICILE_TESTS_SIM_MTU_HOLE_H

#include "tests/sim/world.h"

void mtu_hole_open(const struct world_node *from, const struct world_node *to); /* `to` NULL: to every node. */
/* Until the hole is closed, a large packet blocks a bulk connection only until TCP gives up, after 4 s. Small messages
 * pass on the next connection. */
void mtu_hole_use_tcp_timeout(void);
void mtu_hole_close(void);
bool mtu_hole_drops(const struct world_node *from, const struct world_node *to, bool bulk, size_t size);

#endif
