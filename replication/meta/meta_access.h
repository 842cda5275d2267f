/* Changes of the access table (policy/map/access_table.h). */
#ifndef DOMICILE_REPLICATION_META_META_ACCESS_H
#define DOMICILE_REPLICATION_META_META_ACCESS_H

#include "replication/meta/meta.h"

bool meta_access_supported(const struct cluster_map *map, struct meta_result *result);
bool meta_apply_access(struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed);

#endif
