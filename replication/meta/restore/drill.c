/* See restore/drill.h. */
#include "replication/meta/restore/drill.h"

#include <string.h>

#include "policy/map/restore_table.h"
#include "replication/meta/meta_internal.h"

static const uint64_t CLOCK_MARGIN_US = 300 * 1000000ULL; /* How far the drill's clock may be ahead of meta's. */

/* Why the task is no drill of a policy in the map; NULL if it is one. */
static const char *flaw_of(const struct cluster_map *map, const struct restore_task *task, uint64_t now_us)
{
	const struct policy *policy = map_policy_by_name(map, task->source.policy);
	const struct backup_target *target = backup_target_by_name(&map->backup, task->source.target);

	if (memcmp(task->source.cluster, map->cluster, sizeof(map->cluster)) != 0)
		return "it restored a backup of another cluster";
	if (task->progress.state != RESTORE_COMPLETE || task->progress.ended_us == 0)
		return "the restore did not complete";
	if (task->progress.counts[RESTORE_REFUSED] > 0)
		return "the restore refused some keys";
	if (task->progress.ended_us > now_us + CLOCK_MARGIN_US)
		return "the restore ended in the future, by this cluster's clock";
	/* Policies and backups draw their IDs from one counter. */
	if (policy == NULL || policy->id > task->source.backup)
		return "the policy was deleted after that backup";
	if (target == NULL || backup_stream_find(&map->backup, policy->id, target->id) == NULL)
		return "this cluster has no backup of the policy in a target of that name";
	if (target->id > task->source.backup)
		return "the target was added after that backup";
	if (task->source.backup >= map->id_next)
		return "this cluster has taken no backup with that ID";
	return NULL;
}

static bool record(struct cluster_map *map, const struct restore_task *task, uint64_t now_us)
{
	struct restore_table *table = map->restores;
	const struct restore_drill drill = { .policy = map_policy_by_name(map, task->source.policy)->id,
		.target = backup_target_by_name(&map->backup, task->source.target)->id,
		.ended_us = task->progress.ended_us < now_us ? task->progress.ended_us : now_us };
	const struct restore_drill *known = restore_drill_find(table, drill.policy);

	if (known != NULL && known->ended_us >= drill.ended_us)
		return false;
	assert(known != NULL || table->drill_count < table->drill_max);
	table->drills[known != NULL ? (uint32_t)(known - table->drills) : table->drill_count++] = drill;
	return true;
}

bool meta_drill_record(struct cluster_map *map, const struct change *change, struct bytes tasks,
	struct meta_result *result, bool *changed)
{
	struct restore_task task;
	struct unpacker unpacker;

	unpack_init(&unpacker, tasks);
	do {
		restore_task_decode(&unpacker, &task);
		if (unpacker.bad)
			return meta_refuse(result, STATUS_INVALID, 0, TEXTS("the drill is malformed"),
				TEXTS("check that domctl and the nodes have the same version"));
		const char *flaw = flaw_of(map, &task, change->now_us);

		if (flaw != NULL)
			return meta_refuse(result, STATUS_CONFLICT, 0,
				TEXTS("policy ", task.source.policy, " from target ", task.source.target, ": ", flaw),
				TEXTS("repeat the drill with this cluster's targets and latest backups"));
	} while (unpacker.at < unpacker.size);
	for (unpack_init(&unpacker, tasks); !change->dry_run && unpacker.at < unpacker.size;) {
		restore_task_decode(&unpacker, &task);
		*changed |= record(map, &task, change->now_us);
	}
	return true;
}

static bool is_current(const struct cluster_map *map, const struct restore_drill *drill)
{
	return map_policy_find(map, drill->policy) != NULL && backup_target_find(&map->backup, drill->target) != NULL;
}

void meta_drill_observe(struct cluster_map *map)
{
	struct restore_table *table = map->restores;
	uint32_t kept = 0;

	for (uint32_t i = 0; i < table->drill_count; i++)
		if (is_current(map, &table->drills[i]))
			table->drills[kept++] = table->drills[i];
	table->drill_count = kept;
}

void meta_drill_check(const struct cluster_map *map)
{
	const struct restore_table *table = map->restores;

	assert(map_feature(map, FEATURE_RESTORE_PLAN) || table->drill_count == 0);
	assert(table->drill_count <= map->policy_count);
	for (uint32_t i = 0; i < table->drill_count; i++)
		assert(is_current(map, &table->drills[i]));
}
