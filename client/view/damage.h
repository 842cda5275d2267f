/* The damage that nodes have found on their disks, for `doctor`, `node show` and the console. The findings are advice:
 * a replica that is not repaired yet affects the verdict through its own state. */
#ifndef DOMICILE_VIEW_DAMAGE_H
#define DOMICILE_VIEW_DAMAGE_H

#include <jansson.h>

#include "client/view/statuses.h"

/* Items of DamageList, oldest first, from a node status that may be NULL. */
json_t *damage_items(const json_t *status);
/* Appends items of AdviceList for the unacknowledged records: one for each mismatch, and one for a node's others. */
void damage_advise(const struct cluster_map *map, const struct statuses *statuses, json_t *items);

#endif
