/* tests/sim/watchers.h: clients that follow keys, one in each region: in the EU all, elsewhere those of the world. They
 * ask replicas as client/watch/watch.c does, and are judged by what the others wrote: every acknowledged write is told
 * once and in order, unless a gap was told after it began; and what was told last of a key is what is there in the end.
 */
#ifndef DOMICILE_TESTS_SIM_WATCHERS_H
#define DOMICILE_TESTS_SIM_WATCHERS_H

#include "tests/sim/world.h"

enum { WATCH_CLIENT = 3000 };

struct watchers *watchers_new(struct world *world);
void watchers_free(struct watchers *watchers);
void watchers_start(struct world *world);
void watchers_replied(struct world *world, unsigned client, const struct message *reply);
void watchers_lost(struct world *world, unsigned client, unsigned slot);
/* When nothing is written any more and all replicas are equal: soon everything was told. */
void watchers_check(struct world *world);

#endif
