/* Lists the keys in which the copies of a shard differ, by scanning each copy while the shard serves. */
#ifndef DOMICILE_TOOLS_RECOVERY_COPY_DIFF_H
#define DOMICILE_TOOLS_RECOVERY_COPY_DIFF_H

#include "tools/recovery/copy_calls.h"

/* Reads the copies that the task's check has read, as a client of --as-region. `map` only names the nodes. Sets
 * *diff to the member `diff` of ShardCheck, or prints the failure and returns its exit code. */
int copy_diff_run(const struct invocation *invocation, const struct cluster_map *map, const struct copy_task *task,
	json_t **diff);
void copy_diff_print(const json_t *diff);

#endif
