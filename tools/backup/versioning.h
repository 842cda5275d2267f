/* Explains what a node reports about a versioned bucket. */
#ifndef DOMICILE_TOOLS_BACKUP_VERSIONING_H
#define DOMICILE_TOOLS_BACKUP_VERSIONING_H

#include <jansson.h>

#include "policy/map/backup.h"

/* For `target add`, on stderr. `versioning` is that member of a CLAIM's result, and NULL if there is none. */
void versioning_print_findings(const struct backup_target *target, const json_t *versioning);
/* For an item of BackupPrune, on stdout. */
void versioning_print_pruned(const json_t *result);

#endif
