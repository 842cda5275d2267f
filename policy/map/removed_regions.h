/* What the map remembers of removed regions: their decommissioned nodes and, from FEATURE_REMOVED_REGIONS on, their CAs
 * among the retired ones. Both tables are bounded, so a removal is forgotten in the end. Pure. */
#ifndef DOMICILE_POLICY_MAP_REMOVED_REGIONS_H
#define DOMICILE_POLICY_MAP_REMOVED_REGIONS_H

#include "policy/map/map.h"

/* Whether the map has no region with this name, but remembers that it had one. */
bool map_region_was_removed(const struct cluster_map *map, const char *name);
/* Whether a decommissioned node was in a region with this name. */
bool map_had_node_in(const struct cluster_map *map, const char *region);
/* Whether a retired CA belongs to a region that contains the place. */
bool map_has_retired_ca_for(const struct cluster_map *map, const struct place *place);

#endif
