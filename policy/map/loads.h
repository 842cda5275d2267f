/* The number of wanted replicas on each node. Placement needs these counts for every shard that it places, and counting
 * takes time linear in the cluster's shards. A change that places many shards therefore counts once and sets
 * `map->loads`, which meta_shard_want() keeps up to date. */
#ifndef DOMICILE_POLICY_MAP_LOADS_H
#define DOMICILE_POLICY_MAP_LOADS_H

#include "policy/map/map.h"

struct map_loads {			  /* Indexed like map->nodes. */
	uint32_t replicas[MAP_NODES_MAX]; /* Shards that want a replica on the node. */
	uint32_t leads[MAP_NODES_MAX];	  /* Those of them that list the node first. */
};

/* Copies `map->loads` if it is set, and otherwise counts all shards. */
void map_loads_count(const struct cluster_map *map, struct map_loads *loads);
/* Add or subtract the shard's wanted replicas. They do nothing if `loads` is NULL. */
void map_loads_add(const struct cluster_map *map, struct map_loads *loads, const struct map_shard *shard);
void map_loads_remove(const struct cluster_map *map, struct map_loads *loads, const struct map_shard *shard);

#endif
