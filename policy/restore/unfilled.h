/* Unfilled policies: those whose keys `cluster restore` has yet to bring back. A key that such a policy lacks may be in
 * a backup, so its state is unknown. From FEATURE_UNFILLED on:
 *
 * UF1: it serves only restores and erasures (server/node/restore/unfilled.c). It serves no erasure of a subject's data
 *      if its backups may have legal holds (LH7 of docs/internals/holds.md).
 * UF2: it is not backed up (replication/meta/backup/plan.c).
 * UF3: no change of bindings takes keys out of it, or puts served keys into it. While it has no binding, unbound keys
 *      count as its keys (replication/meta/meta_rules.c).
 * UF4: it stays unfilled until a restore of all its keys is complete, or the operator gives it up.
 *
 * The state belongs to a name in the inventory, and is set before the restore creates the policy. So it also holds for
 * a policy that another command creates, or deletes and creates again. Pure. */
#ifndef DOMICILE_POLICY_RESTORE_UNFILLED_H
#define DOMICILE_POLICY_RESTORE_UNFILLED_H

#include "policy/map/map.h"

/* The cluster need not have a policy of that name. False for a policy that is only a directory, since its homes rebuild
 * that. */
bool policy_is_unfilled(const struct cluster_map *map, const char *name);
bool map_has_unfilled_policy(const struct cluster_map *map);
/* Whether the operator has given up the predecessor's keys of the policy, and no restore has written them since. */
bool policy_is_given_up(const struct cluster_map *map, const char *name);
/* Whether a shard of the policy has started empty, and its keys have been neither restored nor given up since. That
 * alone does not stop it from serving. */
bool policy_is_emptied(const struct cluster_map *map, const char *name);
/* Whether the cluster has lost the policy's keys with its own nodes, and has neither restored them nor given them up.
 */
bool policy_is_lost(const struct cluster_map *map, const char *name);
bool map_has_lost_policy(const struct cluster_map *map);
/* If this cluster took the backup before it lost the policy's nodes, the version of that loss; otherwise 0. */
uint64_t policy_lost_after_backup(const struct cluster_map *map, const char *name, uint64_t backup);

/* Whether the policy is unfilled or emptied, and its backups may have legal holds that the cluster does not know. */
bool policy_may_hide_holds(const struct cluster_map *map, const struct policy *policy);
/* Whether the policy has `retain`, and its keys may be only in backups. It may be NULL. */
bool policy_may_hide_retained_keys(const struct cluster_map *map, const struct policy *policy);
/* A home of the binding that may hide holds, if a subject of it may live there; otherwise NULL. `home` is the ID of the
 * policy in which the subject was found, or 0. The binding may be NULL, or have no subjects. */
const struct policy *home_hiding_holds(const struct cluster_map *map, const struct map_binding *binding, uint64_t home);
/* Writes why the erasure is refused into `out`, and returns that. */
const char *unfilled_explain_holds(const struct cluster_map *map, const struct policy *home, char *out, size_t size);

/* Advice on how to make the unfilled policies serve. */
const char *unfilled_fix(const struct cluster_map *map);

#define EMPTIED_FIX "restore an earlier backup, or give its lost keys up with `domctl restore cancel --policy`"

/* In meta's refusal under UF3, between the names of the policy and the binding. */
#define UNFILLED_BINDING_TEXT " is not restored yet, and keys could move into or out of it with "
/* Why a restore that records no inventory is refused while every policy is unfilled. */
#define UNFILLED_OLD_DOMCTL_TEXT "`cluster restore` has begun, and this domctl is too old to continue it"

enum { UNFILLED_TEXT_MAX = 256 };

/* For a read that has not found `key` in `policy`. If the key is a row that locates a subject which may be in an
 * awaited home, returns a text in `out` that says so, and otherwise nothing. See old_client_send(). */
struct bytes unfilled_explain_miss(
	const struct cluster_map *map, uint64_t policy, struct bytes key, char out[UNFILLED_TEXT_MAX]);

#endif
