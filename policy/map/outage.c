/* See outage.h. */
#include "policy/map/outage.h"

#include <string.h>

enum { NAME_COMPONENTS = 3, NAMES_PER_REGION_MAX = 3 };

/* The nodes that vote in a group. */
struct voters {
	bool at[MAP_NODES_MAX]; /* By position in the map. */
	bool lack_quorum;	/* In at least one of the Raft groups that were added. */
};

static const char *name_in(const struct place *place)
{
	const char *at = place->text + strlen(place->text);

	for (unsigned slashes = 0; at > place->text; at--)
		if (at[-1] == '/' && ++slashes == NAME_COMPONENTS)
			break;
	return at;
}

const char *map_node_name(const struct cluster_map *map, uint64_t id)
{
	const struct map_node *node = map_node_find(map, id);

	if (node != NULL)
		return name_in(&node->place);
	for (uint32_t i = 0; i < map->former_count; i++)
		if (map->formers[i].id == id)
			return name_in(&map->formers[i].place);
	return NODE_NAME_UNKNOWN;
}

void outage_mark(struct outage *outage, const struct cluster_map *map, uint64_t id, enum node_fault fault)
{
	const struct map_node *node = map_node_find(map, id);

	if (node != NULL)
		outage->faults[node - map->nodes] = (uint8_t)fault;
}

static void add_meta_voters(struct voters *voters, const struct outage *outage, const struct cluster_map *map)
{
	unsigned count = 0, faulty = 0;

	for (uint32_t i = 0; i < map->node_count; i++) {
		voters->at[i] = map->nodes[i].meta_voting;
		count += voters->at[i];
		faulty += voters->at[i] && outage->faults[i] != NODE_FAULT_NONE;
	}
	voters->lack_quorum = faulty > 0 && 2 * faulty >= count;
}

static void add_shard_voters(struct voters *voters, const struct outage *outage, const struct cluster_map *map,
	const struct map_shard *shard)
{
	unsigned count = 0, faulty = 0;

	for (unsigned i = 0; i < shard->replica_count; i++) {
		const struct map_node *node = map_node_find(map, shard->replicas[i].node);

		if (node == NULL || shard->replicas[i].role == ROLE_LEARNER)
			continue;
		voters->at[node - map->nodes] = true;
		count++;
		faulty += outage->faults[node - map->nodes] != NODE_FAULT_NONE;
	}
	voters->lack_quorum |= faulty > 0 && 2 * faulty >= count;
}

static struct voters voters_of(const struct outage *outage, const struct cluster_map *map, struct outage_group group)
{
	struct voters voters = { 0 };
	uint32_t count;
	const struct map_shard *shards = map_shards_of(map, group.policy, &count);

	if (group.policy == 0)
		add_meta_voters(&voters, outage, map);
	for (uint32_t i = 0; i < count; i++)
		if (group.shard == 0 || group.shard == shards[i].id)
			add_shard_voters(&voters, outage, map, &shards[i]);
	return voters;
}

bool outage_breaks_quorum(const struct outage *outage, const struct cluster_map *map, struct outage_group group)
{
	return voters_of(outage, map, group).lack_quorum;
}

static void add_group(struct text *text, const struct cluster_map *map, struct outage_group group)
{
	const struct policy *policy = map_policy_find(map, group.policy);

	text_add(text, policy == NULL ? "meta" : "policy ");
	text_add(text, policy == NULL ? "" : policy->name);
}

/* The voters of one region that have one fault. */
struct regional_fault {
	unsigned count;
	uint64_t named[NAMES_PER_REGION_MAX];
	bool whole_region; /* Every node of the region has the fault, whether it votes or not. */
};

static struct regional_fault fault_in_region(const struct outage *outage, const struct cluster_map *map,
	const struct voters *voters, uint32_t region, enum node_fault fault)
{
	struct regional_fault found = { .whole_region = true };

	for (uint32_t i = 0; i < map->node_count; i++) {
		if (map->nodes[i].region != region)
			continue;
		found.whole_region &= outage->faults[i] == fault;
		if (!voters->at[i] || outage->faults[i] != fault)
			continue;
		if (found.count < NAMES_PER_REGION_MAX)
			found.named[found.count] = map->nodes[i].id;
		found.count++;
	}
	return found;
}

static void add_names(struct text *text, const struct cluster_map *map, const struct regional_fault *found)
{
	for (unsigned i = 0; i < found->count && i < NAMES_PER_REGION_MAX; i++) {
		text_add(text, i == 0 ? "" : ", ");
		text_add(text, map_node_name(map, found->named[i]));
	}
	text_add(text, found->count > NAMES_PER_REGION_MAX ? ", ..." : "");
}

/* Appends `separator` and a clause such as "region a (...) and node b/z/n in region b are locked". False: no voter has
 * that fault, and nothing was appended. */
static bool add_clause(struct text *text, const struct outage *outage, const struct cluster_map *map,
	const struct voters *voters, enum node_fault fault, const char *separator)
{
	unsigned subjects = 0;

	for (uint32_t region = 0; region < map->region_count; region++) {
		const struct regional_fault found = fault_in_region(outage, map, voters, region, fault);

		if (found.count == 0)
			continue;
		text_add(text, subjects == 0 ? separator : " and ");
		if (found.whole_region) {
			text_add(text, "region ");
			text_add(text, map->regions[region].name);
			text_add(text, " (");
			add_names(text, map, &found);
			text_add(text, ")");
		} else {
			text_add(text, found.count == 1 ? "node " : "nodes ");
			add_names(text, map, &found);
			text_add(text, " in region ");
			text_add(text, map->regions[region].name);
		}
		subjects += found.whole_region ? 1 : found.count;
	}
	if (subjects == 0)
		return false;
	text_add(text, subjects == 1 ? " is " : " are ");
	text_add(text, fault == NODE_FAULT_LOCKED ? "locked" : "unreachable");
	return true;
}

static void add_faults(
	struct text *text, const struct outage *outage, const struct cluster_map *map, const struct voters *voters)
{
	const bool locked = add_clause(text, outage, map, voters, NODE_FAULT_LOCKED, "");

	add_clause(text, outage, map, voters, NODE_FAULT_UNREACHABLE, locked ? ", and " : "");
}

void outage_describe_nodes(
	const struct outage *outage, const struct cluster_map *map, const bool chosen[MAP_NODES_MAX], struct text *text)
{
	struct voters voters = { 0 };

	memcpy(voters.at, chosen, sizeof(voters.at));
	add_faults(text, outage, map, &voters);
}

static void add_awaited_regions(
	struct text *text, const struct cluster_map *map, const struct voters *voters, struct outage_group group)
{
	bool awaited[MAP_REGIONS_MAX] = { 0 };
	unsigned count = 0;

	for (uint32_t i = 0; i < map->node_count; i++) {
		count += voters->at[i] && !awaited[map->nodes[i].region];
		awaited[map->nodes[i].region] |= voters->at[i];
	}
	if (count == 0)
		return;
	const char *separator = count == 1 ? " in region " : " in regions ";

	text_add(text, "waiting for ");
	add_group(text, map, group);
	for (uint32_t region = 0; region < map->region_count; region++) {
		if (!awaited[region])
			continue;
		text_add(text, separator);
		text_add(text, map->regions[region].name);
		separator = ", ";
	}
}

static bool has_fault(const struct outage *outage, const struct cluster_map *map, const struct voters *voters)
{
	for (uint32_t i = 0; i < map->node_count; i++)
		if (voters->at[i] && outage->faults[i] != NODE_FAULT_NONE)
			return true;
	return false;
}

static bool has_vote(const struct map_shard *shard, uint64_t node)
{
	for (unsigned i = 0; i < shard->member_count; i++)
		if (shard->replicas[i].node == node && shard->replicas[i].role != ROLE_LEARNER)
			return true;
	return false;
}

static struct voters joining_voters(const struct cluster_map *map, const struct map_shard *shard)
{
	struct voters joining = { 0 };

	for (unsigned i = 0; i < shard->wanted_count; i++) {
		const struct map_node *node = map_node_find(map, shard->wanted[i].node);

		if (node != NULL && shard->wanted[i].role != ROLE_LEARNER && !has_vote(shard, node->id))
			joining.at[node - map->nodes] = true;
	}
	return joining;
}

void outage_describe_destination(const struct cluster_map *map, const struct map_shard *shard, struct text *text)
{
	const struct voters joining = joining_voters(map, shard);

	add_awaited_regions(text, map, &joining, (struct outage_group){ shard->policy, shard->id });
}

bool outage_describe_move(
	const struct outage *outage, const struct cluster_map *map, const struct map_shard *shard, struct text *text)
{
	const struct voters joining = joining_voters(map, shard);

	if (!has_fault(outage, map, &joining))
		return false;
	add_group(text, map, (struct outage_group){ shard->policy, shard->id });
	text_add(text, " cannot move: ");
	add_faults(text, outage, map, &joining);
	return true;
}

bool map_shard_is_evacuating(const struct cluster_map *map, const struct map_shard *shard)
{
	const struct policy *policy = map_policy_find(map, shard->policy);
	unsigned voters = 0, allowed = 0;

	for (unsigned i = 0; policy != NULL && i < shard->member_count; i++) {
		const struct map_replica *replica = &shard->replicas[i];
		const struct map_node *node = map_node_find(map, replica->node);

		if (replica->role == ROLE_LEARNER)
			continue;
		voters++;
		allowed += node != NULL && map_node_may_hold(map, policy, node, replica->role == ROLE_WITNESS);
	}
	return voters > 0 && 2 * allowed <= voters;
}

bool outage_describe_evacuation(
	const struct outage *outage, const struct cluster_map *map, struct outage_group group, struct text *text)
{
	uint32_t count;
	const struct map_shard *shards = map_shards_of(map, group.policy, &count);

	for (uint32_t i = 0; i < count; i++)
		if ((group.shard == 0 || group.shard == shards[i].id) && map_shard_is_evacuating(map, &shards[i]) &&
			outage_describe_move(outage, map, &shards[i], text))
			return true;
	return false;
}

static void add_evacuation_destinations(struct voters *voters, const struct cluster_map *map, struct outage_group group)
{
	uint32_t count;
	const struct map_shard *shards = map_shards_of(map, group.policy, &count);

	for (uint32_t i = 0; i < count; i++) {
		if ((group.shard != 0 && group.shard != shards[i].id) || !map_shard_is_evacuating(map, &shards[i]))
			continue;
		const struct voters joining = joining_voters(map, &shards[i]);

		for (uint32_t node = 0; node < map->node_count; node++)
			voters->at[node] |= joining.at[node];
	}
}

void outage_describe(
	const struct outage *outage, const struct cluster_map *map, struct outage_group group, struct text *text)
{
	struct voters voters = voters_of(outage, map, group);

	if (has_fault(outage, map, &voters)) {
		add_group(text, map, group);
		text_add(text, voters.lack_quorum ? " has no quorum: " : " is missing voters: ");
		add_faults(text, outage, map, &voters);
	} else if (!outage_describe_evacuation(outage, map, group, text)) {
		add_evacuation_destinations(&voters, map, group);
		add_awaited_regions(text, map, &voters, group);
	}
}
