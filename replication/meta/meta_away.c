/* See meta_away.h. */
#include "replication/meta/meta_away.h"

#include <assert.h>

#include "policy/map/host.h"
#include "policy/placement/search.h"
#include "replication/meta/meta_internal.h"

/* Pairs of copies. */
struct sharing {
	unsigned zones, hosts;
};

void meta_mark_away(struct cluster_map *map, const struct change *change, bool away)
{
	assert(change->away_count <= MAP_NODES_MAX);
	for (unsigned i = 0; i < change->away_count; i++) {
		struct map_node *node = meta_node(map, change->away[i]);

		if (node != NULL)
			node->away = away;
	}
}

static struct sharing sharing_of(const struct cluster_map *map, const struct placement *placement)
{
	struct sharing sharing = { 0 };

	for (unsigned i = 0; i < placement->count; i++) {
		const struct map_node *node = map_node_find(map, placement->nodes[i]);

		for (unsigned j = 0; j < i; j++) {
			const struct map_node *other = map_node_find(map, placement->nodes[j]);

			sharing.zones += placement_same_zone(&node->place, &other->place);
			sharing.hosts += host_shared(host_id(node), host_id(other));
		}
	}
	return sharing;
}

struct placement meta_policy_placement(struct cluster_map *map, const struct change *change,
	const struct policy *policy, const struct map_shard *current)
{
	const struct placement avoiding = meta_shard_placement(map, policy, current);

	if (change->kind != CHANGE_APPLY || change->away_count == 0)
		return avoiding;
	meta_mark_away(map, change, false);
	const struct placement ignoring = meta_shard_placement(map, policy, current);

	meta_mark_away(map, change, true);
	const struct sharing shared = sharing_of(map, &avoiding), least = sharing_of(map, &ignoring);

	return shared.zones > least.zones || shared.hosts > least.hosts ? ignoring : avoiding;
}
