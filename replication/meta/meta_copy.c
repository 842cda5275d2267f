/* The stages of an online move, all within PHASE_COPY (docs/internals/placement.md):
 *
 *                 all sources caught up            all sources closed
 *   --> STREAM -------------------------> HANDOVER -------------------> the switch (meta_rebind.c)
 *        ^ | ^                             |    |
 *        | | +---------- stalled ----------+    | log lost
 *        | +---- log lost ----> RESET <---------+
 *        +---- all purged --------+
 *
 * Stages repeat, so a report counts only if it names the epoch in which the current stage began. */
#include "replication/meta/meta_internal.h"

#include <assert.h>

static void begin_stage(struct cluster_map *map, struct map_operation *operation, enum copy_stage stage)
{
	static const char *const texts[] = {
		[STAGE_STREAM] = "copying keys to their destination while they stay available",
		[STAGE_HANDOVER] = "switching the keys to their destination",
		[STAGE_RESET] = "removing an incomplete copy in order to start again",
	};

	meta_phase_begin(map, operation, PHASE_COPY, stage == STAGE_RESET ? operation->targets : operation->sources);
	operation->stage = (uint8_t)stage;
	operation->keys = 0;
	meta_move_say(operation, texts[stage]);
}

void meta_copy_begin(struct cluster_map *map, struct map_operation *operation)
{
	begin_stage(map, operation, STAGE_STREAM);
	operation->copy_epoch = operation->phase_epoch;
}

static void finish_step(struct cluster_map *map, struct map_operation *operation, const struct change *change)
{
	enum operation_step step = meta_operation_step(operation, change->move.shard, change->now_us);
	assert(step == STEP_TAKEN);
	if (change->move.keys_found <= UINT64_MAX - operation->keys)
		operation->keys += change->move.keys_found;
	if (change->move.version > operation->version)
		operation->version = change->move.version;
	if (operation->state == OPERATION_RUNNING)
		return;
	if (operation->stage == STAGE_STREAM)
		begin_stage(map, operation, STAGE_HANDOVER);
	else if (operation->stage == STAGE_RESET)
		meta_copy_begin(map, operation);
	else
		meta_move_switch(map, operation, change->now_us);
}

bool meta_copy_report_counts(const struct cluster_map *map, const struct change *change)
{
	const struct map_operation *operation = map_operation_find(map, change->move.operation);
	const struct map_shard *shard = map_shard_find(map, change->move.shard);

	if (operation == NULL || shard == NULL || !map_operation_copies_online(operation) ||
		change->move.phase_epoch != operation->phase_epoch)
		return false;
	if (change->move.outcome == COPY_STEP_DONE)
		return map_operation_awaits(operation, shard->id);
	if (change->move.outcome == COPY_NO_ROOM)
		return map_feature(map, FEATURE_MOVE_ROOM) && operation->stage == STAGE_STREAM &&
		       map_operation_has_target(operation, shard) && map_node_find(map, change->move.full_node) != NULL;
	if (change->move.outcome == COPY_STALLED && operation->stage != STAGE_HANDOVER)
		return false;
	return operation->stage != STAGE_RESET && map_operation_has_source(operation, shard);
}

/* A stalled handover is undone, because its fence blocks keys. A copy that has lost its log starts again from empty
 * destinations, because the deletes in the missing entries cannot be found again. */
void meta_copy_report(struct cluster_map *map, const struct change *change)
{
	struct map_operation *operation = meta_operation(map, change->move.operation);

	switch ((enum copy_outcome)change->move.outcome) {
	case COPY_STEP_DONE:
		finish_step(map, operation, change);
		return;
	case COPY_STALLED:
		begin_stage(map, operation, STAGE_STREAM);
		return;
	case COPY_LOG_LOST:
		begin_stage(map, operation, STAGE_RESET);
		return;
	case COPY_KEY_STUCK:
		meta_move_refuse_key(map, operation, change->now_us);
		return;
	case COPY_NO_ROOM:
		meta_move_out_of_room(map, operation, change->move.full_node, change->now_us);
		return;
	}
}

void meta_copy_repeat_handovers(struct cluster_map *map)
{
	for (uint32_t i = 0; i < map->operation_count; i++)
		if (map_operation_copies_online(&map->operations[i]) && map->operations[i].stage == STAGE_HANDOVER)
			begin_stage(map, &map->operations[i], STAGE_STREAM);
}
