/* Reports the policies that `cluster restore` has yet to fill (policy/restore/unfilled.h). They refuse requests, so the
 * cluster is unavailable although its shards have leaders. So it is if a restore has left a policy without shards. */
#ifndef DOMICILE_VIEW_UNFILLED_H
#define DOMICILE_VIEW_UNFILLED_H

#include <jansson.h>

#include "policy/map/map.h"

enum { UNFILLED_PROBLEM_MAX = 400 };

#define UNPLACED_FIX                                                                                                   \
	"start its nodes and run `domctl cluster restore` again, or give it other places with `domctl policy apply`"

/* A policy that has a binding but no shards, and is not unfilled, as after it was given up; or NULL. */
const struct policy *unplaced_policy(const struct cluster_map *map);
/* False if there is no such policy, and none is unfilled. Otherwise `out` names them, as a status line. */
bool unfilled_problem(const struct cluster_map *map, char out[UNFILLED_PROBLEM_MAX]);
/* Appends doctor's advice items for those policies. */
void unfilled_advise(const struct cluster_map *map, json_t *unavailable);

#endif
