/* Brings a cluster's settings back with its data: CRLs, the access table, the duty to sign rules, and schedules. They
 * are the newest that the targets have, whatever time the data is restored to. The cluster that made the backup keeps
 * its own. Functions that return int have printed their failure, and return its exit code. */
#ifndef DOMICILE_TOOLS_BACKUP_RESTORE_SETTINGS_H
#define DOMICILE_TOOLS_BACKUP_RESTORE_SETTINGS_H

#include "policy/backup/settings_record.h"
#include "tools/restore/plan.h"
#include "wire/crl.h"

struct restore_settings {	 /* plan->settings */
	struct cluster_map *map; /* The newest; at the start of its own allocation. NULL: nothing is to be restored. */
	struct settings_record record;	    /* Without its map. */
	struct crl crls[SETTINGS_CRLS_MAX]; /* By position in the record. */

	bool replaces;	   /* --settings replace */
	bool sets_access;  /* The access table is to be replaced. */
	uint64_t sequence; /* To sign the rules with; 0: signing stays as it is. */
};

/* Reads the settings and decides what to do. It changes nothing. Call it after
 * restore_choose_points() and before restore_check_rules(). */
int restore_check_settings(struct restore_plan *plan);
/* Everything but the schedules. Call it before rules are created or keys are written. In a dry run, this function and
 * the next only print what would change. */
int restore_apply_settings(struct restore_plan *plan);
/* Call it last: a schedule starts a backup as soon as meta lets it. */
int restore_apply_schedules(struct restore_plan *plan);
void restore_settings_free(struct restore_settings *settings); /* Accepts NULL. */

/* Meta refuses owners while signatures are off, even in a dry run. This checks them and removes them from a trial
 * change if the restore is going to turn signatures on. */
int restore_settings_waive_owners(const struct restore_plan *plan, struct change *trial);

/* For restore/settings.c: sets `map`, `record` and `crls`. */
int restore_read_settings(struct restore_plan *plan, struct restore_settings *settings);

#endif
