/* What `doctor` says about a quorum that one of three or more jurisdictions could take down with it. With fewer that
 * cannot be avoided. These findings never change the verdict. */
#ifndef DOMICILE_VIEW_QUORUM_FINDINGS_H
#define DOMICILE_VIEW_QUORUM_FINDINGS_H

#include <jansson.h>

#include "policy/map/map.h"

/* Appends items of AdviceList: at most one for meta, and one for each subject directory. */
void quorum_findings_advise(const struct cluster_map *map, json_t *items);

#endif
