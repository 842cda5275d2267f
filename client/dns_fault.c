/* See dns_fault.h. */
#include "client/dns_fault.h"

static const char *awaited_lookup(const struct endpoint *endpoint)
{
	return endpoint->connection ? connection_awaited_lookup(endpoint->connection) : NULL;
}

/* While a redial is under way, the previous failure still counts. */
static const char *fault_of(const struct endpoint *endpoint)
{
	if (endpoint->role != ENDPOINT_ACTIVE || endpoint->state == ENDPOINT_READY)
		return NULL;
	return endpoint->dns_fault[0] != '\0' ? endpoint->dns_fault : awaited_lookup(endpoint);
}

const char *dns_fault_of_node(struct dom_client *client, uint64_t node)
{
	LIST_EACH_SAFE(link, &client->endpoints)
	{
		const struct endpoint *endpoint = LIST_ENTRY(link, struct endpoint, link);

		if (endpoint->node == node && fault_of(endpoint))
			return fault_of(endpoint);
	}
	return NULL;
}

const char *dns_fault_of_group(struct dom_client *client, struct outage_group group)
{
	const struct cluster_map *map = router_map(client->router);
	const struct map_shard *shard = group.shard != 0 ? map_shard_find(map, group.shard) : NULL;
	const char *fault = NULL;

	for (unsigned i = 0; shard && i < shard->replica_count && !fault; i++)
		fault = dns_fault_of_node(client, shard->replicas[i].node);
	for (uint32_t i = 0; group.policy == 0 && i < map->node_count && !fault; i++)
		if (map->nodes[i].meta_voter)
			fault = dns_fault_of_node(client, map->nodes[i].id);
	return fault;
}

bool dns_seed_is_waiting(struct dom_client *client)
{
	LIST_EACH_SAFE(link, &client->endpoints)
	{
		const struct endpoint *endpoint = LIST_ENTRY(link, struct endpoint, link);

		if (endpoint->node == 0 && awaited_lookup(endpoint))
			return true;
	}
	return false;
}
