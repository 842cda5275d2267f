/* The backups in a cluster's targets, as nodes report them, in the form of docs/schema/BackupList.json. Functions that
 * return int return an exit code, and have printed the error if it is not 0. */
#ifndef DOMICILE_TOOLS_BACKUP_INVENTORY_H
#define DOMICILE_TOOLS_BACKUP_INVENTORY_H

#include "tools/backup/task_call.h"

/* Fails unless the cluster has a target, and the one that --target names. */
int inventory_check_targets(const struct session *session);
bool inventory_selects_target(const struct session *session, const struct backup_target *target);
bool inventory_selects_policy(const struct session *session, const char *policy);
/* Whether today's map shows that the target has none of the policies of --policy. */
bool inventory_is_irrelevant(const struct session *session, const struct backup_target *target);
/* One item per backup and selected target, oldest first, narrowed to --policy. After a failure, *items has those of
 * the other targets. The caller releases it. Fills in `availability`. */
int inventory_load(struct session *session, struct availability *availability, json_t **items);
/* Adds the backups of one target to `items`. */
int inventory_load_target(struct session *session, const struct availability *availability,
	const struct backup_target *target, json_t *items);
/* Keeps the items of one backup, given by its whole ID or its number. NULL selects the newest. */
int inventory_select(const struct session *session, json_t *items, const char *id);
/* Adds the backups of one target to `items` and prints nothing. If it fails, `call` says why. */
bool inventory_try_target(struct session *session, const struct availability *availability,
	const struct backup_target *target, json_t *items, struct task_call *call);

#endif
