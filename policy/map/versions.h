/* What a policy's previous versions allowed, including those that the map no longer keeps. Pure. */
#ifndef DOMICILE_POLICY_VERSIONS_H
#define DOMICILE_POLICY_VERSIONS_H

#include "policy/map/map.h"

/* Whether the map may have forgotten a version of the policy. Below level 4 that is inferred from a full history. */
bool policy_has_forgotten_versions(const struct cluster_map *map, const struct policy *policy);
/* False only if no version, kept or forgotten, can have put data on a node at the site. */
bool policy_may_have_stored(const struct cluster_map *map, const struct policy *policy, const struct site *site);

#endif
