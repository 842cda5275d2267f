/* See tools/backup/fence_wait.h. */
#include "tools/backup/fence_wait.h"

#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"

enum { STEP_US = 500000 };

bool fence_wait_is_needed(const struct cluster_map *map, bool is_shared, char *who, size_t size)
{
	for (const struct map_node *node = map->nodes; node < map->nodes + map->node_count; node++) {
		if (map_node_fenced(map, node->id)) {
			snprintf(who, size, "fenced node %s", node->place.text);
			return true;
		}
	}
	snprintf(who, size, "another cluster that has backups there");
	return is_shared;
}

void fence_wait(void)
{
	const uint64_t end_ns = clock_boot_ns() + (uint64_t)FENCE_WAIT_S * 1000000000;

	while (clock_boot_ns() < end_ns)
		usleep(STEP_US);
}
