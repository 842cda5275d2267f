/* `make scale`: what a large cluster costs in map size, map traffic and recovery time. The method and the results are
 * in README.md. */
#ifndef DOMICILE_TESTS_SCALE_H
#define DOMICILE_TESTS_SCALE_H

#include "replication/meta/meta.h"

#define MS_NS	  UINT64_C(1000000)
#define SECOND_NS UINT64_C(1000000000)

void *allocate(size_t count, size_t size); /* Zeroed. Exits if memory runs out. */
double cpu_ms(void);			   /* CPU time of this process so far. */
struct cluster_map *full_size_map(void);
void must_apply(struct cluster_map *map, const struct change *change); /* Exits if meta refuses the change. */

/* Each step prints its results. Those that return bool return false if the cluster did not behave correctly. */
struct cluster_map *cluster_build(uint32_t nodes, uint32_t shards);
void cluster_measure(struct cluster_map *map);
bool failover_run(const struct cluster_map *map, uint32_t lost);
bool repair_run(struct cluster_map *map, uint32_t lost);

#endif
