/* Whether this cluster is a drill, and whether it waits for the restore of a predecessor. See backup/backup.h. */
#include "policy/map/restore_table.h"
#include "replication/meta/backup/backup.h"
#include "replication/meta/backup/inventory.h"
#include "replication/meta/meta_internal.h"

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

bool meta_backup_choose_succession(
	struct cluster_map *map, const struct backup_change *request, bool dry_run, struct meta_result *result)
{
	const enum backup_action action = request->action;
	const bool is_new = map->lineage.count == 0 && map->backup.stream_count == 0;
	struct restore_table *table = map->restores;

	assert(map_feature(map, FEATURE_CLUSTER_RESTORE));
	if (action == BACKUP_BEGIN_DRILL && !check_may_be_drill(map, result))
		return false;
	if (dry_run)
		return true;
	if (action == BACKUP_START_AFRESH) {
		table->awaits_restore = table->all_unfilled = false;
		return true;
	}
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
