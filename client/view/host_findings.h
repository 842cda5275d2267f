/* What `doctor` says about copies and meta voters that share a host. These findings never change the verdict. */
#ifndef DOMICILE_VIEW_HOST_FINDINGS_H
#define DOMICILE_VIEW_HOST_FINDINGS_H

#include <jansson.h>

#include "policy/map/map.h"

/* Appends items of AdviceList: at most one for meta, and one for each policy. */
void host_findings_advise(const struct cluster_map *map, json_t *items);

#endif
