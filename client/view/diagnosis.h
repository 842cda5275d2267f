/* view/diagnosis.h: what is wrong with a cluster, why, and what to do next: for `domctl doctor`. It looks at what
 * health.h counts, and at what only shows beside it: certificates, disks, clocks, versions, what clients waited for. */
#ifndef DOMICILE_VIEW_DIAGNOSIS_H
#define DOMICILE_VIEW_DIAGNOSIS_H

#include "client/view/health.h"

/* What the nodes said within took_ms, between now_us - took_ms and now_us. Items of AdviceList, the most urgent first;
 * none: all is well. */
json_t *diagnosis_items(const struct cluster_map *map, const struct statuses *statuses, const struct health *health,
	uint64_t now_us, uint32_t took_ms);
/* Appends one of those items if the node's certificate expires soon. */
void diagnosis_certificate(const struct cluster_map *map, const struct node_status *status, json_t *items);
/* What to do when every copy is damaged, as text. `scope` is a shard's ID, "--all" or "meta". */
json_t *diagnosis_stopped_fix(const char *scope);

#endif
