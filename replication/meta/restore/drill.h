/* Meta's record of restore drills. One counts only for a policy that it restored completely, from a backup that this
 * cluster made of it. Folder-internal. Pure. */
#ifndef DOMICILE_REPLICATION_META_DRILL_H
#define DOMICILE_REPLICATION_META_DRILL_H

#include "replication/meta/meta.h"

/* Records all of the encoded restore tasks, or refuses and records none. A later drill of a policy is kept. */
bool meta_drill_record(struct cluster_map *map, const struct change *change, struct bytes tasks,
	struct meta_result *result, bool *changed);
void meta_drill_observe(struct cluster_map *map);     /* Drops the drills whose policy or target has left the map. */
void meta_drill_check(const struct cluster_map *map); /* Asserts the invariants. */

#endif
