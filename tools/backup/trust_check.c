/* See tools/backup/trust_check.h. */
#include "tools/backup/trust_check.h"

#include <stdlib.h>

#include "policy/backup/users.h"
#include "tools/cli/errors.h"

enum { MAP_TIMEOUT_MS = 2000 };

static const struct map_node *find_distrusted(const struct cluster_map *own, const struct cluster_map *other)
{
	for (uint32_t i = 0; i < own->node_count && other->epoch > own->epoch; i++) {
		const struct map_node *there = map_node_find(other, own->nodes[i].id);

		if (backup_node_is_trusted(own, &own->nodes[i]) && (!there || !backup_node_is_trusted(other, there)))
			return &own->nodes[i];
	}
	return NULL;
}

int trust_check(const struct session *session, const char *failure)
{
	const struct cluster_map *map = session->map;
	void *memory = calloc(1, cluster_map_size(&map_limits_default));
	const struct map_node *distrusted = NULL;
	dom_call *calls[MAP_NODES_MAX];
	uint32_t count = 0;

	if (!memory)
		abort();
	struct cluster_map *other = cluster_map_init(memory, &map_limits_default);

	for (const struct map_node *node = map->nodes; node < map->nodes + map->node_count; node++)
		if (node->meta_voter && backup_node_is_trusted(map, node))
			calls[count++] = client_map_of(session->client, node->id, MAP_TIMEOUT_MS);
	for (uint32_t i = 0; i < count; i++) {
		if (!calls[i])
			abort();
		const dom_bytes bytes =
			dom_call_wait(calls[i]) == DOM_OK ? dom_call_value(calls[i], 0) : (dom_bytes){ 0 };

		if (!distrusted && bytes.size > 0 &&
			cluster_map_decode(bytes_of(bytes.data, bytes.size), other) == STATUS_OK)
			distrusted = find_distrusted(map, other);
		dom_call_free(calls[i]);
	}
	free(memory);
	if (!distrusted)
		return EXIT_OK;
	return fail(session->invocation, "DOM-P005", failure, "repeat the command with another node as --endpoint",
		"the endpoint's cluster map is out of date: node %s has since been fenced or removed",
		distrusted->place.text);
}
