/* Map changes for recovery from a lost quorum (docs/internals/recovery.md). A lost node stays fenced until it is
 * decommissioned, and its replicas are placed elsewhere where the policies allow. Pure. */
#ifndef DOMICILE_REPLICATION_META_LOST_H
#define DOMICILE_REPLICATION_META_LOST_H

#include "replication/meta/meta.h"

struct meta_rebuild {
	uint64_t survivor; /* The node that becomes meta's only voter. It is in the map and not lost. */
	const uint64_t *lost;
	unsigned lost_count;
	uint64_t epoch, id_next; /* Both above the map's. */
	uint64_t now_us;
};
/* Turns a survivor's map into the first map of the rebuilt meta group. This bypasses meta's log. */
void meta_rebuild(struct cluster_map *map, const struct meta_rebuild *rebuild);

#endif
