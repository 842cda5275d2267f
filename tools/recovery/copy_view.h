/* Shows what the comparison of copies has found, as text or as JSON (docs/schema/ShardCheck.json). */
#ifndef DOMICILE_TOOLS_RECOVERY_COPY_VIEW_H
#define DOMICILE_TOOLS_RECOVERY_COPY_VIEW_H

#include "tools/recovery/copy_calls.h"

enum copy_verdict copy_task_verdict(const struct copy_task *task); /* COPIES_UNCHECKED unless it is done. */

json_t *copy_view_new(const struct cluster_map *map, const struct copy_task *task); /* An item of ShardCheck. */
void copy_view_print(const json_t *view);

/* The member `copies` of ClusterCheck: counts, and the views of the groups that are not clean. */
json_t *copy_summary_new(const struct cluster_map *map, const struct copy_task tasks[], size_t count);
void copy_summary_print(const json_t *summary);

#endif
