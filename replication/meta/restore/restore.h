/* Meta's part of a restore: it records the plan, assigns the parts to nodes, takes their reports, and keeps restores
 * and prunes apart. See docs/internals/restore.md. Pure. */
#ifndef DOMICILE_REPLICATION_META_RESTORE_H
#define DOMICILE_REPLICATION_META_RESTORE_H

#include "replication/meta/meta.h"

/* A refusal of a restore starts with one of these texts if it lasts only seconds. domctl answers it by trying again. */
#define META_PRUNE_RUNS	   "a prune is deleting backups from target "
#define META_HOLDS_RECORDS "meta still holds erasures for the shards of policy "

/* RP3: moves or ends the parts whose nodes the change has made unfit. Call it after every change that is taken, before
 * the epoch rises. */
void meta_restore_observe(struct cluster_map *map, const struct change *change);
/* Refuses if a running restore uses the target or the policy. One of the two names is NULL. */
bool meta_restore_check_unused(
	const struct cluster_map *map, const char *target, const char *policy, struct meta_result *result);
void meta_restore_check(const struct cluster_map *map); /* Asserts the invariants. */
/* The policy is no longer unrestored: a restore of all its keys is complete, or else the operator has given them up. */
void meta_restore_release_policy(struct cluster_map *map, const char *name, bool is_restored);
/* Cancels the parts that are writing all of the policy's keys. One that resumed would skip the rows it has written. */
void meta_restore_cancel_filling(struct cluster_map *map, const char *policy);

#endif
