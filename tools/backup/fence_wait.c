/* See tools/backup/fence_wait.h. */
#include "tools/backup/fence_wait.h"

#include <stdio.h>

#include "tools/cli/wait.h"

enum { STEP_MS = 500 };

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

void fence_wait(const struct invocation *invocation)
{
	struct wait wait = wait_begin(invocation, (uint64_t)FENCE_WAIT_S * 1000, STEP_MS);

	while (wait_for(&wait, "writes with the old key to end"))
		;
	wait_end(&wait);
}
