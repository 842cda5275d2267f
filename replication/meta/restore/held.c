/* See held.h. */
#include "replication/meta/restore/held.h"

#include "policy/map/inventory.h"
#include "policy/map/reach.h"
#include "policy/map/restore_table.h"
#include "replication/meta/meta_internal.h"

/* Otherwise the map's encoding has no room for the records. */
static bool has_inventory(const struct cluster_map *map)
{
	return map->lineage.count > 0 || map->restores->has_lost_policy;
}

static bool apply_hold(struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed)
{
	struct inventory *inventory = map->inventory;
	struct held_record record = change->held;

	if (!has_inventory(map) || !policy_awaits_nodes(map, record.policy))
		return meta_refuse(result, STATUS_CONFLICT, 0, TEXTS("the policy is not waiting for its nodes"),
			TEXTS("record the erasure in its shards"));
	*changed = !held_records_contain(map, &record);
	if (*changed && held_records_are_full(map))
		return meta_refuse(result, STATUS_TOO_LARGE, 0,
			TEXTS("meta holds ", meta_number(inventory->held_count).text, " erasures, which is the limit"),
			TEXTS("start the absent nodes, and run `domctl cluster restore` again"));
	if (!*changed || change->dry_run)
		return true;
	const uint64_t last = inventory->held_count > 0 ? inventory->held[inventory->held_count - 1].version : 0;
	const uint64_t now = change->now_us << BACKUP_VERSION_SHIFT;

	record.version = now > last ? now : last + 1;
	record.untaken = record.subject_by != SUBJECT_NONE ? record.hash.low : 0;
	inventory->held[inventory->held_count++] = record;
	return true;
}

/* Reports count in the order of the shards' ranges, so one number per record says who has it. Later splits and merges
 * pass records on, but one that overlaps the taking might not. */
static bool apply_taken(struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed)
{
	const struct map_shard *shard = map_shard_find(map, change->taken.shard);
	struct inventory *inventory = map->inventory;
	uint32_t kept = 0;

	if (shard == NULL || shard->range_epoch != change->taken.range_epoch ||
		meta_range_under_way(map, shard->policy) != NULL)
		return meta_refuse(result, STATUS_CONFLICT, 0, TEXTS("the shard's range is changing"),
			TEXTS("report again afterwards"));
	*changed = false;
	for (uint32_t i = 0; i < inventory->held_count; i++) {
		struct held_record record = inventory->held[i];
		const bool awaited = held_record_awaits(&record, shard);

		*changed |= awaited;
		if (awaited && !change->dry_run) {
			if (record.subject_by != SUBJECT_NONE || shard->hash_last == UINT64_MAX)
				continue;
			record.untaken = shard->hash_last + 1;
		}
		inventory->held[kept++] = record;
	}
	inventory->held_count = kept;
	return true;
}

static bool can_take_records(const struct cluster_map *map, uint64_t id)
{
	const struct policy *policy = map_policy_find(map, id);

	return policy != NULL && !policy_is_abandoned(map, policy);
}

void meta_held_observe(struct cluster_map *map)
{
	struct inventory *inventory = map->inventory;
	uint32_t kept = 0;

	for (uint32_t i = 0; i < inventory->held_count; i++)
		if (can_take_records(map, inventory->held[i].policy))
			inventory->held[kept++] = inventory->held[i];
	inventory->held_count = kept;
}

void meta_held_assert_invariants(const struct cluster_map *map)
{
	const struct inventory *inventory = map->inventory;

	assert(inventory->held_count == 0 || has_inventory(map));
	for (uint32_t i = 0; i < inventory->held_count; i++) {
		const struct held_record *record = &inventory->held[i];

		assert(can_take_records(map, record->policy));
		assert(i == 0 || inventory->held[i - 1].version < record->version);
		assert(record->subject_by == SUBJECT_NONE || record->untaken == record->hash.low);
	}
}

static const struct level_refusal below_level = {
	.status = STATUS_CONFLICT,
	.reason = "erasure records require feature level 4",
	.fix = META_FINALIZE_UPGRADE,
};

META_HANDLER(CHANGE_RECORD_HOLD, apply_hold, .below_level = &below_level);
META_HANDLER(CHANGE_RECORDS_TAKEN, apply_taken, .below_level = &below_level);
