/* Checks the parts of a map that meta changes without an administrator, and that are therefore not signed: IDs, nodes,
 * shards and operations. V7 to V9; see verify.h. */
#include <string.h>

#include "policy/signed/verify.h"

enum { FIRST_ID = 2 }; /* 1 is meta's group, whose messages pass no residency check. */

static bool reject(struct rules_verdict *verdict, const char *kind, const char *name, const char *problem)
{
	return rules_reject(verdict, RULES_PLACEMENT, RULES_REASON(kind, " ", name, " ", problem));
}

/* --- V7: an ID has one meaning, for good ---------------------------------------------------------------------- */

/* For an ID that `before` does not have. A lower one may have meant something else earlier. */
static bool is_fresh(const struct cluster_map *before, uint64_t id)
{
	return before == NULL || id >= before->id_next;
}

static bool is_assigned(const struct cluster_map *map, uint64_t id)
{
	return id >= FIRST_ID && id < map->id_next;
}

static bool verify_policies(
	const struct cluster_map *before, const struct cluster_map *after, struct rules_verdict *verdict)
{
	for (uint32_t i = 0; i < after->policy_count; i++) {
		const struct policy *policy = &after->policies[i];
		const struct policy *old = before == NULL ? NULL : map_policy_find(before, policy->id);
		if (!is_assigned(after, policy->id) || (i > 0 && after->policies[i - 1].id >= policy->id) ||
			(old != NULL ? strcmp(old->name, policy->name) != 0 : !is_fresh(before, policy->id)))
			return reject(verdict, "policy", policy->name, "has an ID that is not its own");
	}
	return true;
}

/* A place belongs to the first region that contains it, so a signed region must not be able to capture another's. */
static bool verify_regions(const struct cluster_map *map, struct rules_verdict *verdict)
{
	for (uint32_t i = 0; i < map->region_count; i++)
		for (uint32_t j = 0; j < map->region_count; j++)
			if (i != j && place_within(&map->regions[i].site.place, map->regions[j].site.place.text))
				return reject(verdict, "region", map->regions[i].name, "lies inside another region");
	return true;
}

static bool verify_nodes(
	const struct cluster_map *before, const struct cluster_map *after, struct rules_verdict *verdict)
{
	for (uint32_t i = 0; i < after->node_count; i++) {
		const struct map_node *node = &after->nodes[i];
		const struct map_node *old = before == NULL ? NULL : map_node_find(before, node->id);
		if (!is_assigned(after, node->id) || (i > 0 && after->nodes[i - 1].id >= node->id) ||
			(old != NULL ? !place_equal(&old->place, &node->place) : !is_fresh(before, node->id)))
			return reject(verdict, "node", node->place.text, "has an ID that is not its own");
		if (map_region_of(after, &node->place) != &after->regions[node->region])
			return reject(verdict, "node", node->place.text, "is listed in the wrong region");
	}
	return true;
}

static bool verify_targets(
	const struct cluster_map *before, const struct cluster_map *after, struct rules_verdict *verdict)
{
	for (uint32_t i = 0; i < after->backup.target_count; i++) {
		const struct backup_target *target = &after->backup.targets[i];
		const struct backup_target *old =
			before == NULL ? NULL : backup_target_find(&before->backup, target->id);
		if (!is_assigned(after, target->id) || backup_target_find(&after->backup, target->id) != target ||
			(old != NULL ? strcmp(old->url, target->url) != 0 : !is_fresh(before, target->id)))
			return reject(verdict, "backup target", target->name, "has an ID that is not its own");
	}
	return true;
}

/* --- V8: replicas are where the policy allows ----------------------------------------------------------------- */

/* Shards are sorted by policy, so each policy is evaluated once per node. */
struct placement_check {
	const struct cluster_map *before, *after;
	const struct policy *policy;
	uint8_t known[MAP_NODES_MAX][2]; /* By node position and witness: a set of the bits below. */
};
enum { EVALUATED = 1, ALLOWED = 2, LEAVING = 4 };

static bool was_listed(const struct cluster_map *map, uint64_t policy, uint64_t node, bool witness)
{
	uint32_t count;
	const struct map_shard *shards = map_shards_of(map, policy, &count);
	for (uint32_t i = 0; i < count; i++) {
		const struct map_replica *replica = map_replica_on(shards[i].replicas, shards[i].replica_count, node);
		if (replica != NULL && (replica->role == ROLE_WITNESS) == witness)
			return true;
	}
	return false;
}

/* A replica that the policy forbids must be one that an earlier version allowed and that has not left yet. */
static bool may_be_leaving(const struct placement_check *check, const struct map_node *node, bool witness)
{
	const struct cluster_map *before = check->before, *after = check->after;
	const struct rules_revision *revision = &after->signed_rules.revisions[check->policy - after->policies];
	const uint64_t seen = before == NULL ? 0 : before->signed_rules.seal->statement.sequence;
	if (revision->previous > seen)
		return true; /* We never saw the version in between. */
	const struct policy *old = before == NULL ? NULL : map_policy_find(before, check->policy->id);
	return old != NULL &&
	       (map_node_may_hold(after, old, node, witness) || was_listed(before, old->id, node->id, witness));
}

static bool is_placed_well(struct placement_check *check, const struct map_replica *replica, unsigned accepted)
{
	const struct map_node *node = map_node_find(check->after, replica->node);
	const bool witness = replica->role == ROLE_WITNESS;
	if (node == NULL)
		return false;
	uint8_t *known = &check->known[node - check->after->nodes][witness];
	if (*known == 0 && map_node_may_hold(check->after, check->policy, node, witness))
		*known = EVALUATED | ALLOWED;
	else if (*known == 0)
		*known = may_be_leaving(check, node, witness) ? EVALUATED | LEAVING : EVALUATED;
	return (*known & accepted) != 0;
}

static bool verify_replicas(struct placement_check *check, const struct map_shard *shard)
{
	for (unsigned i = 0; i < shard->wanted_count; i++)
		if (!is_placed_well(check, &shard->wanted[i], ALLOWED))
			return false;
	for (unsigned i = 0; i < shard->replica_count; i++)
		if (!is_placed_well(check, &shard->replicas[i], ALLOWED | LEAVING))
			return false;
	return true;
}

static bool verify_shards(
	const struct cluster_map *before, const struct cluster_map *after, struct rules_verdict *verdict)
{
	struct placement_check check = { .before = before, .after = after };
	for (uint32_t i = 0; i < after->shard_count; i++) {
		const struct map_shard *shard = &after->shards[i];
		const struct map_shard *old = before == NULL ? NULL : map_shard_find(before, shard->id);
		if (check.policy == NULL || check.policy->id != shard->policy) {
			check.policy = map_policy_find(after, shard->policy);
			memset(check.known, 0, sizeof(check.known));
		}
		if (check.policy == NULL)
			return reject(verdict, "a", "shard", "has no policy");
		if (!is_assigned(after, shard->id) || map_shard_find(after, shard->id) != shard ||
			(old != NULL ? old->policy != shard->policy : !is_fresh(before, shard->id)))
			return reject(verdict, "policy", check.policy->name, "has a shard that is not its own");
		if (!verify_replicas(&check, shard))
			return reject(
				verdict, "policy", check.policy->name, "has a replica in a place that it forbids");
	}
	return true;
}

/* --- V9: splits and merges stay inside one policy -------------------------------------------------------------- */

static bool verify_operations(const struct cluster_map *map, struct rules_verdict *verdict)
{
	for (uint32_t i = 0; i < map->operation_count; i++) {
		const struct map_operation *operation = &map->operations[i];
		if (i > 0 && map->operations[i - 1].id >= operation->id)
			return reject(verdict, "an", "operation", "has an ID that is not its own");
		if (!operation_of_range(operation->kind))
			continue;
		const struct map_shard *from = map_shard_find(map, operation->shard_from);
		const struct map_shard *to = map_shard_find(map, operation->shard_to);
		if (operation->shard_from < FIRST_ID || operation->shard_to < FIRST_ID ||
			(from != NULL && to != NULL && from->policy != to->policy))
			return reject(verdict, "a", "split or merge", "would move keys to another policy");
	}
	return true;
}

bool rules_verify_layout(
	const struct cluster_map *before, const struct cluster_map *after, struct rules_verdict *verdict)
{
	if (before != NULL && after->id_next < before->id_next)
		return reject(verdict, "the", "map", "would assign IDs a second time");
	return verify_regions(after, verdict) && verify_policies(before, after, verdict) &&
	       verify_nodes(before, after, verdict) && verify_targets(before, after, verdict) &&
	       verify_shards(before, after, verdict) && verify_operations(after, verdict);
}
