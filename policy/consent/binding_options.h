/* The policies that may come to hold a binding's keys, whichever way its pending operation ends. Pure. */
#ifndef DOMICILE_POLICY_CONSENT_BINDING_OPTIONS_H
#define DOMICILE_POLICY_CONSENT_BINDING_OPTIONS_H

#include "policy/map/map.h"

/* One policy, or the homes of a subject binding. A count of 0 means that the binding does not exist. */
struct homes {
	const uint64_t *ids; /* Borrowed from the map. */
	unsigned count;
	bool subjects;
};

struct binding_options {
	struct homes before; /* Until the operation switches, and if it fails. */
	struct homes after;  /* Equal to `before` if the binding is not pending. */
	bool pending;
};

/* `binding` may be NULL. */
struct binding_options binding_options_of(const struct cluster_map *map, const struct map_binding *binding);
/* The binding of the next shorter prefix, pending or not; NULL if there is none. */
const struct map_binding *binding_parent(const struct cluster_map *map, const struct map_binding *binding);
bool homes_equal(const struct homes *a, const struct homes *b);

#endif
