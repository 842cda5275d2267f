/* What a change widens and who must approve it, as JSON and as text. */
#ifndef DOMICILE_TOOLS_ADMIN_WIDENINGS_H
#define DOMICILE_TOOLS_ADMIN_WIDENINGS_H

#include <jansson.h>

#include "policy/consent/widening.h"

/* Sets "widens" and "owners" in `item`, and returns the owners. */
region_set widenings_set(json_t *item, const struct cluster_map *before, const struct cluster_map *after);
void widenings_print(const json_t *item); /* One indented line each. */
/* Prints who must approve a planned change, if anybody. */
void widenings_print_plan(const json_t *item);

/* Prints who last approved a change on behalf of each of the policy's owners. */
void approvals_print(const struct cluster_map *map, const struct policy *policy);

json_t *region_names(const struct cluster_map *map, region_set regions);
void print_names(const json_t *names); /* Separated by commas, without a newline. */

#endif
