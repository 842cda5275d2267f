/* Hands the targets, policies and feeds of the cluster that made the backup to this cluster's inventory
 * (policy/map/inventory.h), and names what of that cluster does not come back. Call these after
 * restore_check_settings(). */
#ifndef DOMICILE_TOOLS_RESTORE_PREDECESSOR_H
#define DOMICILE_TOOLS_RESTORE_PREDECESSOR_H

#include "tools/restore/plan.h"

/* An encoded struct inheritance, which the caller frees. Empty if this cluster made the backup or has no inventory. */
struct owned_bytes restore_inheritance_of(const struct restore_plan *plan);
/* Likewise, but never empty. */
struct owned_bytes restore_encode_inheritance(
	const struct restore_plan *plan, const struct cluster_map *predecessor, bool awaited);
/* Refuses a backup in a target that the predecessor had removed. The jobs know of that only once they write. */
int restore_check_removed_targets(const struct restore_plan *plan);
/* Adds to plan->omissions, and prints the additions. */
void restore_omit_predecessor(struct restore_plan *plan);

#endif
