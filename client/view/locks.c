/* See locks.h. */
#include "client/view/locks.h"

#include "client/view/json.h"
#include "client/view/names.h"

static json_t *count_of(const json_t *locks, const char *name)
{
	return locks == NULL ? json_null() : json_integer((json_int_t)field_u64(locks, name));
}

static json_t *awaited_item(const struct cluster_map *map, uint64_t id)
{
	const struct map_shard *shard = id == 0 ? NULL : map_shard_find(map, id);

	if (id == 0)
		return json_null();
	return json_pack(
		"{so ss?}", "shard", json_id(id), "policy", shard == NULL ? NULL : policy_name_of(map, shard->policy));
}

json_t *lock_items(const struct cluster_map *map, const struct statuses *statuses)
{
	json_t *items = json_array();

	for (uint32_t i = 0; i < map->shard_count; i++) {
		const struct map_shard *shard = &map->shards[i];
		const uint64_t leader = statuses_leader(statuses, shard->id);
		const json_t *locks = json_object_get(statuses_replica(statuses, leader, shard->id), "locks");
		char label[PLACE_TEXT_MAX];

		/* Releases that do not report their commit do not report locks either. */
		if (leader != 0 && locks == NULL &&
			json_object_get(statuses_node(statuses, leader)->json, "commit") != NULL)
			continue;
		json_t *item = json_object();

		node_label(map, leader, label);
		set(item, "shard", json_id(shard->id));
		set(item, "policy", json_string(policy_name_of(map, shard->policy)));
		set(item, "leader", leader == 0 ? json_null() : json_string(label));
		set(item, "transactions", count_of(locks, "transactions"));
		set(item, "keys", count_of(locks, "keys"));
		set(item, "oldest_ms", count_of(locks, "oldest_ms"));
		set(item, "waits_for", awaited_item(map, field_u64(locks, "awaited")));
		json_array_append_new(items, item);
	}
	return items;
}
