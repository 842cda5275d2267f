/* Keeps the list of removed targets (policy/map/removed.h). Either the cluster has every erasure record that a removed
 * target's backups need, or the list says that those backups have lost erasures. Pure. */
#ifndef DOMICILE_REPLICATION_META_BACKUP_REMOVED_H
#define DOMICILE_REPLICATION_META_BACKUP_REMOVED_H

#include "policy/backup/change.h"
#include "policy/map/inventory.h"
#include "replication/meta/meta.h"

/* Call it before the target and its streams leave the map. */
void meta_removed_remember(struct cluster_map *map, const struct backup_target *target, uint64_t now_us);
/* The same for a predecessor's target that is given up, before it leaves the inventory. */
void meta_removed_remember_absent(struct cluster_map *map, const struct absent_target *target, uint64_t now_us);
/* Adds the policies that may have records for the target to its history, so that their shards deliver them.
 * If it was removed before its search for lost changes, it awaits that again. */
void meta_removed_target_attached(struct cluster_map *map, struct backup_target *target);
/* Stops keeping records for the removed targets of that name. They stay listed, in case a backup has survived. */
bool meta_removed_forget(
	struct cluster_map *map, const struct backup_forget_target *request, bool dry_run, struct meta_result *result);
/* Marks an attached target's backups up to the step's version as having lost erasures. An old copy of the target has
 * the same identity, so the mark applies to it too. */
bool meta_removed_release_records(
	struct cluster_map *map, const struct backup_release_records *step, bool dry_run, struct meta_result *result);
/* Takes over a predecessor's list. The records that its shards kept for those targets may be in no backup. */
void meta_removed_adopt(struct cluster_map *map, const struct removed_targets *inherited);
/* The policy's shards are lost, and with them the erasure records that they kept for removed targets. */
void meta_removed_lose_records(struct cluster_map *map, uint64_t policy);
/* After a change in which the policies in `changed` may have exchanged keys. */
void meta_removed_follow_keys(struct cluster_map *map, const bool changed[BACKUP_POLICY_SLOTS]);

#endif
