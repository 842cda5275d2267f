/* See backup/removed.h. */
#include "replication/meta/backup/removed.h"

#include <string.h>

#include "policy/map/subject_binding.h"
#include "replication/meta/backup/backup.h"
#include "replication/meta/meta_internal.h"

static void raise_to(uint64_t *time_us, uint64_t least_us)
{
	if (*time_us < least_us)
		*time_us = least_us;
}

static void drop(struct removed_targets *removed, const struct removed_target *entry)
{
	meta_remove_elements(removed->at, &removed->count, sizeof(*entry), entry - removed->at, 1);
}

/* Returns the store's entry, which is now the newest. */
static struct removed_target *enter(
	struct removed_targets *removed, const char *name, const uint8_t *fingerprint, const uint8_t *identity)
{
	const struct removed_target *known = removed_target_find(removed, fingerprint, identity);
	struct removed_target entry = known != NULL ? *known : (struct removed_target){ 0 };

	if (known != NULL) {
		drop(removed, known);
	} else if (removed->count == REMOVED_TARGETS_MAX) {
		raise_to(&removed->lost_us, removed->at[0].removed_us);
		raise_to(&removed->lost_us, removed->at[0].lost_us);
		drop(removed, &removed->at[0]);
	}
	memcpy(entry.name, name, sizeof(entry.name));
	memcpy(entry.fingerprint, fingerprint, sizeof(entry.fingerprint));
	if (backup_identity_is_known(identity))
		memcpy(entry.identity, identity, sizeof(entry.identity));
	removed->at[removed->count] = entry;
	return &removed->at[removed->count++];
}

/* Whether the same store stays attached under another name, and so goes on getting the records. */
static bool has_twin(const struct backup_state *state, const struct backup_target *target)
{
	const struct absent_target store = absent_target_of(target);

	for (const struct backup_target *at = state->targets; at < state->targets + state->target_count; at++)
		if (at != target && !at->read_only && absent_target_is(&store, at))
			return true;
	return false;
}

void meta_removed_remember(struct cluster_map *map, const struct backup_target *target, uint64_t now_us)
{
	const struct backup_state *state = &map->backup;

	if (!map_feature(map, FEATURE_INVENTORY) || backup_target_is_blank(state, target) || has_twin(state, target))
		return;
	struct removed_target *entry =
		enter(&map->inventory->removed, target->name, target->fingerprint, target->identity);

	raise_to(&entry->removed_us, now_us + 1);
	for (const struct backup_stream *at = state->streams; at < state->streams + state->stream_count; at++) {
		if (at->target != target->id)
			continue;
		removed_target_add_policy(entry, at->policy);
		raise_to(&entry->removed_us, backup_cut_us(at->last_cut) + 1); /* It can be ahead of meta's clock. */
	}
	for (size_t i = 0; i < sizeof(entry->history); i++)
		entry->history[i] |= target->history[i];
	if (entry->lost_after_epoch == 0)
		entry->lost_after_epoch = target->lost_after_epoch;
	entry->incomplete |= target->lost_after_epoch != 0;
}

/* Slot 0 stands for the keys without a binding. An inherited policy that the map lacks may be created later, or may
 * have left its records to any other. */
static void add_inherited_policies(const struct cluster_map *map, uint64_t holder, struct removed_target *entry)
{
	const struct inventory *inventory = map->inventory;

	removed_target_add_policy(entry, 0);
	for (const struct policy *at = map->policies; at < map->policies + map->policy_count; at++)
		if ((inventory_holders_of(map, at->name) & holder) != 0)
			removed_target_add_policy(entry, at->id);
	for (uint32_t i = 0; i < inventory->policy_count; i++)
		entry->incomplete |= (inventory->policies[i].holders & holder) != 0 &&
				     map_policy_by_name(map, inventory->policies[i].name) == NULL;
}

/* The cluster has kept every record while the target was absent. */
void meta_removed_remember_absent(struct cluster_map *map, const struct absent_target *target, uint64_t now_us)
{
	struct removed_target *entry =
		enter(&map->inventory->removed, target->name, target->fingerprint, target->identity);

	raise_to(&entry->removed_us, now_us + 1);
	for (uint32_t i = 0; i < map->lineage.count; i++) /* An ancestor's versions can be ahead of meta's clock. */
		raise_to(&entry->removed_us, backup_cut_us(map->lineage.at[i].version) + 1);
	add_inherited_policies(map, UINT64_C(1) << (target - map->inventory->targets), entry);
}

/* A read-only target gets no records, so the cluster goes on keeping them for it. */
void meta_removed_target_attached(struct cluster_map *map, struct backup_target *target)
{
	struct removed_targets *removed = &map->inventory->removed;
	const struct removed_target *known = removed_target_find(removed, target->fingerprint, target->identity);

	target->lost_after_epoch = known != NULL ? known->lost_after_epoch : 0;
	if (target->read_only || known == NULL)
		return;
	struct removed_target *entry = enter(removed, target->name, target->fingerprint, target->identity);

	/* The target's backups do not show which policies have inherited the records that were kept for it. */
	for (size_t i = 0; entry->removed_us != 0 && i < sizeof(entry->history); i++)
		target->history[i] |= entry->history[i];
	entry->removed_us = entry->lost_after_epoch = 0;
	entry->incomplete = false;
	if (meta_backup_history_is_assumed(map, target)) /* A search must not take those policies out again. */
		return;
	memset(entry->history, 0, sizeof(entry->history));
	if (entry->lost_us == 0)
		drop(removed, entry);
}

bool meta_removed_forget(
	struct cluster_map *map, const struct backup_forget_target *request, bool dry_run, struct meta_result *result)
{
	struct removed_targets *removed = &map->inventory->removed;
	bool found = false;

	for (struct removed_target *at = removed->at; at < removed->at + removed->count; at++) {
		if (strcmp(at->name, request->name) != 0 || !removed_target_is_remembered(at, map->feature_level))
			continue;
		found = true;
		if (!dry_run) {
			raise_to(&at->lost_us, at->removed_us);
			at->removed_us = 0;
			at->incomplete &= !map_feature(map, FEATURE_INHERITED_REMOVALS);
		}
	}
	return found || meta_refuse(result, STATUS_NOT_FOUND, 0,
				TEXTS("the cluster keeps no erasure records for a removed target ", request->name),
				TEXTS("`domctl backup target list` names the removed targets"));
}

bool meta_removed_release_records(
	struct cluster_map *map, const struct backup_release_records *step, bool dry_run, struct meta_result *result)
{
	const struct backup_target *target = backup_target_find(&map->backup, step->target);
	struct removed_targets *removed = &map->inventory->removed;

	if (target == NULL || removed_target_lost_erasures(removed, target, step->version))
		return meta_refuse(result, STATUS_CONFLICT, 0, TEXTS("the target is gone, or has that mark already"),
			TEXTS("decide again from the current map"));
	if (!dry_run)
		enter(removed, target->name, target->fingerprint, target->identity)->lost_us =
			backup_cut_us(step->version) + 1;
	return true;
}

void meta_removed_adopt(struct cluster_map *map, const struct removed_targets *inherited)
{
	struct removed_targets *removed = &map->inventory->removed;

	raise_to(&removed->lost_us, inherited->lost_us);
	for (const struct removed_target *at = inherited->at; at < inherited->at + inherited->count; at++) {
		struct removed_target *entry = enter(removed, at->name, at->fingerprint, at->identity);

		raise_to(&entry->lost_us, at->removed_us);
		raise_to(&entry->lost_us, at->lost_us);
		entry->incomplete |= map_feature(map, FEATURE_INHERITED_REMOVALS) &&
				     removed_target_is_remembered(at, map->feature_level);
	}
}

/* A home keeps the records of its subjects for the targets of every other home too. */
void meta_removed_lose_records(struct cluster_map *map, uint64_t policy)
{
	struct removed_targets *removed = &map->inventory->removed;

	for (struct removed_target *at = removed->at; at < removed->at + removed->count; at++)
		if (at->incomplete || removed_target_may_hold(at, policy) || map_is_subject_home(map, policy))
			raise_to(&at->lost_us, at->removed_us);
}

void meta_removed_follow_keys(struct cluster_map *map, const bool changed[BACKUP_POLICY_SLOTS])
{
	struct removed_targets *removed = &map->inventory->removed;

	for (struct removed_target *at = removed->at; at < removed->at + removed->count; at++) {
		bool holds = false;

		for (unsigned slot = 0; slot < BACKUP_POLICY_SLOTS; slot++)
			holds |= changed[slot] && removed_target_may_hold(at, slot);
		for (unsigned slot = 0; holds && slot < BACKUP_POLICY_SLOTS; slot++)
			if (changed[slot])
				removed_target_add_policy(at, slot);
	}
}
