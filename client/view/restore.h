/* Restores as items of RestoreList, for domctl and the HTTP port. */
#ifndef DOMICILE_VIEW_RESTORE_H
#define DOMICILE_VIEW_RESTORE_H

#include "client/view/statuses.h"
#include "policy/map/restore_table.h"

enum { RESTORE_LABEL_MAX = 32 };
const char *restore_label(const struct restore_source *source, char out[RESTORE_LABEL_MAX]); /* Of the backup. */

/* Whether the restore is running or has ended within RESTORE_KEPT_S. */
bool restore_is_listed(const struct restore_table *table, const struct restore_record *record, uint64_t now_us);
json_t *restore_unread_targets_json(const struct restore_progress *progress); /* An array of their names. */
json_t *restore_item(const struct cluster_map *map, uint64_t node_id, const struct restore_request *request,
	const struct restore_progress *progress);
/* The map's restores, with their nodes' progress. Below FEATURE_RESTORE_PLAN, the jobs of the nodes that respond. */
json_t *restore_items(const struct cluster_map *map, const struct statuses *statuses);

#endif
