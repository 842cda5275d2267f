/* usage: scale [NODES [SHARDS]]    See scale.h. */
#include "tests/scale/scale.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

enum { NODES_MIN = 15 };

void *allocate(size_t count, size_t size)
{
	void *memory = calloc(count, size);
	if (!memory) {
		fputs("scale: out of memory\n", stderr);
		exit(2);
	}
	return memory;
}

double cpu_ms(void)
{
	struct timespec now;
	clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &now);
	return (double)now.tv_sec * 1e3 + (double)now.tv_nsec / 1e6;
}

int main(int argc, char **argv)
{
	const unsigned long nodes = argc > 1 ? strtoul(argv[1], NULL, 10) : 200;
	const unsigned long shards = argc > 2 ? strtoul(argv[2], NULL, 10) : 50000;
	if (nodes < NODES_MIN || nodes > MAP_NODES_MAX || shards < 2 * nodes || shards > MAP_SHARDS_MAX) {
		fprintf(stderr,
			"usage: scale [NODES [SHARDS]], with %d to %d nodes and 2 shards per node to %d in all\n",
			NODES_MIN, MAP_NODES_MAX, MAP_SHARDS_MAX);
		return 2;
	}
	struct cluster_map *map = cluster_build((uint32_t)nodes, (uint32_t)shards);
	const uint32_t lost = map->node_count - 1; /* Not a member of meta. */
	cluster_measure(map);
	const bool good = failover_run(map, lost) && repair_run(map, lost);
	printf("%d passed, %d failed\n", good, !good);
	free(map);
	return good ? 0 : 1;
}
