/* The client side of the scenarios for erasure on demand. */
#ifndef DOMICILE_TESTS_SIM_STORY_RECEIPTS_H
#define DOMICILE_TESTS_SIM_STORY_RECEIPTS_H

#include "tests/sim/world.h"

enum { RECEIPT_CLIENT = 9000 }; /* Plus the slot of the node that is polled. */
void receipts_replied(struct world *world, unsigned client, const struct message *message);

#endif
