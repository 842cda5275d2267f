/* Finds the place or tag that a selector which matches nothing was probably meant to be. Pure. */
#ifndef DOMICILE_POLICY_SUGGEST_H
#define DOMICILE_POLICY_SUGGEST_H

#include "policy/map/map.h"

/* False if nothing in the cluster resembles the selector. */
bool selector_suggest(const struct cluster_map *map, const struct selector *selector, struct place *suggestion);

#endif
