/* Which ended operations a full map forgets. That is the oldest, but from level 4 a rebind outlasts later operations
 * while a policy that its keys left may still have their bytes, since only the rebind leads an erasure to that policy's
 * nodes. Up to half of the table is kept in this way. Of a rebind that goes earlier, the map's forgotten_rebinds keep
 * that policy and a prefix of the keys, or the hash of a single key. Pure. */
#ifndef DOMICILE_POLICY_MAP_OPERATION_HISTORY_H
#define DOMICILE_POLICY_MAP_OPERATION_HISTORY_H

#include "policy/map/map.h"

/* Whether the operation is a rebind that ended less than erase_within ago, by the longest of its policies. */
bool map_operation_is_kept(const struct cluster_map *map, const struct map_operation *operation, uint64_t now_us);
/* The position of the operation that makes room for a new one. At least one must have ended. */
uint32_t map_operation_to_forget(const struct cluster_map *map, uint64_t now_us);
/* For meta only. Removes that operation, and updates forgotten_rebinds. */
void map_operation_forget(struct cluster_map *map, uint64_t now_us);
/* For meta only, before it deletes the policy. Its rebinds then still expire by its erase_within. */
void map_operations_note_deletion(struct cluster_map *map, const struct policy *policy);
/* The ID from which on the map has every operation. 0: it has forgotten none. UINT64_MAX: unknown. */
uint64_t map_operations_complete_from(const struct cluster_map *map);

#endif
