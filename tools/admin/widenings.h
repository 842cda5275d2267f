/* What a change widens and who must approve it, as text. */
#ifndef DOMICILE_TOOLS_ADMIN_WIDENINGS_H
#define DOMICILE_TOOLS_ADMIN_WIDENINGS_H

#include "client/view/consent.h"

void widenings_print(const json_t *item); /* One indented line each. */
/* Prints who must approve a planned change, if anybody. */
void widenings_print_plan(const json_t *item);

/* Prints who last approved a change on behalf of each of the policy's owners. */
void approvals_print(const struct cluster_map *map, const struct policy *policy);

void print_names(const json_t *names); /* Separated by commas, without a newline. */

#endif
