/* view/pages.c: see view/pages.h. */
#include "client/view/pages.h"

#include "client/view/autopilot.h"
#include "client/view/backup.h"
#include "client/view/encryption.h"
#include "client/view/health.h"
#include "client/view/items.h"
#include "client/view/json.h"
#include "client/view/locks.h"
#include "client/view/restore.h"

static json_t *status_items(const struct cluster_map *map, const struct statuses *statuses)
{
	struct health health;
	json_t *items = json_array();

	health_of(map, statuses, &health);
	json_array_append_new(items, health_item(map, statuses, &health));
	return items;
}

static json_t *policies_items(const struct cluster_map *map, const struct statuses *statuses)
{
	json_t *items = json_array();

	(void)statuses;
	for (uint32_t i = 0; i < map->policy_count; i++)
		json_array_append_new(items, policy_item(map, &map->policies[i]));
	return items;
}

static json_t *bindings_items(const struct cluster_map *map, const struct statuses *statuses)
{
	json_t *items = json_array();

	(void)statuses;
	for (uint32_t i = 0; i < map->binding_count; i++)
		json_array_append_new(items, binding_item(map, &map->bindings[i], FORM_ESCAPE));
	return items;
}

static json_t *shards_items(const struct cluster_map *map, const struct statuses *statuses)
{
	json_t *items = json_array();

	for (uint32_t i = 0; i < map->shard_count; i++) {
		json_t *item = shard_item(map, statuses, &map->shards[i]);

		set(item, "replicas", shard_replicas(map, statuses, &map->shards[i]));
		json_array_append_new(items, item);
	}
	return items;
}

static json_t *operations_items(const struct cluster_map *map, const struct statuses *statuses)
{
	json_t *items = json_array();

	(void)statuses;
	for (uint32_t i = 0; i < map->operation_count; i++)
		json_array_append_new(items, operation_item(map, &map->operations[i]));
	return items;
}

static json_t *map_items(const struct cluster_map *map, const struct statuses *statuses)
{
	json_t *items = json_array(), *item = json_object(), *regions = json_array(), *nodes = json_array();

	for (uint32_t i = 0; i < map->region_count; i++)
		json_array_append_new(regions, region_item(map, i));
	for (uint32_t i = 0; i < map->node_count; i++)
		json_array_append_new(nodes, node_item(map, statuses, &map->nodes[i]));
	set(item, "epoch", json_integer((json_int_t)map->epoch));
	set(item, "regions", regions);
	set(item, "nodes", nodes);
	set(item, "policies", policies_items(map, statuses));
	set(item, "bindings", bindings_items(map, statuses));
	set(item, "shards", shards_items(map, statuses));
	json_array_append_new(items, item);
	return items;
}

const struct page pages_list[PAGES] = {
	{ "status", "Status", true, status_items },
	{ "map", "ClusterMap", true, map_items },
	{ "policies", "PolicyList", false, policies_items },
	{ "shards", "ShardList", true, shards_items },
	{ "rtt", "RttMatrix", true, rtt_items },
	{ "operations", "OperationList", false, operations_items },
	{ "slow", "SlowList", true, slow_items },
	{ "latency", "LatencyList", true, latency_items },
	{ "autopilot", "Autopilot", false, autopilot_items },
	{ "backup", "BackupStatus", true, backup_status_items },
	{ "encryption", "EncryptionStatus", true, encryption_items },
	{ "restores", "RestoreList", true, restore_items },
	{ "locks", "LockList", true, lock_items },
};
