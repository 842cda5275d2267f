/* See replace.h. */
#include "policy/autopilot/replace.h"

#include <limits.h>
#include <string.h>

#include "policy/map/host.h"
#include "policy/map/operation_history.h"

uint16_t node_position(const struct cluster_map *map, uint64_t node)
{
	uint32_t low = 0, high = map->node_count; /* Nodes are sorted by id. */
	while (low < high) {
		const uint32_t middle = (low + high) / 2;
		if (map->nodes[middle].id < node)
			low = middle + 1;
		else
			high = middle;
	}
	return low < map->node_count && map->nodes[low].id == node ? (uint16_t)low : NODE_NONE;
}

void replacer_init(struct replacer *replacer, const struct cluster_map *map)
{
	assert(map->node_count <= MAP_NODES_MAX);
	memset(replacer, 0, sizeof(*replacer));
	replacer->map = map;
	for (uint16_t i = 0; i < map->node_count; i++) {
		const struct map_node *node = &map->nodes[i];
		uint16_t first = 0;
		while (first < i && (map->nodes[first].region != node->region ||
					    !placement_same_zone(&map->nodes[first].place, &node->place)))
			first++;
		replacer->zones[i] = first;
		replacer->hosts[i] = host_id(node);
		replacer->usable[i] =
			map_node_takes_replicas(map, node) && !controller_dead(&map->controller, node->id);
	}
}

static void ask_policy(struct replacer *replacer, uint16_t at)
{
	const struct map_node *node = &replacer->map->nodes[at];
	struct candidate *candidate = &replacer->search.at[at];
	if (replacer->asked[at])
		return;
	replacer->asked[at] = true;
	replacer->stores[at] = placement_candidate(replacer->map, replacer->policy, node, candidate);
	replacer->witnesses[at] = placement_may_witness(replacer->map, replacer->policy, node);
	candidate->zone = replacer->zones[at];
}

void replacer_select(struct replacer *replacer, const struct map_shard *shard)
{
	if (!replacer->policy || replacer->policy->id != shard->policy) {
		replacer->policy = map_policy_find(replacer->map, shard->policy);
		assert(replacer->policy);
		memset(replacer->asked, 0, sizeof(replacer->asked));
		placement_ask(replacer->policy, &replacer->search);
		replacer->search.count = (uint16_t)replacer->map->node_count;
	}
	assert(shard->wanted_count <= COPIES_MAX + 1);
	replacer->shard = shard;
	for (unsigned i = 0; i < shard->wanted_count; i++) {
		replacer->nodes[i] = node_position(replacer->map, shard->wanted[i].node);
		assert(replacer->nodes[i] != NODE_NONE);
		ask_policy(replacer, replacer->nodes[i]);
	}
}

/* A node that has a replica of the shard keeps its role until that replica is gone. */
static bool changes_role(const struct map_shard *shard, uint64_t node, bool witness)
{
	const struct map_replica *there = map_replica_on(shard->replicas, shard->replica_count, node);
	return there && (there->role == ROLE_WITNESS) != witness;
}

/* The node could hold the replica, whatever the other replicas are. */
static bool eligible(struct replacer *replacer, unsigned replica, uint16_t to)
{
	const struct map_shard *shard = replacer->shard;
	const bool witness = shard->wanted[replica].role == ROLE_WITNESS;
	const uint64_t node = replacer->map->nodes[to].id;
	if (!replacer->usable[to])
		return false;
	ask_policy(replacer, to);
	if (!(witness ? replacer->witnesses[to] : replacer->stores[to]))
		return false;
	return !map_replica_on(shard->wanted, shard->wanted_count, node) && !changes_role(shard, node, witness);
}

struct diversity {
	unsigned zones, regions;
	unsigned lead_rank; /* The best among the copies. */
	bool outlives_jurisdiction;
};

static struct diversity diversity_of(const struct placement_search *search, const uint16_t copies[COPIES_MAX])
{
	struct diversity diversity = { .zones = placement_search_zones(search, copies),
		.lead_rank = UINT_MAX,
		.outlives_jurisdiction = placement_search_outlives_jurisdiction(search, copies) };
	for (unsigned i = 0; i < search->copies; i++) {
		const struct candidate *copy = &search->at[copies[i]];
		unsigned first = 0;
		while (search->at[copies[first]].region != copy->region)
			first++;
		diversity.regions += first == i;
		if (copy->lead_rank < diversity.lead_rank)
			diversity.lead_rank = copy->lead_rank;
	}
	return diversity;
}

static enum replace_verdict check_rules(const struct replacer *replacer, unsigned replica, uint16_t to)
{
	const struct placement_search *search = &replacer->search;
	const unsigned copies = search->copies;
	uint16_t trial[COPIES_MAX + 1];
	memcpy(trial, replacer->nodes, sizeof(trial));
	trial[replica] = to;
	if (search->witnessed && !placement_apart(replacer->map, trial, copies, trial[copies]))
		return REPLACE_FORBIDDEN;
	if (!placement_search_valid(search, trial))
		return REPLACE_FORBIDDEN;
	const struct diversity before = diversity_of(search, replacer->nodes), after = diversity_of(search, trial);
	const bool worse = after.zones < before.zones || after.regions < before.regions ||
			   after.lead_rank > before.lead_rank ||
			   (before.outlives_jurisdiction && !after.outlives_jurisdiction);
	return worse ? REPLACE_WORSE : REPLACE_AS_GOOD;
}

unsigned replacer_host_copies(const struct replacer *replacer, unsigned replica, uint16_t node)
{
	unsigned count = 0;
	for (unsigned i = 0; i < replacer->shard->wanted_count; i++)
		count += i != replica && host_shared(replacer->hosts[node], replacer->hosts[replacer->nodes[i]]);
	return count;
}

enum replace_verdict replacer_check(struct replacer *replacer, unsigned replica, uint16_t to)
{
	if (!eligible(replacer, replica, to))
		return REPLACE_FORBIDDEN;
	const struct map_replica *leaving = &replacer->shard->wanted[replica];
	const uint16_t zone = replacer->zones[to];
	const struct candidate *asked = &replacer->search.at[to],
			       *known = &replacer->search.at[replacer->answers[zone].to];
	if (replacer->answers[zone].replica != leaving || !placement_search_alike(asked, known) ||
		asked->lead_rank != known->lead_rank) {
		replacer->answers[zone].replica = leaving;
		replacer->answers[zone].to = to;
		replacer->answers[zone].verdict = (uint8_t)check_rules(replacer, replica, to);
	}
	if (replacer->answers[zone].verdict == REPLACE_AS_GOOD &&
		replacer_host_copies(replacer, replica, to) >
			replacer_host_copies(replacer, replica, replacer->nodes[replica]))
		return REPLACE_WORSE;
	return (enum replace_verdict)replacer->answers[zone].verdict;
}

struct placement shard_placement_with(const struct map_shard *shard, uint64_t from, uint64_t to)
{
	struct placement placement = { 0 };
	for (unsigned i = 0; i < shard->wanted_count; i++) {
		const uint64_t node = shard->wanted[i].node == from ? to : shard->wanted[i].node;
		if (shard->wanted[i].role == ROLE_WITNESS)
			placement.witness = node;
		else
			placement.nodes[placement.count++] = node;
	}
	return placement;
}

bool shard_may_colocate(const struct map_shard *shard, const struct map_shard *other)
{
	for (unsigned i = 0; i < other->wanted_count; i++) {
		if (changes_role(shard, other->wanted[i].node, other->wanted[i].role == ROLE_WITNESS))
			return false;
	}
	return shard->policy == other->policy;
}

bool shard_on_dead_node(const struct cluster_map *map, const struct map_shard *shard)
{
	for (unsigned i = 0; i < shard->wanted_count; i++) {
		if (controller_dead(&map->controller, shard->wanted[i].node))
			return true;
	}
	return false;
}

bool shard_has_member(const struct map_shard *shard, uint64_t node)
{
	const struct map_replica *there = map_replica_on(shard->replicas, shard->member_count, node);
	return there && there->role != ROLE_LEARNER;
}

bool shard_copy_arrives(const struct map_shard *shard, const struct map_replica *wanted)
{
	return wanted->role != ROLE_WITNESS && !shard_has_member(shard, wanted->node);
}

bool shard_is_repairing(const struct cluster_map *map, const struct map_shard *shard)
{
	for (unsigned i = 0; i < shard->member_count; i++) {
		const uint64_t node = shard->replicas[i].node;
		if (shard->replicas[i].role != ROLE_LEARNER && controller_dead(&map->controller, node) &&
			!map_replica_on(shard->wanted, shard->wanted_count, node))
			return true;
	}
	return false;
}

/* Counts in the order in which meta_operation_begin() evicts. The wall clock may have stepped back. */
uint32_t autopilot_operation_room(const struct cluster_map *map, uint64_t wall_us)
{
	enum { FAILURE_KEPT_US = 10000000 };
	uint32_t room = map->operation_max - map->operation_count;
	for (uint32_t i = 0; i < map->operation_count; i++) {
		const struct map_operation *operation = &map->operations[i];
		const uint64_t ended_us = operation->ended_us;
		const uint64_t age_us = wall_us > ended_us ? wall_us - ended_us : ended_us - wall_us;
		if (operation->state == OPERATION_FAILED && age_us < FAILURE_KEPT_US)
			return room;
		room += operation->state != OPERATION_RUNNING && !map_operation_is_kept(map, operation, wall_us);
	}
	return UINT32_MAX;
}
