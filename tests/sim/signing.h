/* Signed rules in the simulator: the administrator's side, and the check that honest clusters reject no map. */
#ifndef DOMICILE_TESTS_SIM_SIGNING_H
#define DOMICILE_TESTS_SIM_SIGNING_H

#include "policy/map/change.h"
#include "tests/sim/world.h"

enum { SIGNING_ADMIN_CA = 0xad };

extern bool signing_everywhere; /* --signed: every run turns signatures on. */

/* Turns signatures on, if the run wants them. False if the world has failed. */
bool signing_begin(struct world *world);
/* Signs the change as domctl would, on the newest map of any node, if it needs that. Valid until the next call. */
const struct change *signing_sign(const struct world *world, const struct change *change);
/* Whether this refusal only means that the change must be signed again. */
bool signing_was_stale(const char *detail);
void signing_set_io(struct node_io *io); /* A signer called "revoked" is revoked. */
void signing_observe(struct world *world, const struct world_node *node);

struct cluster_map *signing_copy_map(const struct cluster_map *map); /* The caller frees it. */

#endif
