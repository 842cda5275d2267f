/* Deletes a policy with its shards and previous versions.
 *
 * Keys reach a policy only through a binding, and a binding is removed only after its keys have been moved or found
 * absent. A policy with no binding and no running operation therefore holds no keys. Nodes remove and erase its
 * replicas as they do for a shard that was merged away. */
#include "replication/meta/meta_internal.h"

#include <string.h>

#include "policy/backup/secrets.h"
#include "policy/map/inventory.h"
#include "policy/map/operation_history.h"
#include "policy/map/subject_binding.h"
#include "replication/meta/meta_abandon.h"

static bool check_unused(const struct cluster_map *map, const struct policy *policy, struct meta_result *result)
{
	uint32_t count;
	const struct map_shard *shards = meta_shards_of(map, policy->id, &count);
	uint64_t operation = meta_policy_busy(map, policy->id);

	for (uint32_t i = 0; operation == 0 && i < count; i++)
		operation = shards[i].operation;
	if (operation != 0)
		return meta_refuse_running(result, operation, 0,
			TEXTS("operation ", meta_number(operation).text, " is moving data of policy ", policy->name));
	for (uint32_t i = 0; i < map->binding_count; i++) {
		char binding[128];
		struct text text;

		if (!binding_uses_policy(&map->bindings[i], policy->id))
			continue;
		if (count == 0)
			return meta_refuse_shardless(map, result, policy, 0);
		text_init(&text, binding, sizeof(binding));
		meta_binding_describe(&text, &map->bindings[i]);
		return meta_refuse(result, STATUS_CONFLICT, 0, TEXTS("policy ", policy->name, " is used by ", binding),
			TEXTS(map->bindings[i].subject != SUBJECT_NONE
					? "erase its subjects"
					: "move its keys with `domctl binding set`, or delete them",
				" and run `domctl binding unset`"));
	}
	return true;
}

/* Whether a replica of the shard can hand its erasure records to that policy (record_handover.c). */
static bool may_inherit(const struct cluster_map *map, const struct policy *heir, const struct map_shard *shard)
{
	uint32_t count;

	if (heir->id == shard->policy || map_shards_of(map, heir->id, &count) == NULL)
		return false;
	for (const struct map_replica *at = shard->replicas; at < shard->replicas + shard->replica_count; at++)
		if (at->role != ROLE_WITNESS &&
			(map_node_has_copy(map, heir->id, at->node) ||
				backup_may_hold_key(map, &map_node_find(map, at->node)->place, heir)))
			return true;
	return false;
}

static bool has_heir(const struct cluster_map *map, const struct map_shard *shard)
{
	for (const struct policy *heir = map->policies; heir < map->policies + map->policy_count; heir++)
		if (may_inherit(map, heir, shard))
			return true;
	return false;
}

static bool all_have_heirs(const struct cluster_map *map, const struct map_shard *shards, uint32_t count)
{
	for (uint32_t i = 0; i < count; i++)
		if (!has_heir(map, &shards[i]))
			return false;
	return true;
}

/* The absent targets that may need the policy's records. It may have inherited those of a deleted policy. */
static uint64_t absent_holders_of(const struct cluster_map *map, const struct policy *policy)
{
	const struct inventory *inventory = map->inventory;
	uint64_t holders = inventory_holders_of(map, policy->name);

	for (uint32_t i = 0; i < inventory->policy_count; i++)
		if (!inventory->policies[i].unrestored && map_policy_by_name(map, inventory->policies[i].name) == NULL)
			holders |= inventory->policies[i].holders;
	return holders;
}

/* Without an heir, the records remain only in the attached targets. */
static bool check_records_kept(const struct cluster_map *map, const struct policy *policy, struct meta_result *result)
{
	const uint64_t holders = absent_holders_of(map, policy);
	uint32_t count;
	const struct map_shard *shards = map_shards_of(map, policy->id, &count);

	if (holders == 0 || all_have_heirs(map, shards, count))
		return true;
	const char *target = map->inventory->targets[__builtin_ctzll(holders)].name;

	return meta_refuse(result, STATUS_CONFLICT, 0,
		TEXTS("backup target ", target, " is not attached, and may lack the erasures of policy ", policy->name,
			", whose nodes serve no other policy that could keep them"),
		TEXTS("add the target; or, if it is gone for good, run `domctl backup target remove ", target, "`"));
}

/* The replicas choose the heir, and may also take a policy that only shares a target with them. */
static void add_heirs(
	const struct cluster_map *map, const struct map_shard *shards, uint32_t count, struct removed_target *entry)
{
	for (const struct policy *heir = map->policies; heir < map->policies + map->policy_count; heir++)
		for (uint32_t i = 0; i < count && !removed_target_may_hold(entry, heir->id); i++)
			if (may_inherit(map, heir, &shards[i]))
				removed_target_add_policy(entry, heir->id);
	entry->incomplete = true;
}

static void note_in_removed_targets(
	struct cluster_map *map, uint64_t policy, const struct map_shard *shards, uint32_t count)
{
	struct removed_targets *removed = &map->inventory->removed;
	const bool inherited = count > 0 && all_have_heirs(map, shards, count);

	for (struct removed_target *at = removed->at; at < removed->at + removed->count; at++) {
		const bool holds = removed_target_may_hold(at, policy);

		if (inherited && holds)
			add_heirs(map, shards, count, at);
		else if (!inherited && (holds || at->incomplete) && at->lost_us < at->removed_us)
			at->lost_us = at->removed_us;
	}
}

void meta_remove_elements(void *array, uint32_t *count, size_t element_size, ptrdiff_t first, uint32_t removed)
{
	char *at = (char *)array + (size_t)first * element_size;
	size_t gap = removed * element_size, tail = (*count - (size_t)first - removed) * element_size;

	memmove(at, at + gap, tail);
	memset(at + tail, 0, gap);
	*count -= removed;
}

static bool apply_policy_delete(
	struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed)
{
	const struct policy *policy = map_policy_by_name(map, change->deleted_policy);

	(void)changed;
	if (!policy)
		return meta_refuse(result, STATUS_NOT_FOUND, 0, TEXTS("there is no policy ", change->deleted_policy),
			TEXTS("see `domctl policy list`"));
	if (!check_unused(map, policy, result) || !meta_hooks_check_policy_idle(map, policy, result) ||
		!meta_feeds_check_unused(map, policy, result) || !check_records_kept(map, policy, result))
		return false;
	if (change->dry_run)
		return true;

	uint32_t count;
	const struct map_shard *shards = meta_shards_of(map, policy->id, &count);
	note_in_removed_targets(map, policy->id, shards, count);
	if (count > 0)
		meta_remove_elements(map->shards, &map->shard_count, sizeof(*shards), shards - map->shards, count);
	for (uint32_t i = map->version_count; i-- > 0;)
		if (map->versions[i].rules.id == policy->id)
			meta_remove_elements(map->versions, &map->version_count, sizeof(*map->versions), i, 1);
	map_operations_note_deletion(map, policy);
	meta_remove_elements(map->policies, &map->policy_count, sizeof(*policy), policy - map->policies, 1);
	return true;
}

static const struct level_refusal below_level = {
	.status = STATUS_CONFLICT,
	.reason = "deleting a policy requires feature level 2",
	.fix = META_FINALIZE_UPGRADE,
};

META_HANDLER(CHANGE_POLICY_DELETE, apply_policy_delete, .below_level = &below_level);
