/* Lists the differences between the rules of two maps, in every section that a signature covers. */
#ifndef DOMICILE_TOOLS_CLI_RULES_DIFF_H
#define DOMICILE_TOOLS_CLI_RULES_DIFF_H

#include <stdio.h>

#include "policy/map/map.h"

/* Prints "NAME: OLD -> NEW" for each setting that differs. All text is escaped, since a map may come from an attacker.
 * Secrets and credentials appear only as fingerprints. */
void rules_diff_print(FILE *file, const struct cluster_map *before, const struct cluster_map *after);

#endif
