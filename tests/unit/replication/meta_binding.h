/* tests/unit/replication/meta_binding.h: bindings that change, and the reports of the shards that are asked for keys.
 */
#ifndef DOMICILE_TESTS_UNIT_REPLICATION_META_BINDING_H
#define DOMICILE_TESTS_UNIT_REPLICATION_META_BINDING_H

#include "tests/unit/replication/meta_apply.h"

static inline struct meta_result set_binding(struct cluster_map *map, struct change_binding binding)
{
	struct change change = { .kind = CHANGE_BINDING_SET, .bindings = &binding, .binding_count = 1, .now_us = 6000 };
	return apply(map, &change);
}

static inline struct meta_result unset_binding(struct cluster_map *map, const char *prefix)
{
	struct change_binding binding = binding_of(prefix, "");
	struct change change = { .kind = CHANGE_BINDING_UNSET, .bindings = &binding, .binding_count = 1 };
	return apply(map, &change);
}

static inline struct meta_result report_fence(
	struct cluster_map *map, uint64_t operation, uint64_t shard, uint64_t keys)
{
	struct change change = { .kind = CHANGE_FENCE_REPORT,
		.shard.operation = operation,
		.shard.id = shard,
		.shard.keys_found = keys,
		.now_us = 7000 };
	return apply(map, &change);
}

static inline struct meta_result report_move(
	struct cluster_map *map, uint64_t operation, enum operation_phase phase, uint64_t shard, uint64_t stuck)
{
	struct change change = { .kind = CHANGE_MOVE_REPORT,
		.move.shard = shard,
		.move.operation = operation,
		.move.phase = (uint8_t)phase,
		.move.keys_found = stuck,
		.now_us = 8000 };
	return apply(map, &change);
}

/* Every shard that has a step of the phase to do says that it is done; of the fence, that it holds no keys. */
static inline void finish_phase(struct cluster_map *map, uint64_t id, enum operation_phase phase)
{
	const struct map_operation *operation = map_operation_find(map, id);
	uint64_t shards[OPERATION_SHARDS_MAX];
	uint32_t count = operation->steps;
	assert_int_equal(operation->phase, phase);
	memcpy(shards, operation->shards_done, sizeof(shards));
	for (uint32_t i = 0; i < count; i++)
		assert_int_equal(phase == PHASE_FENCE ? report_fence(map, id, shards[i], 0).status
						      : report_move(map, id, phase, shards[i], 0).status,
			STATUS_OK);
}

static inline struct change copy_report(
	const struct map_operation *operation, uint64_t shard, enum copy_outcome outcome, uint64_t keys)
{
	return (struct change){ .kind = CHANGE_MOVE_REPORT,
		.move.shard = shard,
		.move.operation = operation->id,
		.move.phase = PHASE_COPY,
		.move.phase_epoch = operation->phase_epoch,
		.move.outcome = (uint8_t)outcome,
		.move.keys_found = keys,
		.now_us = 8000 };
}

/* Every shard with a step in this stage of an online move reports it done, each with that many keys. */
static inline void finish_stage(struct cluster_map *map, uint64_t id, enum copy_stage stage, uint64_t keys)
{
	const struct map_operation *operation = map_operation_find(map, id);
	const uint64_t epoch = operation->phase_epoch;
	assert_int_equal(operation->stage, stage);
	for (uint32_t i = 0; map_operation_copies_online(operation) && operation->phase_epoch == epoch; i++) {
		assert_true(i < map->shard_count);
		struct change change = copy_report(operation, map->shards[i].id, COPY_STEP_DONE, keys);
		assert_int_equal(apply(map, &change).status, STATUS_OK);
	}
}

/* All shards that the operation asked report no keys, and all to which some could come that they know. */
static inline void finish_fence(struct cluster_map *map, uint64_t id)
{
	const struct map_operation *operation = map_operation_find(map, id);
	assert_non_null(operation);
	if (map_operation_copies_online(operation)) {
		finish_stage(map, id, STAGE_STREAM, 0);
		finish_stage(map, id, STAGE_HANDOVER, 0);
		return;
	}
	finish_phase(map, id, PHASE_FENCE);
	while (operation->phase == PHASE_SEAL && operation->state == OPERATION_RUNNING)
		finish_phase(map, id, PHASE_SEAL);
}

#endif
