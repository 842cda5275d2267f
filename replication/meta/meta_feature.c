/* replication/meta_feature.c: the cluster's feature level (base/feature.h). It begins as the newest of the first node,
 * and rises when an administrator says so and every node speaks the next one: each has said what it speaks, on being
 * admitted and since (NODE_FEATURES). It never falls: from then on there may be bytes that no older version reads. */
#include "replication/meta/meta_internal.h"

#include <assert.h>
#include <string.h>

#include "replication/meta/meta_finalization.h"

bool meta_judge_features(const struct cluster_map *map, const struct map_node *node, struct meta_result *result)
{
	const char *refusal = feature_refusal(node->features, map->feature_level);
	if (!feature_range_valid(node->features))
		return meta_refuse(result, STATUS_INVALID, 0,
			TEXTS("the node did not report its supported feature levels"),
			TEXTS("start it with a released version"));
	if (refusal)
		return meta_refuse(result, STATUS_UNSUPPORTED, 0, TEXTS("the node's version is ", refusal),
			TEXTS("see `domctl cluster version` for the other nodes' versions"));
	return true;
}

static bool apply_node_features(
	struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed)
{
	struct map_node *node = meta_node(map, change->node.id);
	if (!node)
		return meta_refuse_node(result, change->node.id);
	if (!meta_judge_features(map, &change->node, result))
		return false;
	if (change->node.encrypts && !map_feature(map, FEATURE_ENCRYPTION))
		return meta_refuse(result, STATUS_UNSUPPORTED, 0, TEXTS("encryption needs feature level 3"),
			TEXTS("upgrade all nodes and run `domctl cluster upgrade finalize`"));
	result->id = node->id;
	*changed = node->features.oldest != change->node.features.oldest ||
		   node->features.newest != change->node.features.newest || (change->node.encrypts && !node->encrypts);
	if (!change->dry_run)
		node->features = change->node.features;
	/* A node with data keys does not start without its outer key, so a report without the flag is an older one. */
	if (!change->dry_run && change->node.encrypts)
		node->encrypts = true;
	if (!map_feature(map, FEATURE_HOSTS) || strcmp(node->host, change->node.host) == 0)
		return true;
	*changed = true;
	if (!change->dry_run) {
		memcpy(node->host, change->node.host, sizeof(node->host));
		meta_voters_spread(map);
	}
	return true;
}

/* A split or merge that began at level 1 does not carry the floor of the deduplication records. */
static const struct map_operation *offline_range_move(const struct cluster_map *map)
{
	for (uint32_t i = 0; i < map->operation_count; i++) {
		const struct map_operation *operation = &map->operations[i];
		if (operation->state == OPERATION_RUNNING && operation_of_range(operation->kind) &&
			operation->stage == STAGE_OFFLINE && operation->phase < PHASE_SEAL)
			return operation;
	}
	return NULL;
}

static bool apply_feature_level(
	struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed)
{
	const uint8_t level = change->feature_level;
	if (level < map->feature_level)
		return meta_refuse(result, STATUS_CONFLICT, 0,
			TEXTS("the cluster is at feature level ", meta_number(map->feature_level).text,
				", which cannot be lowered"),
			TEXTS("see `domctl cluster upgrade status`"));
	*changed = level > map->feature_level;
	for (uint32_t i = 0; *changed && i < map->node_count; i++) {
		const struct map_node *node = &map->nodes[i];
		if (node->state == NODE_GONE)
			continue;
		if (!feature_range_has(node->features, level))
			return meta_refuse(result, STATUS_CONFLICT, 0,
				TEXTS("node ", node->place.text, " supports feature levels ",
					meta_number(node->features.oldest).text, " to ",
					meta_number(node->features.newest).text, ", not ", meta_number(level).text),
				TEXTS("upgrade that node, then finalize"));
		if (node->away)
			return meta_refuse(result, STATUS_CONFLICT, 0,
				TEXTS("node ", node->place.text,
					" is unreachable and might restart with an older version"),
				TEXTS("start it, or drain and decommission it if it is permanently lost"));
	}
	const struct map_operation *move = *changed && level >= FEATURE_SESSION_FLOOR ? offline_range_move(map) : NULL;
	if (move != NULL)
		return meta_refuse(result, STATUS_CONFLICT, 0,
			TEXTS("operation ", meta_number(move->id).text,
				" is a split or merge that began at feature level 1"),
			TEXTS("wait for it to end, or cancel it"));
	if (change->dry_run || !*changed)
		return true;
	if (level >= FEATURE_FORGOTTEN_VERSIONS && !map_feature(map, FEATURE_FORGOTTEN_VERSIONS))
		meta_history_upgrade(map);
	const uint8_t old_level = map->feature_level;
	map->feature_level = level;
	meta_finalization_begin(map, old_level);
	if (meta_needs_zone_voters(map))
		meta_voters_choose(map);
	return true;
}

META_HANDLER(CHANGE_NODE_FEATURES, apply_node_features);
META_HANDLER(CHANGE_FEATURE_LEVEL, apply_feature_level);
