/* The part of the inventory that lists removed backup targets, whose backups may still have names that were erased
 * later. It also lists attached targets, once the records that an old copy of them would need are gone. Only meta
 * changes it. It is empty below FEATURE_INVENTORY. See docs/internals/erasure.md. Pure. */
#ifndef DOMICILE_POLICY_MAP_REMOVED_H
#define DOMICILE_POLICY_MAP_REMOVED_H

#include "policy/map/backup.h"

enum { REMOVED_TARGETS_MAX = 32 };

/* Times are Unix times. Both are 0 if the entry only keeps the history of a target that is attached again. */
struct removed_target {
	char name[BACKUP_TARGET_NAME_MAX];
	uint8_t fingerprint[BACKUP_TARGET_FINGERPRINT_SIZE];
	uint8_t identity[BACKUP_IDENTITY_SIZE];	  /* Zero if the cluster did not know it. */
	uint8_t history[BACKUP_POLICY_SLOTS / 8]; /* As in struct backup_target. */
	uint64_t removed_us;	   /* Later than its backups. 0 unless the cluster keeps erasure records for it. */
	uint64_t lost_us;	   /* Backups that began earlier may have names whose records are gone. */
	uint64_t lost_after_epoch; /* As in struct backup_target. The search happens once the target is added again. */
	bool incomplete;	   /* A policy that `history` omits may have records for it. */
};

struct removed_targets {
	uint32_t count;
	struct removed_target at[REMOVED_TARGETS_MAX]; /* Oldest first. */
	uint64_t lost_us; /* Of the entries that were dropped for lack of room. It applies to every target. */
};

static inline bool removed_target_may_hold(const struct removed_target *target, uint64_t policy)
{
	return (target->history[policy % BACKUP_POLICY_SLOTS / 8] >> policy % 8 & 1) != 0;
}
static inline void removed_target_add_policy(struct removed_target *target, uint64_t policy)
{
	target->history[policy % BACKUP_POLICY_SLOTS / 8] |= (uint8_t)(1U << policy % 8);
}

/* Whether it was removed and not forgotten. From level 5, `incomplete` alone marks one that a predecessor removed. */
static inline bool removed_target_is_remembered(const struct removed_target *target, uint8_t level)
{
	return target->removed_us != 0 || (level >= FEATURE_INHERITED_REMOVALS && target->incomplete);
}

/* The entry of the same store, whatever its name and URL. NULL if there is none. */
const struct removed_target *removed_target_find(
	const struct removed_targets *removed, const uint8_t *fingerprint, const uint8_t *identity);
bool removed_targets_need_records(const struct removed_targets *removed);
/* Whether a full backup in the target, with this cut, may have a name whose erasure record is gone. */
bool removed_target_lost_erasures(
	const struct removed_targets *removed, const struct backup_target *target, uint64_t base_cut);
/* The cause of a restore's refusal. It takes the target's name. */
#define LOST_ERASURES_FORMAT                                                                                           \
	"target %s may be an old copy, or have missed erasures while it was removed, and their records are gone"

struct map_cutter;
void removed_targets_codec(
	struct codec codec, struct removed_targets *removed, struct map_cutter *cutter); /* May be NULL. */

#endif
