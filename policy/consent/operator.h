/* What a region's operator may change in the cluster map. Pure. */
#ifndef DOMICILE_POLICY_CONSENT_OPERATOR_H
#define DOMICILE_POLICY_CONSENT_OPERATOR_H

#include "base/operator_name.h"
#include "policy/map/change.h"

/* The region of an operator whose certificate has this place, or NULL if the place is not exactly a region's. */
const struct map_region *operator_region(const struct cluster_map *map, const struct place *place);

/* Whether the change concerns only the operator's own region: the state, addresses or removal of one of its nodes, its
 * own state, the rotation of its CA, or its approval of a proposal. */
bool operator_may_change(const struct cluster_map *map, const struct place *place, const struct change *change) MUST;

#endif
