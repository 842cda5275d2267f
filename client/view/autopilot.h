/* The placement controller's state as JSON (docs/schema/Autopilot.json), for domctl, the HTTP API and the console. */
#ifndef DOMICILE_VIEW_AUTOPILOT_H
#define DOMICILE_VIEW_AUTOPILOT_H

#include "client/view/statuses.h"

json_t *autopilot_items(const struct cluster_map *map, const struct statuses *statuses); /* statuses is not used. */

#endif
