/* Meta's side of the finalization steps (policy/upgrade/steps.h). Internal to meta. Pure. */
#ifndef DOMICILE_REPLICATION_META_META_FINALIZATION_H
#define DOMICILE_REPLICATION_META_META_FINALIZATION_H

#include "replication/meta/meta.h"

/* Call it in the change that has raised the map's level from `old_level`. */
void meta_finalization_begin(struct cluster_map *map, uint8_t old_level);
/* A step ends with the report of its last unit, or with that unit's removal. meta_apply() calls this by itself. */
void meta_finalization_observe(struct cluster_map *map);

#endif
