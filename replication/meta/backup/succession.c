/* Whether this cluster is a drill, and whether it waits for the restore of a predecessor. See backup/backup.h. */
#include "policy/map/inventory.h"
#include "policy/map/restore_table.h"
#include "policy/restore/unfilled.h"
#include "replication/meta/backup/backup.h"
#include "replication/meta/backup/inventory.h"
#include "replication/meta/meta_internal.h"
#include "replication/meta/restore/restore.h"

static bool check_may_be_drill(const struct cluster_map *map, struct meta_result *result)
{
	for (uint32_t i = 0; i < map->backup.target_count && !map->restores->is_drill; i++)
		if (!map->backup.targets[i].read_only)
			return meta_refuse(result, STATUS_CONFLICT, 0,
				TEXTS("this cluster writes to target ", map->backup.targets[i].name,
					", so it cannot be a drill"),
				TEXTS("use nodes with empty data directories, or run `domctl backup target remove ",
					map->backup.targets[i].name, "`"));
	return true;
}

/* Gives up the unfilled policies: a restore may have taken the inventory, and failed before its first write. */
static bool start_afresh(struct cluster_map *map, bool dry_run, struct meta_result *result)
{
	const struct inventory *inventory = map->inventory;

	if (!map->restores->awaits_restore && map_has_unfilled_policy(map))
		return meta_refuse(result, STATUS_CONFLICT, 0, TEXTS("a restore has already written to this cluster"),
			TEXTS(unfilled_fix(map)));
	for (uint32_t i = 0; i < inventory->policy_count; i++)
		if (inventory->policies[i].unfilled &&
			!meta_restore_check_unused(map, NULL, inventory->policies[i].name, result))
			return false;
	if (dry_run)
		return true;
	for (uint32_t i = 0; i < inventory->policy_count; i++)
		if (inventory->policies[i].unfilled)
			meta_restore_release_policy(map, inventory->policies[i].name, false);
	map->restores->awaits_restore = map->restores->all_unfilled = false;
	return true;
}

bool meta_backup_choose_succession(
	struct cluster_map *map, const struct backup_change *request, bool dry_run, struct meta_result *result)
{
	const enum backup_action action = request->action;
	const bool is_new = map->lineage.count == 0 && map->backup.stream_count == 0;
	struct restore_table *table = map->restores;

	assert(map_feature(map, FEATURE_CLUSTER_RESTORE));
	if (action == BACKUP_START_AFRESH)
		return start_afresh(map, dry_run, result);
	if (action == BACKUP_BEGIN_DRILL && !check_may_be_drill(map, result))
		return false;
	if (dry_run)
		return true;
	table->is_drill = action == BACKUP_BEGIN_DRILL;
	table->awaits_restore |= is_new;
	const struct backup_expect_restore *expected =
		action == BACKUP_BEGIN_DRILL ? &request->begin_drill : &request->expect_restore;

	if (expected->marks_unfilled && map_feature(map, FEATURE_UNFILLED)) {
		table->all_unfilled = is_new;
		meta_inventory_await_all(map);
	}
	return true;
}
