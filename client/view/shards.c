/* view/shards.c: shards and operations as items of ShardList and OperationList. */
#include <stdio.h>
#include <string.h>

#include "client/view/items.h"
#include "client/view/json.h"
#include "client/view/names.h"
#include "client/view/states.h"

static bool listed(const json_t *array, const char *text)
{
	for (size_t i = 0; i < json_array_size(array); i++) {
		if (strcmp(json_string_value(json_array_get(array, i)), text) == 0)
			return true;
	}
	return false;
}

static json_t *hex_id(uint64_t value)
{
	char text[24];

	snprintf(text, sizeof(text), "%016llx", (unsigned long long)value);
	return json_string(text);
}

/* That moves it, or splits or merges it; 0: none. */
static uint64_t operation_of(const struct cluster_map *map, const struct map_shard *shard)
{
	for (uint32_t i = 0; shard->operation == 0 && i < map->operation_count; i++) {
		const struct map_operation *operation = &map->operations[i];

		if (operation->state == OPERATION_RUNNING && operation_of_range(operation->kind) &&
			(operation->shard_from == shard->id || operation->shard_to == shard->id))
			return operation->id;
	}
	return shard->operation;
}

/* The distinct health values of the replicas that are not ok, and whether they differ without a majority. */
static json_t *replica_problems(const struct statuses *statuses, const struct map_shard *shard, uint64_t leader)
{
	json_t *problems = json_array();

	for (unsigned i = 0; i < shard->replica_count; i++) {
		enum replica_health health = replica_health_of(statuses, shard->replicas[i].node, shard->id, leader);

		if (health != REPLICA_HEALTH_OK && !listed(problems, replica_health_name(health)))
			json_array_append_new(problems, json_string(replica_health_name(health)));
	}
	if (json_object_get(statuses_replica(statuses, leader, shard->id), "check_undecided") != NULL)
		json_array_append_new(problems, json_string("undecided"));
	return problems;
}

/* The leader's transfers in flight. Their receivers may be learners that the map does not list yet. */
static json_t *snapshot_items(const struct cluster_map *map, const json_t *leader)
{
	const json_t *members = json_object_get(leader, "members");
	json_t *items = json_array();

	for (size_t i = 0; i < json_array_size(members); i++) {
		const json_t *member = json_array_get(members, i);
		char label[PLACE_TEXT_MAX];

		if (json_object_get(member, "snapshot_sent_bytes") == NULL)
			continue;
		json_t *item = json_object();

		node_label(map, field_u64(member, "node"), label);
		set(item, "node", json_id(field_u64(member, "node")));
		set(item, "label", json_string(label));
		set(item, "sent_bytes", json_integer((json_int_t)field_u64(member, "snapshot_sent_bytes")));
		set(item, "total_bytes", json_integer((json_int_t)field_u64(member, "snapshot_total_bytes")));
		json_array_append_new(items, item);
	}
	return items;
}

json_t *shard_item(const struct cluster_map *map, const struct statuses *statuses, const struct map_shard *shard)
{
	json_t *item = json_object(), *nodes = json_array(), *regions = json_array(), *labels = json_array();
	json_t *sizes = json_array();
	const struct policy *policy = map_policy_find(map, shard->policy);
	uint64_t leader = statuses_leader(statuses, shard->id);
	char label[PLACE_TEXT_MAX];
	unsigned voters = 0;
	uint64_t operation;

	for (unsigned i = 0; i < shard->replica_count; i++) {
		const char *region = region_of_node(map, shard->replicas[i].node);
		const json_t *said = statuses_replica(statuses, shard->replicas[i].node, shard->id);

		node_label(map, shard->replicas[i].node, label);
		json_array_append_new(nodes, json_id(shard->replicas[i].node));
		json_array_append_new(labels, json_string(label));
		json_array_append_new(
			sizes, said == NULL ? json_null() : json_integer((json_int_t)field_u64(said, "size")));
		if (!listed(regions, region))
			json_array_append_new(regions, json_string(region));
		voters += shard->replicas[i].role == ROLE_VOTER;
	}
	set(item, "id", json_id(shard->id));
	set(item, "policy", json_string(policy_name_of(map, shard->policy)));
	set(item, "hash_first", map_shard_empty(shard) ? json_null() : hex_id(shard->hash_first));
	set(item, "hash_last", map_shard_empty(shard) ? json_null() : hex_id(shard->hash_last));
	set(item, "copies", json_integer(voters));
	set(item, "copies_live", json_integer(shard_live_copies(statuses, shard, leader)));
	set(item, "copies_wanted", json_integer(policy == NULL ? 0 : policy->copies));
	set(item, "generation", json_integer((json_int_t)shard->generation));
	if (leader != 0)
		node_label(map, leader, label);
	set(item, "leader", leader == 0 ? json_null() : json_string(label));
	set(item, "leader_node", leader == 0 ? json_null() : json_id(leader));
	set(item, "lead_wanted", shard->lead_wanted == 0 ? json_null() : json_id(shard->lead_wanted));
	set(item, "regions", regions);
	set(item, "nodes", nodes);
	set(item, "labels", labels);
	set(item, "sizes", sizes);
	set(item, "problems", replica_problems(statuses, shard, leader));
	set(item, "snapshots", snapshot_items(map, statuses_replica(statuses, leader, shard->id)));
	operation = operation_of(map, shard);
	set(item, "operation", operation == 0 ? json_null() : json_id(operation));
	return item;
}

json_t *shard_replicas(const struct cluster_map *map, const struct statuses *statuses, const struct map_shard *shard)
{
	uint64_t leader = statuses_leader(statuses, shard->id);
	json_t *list = json_array();

	for (unsigned i = 0; i < shard->replica_count; i++) {
		const struct map_replica *replica = &shard->replicas[i];
		const json_t *said = statuses_replica(statuses, replica->node, shard->id);
		json_t *item = json_object();
		char label[PLACE_TEXT_MAX];

		node_label(map, replica->node, label);
		set(item, "replica", json_id(replica->replica));
		set(item, "node", json_id(replica->node));
		set(item, "label", json_string(label));
		set(item, "region", json_string(region_of_node(map, replica->node)));
		set(item, "role", json_string(role_name(replica->role)));
		set(item, "duty", json_string(duty_name(replica->role, false)));
		set(item, "state", said == NULL ? json_string("no answer") : json_string(field_text(said, "role")));
		set(item, "health",
			json_string(
				replica_health_name(replica_health_of(statuses, replica->node, shard->id, leader))));
		set(item, "term", json_integer((json_int_t)field_u64(said, "term")));
		set(item, "last", json_integer((json_int_t)field_u64(said, "last")));
		set(item, "commit", json_integer((json_int_t)field_u64(said, "commit")));
		set(item, "applied", json_integer((json_int_t)field_u64(said, "applied")));
		json_array_append_new(list, item);
	}
	return list;
}

json_t *operation_item(const struct cluster_map *map, const struct map_operation *operation)
{
	static const char *const kinds[] = { "?", "policy", "binding", "place", "drain", "split", "merge",
		"rebalance" },
				 *const states[] = { "?", "running", "done", "failed" },
				 *const cancelled[] = { "?", "cancelling", "done", "cancelled" };
	json_t *item = json_object();

	set(item, "id", json_id(operation->id));
	set(item, "operation_kind", json_string(operation->kind < 8 ? kinds[operation->kind] : "?"));
	set(item, "state",
		json_string(operation->state >= 4  ? "?"
			    : operation->cancelled ? cancelled[operation->state]
						   : states[operation->state]));
	set(item, "policy", operation->policy == 0 ? json_null() : json_string(policy_name_of(map, operation->policy)));
	set(item, "steps", json_integer(operation->steps));
	set(item, "steps_done", json_integer(operation->steps_done));
	set(item, "started_at", json_time_us(operation->started_us));
	set(item, "ended_at", json_time_us(operation->ended_us));
	set(item, "text", json_string(operation->text));
	return item;
}
