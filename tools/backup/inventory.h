/* The backups in a cluster's targets, as nodes report them, in the form of docs/schema/BackupList.json. Functions that
 * return int return an exit code, and have printed the error if it is not 0. */
#ifndef DOMICILE_TOOLS_BACKUP_INVENTORY_H
#define DOMICILE_TOOLS_BACKUP_INVENTORY_H

#include "tools/backup/task_call.h"

/* The listings of stranded targets, by position of the target. */
struct stranded_listings {
	bool ready[BACKUP_TARGETS_MAX]; /* The call has ended, and its outcome has not been taken yet. */
	struct task_call calls[BACKUP_TARGETS_MAX];
};
typedef bool target_filter_fn(const struct session *session, const struct backup_target *target);

/* Fails unless the cluster has a target, and the one that --target names. */
int inventory_check_targets(const struct session *session);
bool inventory_selects_target(const struct session *session, const struct backup_target *target);
bool inventory_selects_policy(const struct session *session, const char *policy);
/* Whether today's map shows that the target has none of the policies of --policy. */
bool inventory_is_irrelevant(const struct session *session, const struct backup_target *target);
/* One item per backup and selected target, oldest first, narrowed to --policy. After a failure, *items has those of
 * the other targets. The caller releases it. Fills in `availability`. */
int inventory_load(struct session *session, struct availability *availability, json_t **items);
/* Lists the wanted targets that are stranded, all at once, so that those that hang share one wait. The caller must
 * take each outcome with inventory_load_target() or inventory_try_target(). */
void inventory_list_stranded(struct session *session, const struct availability *availability, target_filter_fn *wanted,
	struct stranded_listings *stranded);
/* Adds the backups of one of the map's targets to `items`. It asks a node unless `stranded` has the outcome. */
int inventory_load_target(struct session *session, const struct availability *availability,
	struct stranded_listings *stranded, const struct backup_target *target, json_t *items);
/* Keeps the items of one backup, given by its whole ID or its number. NULL selects the newest. */
int inventory_select(const struct session *session, json_t *items, const char *id);
/* Adds the backups of one target to `items` and prints nothing. If it fails, `call` says why. */
bool inventory_try_target(struct session *session, const struct availability *availability,
	struct stranded_listings *stranded, const struct backup_target *target, json_t *items, struct task_call *call);

#endif
