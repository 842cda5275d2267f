/* Reads the backups in the simulator's targets as a restore would. Anything unreadable fails the world. */
#ifndef DOMICILE_TESTS_SIM_BACKUP_READ_H
#define DOMICILE_TESTS_SIM_BACKUP_READ_H

#include "storage/backup/replay.h"
#include "tests/sim/backups.h"

struct stored_backup {
	struct world *world;
	const struct sim_target *target;
	struct backup_store *store;
	struct backup_manifest manifest;
	struct cluster_map *rules; /* At the cut. */
	bool latest;		   /* In the EU target. */
};

/* Keys that contain this text belong to a scenario, not to the clients' history. */
#define BACKUP_UNTRACKED "/untracked/"
bool backup_is_untracked(struct bytes key);

/* Visits all backups of all targets. */
typedef void stored_backup_fn(void *arg, const struct stored_backup *backup);
void stored_backups_each(struct world *world, stored_backup_fn *visit, void *arg);
/* Visits the keys that one of its policies had at `version`, including those that were erased later. */
typedef void stored_row_fn(void *arg, const struct backup_row *row);
void stored_backup_rows(const struct stored_backup *backup, const struct backup_manifest_policy *policy,
	uint64_t version, stored_row_fn *visit, void *arg);

#endif
