/* view/regions.c: regions, nodes and how far they are apart, as items of RegionList, NodeList and RttMatrix. */
#include <math.h>
#include <stdio.h>
#include <string.h>

#include "policy/placement/latency.h"
#include "client/view/items.h"
#include "client/view/json.h"
#include "client/view/names.h"
#include "client/view/states.h"
#include "wire/message.h"

/* What the node is there for, as the map has it; whether it answers is another question. */
static const char *node_service(const struct cluster_map *map, const struct map_node *node)
{
	if (node->state == NODE_GONE)
		return "gone";
	if (map_node_fenced(map, node->id))
		return "fenced";
	if (!map_node_takes_replicas(map, node))
		return map_shard_on(map, node->id) != NULL || node->meta_voting ? "draining" : "drained";
	return map_node_takes_leads(map, node) ? "full" : "no leads";
}

static const char *region_service(const struct cluster_map *map, uint32_t index)
{
	if (map->regions[index].state == REGION_ACTIVE)
		return "full";
	if (map->regions[index].state == REGION_FENCED)
		return "fenced";
	for (uint32_t i = 0; i < map->node_count; i++) {
		if (map->nodes[i].region == index && strcmp(node_service(map, &map->nodes[i]), "draining") == 0)
			return "draining";
	}
	return "drained";
}

json_t *region_item(const struct cluster_map *map, uint32_t index)
{
	const struct map_region *region = &map->regions[index];
	json_t *item = json_object(), *tags = json_array();
	unsigned nodes = 0;
	char key[72];

	for (uint32_t i = 0; i < map->node_count; i++)
		nodes += map->nodes[i].region == index;
	for (unsigned i = 0; i < region->site.tag_count; i++)
		json_array_append_new(tags, json_string(region->site.tags[i]));
	for (unsigned i = 0; i < 32; i++)
		snprintf(key + 2 * i, 3, "%02x", region->spki_sha256[i]);
	set(item, "name", json_string(region->name));
	set(item, "place", json_string(region->site.place.text));
	set(item, "nodes", json_integer(nodes));
	set(item, "service", json_string(region_service(map, index)));
	set(item, "latitude", isnan(region->latitude) ? json_null() : json_real(region->latitude));
	set(item, "longitude", isnan(region->longitude) ? json_null() : json_real(region->longitude));
	set(item, "tags", tags);
	set(item, "ca_spki_sha256", json_string(key));
	return item;
}

static const char *meta_duty(const struct statuses *statuses, const struct map_node *node)
{
	const json_t *replica = statuses_replica(statuses, node->id, META_GROUP);

	if (node->meta_voting || node->meta_voter)
		return node->meta_voting ? "voter" : "voter to be";
	return replica != NULL && strcmp(field_text(replica, "member"), "none") == 0 ? "outside" : "learner";
}

json_t *node_item(const struct cluster_map *map, const struct statuses *statuses, const struct map_node *node)
{
	const struct node_status *status = statuses_node(statuses, node->id);
	const json_t *json = status == NULL ? NULL : status->json;
	json_t *item = json_object(), *addresses = json_array();
	const char *address;
	size_t led = 0, at;
	json_t *replica;

	json_array_foreach(json_object_get(json, "replicas"), at, replica)
	{
		led += strcmp(field_text(replica, "role"), "leader") == 0;
	}
	for (unsigned i = 0; i < node->addresses.count; i++) {
		json_t *one = json_object();

		set(one, "from", json_string(node->addresses.at[i].from));
		set(one, "address", json_string(node->addresses.at[i].address));
		json_array_append_new(addresses, one);
	}
	address = node->addresses.count == 0 ? "" : node->addresses.at[0].address;
	set(item, "id", json_id(node->id));
	set(item, "place", json_string(node->place.text));
	set(item, "region", json_string(region_of_node(map, node->id)));
	node_health_describe(item, status);
	set(item, "service", json_string(node_service(map, node)));
	set(item, "meta", json_string(meta_duty(statuses, node)));
	set(item, "replicas", json_integer((json_int_t)node_status_hosted(status)));
	set(item, "leads", json_integer((json_int_t)led));
	set(item, "map_epoch", json_integer((json_int_t)field_u64(json, "map_epoch")));
	set(item, "requests", json_integer((json_int_t)field_u64(json, "requests")));
	set(item, "host", node->host[0] == '\0' ? json_null() : json_string(node->host));
	set(item, "address", json_string(address));
	set(item, "addresses", addresses);
	return item;
}

/* Null when no node of either region answers. One way that is dead is enough: answers do not come back. */
static json_t *connected(const struct hearing *hearing, uint32_t a, uint32_t b)
{
	if (!hearing->told[a] && !hearing->told[b])
		return json_null();
	return json_boolean((!hearing->told[a] || hearing->heard[a][b]) && (!hearing->told[b] || hearing->heard[b][a]));
}

static json_t *pair_item(const struct cluster_map *map, const struct rtt_matrix *matrix, const struct hearing *hearing,
	uint32_t a, uint32_t b)
{
	uint32_t floor_us = a == b ? LATENCY_UNKNOWN
				   : latency_fibre(map->regions[a].latitude, map->regions[a].longitude,
					     map->regions[b].latitude, map->regions[b].longitude);
	json_t *item = json_object();
	bool known = matrix->us[a][b] != LATENCY_UNKNOWN, floored = floor_us != LATENCY_UNKNOWN && floor_us > 0;

	set(item, "from", json_string(map->regions[a].name));
	set(item, "to", json_string(map->regions[b].name));
	set(item, "rtt_ms", known ? json_real(matrix->us[a][b] / 1000.0) : json_null());
	set(item, "floor_ms", floored ? json_real(floor_us / 1000.0) : json_null());
	set(item, "ratio", known && floored ? json_real((double)matrix->us[a][b] / floor_us) : json_null());
	set(item, "connected", connected(hearing, a, b));
	return item;
}

json_t *rtt_items(const struct cluster_map *map, const struct statuses *statuses)
{
	struct rtt_matrix matrix;
	struct hearing hearing;
	json_t *items = json_array();

	statuses_rtt(statuses, map, &matrix);
	statuses_hearing(statuses, map, &hearing);
	for (uint32_t i = 0; i < matrix.count; i++) {
		for (uint32_t j = i; j < matrix.count; j++) {
			if (i != j || matrix.us[i][j] != LATENCY_UNKNOWN)
				json_array_append_new(items, pair_item(map, &matrix, &hearing, i, j));
		}
	}
	return items;
}
