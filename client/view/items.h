/* view/items.h: what the cluster map and its nodes hold, as items of the lists of docs/schema/: the same for `domctl -o
 * json`, for the JSON API of a node and for the console. The caller owns what it is given. */
#ifndef DOMICILE_VIEW_ITEMS_H
#define DOMICILE_VIEW_ITEMS_H

#include "client/view/form.h"
#include "client/view/statuses.h"

json_t *region_item(const struct cluster_map *map, uint32_t index); /* of the map's regions */
json_t *node_item(const struct cluster_map *map, const struct statuses *statuses, const struct map_node *node);
/* Each pair of regions once; [r][r] where it was measured. */
json_t *rtt_items(const struct cluster_map *map, const struct statuses *statuses);

json_t *policy_item(const struct cluster_map *map, const struct policy *policy);
json_t *binding_item(const struct cluster_map *map, const struct map_binding *binding, enum form form);

/* statuses may be empty: the leader is then unknown. */
json_t *shard_item(const struct cluster_map *map, const struct statuses *statuses, const struct map_shard *shard);
json_t *shard_replicas(const struct cluster_map *map, const struct statuses *statuses, const struct map_shard *shard);
json_t *operation_item(const struct cluster_map *map, const struct map_operation *operation);
/* What clients waited for too long, at all nodes that told, the newest first. */
json_t *slow_items(const struct cluster_map *map, const struct statuses *statuses);
/* Recent request latency, one item per node. */
json_t *latency_items(const struct cluster_map *map, const struct statuses *statuses);

#endif
