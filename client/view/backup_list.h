/* The backups in a target and the periods that they can restore, from a node's answer to BACKUP_TASK_LIST. For
 * `domctl backup list` and the HTTP port. */
#ifndef DOMICILE_VIEW_BACKUP_LIST_H
#define DOMICILE_VIEW_BACKUP_LIST_H

#include <stdbool.h>

#include <jansson.h>

struct backup_filter {
	bool (*selects)(const void *arg, const char *policy);
	const void *arg;
};

/* Moves the answer's backups into the items of a BackupList, oldest first. A NULL filter selects every policy. */
void backup_list_add(json_t *items, const json_t *answer, const char *target, const struct backup_filter *filter);
/* The restorable periods of such items, merged where they overlap. Each has policy, target, cluster, from and to. */
json_t *backup_list_periods(const json_t *items);

#endif
