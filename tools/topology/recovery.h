/* The state and the steps of `cluster restore`. It forms the cluster with the steps of `cluster up`, and restores with
 * `backup restore`. The map's inventory says what is still missing, so a later run leaves alone what an earlier one has
 * restored. DIR/restored-nodes only keeps that run from forming a second cluster.
 * Functions that return int have called fail(), and return its exit code. */
#ifndef DOMICILE_TOOLS_TOPOLOGY_RECOVERY_H
#define DOMICILE_TOOLS_TOPOLOGY_RECOVERY_H

#include "tools/restore/survey.h"
#include "tools/topology/up.h"

struct recovery {
	struct up up;		      /* Its file has only the nodes that answered. */
	bool absent[MAP_NODES_MAX];   /* By position in the deployment's file: the node did not answer. */
	struct restore_survey survey; /* Of the cluster that is restored; without rules if no backup could be read. */
	json_t *attempted;	      /* Has a member for each policy that this run has considered. */
	json_t *without_backup;	      /* Those of which the last ancestor that was tried has no backup. */
	json_t *target_problems;      /* By name: why the target was not added, or cannot be read. */
	json_t *policy_problems;      /* By name: why the policy was not restored. */
	struct kept_error last;	      /* The latest failure of any step. */
	struct kept_error failure;    /* The first that the return of a region or target would not cure. */
};

/* Stores the latest failure as the member `name`. */
void recovery_note_problem(const struct recovery *recovery, json_t *problems, const char *name);
/* Keeps the latest failure as the command's, unless it has one. */
void recovery_keep_failure(struct recovery *recovery);

/* recovery_policies.c. Restores every policy that is missing and can be restored, and sets the survey. */
void recovery_restore_policies(struct recovery *recovery);
/* recovery_report.c. Prints how the cluster compares with the backups. Succeeds only if nothing is missing. */
int recovery_report(const struct recovery *recovery);

#endif
