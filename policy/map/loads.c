/* Replica counts per node; see map/loads.h. */
#include "policy/map/loads.h"

#include <assert.h>

static void adjust(const struct cluster_map *map, struct map_loads *loads, const struct map_shard *shard, uint32_t by)
{
	assert(shard->wanted_count <= REPLICAS_MAX);
	for (unsigned i = 0; loads && i < shard->wanted_count; i++) {
		const struct map_node *node = map_node_find(map, shard->wanted[i].node);
		if (!node)
			continue;
		loads->replicas[node - map->nodes] += by;
		loads->leads[node - map->nodes] += i == 0 ? by : 0;
	}
}

void map_loads_add(const struct cluster_map *map, struct map_loads *loads, const struct map_shard *shard)
{
	adjust(map, loads, shard, 1);
}

void map_loads_remove(const struct cluster_map *map, struct map_loads *loads, const struct map_shard *shard)
{
	adjust(map, loads, shard, (uint32_t)-1);
}

void map_loads_count(const struct cluster_map *map, struct map_loads *loads)
{
	assert(map->node_count <= MAP_NODES_MAX);
	if (map->loads) {
		*loads = *map->loads;
		return;
	}
	*loads = (struct map_loads){ 0 };
	for (uint32_t i = 0; i < map->shard_count; i++)
		map_loads_add(map, loads, &map->shards[i]);
}
