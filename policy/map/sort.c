/* Sorts the map's bindings in place. It is a heapsort because pure code may not call qsort(), which allocates. */
#include "policy/map/map.h"

/* Puts `moved` into the max-heap bindings[0..count), whose position `hole` is free. */
static void sift_down(struct map_binding *bindings, uint32_t count, uint32_t hole, const struct map_binding *moved)
{
	for (uint32_t child = 2 * hole + 1; child < count; child = 2 * hole + 1) {
		if (child + 1 < count && map_binding_compare(&bindings[child], &bindings[child + 1]) < 0)
			child++;
		if (map_binding_compare(moved, &bindings[child]) >= 0)
			break;
		bindings[hole] = bindings[child];
		hole = child;
	}
	bindings[hole] = *moved;
}

void map_sort_bindings(struct cluster_map *map)
{
	struct map_binding *bindings = map->bindings;

	for (uint32_t i = map->binding_count / 2; i-- > 0;) {
		const struct map_binding moved = bindings[i];

		sift_down(bindings, map->binding_count, i, &moved);
	}
	for (uint32_t count = map->binding_count; count-- > 1;) {
		const struct map_binding moved = bindings[count];

		bindings[count] = bindings[0];
		sift_down(bindings, count, 0, &moved);
	}
}
