/* The locks of cross-shard transactions, by shard. Nodes report neither keys nor transaction IDs, so no viewer can
 * learn them. */
#ifndef DOMICILE_VIEW_LOCKS_H
#define DOMICILE_VIEW_LOCKS_H

#include "client/view/statuses.h"

/* Items of LockList: the shards that hold locks, and those whose locks are unknown. */
json_t *lock_items(const struct cluster_map *map, const struct statuses *statuses);

#endif
