/* See meta_abandon.h. */
#include "replication/meta/meta_abandon.h"

#include <assert.h>

#include "policy/map/reach.h"
#include "policy/map/outage.h"
#include "replication/meta/meta_internal.h"

static bool has_lost_owner(const struct cluster_map *map, const struct policy *policy)
{
	for (unsigned i = 0; i < policy->owners.count; i++) {
		const struct map_region *owner = map_region_at(map, policy->owners.at[i].text);

		if (owner == NULL || owner->state == REGION_FENCED)
			return true;
	}
	return false;
}

static bool are_copies_fenced(const struct cluster_map *map, const struct map_replica replicas[], unsigned count)
{
	for (unsigned i = 0; i < count; i++) {
		if (replicas[i].role != ROLE_WITNESS && !map_node_fenced(map, replicas[i].node))
			return false;
	}
	return true;
}

static bool is_directory(const struct cluster_map *map, const struct policy *policy)
{
	for (uint32_t i = 0; i < map->binding_count; i++) {
		if (map->bindings[i].subject != SUBJECT_NONE && map->bindings[i].directory == policy->id)
			return true;
	}
	return false;
}

bool meta_may_abandon(const struct cluster_map *map, const struct policy *policy)
{
	uint32_t count;
	const struct map_shard *shards = map_shards_of(map, policy->id, &count);

	if (!map_feature(map, FEATURE_LOST_REGION) || !has_lost_owner(map, policy) || !policy_is_closed(map, policy))
		return false;
	for (uint32_t i = 0; i < count; i++) {
		if (!are_copies_fenced(map, shards[i].replicas, shards[i].replica_count) ||
			!are_copies_fenced(map, shards[i].wanted, shards[i].wanted_count))
			return false;
	}
	return !is_directory(map, policy);
}

/* The first of the policy's shards that has a replica on the node, or is to have one. */
static const struct map_shard *shard_on(const struct cluster_map *map, const struct policy *policy, uint64_t node)
{
	uint32_t count;
	const struct map_shard *shards = map_shards_of(map, policy->id, &count);

	for (uint32_t i = 0; i < count; i++) {
		if (map_replica_on(shards[i].replicas, shards[i].replica_count, node) != NULL ||
			map_replica_on(shards[i].wanted, shards[i].wanted_count, node) != NULL)
			return &shards[i];
	}
	return NULL;
}

static bool refuse_replica(const struct cluster_map *map, const struct map_node *node, const struct map_shard *shard,
	struct meta_result *result)
{
	const struct policy *policy = map_policy_find(map, shard->policy);
	struct meta_result placing = { 0 };
	const char *fix = "move it first: domctl node drain ", *argument = map_node_name(map, node->id);

	if (map_replica_on(shard->wanted, shard->wanted_count, node->id) == NULL) {
		fix = "wait until it is drained: domctl operation list";
		argument = "";
	} else if (meta_policy_placeable(map, policy, &placing)) {
		if (map->regions[node->region].state == REGION_FENCED) {
			fix = "move it by repeating domctl region fence ";
			argument = map->regions[node->region].name;
		}
	} else if (has_lost_owner(map, policy) && !policy_is_closed(map, policy)) {
		fix = "its owner is fenced, so transfer or close the policy; see ";
		argument = "docs/operations/lost-owner.md";
	} else {
		fix = map_feature(map, FEATURE_LOST_REGION) || !policy_is_closed(map, policy)
			      ? "add nodes or change the policy, because "
			      : "run `domctl cluster upgrade finalize` to give up a closed policy; ";
		argument = placing.flaw.reason;
	}
	return meta_refuse(result, STATUS_CONFLICT, 0,
		TEXTS("shard ", meta_number(shard->id).text, " of policy ", policy->name, " still has a replica on ",
			node->place.text),
		TEXTS(fix, argument));
}

static bool check_idle(const struct cluster_map *map, const struct policy *policy, struct meta_result *result)
{
	const uint64_t operation = meta_policy_busy(map, policy->id);
	uint32_t count;
	const struct backup_stream *streams = backup_streams_of(&map->backup, policy->id, &count);

	if (operation != 0)
		return meta_refuse_running(result, operation, 0,
			TEXTS("operation ", meta_number(operation).text, " is moving data of policy ", policy->name));
	for (uint32_t i = 0; i < count; i++) {
		if (streams[i].role != BACKUP_ROLE_NONE)
			return meta_refuse(result, STATUS_CONFLICT, 0,
				TEXTS("a backup of policy ", policy->name, " is running"),
				TEXTS("run `domctl backup cancel` first"));
	}
	return meta_hooks_check_policy_idle(map, policy, result);
}

bool meta_check_node_unused(const struct cluster_map *map, const struct map_node *node, struct meta_result *result)
{
	for (const struct policy *policy = map->policies; policy < map->policies + map->policy_count; policy++) {
		const struct map_shard *shard = shard_on(map, policy, node->id);

		if (shard == NULL)
			continue;
		if (!map_node_fenced(map, node->id) || !meta_may_abandon(map, policy))
			return refuse_replica(map, node, shard, result);
		if (!check_idle(map, policy, result))
			return false;
	}
	return true;
}

static void abandon(struct cluster_map *map, const struct policy *policy, uint64_t now_us)
{
	uint32_t count;
	const struct map_shard *shards = map_shards_of(map, policy->id, &count);

	assert(meta_may_abandon(map, policy));
	for (uint32_t i = 0; i < count; i++) {
		if (shards[i].operation != 0) /* A move between lost nodes. */
			meta_operation_moved(meta_operation(map, shards[i].operation), shards[i].id, now_us);
	}
	meta_remove_elements(map->shards, &map->shard_count, sizeof(*shards), shards - map->shards, count);
	meta_hooks_policy_abandoned(map, policy);
	assert(policy_is_abandoned(map, policy));
}

void meta_abandon_policies_on(struct cluster_map *map, const struct map_node *node, uint64_t now_us)
{
	for (const struct policy *policy = map->policies; policy < map->policies + map->policy_count; policy++) {
		if (shard_on(map, policy, node->id) != NULL)
			abandon(map, policy, now_us);
	}
	assert(map_shard_on(map, node->id) == NULL);
}

bool meta_policy_gets_no_shards(const struct cluster_map *map, const struct policy *next)
{
	const struct policy *now = map_policy_by_name(map, next->name);

	return now != NULL ? policy_is_abandoned(map, now)
			   : map_feature(map, FEATURE_LOST_REGION) && policy_lacks_owner(map, next);
}

/* Narrowing store_in lets a new region or backup target be added without the owner's approval. */
bool meta_policy_stays_closed(const struct cluster_map *map, const struct policy *next)
{
	const struct policy *now = map_policy_by_name(map, next->name);

	if (now == NULL || !map_feature(map, FEATURE_LOST_REGION))
		return policy_only_closes(map, next);
	struct policy same_places = *next;
	uint32_t count;
	const struct map_shard *shards = map_shards_of(map, now->id, &count);

	same_places.store_in = now->store_in;
	if (!policy_only_closes(map, &same_places))
		return false;
	for (const struct map_shard *shard = shards; count > 0; shard++, count--) {
		for (unsigned i = 0; i < shard->wanted_count; i++) {
			if (!map_node_may_hold(map, next, map_node_find(map, shard->wanted[i].node),
				    shard->wanted[i].role == ROLE_WITNESS))
				return false;
		}
	}
	return true;
}

bool meta_refuse_abandoned(struct meta_result *result, const struct policy *policy, uint32_t line)
{
	return meta_refuse(result, STATUS_CONFLICT, line,
		TEXTS("policy ", policy->name,
			" was abandoned with its lost owner, so it stays closed and keeps its keys"),
		TEXTS("leave it and its bindings in place, and use another prefix for new data"));
}

bool meta_refuse_shardless(
	const struct cluster_map *map, struct meta_result *result, const struct policy *policy, uint32_t line)
{
	if (policy_is_closed(map, policy))
		return meta_refuse_abandoned(result, policy, line);
	return meta_refuse(result, STATUS_CONFLICT, line, TEXTS("policy ", policy->name, " is waiting for its nodes"),
		TEXTS("start them and run `domctl cluster restore` again, or give the policy other places"));
}
