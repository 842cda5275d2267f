/* Meta's side of the held erasure records (policy/map/held.h). It takes a record only while its policy has no shards,
 * and drops it once every shard that needs it has it. So a shard that has taken the records can miss none. Pure. */
#ifndef DOMICILE_REPLICATION_META_RESTORE_HELD_H
#define DOMICILE_REPLICATION_META_RESTORE_HELD_H

#include "replication/meta/meta.h"

/* After a change of the rules. Drops the records of policies that were deleted or abandoned. */
void meta_held_observe(struct cluster_map *map);
void meta_held_assert_invariants(const struct cluster_map *map);

#endif
