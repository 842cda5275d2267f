/* See outages.h. */
#include "client/view/outages.h"

#include <string.h>

#include "client/view/conditions.h"
#include "client/view/json.h"
#include "client/view/names.h"
#include "client/view/states.h"
#include "policy/placement/placement.h"
#include "policy/quorum.h"
#include "wire/message.h"

bool outage_lacks_key(const struct statuses *statuses, uint64_t node, uint64_t shard)
{
	const enum replica_health health = replica_health_of(statuses, node, shard, 0);

	return health == REPLICA_HEALTH_LOCKED ||
	       (health == REPLICA_HEALTH_MISSING &&
		       condition_find(statuses_node(statuses, node)->json, "key_locked") != NULL);
}

static bool is_faulty(const struct statuses *statuses, uint64_t node, uint64_t group)
{
	const struct node_status *status = statuses_node(statuses, node);

	return node_health_of(status) != NODE_HEALTH_ALIVE || condition_find(status->json, "disk_full") != NULL ||
	       outage_lacks_key(statuses, node, group);
}

bool outage_blame_shard(const struct cluster_map *map, const struct statuses *statuses, const struct map_shard *shard,
	struct node_blame blame[MAP_NODES_MAX])
{
	const struct map_node *faulty[REPLICAS_MAX];
	unsigned voters = 0, count = 0;

	if (!statuses_lack_leader(statuses, shard))
		return false;
	for (unsigned i = 0; i < shard->replica_count; i++) {
		const struct map_node *node = map_node_find(map, shard->replicas[i].node);

		if (node == NULL || shard->replicas[i].role == ROLE_LEARNER)
			continue;
		voters++;
		if (is_faulty(statuses, node->id, shard->id))
			faulty[count++] = node;
		else if (condition_find(statuses_node(statuses, node->id)->json, "disk_slow") != NULL)
			blame[node - map->nodes].election = true; /* It votes, but late. */
	}
	if (count == 0)
		return false;
	const bool lacks_majority = 2 * count >= voters;

	for (unsigned i = 0; i < count; i++) {
		blame[faulty[i] - map->nodes].shards |= lacks_majority;
		blame[faulty[i] - map->nodes].election = true;
	}
	return lacks_majority;
}

bool outage_blame_meta(
	const struct cluster_map *map, const struct statuses *statuses, struct node_blame blame[MAP_NODES_MAX])
{
	bool faulty[MAP_NODES_MAX];
	unsigned voters = 0, count = 0;

	for (uint32_t i = 0; i < map->node_count; i++) {
		faulty[i] = map->nodes[i].meta_voting && is_faulty(statuses, map->nodes[i].id, META_GROUP);
		voters += map->nodes[i].meta_voting;
		count += faulty[i];
	}
	if (count == 0 || 2 * count < voters || statuses_leader(statuses, META_GROUP) != 0)
		return false;
	for (uint32_t i = 0; i < map->node_count; i++)
		blame[i].meta = faulty[i];
	return true;
}

/* The voters come from the leader, because the map lags behind a move or a recovery. A status has no commit rule, so
 * that comes from the policy. */
static bool reported_membership(
	const struct cluster_map *map, const struct policy *policy, const json_t *leader, struct membership *membership)
{
	const json_t *members = json_object_get(leader, "members");
	struct map_replica voters[REPLICAS_MAX] = { 0 };
	uint8_t count = 0;

	for (size_t i = 0; i < json_array_size(members) && count < REPLICAS_MAX; i++) {
		const json_t *member = json_array_get(members, i);
		const char *role = field_text(member, "role");

		if (strcmp(role, "learner") == 0)
			continue;
		voters[count].node = field_u64(member, "node");
		voters[count++].role = strcmp(role, "witness") == 0 ? ROLE_WITNESS : ROLE_VOTER;
	}
	if (!placement_membership(map, policy, voters, count, membership))
		return false;
	if (!quorum_can_commit(membership, membership_voters(membership))) /* Not the active rule: assume a majority. */
		membership->rule_new = (struct quorum_rule){ 0 };
	return true;
}

/* Entries are waiting, and none was committed in the last 5 s. */
static bool log_is_stalled(const json_t *leader)
{
	const uint64_t commit = field_u64(leader, "commit");

	return field_u64(leader, "last") > commit && field_u64(leader, "due_index") >= commit;
}

/* Every voter that the leader hears has the next entry to commit. */
static bool only_lost_copies_lag(const struct node_status *status, const json_t *leader)
{
	const json_t *members = json_object_get(leader, "members");

	for (size_t i = 0; i < json_array_size(members); i++) {
		const json_t *member = json_array_get(members, i);
		const uint64_t node = field_u64(member, "node");

		if (strcmp(field_text(member, "role"), "learner") != 0 &&
			(node == status->node || !node_status_misses(status, node)) &&
			field_u64(member, "match") <= field_u64(leader, "commit"))
			return false;
	}
	return true;
}

bool outage_blocks_commits(const struct cluster_map *map, const struct statuses *statuses,
	const struct map_shard *shard, struct voter_loss *loss)
{
	static const struct policy meta_policy = { .ack = ACK_MAJORITY };
	const struct policy *policy = shard == NULL ? &meta_policy : map_policy_find(map, shard->policy);
	const uint64_t group = shard == NULL ? META_GROUP : shard->id;
	const uint64_t leader_node = statuses_leader(statuses, group);
	const json_t *leader = statuses_replica(statuses, leader_node, group);
	struct membership membership;
	member_set available = 0;
	unsigned copies = 0;

	if (leader == NULL || policy == NULL || !reported_membership(map, policy, leader, &membership))
		return false;
	*loss = (struct voter_loss){ .voters = membership.count };
	for (unsigned i = 0; i < membership.count; i++) {
		const uint64_t node = membership.at[i].node;

		copies += membership.at[i].role_new == ROLE_VOTER;
		if (node_health_of(statuses_node(statuses, node)) != NODE_HEALTH_ALIVE &&
			node_status_misses(statuses_node(statuses, leader_node), node))
			loss->positions[loss->lost++] = (uint32_t)(map_node_find(map, node) - map->nodes);
		else
			available |= (member_set)1 << i;
	}
	if (loss->lost == 0)
		return false;
	if (quorum_can_commit(&membership, available)) /* An earlier, stricter rule may still be active. */
		return log_is_stalled(leader) && only_lost_copies_lag(statuses_node(statuses, leader_node), leader);
	/* A moving or recovered shard may use another rule than its policy's, so its log must confirm the outage. */
	return shard == NULL || (shard->operation == 0 && copies == policy->copies) || log_is_stalled(leader);
}

static struct outage unreachable_nodes(const struct cluster_map *map, const struct statuses *statuses)
{
	struct outage outage = { 0 };

	for (uint32_t i = 0; i < map->node_count; i++)
		if (node_health_of(statuses_node(statuses, map->nodes[i].id)) != NODE_HEALTH_ALIVE)
			outage.faults[i] = NODE_FAULT_UNREACHABLE;
	return outage;
}

static void mark_locked(struct outage *outage, const struct cluster_map *map, const struct statuses *statuses,
	const struct map_shard *shard)
{
	for (unsigned i = 0; i < shard->replica_count; i++)
		if (outage_lacks_key(statuses, shard->replicas[i].node, shard->id))
			outage_mark(outage, map, shard->replicas[i].node, NODE_FAULT_LOCKED);
	for (unsigned i = 0; i < shard->wanted_count; i++)
		if (outage_lacks_key(statuses, shard->wanted[i].node, shard->id))
			outage_mark(outage, map, shard->wanted[i].node, NODE_FAULT_LOCKED);
}

bool outage_of_policy(
	const struct cluster_map *map, const struct statuses *statuses, uint64_t policy, struct text *text)
{
	const struct outage_group group = { .policy = policy };
	struct outage outage = unreachable_nodes(map, statuses);
	uint32_t count;
	const struct map_shard *shards = map_shards_of(map, policy, &count);

	for (uint32_t i = 0; i < count; i++)
		mark_locked(&outage, map, statuses, &shards[i]);
	if (!outage_breaks_quorum(&outage, map, group))
		return false;
	outage_describe(&outage, map, group, text);
	return true;
}

static bool outage_of_policies(const struct cluster_map *map, const struct statuses *statuses,
	const uint64_t policies[], unsigned count, struct text *text)
{
	for (unsigned i = 0; i < count; i++)
		if (outage_of_policy(map, statuses, policies[i], text))
			return true;
	return false;
}

/* The log index that an evicted voter must have reached to take part in a quorum. It gets no snapshot, and it gets
 * entries only if the shard is evacuating. Leadership does not last without a quorum, so the longest log counts. */
static uint64_t index_to_take_part(
	const struct cluster_map *map, const struct statuses *statuses, const struct map_shard *shard)
{
	const json_t *longest = NULL;

	for (unsigned i = 0; i < shard->member_count; i++) {
		const json_t *replica = statuses_replica(statuses, shard->replicas[i].node, shard->id);

		if (field_u64(replica, "last") > field_u64(longest, "last"))
			longest = replica;
	}
	return field_u64(longest, map_shard_is_evacuating(map, shard) ? "trimmed" : "last");
}

bool outage_of_eviction(const struct cluster_map *map, const struct statuses *statuses, const struct map_shard *shard,
	struct text *text)
{
	const struct policy *policy = map_policy_find(map, shard->policy);
	const struct map_node *stranded = NULL;
	unsigned voters = 0, alive = 0, usable = 0;
	char label[PLACE_TEXT_MAX];

	if (shard->operation == 0 || policy == NULL)
		return false;
	const uint64_t needed = index_to_take_part(map, statuses, shard);

	for (unsigned i = 0; i < shard->member_count; i++) {
		const struct map_replica *member = &shard->replicas[i];
		const struct map_node *node = map_node_find(map, member->node);
		const json_t *replica = statuses_replica(statuses, member->node, shard->id);

		voters += member->role != ROLE_LEARNER;
		if (member->role == ROLE_LEARNER || node == NULL || is_faulty(statuses, node->id, shard->id))
			continue;
		alive++;
		if (replica != NULL && field_u64(replica, "last") < needed &&
			!map_node_may_hold(map, policy, node, member->role == ROLE_WITNESS))
			stranded = node;
		else
			usable++;
	}
	if (stranded == NULL || 2 * usable > voters || 2 * alive <= voters)
		return false;
	node_label(map, stranded->id, label);
	text_add(text, "shard ");
	text_add_u64(text, shard->id);
	text_add(text, " has no quorum without its replica on node ");
	text_add(text, label);
	text_add(text, ", which is behind and cannot catch up, because policy ");
	text_add(text, policy->name);
	text_add(text, " no longer allows that node");
	return true;
}

static bool outage_of_move(const struct cluster_map *map, const struct statuses *statuses,
	const struct map_shard *shard, struct text *text)
{
	const struct outage_group group = { shard->policy, shard->id };
	struct outage outage = unreachable_nodes(map, statuses);

	mark_locked(&outage, map, statuses, shard);
	if (!outage_breaks_quorum(&outage, map, group))
		return outage_describe_move(&outage, map, shard, text) ||
		       outage_of_eviction(map, statuses, shard, text);
	outage_describe(&outage, map, group, text);
	return true;
}

bool outage_of_operation(const struct cluster_map *map, const struct statuses *statuses,
	const struct map_operation *operation, struct text *text)
{
	const uint64_t named[] = { 0, operation->policy, operation->binding_policy };

	if (outage_of_policies(map, statuses, named, sizeof(named) / sizeof(named[0]), text) ||
		outage_of_policies(map, statuses, operation->sources, operation->source_count, text) ||
		outage_of_policies(map, statuses, operation->targets, operation->target_count, text))
		return true;
	for (uint32_t i = 0; i < map->shard_count; i++)
		if (map->shards[i].operation == operation->id && outage_of_move(map, statuses, &map->shards[i], text))
			return true;
	return false;
}
