/* Applies a target's exclusions to the rows of a replay. They are kept on disk; memory grows only by 16 bytes for each
 * stored batch. Blocks; one thread at a time. */
#ifndef DOMICILE_STORAGE_BACKUP_EXCLUSION_SET_H
#define DOMICILE_STORAGE_BACKUP_EXCLUSION_SET_H

#include "storage/backup/replay.h"

struct backup_exclusions;
struct exclusion;

/* Borrows the replay's options. `scratch` is an existing directory other than the replay's. */
enum status backup_exclusions_open(const struct backup_replay_options *replay, const char *scratch,
	struct backup_exclusions **set, struct backup_error *error) MUST;
/* The map of the cluster that the rows are restored to, which is borrowed. An exclusion for one policy then also counts
 * for the rows that this map would put there. */
void backup_exclusions_set_destination(struct backup_exclusions *set, const struct cluster_map *map);
/* Adds those that were stored since. */
enum status backup_exclusions_refresh(struct backup_exclusions *set, struct backup_error *error) MUST;
/* Adds exclusions from elsewhere, which have their origins set. It may change their versions. */
enum status backup_exclusions_add(
	struct backup_exclusions *set, struct exclusion *items, size_t count, struct backup_error *error) MUST;
uint64_t backup_exclusions_settled(const struct backup_exclusions *set); /* That of the replay's options. */
void backup_exclusions_close(struct backup_exclusions *set);		 /* Accepts NULL. */

enum backup_fate {
	BACKUP_FATE_KEPT,
	BACKUP_FATE_ERASED,
	BACKUP_FATE_DUPLICATE, /* The subject's new home has the valid copy, at this version or a later one. */
};
struct backup_verdict {
	enum backup_fate fate;
	char home[POLICY_NAME_MAX]; /* Where a kept row's subject has moved to; empty if it has not. */
	uint64_t arrived;	    /* The version at which `home` opened that subject; 0 if no exclusion says so. */
};
enum status backup_exclusions_judge(struct backup_exclusions *set, const struct backup_row *row,
	struct backup_verdict *verdict, struct backup_error *error) MUST;
/* The same for a row whose subject turned out to live in policy `home`, whose key exclusions then count too.
 * `home` may be NULL. */
enum status backup_exclusions_judge_in(struct backup_exclusions *set, const struct backup_row *row, const char *home,
	struct backup_verdict *verdict, struct backup_error *error) MUST;
/* The same for all keys that start with the row's key. They are ERASED only if one exclusion covers them all. */
enum status backup_exclusions_judge_prefix(struct backup_exclusions *set, const struct backup_row *row,
	const char *home, struct backup_verdict *verdict, struct backup_error *error) MUST;

#endif
