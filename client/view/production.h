/* What a cluster lacks for real data, as far as its map and the nodes' statuses show it: most of
 * `domctl doctor --production`. Missing evidence is a finding. Items are those of docs/schema/AdviceList.json. */
#ifndef DOMICILE_VIEW_PRODUCTION_H
#define DOMICILE_VIEW_PRODUCTION_H

#include "client/view/statuses.h"

enum { PRODUCTION_DRILL_DAYS = 90, PRODUCTION_CERTIFICATE_DAYS = 30 };

/* Appends the findings. `now_us` is the wall clock. */
void production_advise(const struct cluster_map *map, const struct statuses *statuses, uint64_t now_us, json_t *items);

/* For checks that need more than that. `check` is a value of the schema's field. Takes over `what` and `why`. */
void production_add(json_t *items, const char *check, json_t *what, json_t *why, const char *fix);
/* Adds a finding if the certificate that `name` describes expires soon. */
void production_check_expiry(json_t *items, const char *name, int64_t expires_s, uint64_t now_us, const char *fix);

/* Combines `findings` with the items of diagnosis_items(), most urgent first and each once. Takes over both. */
json_t *production_merge(json_t *diagnosis, json_t *findings);
/* How many of the merged items rule out production. The others are early warnings. */
size_t production_obstacles(const json_t *items);

#endif
