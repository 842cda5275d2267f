/* What `doctor` says about copies, meta voters and nodes that share a host. These findings never change the verdict. */
#ifndef DOMICILE_VIEW_HOST_FINDINGS_H
#define DOMICILE_VIEW_HOST_FINDINGS_H

#include <jansson.h>

#include "client/view/statuses.h"
#include "policy/map/map.h"

/* Appends items of AdviceList: at most one for meta, for each policy, and for each host's memory. */
void host_findings_advise(const struct cluster_map *map, const struct statuses *statuses, json_t *items);

#endif
