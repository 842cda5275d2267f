/* The map's backup state as JSON (docs/schema/Backup*.json), for domctl, the HTTP API and the console. */
#ifndef DOMICILE_VIEW_BACKUP_H
#define DOMICILE_VIEW_BACKUP_H

#include "client/view/statuses.h"
#include "policy/backup/report.h"

json_t *backup_target_item(const struct cluster_map *map, const struct backup_target *target);
/* The running backup or a recent result; NULL if the map has neither with this ID. `progress` is the answer to
 * "backup.progress", and may be empty. */
json_t *backup_run_item(const struct cluster_map *map, uint64_t id, struct bytes progress);
json_t *backup_status_item(const struct cluster_map *map, struct bytes progress);
/* The same as a page, with the progress in the status of meta's leader. */
json_t *backup_status_items(const struct cluster_map *map, const struct statuses *statuses);

#endif
