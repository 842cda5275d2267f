/* What erasures must assume after meta was rebuilt from a survivor. Map changes that only the fenced nodes had are
 * undone, and may have let data reach nodes and backup targets that the map does not show. Pure. */
#ifndef DOMICILE_POLICY_ERASURE_LOST_CHANGES_H
#define DOMICILE_POLICY_ERASURE_LOST_CHANGES_H

#include "policy/erasure/request.h"

/* A rebuild of meta adds a multiple of this to the map's epoch and to its ID counter. */
#define META_REBUILD_JUMP (UINT64_C(1) << 24)

/* Whether meta was rebuilt since its epoch or ID counter, which is `current` now, had the value `earlier`. That value
 * may be a lost one, which lies inside the jump. */
static inline bool meta_was_rebuilt_since(uint64_t earlier, uint64_t current)
{
	return current > earlier && current - earlier >= META_REBUILD_JUMP / 2;
}

/* Whether a rebuild of meta may be what fenced the node, and it is not decommissioned yet. */
static inline bool node_awaits_decommission(const struct map_node *node)
{
	return node->lost && !node->lost_with_shard && node->state != NODE_GONE;
}
bool any_node_awaits_decommission(const struct cluster_map *map);

/* Whether a lost change may have spread the data that the request erases. A rebuild continues from the newest map of
 * any survivor, so only a node that it fenced can have acted on such a change. The data of a policy that no fenced node
 * could store is therefore where the map says. */
bool lost_changes_concern(const struct cluster_map *map, const struct erase_request *request);
/* Whether only a search can tell that the target lacks that data. Until then it gets no exclusion, and no receipt is
 * complete. */
bool target_awaits_search(
	const struct cluster_map *map, const struct erase_request *request, const struct backup_target *target);

#endif
