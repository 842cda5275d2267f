/* What `doctor` and `status` say about backups. A cluster without a target has no findings. None of them changes the
 * verdict, which is about serving data. */
#ifndef DOMICILE_VIEW_BACKUP_FINDINGS_H
#define DOMICILE_VIEW_BACKUP_FINDINGS_H

#include <jansson.h>

#include "policy/map/map.h"

/* Appends items of docs/schema/AdviceList.json. `now_us` is the wall clock. */
void backup_findings_advise(const struct cluster_map *map, uint64_t now_us, json_t *items);
/* Only those about targets and schedules that cannot work, or that leave a policy out. */
void backup_findings_of_setup(const struct cluster_map *map, json_t *items);
/* The worst of these findings for one policy, as a phrase. NULL if there is none, or if it is a directory that a
 * restore rebuilds. */
const char *backup_findings_of_policy(const struct cluster_map *map, const struct policy *policy, uint64_t now_us);

#endif
