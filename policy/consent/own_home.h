/* Decides whether a client may use a subject's home although an owned home has not answered: rule SO5 in own_home.c. It
 * reads only signed parts of the map, and compares whole regions. Pure. */
#ifndef DOMICILE_POLICY_CONSENT_OWN_HOME_H
#define DOMICILE_POLICY_CONSENT_OWN_HOME_H

#include "policy/map/map.h"

/* `home` and `silent` are homes of `binding`. `caller` is where the request comes from. */
bool home_is_usable_without(const struct cluster_map *map, const struct map_binding *binding, const struct policy *home,
	const struct policy *silent, const struct place *caller) MUST;
/* Whether the home has a copy in the caller's region. */
bool home_is_local(const struct cluster_map *map, const struct policy *home, const struct place *caller) MUST;

#endif
