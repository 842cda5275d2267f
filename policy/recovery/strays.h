/* Explains a row that lies in a shard where its key does not live, from the operations that the map remembers. Pure.
 * See docs/internals/recovery.md. */
#ifndef DOMICILE_POLICY_STRAYS_H
#define DOMICILE_POLICY_STRAYS_H

#include "policy/map/map.h"

/* The Unix times between which a recovery may have lost a shard's writes; both 0 if it was never recovered. */
struct lost_period {
	uint64_t from_us, to_us;
};

enum stray {
	STRAY_MOVING,	   /* A running operation will serve or purge it. */
	STRAY_LEFT_BEHIND, /* An operation purged it during the lost period. */
	STRAY_UNEXPLAINED, /* It may be the key's only copy, as when meta has lost the operation that brought it. */
};
enum stray stray_explain(const struct cluster_map *map, const struct map_shard *shard, struct bytes key,
	uint64_t written_us, struct lost_period lost);

/* Whether the operation has finished, and the shard may have lost keys that it brought. */
bool stray_arrivals_lost(const struct map_operation *operation, const struct map_shard *shard, struct lost_period lost);

#endif
