/* Shows what `cluster restore --lost` would do. See recovery.h. */
#include "client/view/json.h"
#include "policy/restore/unfilled.h"
#include "tools/cli/output.h"
#include "tools/topology/recovery.h"

/* Takes over `detail`. */
static void add(json_t *items, const char *kind, const char *name, bool is_missing, const char *action, json_t *detail)
{
	json_array_append_new(items, json_pack("{ss ss ss sn s[] so ss}", "kind", kind, "name", name, "state",
					     is_missing ? "missing" : "present", "keys", "unread_targets", "detail",
					     detail, "action", action));
}

static void add_nodes(const struct recovery *recovery, json_t *items)
{
	const struct cluster_file *file = &recovery->up.deployment->file;
	const struct cluster_map *map = recovery->up.session.map;

	for (const struct map_node *node = map->nodes; node < map->nodes + map->node_count; node++)
		if (node_set_has(&recovery->lost_nodes, node->id))
			add(items, "node", node->place.text, true, "fence",
				json_string(
					node->lost ? "it is fenced already, and is decommissioned once it is replaced"
						   : "it can never return, and is decommissioned once it is replaced"));
	for (const struct map_region *region = map->regions; region < map->regions + map->region_count; region++)
		if (recovery_readmits(recovery, region))
			add(items, "region", region->name, true, "readmit",
				json_string("its fence is lifted for the new nodes; the lost ones stay fenced"));
	for (uint32_t i = 0; i < file->topology.region_count; i++)
		if (map_region_find(map, file->topology.regions[i].name) == NULL)
			add(items, "region", file->topology.regions[i].name, true, "join",
				json_string("it is new, and owners may have to approve it"));
	for (uint32_t i = 0; i < file->node_count; i++) {
		const char *place = file->nodes[i].place.text;

		if (recovery->absent[i])
			add(items, "node", place, true, "none", json_string("it does not answer"));
		else if (map_node_by_place(map, place) == NULL)
			add(items, "node", place, true, "join", json_string("it is new"));
	}
}

/* A restore cannot read a target whose keys only the lost nodes had, unless the file has them. */
static void add_unusable_targets(const struct recovery *recovery, json_t *items)
{
	static struct kept_error error;
	const struct file_targets *listed = &recovery->up.file->targets;

	errors_divert(errors_keep, &error);
	for (const struct file_target *at = listed->at; at < listed->at + listed->count; at++)
		if (up_find_secret(&recovery->up, &at->key) != EXIT_OK ||
			up_find_secret(&recovery->up, &at->credentials) != EXIT_OK)
			add(items, "target", at->target.name, true, "none", json_string(error.why));
	errors_divert(NULL, NULL);
}

/* By the map. Only the new nodes may be able to read the target. */
static json_t *describe_restore(const struct cluster_map *map, const char *name)
{
	const struct policy *policy = map_policy_by_name(map, name);
	uint32_t count = 0;
	const struct backup_stream *streams =
		policy != NULL ? backup_streams_of(&map->backup, policy->id, &count) : NULL;
	const struct backup_stream *newest = NULL;

	for (uint32_t i = 0; i < count; i++)
		if (streams[i].last != 0 && (newest == NULL || streams[i].last > newest->last))
			newest = &streams[i];
	if (newest == NULL)
		return json_string("no copy survives, and THIS CLUSTER HAS NO BACKUP OF IT");
	const struct backup_target *target = backup_target_find(&map->backup, newest->target);

	return json_sprintf("no copy survives; writes after its last %s in target %s are lost",
		target->archive ? "archived change" : "backup", target->name);
}

static void add_group(json_t *items, const char *kind, const char *name, enum loss_fate fate)
{
	if (fate == FATE_REPAIRED)
		add(items, kind, name, false, "repair", json_string("it has its quorum, and gets new copies"));
	else if (fate == FATE_RECOVERED)
		add(items, kind, name, true, "recover",
			json_string("it continues from a surviving copy, which may lack the last changes"));
	else if (fate == FATE_REBUILT)
		add(items, kind, name, true, "recover",
			json_string(
				"it has no keys of its own, and starts empty; a directory is rebuilt from its homes"));
	else if (fate == FATE_LOST_IN_PART)
		add(items, kind, name, true, "none", json_string(LOST_IN_PART_TEXT));
	else if (fate == FATE_CLOSED)
		add(items, kind, name, true, "none", json_string(CLOSED_TEXT));
}

void recovery_show_plan(const struct recovery *recovery)
{
	static const struct column columns[] = { { .title = "KIND", .field = "kind" },
		{ .title = "NAME", .field = "name" }, { .title = "ACTION", .field = "action" },
		{ .title = "DETAIL", .field = "detail" }, { 0 } };
	const struct cluster_map *map = recovery->up.session.map;
	const struct loss_plan *plan = &recovery->plan;
	json_t *items = json_array();

	add_nodes(recovery, items);
	add_unusable_targets(recovery, items);
	add_group(items, "meta", "meta", plan->meta);
	for (const struct policy_fate *at = plan->policies; at < plan->policies + plan->policy_count; at++) {
		if (at->fate == FATE_LOST || (at->fate != FATE_CLOSED && policy_is_lost(map, at->name)))
			add(items, "policy", at->name, true, "restore", describe_restore(map, at->name));
		else
			add_group(items, "policy", at->name, at->fate);
	}
	output_items(&recovery->up.admin, "ClusterRestoreList", map->name, items, columns, "name");
}
