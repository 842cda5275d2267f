/* Reports the policies that `cluster restore` has yet to fill (policy/restore/unfilled.h). They refuse requests, so the
 * cluster is unavailable although its shards have leaders. */
#ifndef DOMICILE_VIEW_UNFILLED_H
#define DOMICILE_VIEW_UNFILLED_H

#include <jansson.h>

#include "policy/map/map.h"

enum { UNFILLED_PROBLEM_MAX = 400 };

/* False if no policy is unfilled. Otherwise `out` names them, as a status line. */
bool unfilled_problem(const struct cluster_map *map, char out[UNFILLED_PROBLEM_MAX]);
/* Appends doctor's advice item, if a policy is unfilled. */
void unfilled_advise(const struct cluster_map *map, json_t *unavailable);

#endif
