/* The state and the steps of `cluster restore`. It forms the cluster with the steps of `cluster up`, and restores with
 * `backup restore`. The map's inventory says what is still missing, so a later run leaves alone what an earlier one has
 * restored. DIR/restored-nodes only keeps that run from forming a second cluster.
 * With --lost the cluster has survived, and the command replaces some of its nodes instead of forming it.
 * Functions that return int have called fail(), and return its exit code. */
#ifndef DOMICILE_TOOLS_TOPOLOGY_RECOVERY_H
#define DOMICILE_TOOLS_TOPOLOGY_RECOVERY_H

#include "tools/recovery/loss.h"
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

	bool in_place; /* The cluster has survived, and restores its own backups. The rest is for this case. */
	struct node_set lost_nodes; /* The members that are replaced. */
	struct loss_plan plan;	    /* Of the latest survey. */
	json_t *node_problems;	    /* By name: why the lost node was not removed. */
	json_t *blocked;	    /* By name: why the policy cannot be restored in this run. */
};

#define LOST_IN_PART_TEXT                                                                                              \
	"only some of its shards are lost, and a restore would undo deletions in the others; see "                     \
	"docs/operations/lost-shard.md"
#define CLOSED_TEXT "it is closed, so it gets no new copies and is not restored; see docs/operations/lost-owner.md"

/* Stores the latest failure as the member `name`. */
void recovery_note_problem(const struct recovery *recovery, json_t *problems, const char *name);
/* Keeps the latest failure as the command's, unless it has one. */
void recovery_keep_failure(struct recovery *recovery);
/* Only the nodes nearest to a target get its master key. Returns one of them if all are absent, or else NULL. */
const struct cluster_file_node *recovery_absent_user(
	const struct recovery *recovery, const struct backup_target *target);

/* recovery_loss.c. The whole command from its connection on, for a cluster that has survived. */
int recovery_replace_lost_nodes(struct recovery *recovery);
/* recovery_regions.c. Whether the region is fenced, and so shuts out a new node that answers. */
bool recovery_fence_blocks(const struct recovery *recovery, const struct map_region *region);
/* Whether the command lifts the region's fence for the new nodes. That never lets an earlier member serve again. */
bool recovery_readmits(const struct recovery *recovery, const struct map_region *region);
/* recovery_plan.c */
void recovery_show_plan(const struct recovery *recovery);
/* recovery_policies.c. Restores every policy that is missing and can be restored, and sets the survey. */
void recovery_restore_policies(struct recovery *recovery);
void recovery_restore_lost_policies(struct recovery *recovery); /* The same for a cluster that has survived. */
/* Takes a backup wherever a filled policy's archive has stopped, and no schedule will start it again. */
void recovery_resume_archives(struct recovery *recovery);
/* recovery_report.c. Prints how the cluster compares with the backups. Succeeds only if nothing is missing. */
int recovery_report(const struct recovery *recovery);

#endif
