/* A target's deadline for erased bytes (docs/internals/erasure.md): which backups must go, and what prevents that.
 * The exclusions in the target tell when something was erased. Blocks.
 *
 * BD1: only this cluster's backups expire, and those of ancestors that have written nothing since it was restored,
 *      although a running cluster would have.
 * BD2: a backup expires only if each of its policies was deleted or given up, has a later backup in another target
 *      because it no longer allows this one, or has a verified full backup here that stays. */
#ifndef DOMICILE_STORAGE_BACKUP_DEADLINE_H
#define DOMICILE_STORAGE_BACKUP_DEADLINE_H

#include "storage/backup/prune.h"

/* The age of an erasure at which the cluster acts. */
enum deadline_stage {
	DEADLINE_ERASED,  /* At once, it reports what would keep the earlier backups. */
	DEADLINE_REBASE,  /* After 1/2 of the deadline, it takes a full backup unless there has been one. */
	DEADLINE_PRUNE,	  /* After 3/4, it deletes the earlier backups. */
	DEADLINE_OVERDUE, /* At the deadline, it looks for objects that are left. */
	DEADLINE_STAGES,
};

/* A policy of the map, or one that the cluster has yet to restore. */
struct deadline_policy {
	char name[POLICY_NAME_MAX];
	bool is_missing;	/* Only backups have all of its keys. */
	bool is_taken;		/* The target's scheduled backups cover it. */
	uint64_t base;		/* Its latest full backup in the target; 0 if none, or if that must be replaced. */
	uint64_t verified;	/* As in struct backup_stream. */
	uint64_t elsewhere_cut; /* Of its latest backup in another target; 0 if none. */
};

struct backup_deadline {
	/* From the map; see backup_deadline_init(). */
	uint32_t within_s;
	struct lineage lineage;
	struct deadline_policy *policies; /* Owned. */
	size_t policy_count;

	/* By stage, of the erasures that have reached it: */
	struct deadline_cutoff {
		uint64_t version; /* The highest; 0 if there is none. */
		bool has_own;	  /* This cluster made one. */
	} cutoffs[DEADLINE_STAGES];
	bool needs_full;	     /* Some policy lacks a full backup that could replace the earlier ones. */
	uint64_t stale_base;	     /* With that: the highest ID of a full backup that cannot. */
	struct backup_error problem; /* The first reason why the deadline may be missed; empty if there is none. */
	uint64_t oldest_start;	/* The lowest version at which one of the cluster's or its ancestors' backups begins. */
	bool has_inherited;	/* One of those backups is an ancestor's. */
	uint64_t late_since_us; /* Unix time of the earliest deadline that the target's content has outlasted; 0: none.
				 */
	bool is_alive[LINEAGE_MAX]; /* By position in `lineage`: the ancestor has stored an object since the restore. */
	/* By position in `lineage`: the time between the ancestor's scheduled backups to the target. 0 if it archives
	 * between them or has no backup there; UINT32_MAX if nothing is known to make it write there. */
	uint32_t backup_interval_s[LINEAGE_MAX];
};

/* Pure. False if out of memory. The caller frees deadline->policies. */
bool backup_deadline_init(
	struct backup_deadline *deadline, const struct cluster_map *map, const struct backup_target *target) MUST;
/* For backup_prune(). Sets expired[i] for each manifest of the listing that is to be deleted now. */
enum status backup_deadline_plan(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_prune *request, const struct backup_listing *listing, bool *expired,
	struct backup_error *error) MUST;
/* After that: whether the ancestor's objects without a manifest are to be deleted too. Pure. */
bool backup_deadline_collects(
	const struct backup_prune *request, const struct backup_listing *listing, const struct ancestor *ancestor);
/* After the whole prune: notes what the bucket keeps, or will keep, for longer than the deadline. */
enum status backup_deadline_check_bucket(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_prune *request, struct backup_error *error) MUST;

#endif
