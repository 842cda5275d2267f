/* The stages of an online move in meta's state machine. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "tests/unit/replication/meta_binding.h"

static const struct map_operation *begin_rebind(struct cluster_map *map, const char *prefix)
{
	struct meta_result result = set_binding(map, binding_of(prefix, "eu"));

	assert_int_equal(result.status, STATUS_OK);
	return map_operation_find(map, result.id);
}

static bool lives_in(const struct cluster_map *map, const char *key, const char *policy)
{
	return map_binding_of(map, bytes_text(key))->policy == map_policy_by_name(map, policy)->id;
}

static void assert_ignored(struct cluster_map *map, struct change change)
{
	const uint64_t epoch = map->epoch;

	assert_int_equal(apply(map, &change).status, STATUS_OK);
	assert_int_equal(map->epoch, epoch);
}

static void report_as(
	struct cluster_map *map, const struct map_operation *operation, uint64_t shard, enum copy_outcome outcome)
{
	struct change change = copy_report(operation, shard, outcome, 0);

	assert_int_equal(apply(map, &change).status, STATUS_OK);
}

static void test_keys_switch_after_the_handover(void **state)
{
	(void)state;
	struct cluster_map *map = ruled();
	const uint64_t id = begin_rebind(map, "x/")->id;

	assert_int_equal(map_operation_find(map, id)->stage, STAGE_STREAM);
	finish_stage(map, id, STAGE_STREAM, 5);
	map = reopened(map);
	assert_true(lives_in(map, "x/1", "default"));
	finish_stage(map, id, STAGE_HANDOVER, 5);
	const struct map_operation *operation = map_operation_find(map, id);
	assert_true(lives_in(map, "x/1", "eu"));
	assert_int_equal(operation->keys, 5 * SHARDS_PER_POLICY);
	assert_false(map_operation_fences(operation));
	finish_phase(map, id, PHASE_PURGE);
	assert_int_equal(operation->state, OPERATION_DONE);
	free(map);
}

static void test_no_keys_need_no_purge(void **state)
{
	(void)state;
	struct cluster_map *map = ruled();
	const uint64_t switches = map_switches(map);
	const struct map_operation *operation = begin_rebind(map, "x/");

	finish_stage(map, operation->id, STAGE_STREAM, 0);
	finish_stage(map, operation->id, STAGE_HANDOVER, 0);
	assert_int_equal(operation->state, OPERATION_DONE);
	assert_true(lives_in(map, "x/1", "eu"));
	assert_int_not_equal(map_switches(map), switches);
	free(map);
}

static void test_a_report_of_an_earlier_handover_is_ignored(void **state)
{
	(void)state;
	struct cluster_map *map = ruled();
	const struct map_operation *operation = begin_rebind(map, "x/");
	const uint64_t source = shard_of(map, "default", 0)->id, copy_epoch = operation->copy_epoch;

	assert_ignored(map, copy_report(operation, source, COPY_STALLED, 0));
	finish_stage(map, operation->id, STAGE_STREAM, 1);
	const struct change late = copy_report(operation, source, COPY_STEP_DONE, 1);
	report_as(map, operation, source, COPY_STEP_DONE);
	report_as(map, operation, source, COPY_STALLED); /* It is fenced, and waits for the others. */
	assert_int_equal(operation->stage, STAGE_STREAM);
	assert_int_equal(operation->copy_epoch, copy_epoch);
	finish_stage(map, operation->id, STAGE_STREAM, 1);
	assert_ignored(map, late);
	assert_ignored(map, (struct change){ .kind = CHANGE_MOVE_REPORT,
				    .move.operation = operation->id,
				    .move.shard = source,
				    .move.phase = PHASE_COPY });
	assert_true(map_operation_awaits(operation, source));
	free(map);
}

static void test_a_destination_without_room_aborts_the_move(void **state)
{
	(void)state;
	struct cluster_map *map = ruled();
	const struct map_operation *operation = begin_rebind(map, "x/");
	const struct map_shard *target = shard_of(map, "eu", 0);
	struct change report = copy_report(operation, target->id, COPY_NO_ROOM, 0), from_source = report;

	assert_ignored(map, report); /* It names no node. */
	from_source.move.shard = shard_of(map, "default", 0)->id;
	from_source.move.full_node = shard_of(map, "default", 0)->replicas[0].node;
	assert_ignored(map, from_source);
	report.move.full_node = target->replicas[0].node;
	map->feature_level = FEATURE_CAPACITY;
	assert_ignored(map, report);
	map->feature_level = FEATURE_MOVE_ROOM;
	assert_int_equal(apply(map, &report).status, STATUS_OK);
	assert_ignored(map, report);
	assert_true(lives_in(map, "x/1", "default"));
	finish_phase(map, operation->id, PHASE_ABORT);
	assert_int_equal(operation->state, OPERATION_FAILED);
	assert_non_null(strstr(operation->text, map_node_find(map, report.move.full_node)->place.text));
	free(map);
}

static void test_a_lost_log_empties_the_destinations_first(void **state)
{
	(void)state;
	struct cluster_map *map = ruled();
	const struct map_operation *operation = begin_rebind(map, "x/");
	const uint64_t source = shard_of(map, "default", 0)->id, target = shard_of(map, "eu", 0)->id;
	const uint64_t copy_epoch = operation->copy_epoch;

	assert_ignored(map, copy_report(operation, target, COPY_LOG_LOST, 0));
	report_as(map, operation, source, COPY_LOG_LOST);
	assert_true(map_operation_awaits(operation, target));
	assert_ignored(map, copy_report(operation, source, COPY_STEP_DONE, 0));
	finish_stage(map, operation->id, STAGE_RESET, 0);
	assert_int_equal(operation->stage, STAGE_STREAM);
	assert_true(operation->copy_epoch > copy_epoch);
	free(map);
}

static void test_cancel_and_a_stuck_key_abort(void **state)
{
	(void)state;
	for (unsigned cancel = 0; cancel < 2; cancel++) {
		struct cluster_map *map = ruled();
		const struct map_operation *operation = begin_rebind(map, "x/");

		finish_stage(map, operation->id, STAGE_STREAM, 1);
		if (cancel)
			assert_int_equal(apply(map, &(struct change){ .kind = CHANGE_CANCEL,
							    .cancelled_operation = operation->id })
						 .status,
				STATUS_OK);
		else
			report_as(map, operation, shard_of(map, "default", 0)->id, COPY_KEY_STUCK);
		assert_null(binding_at(map, "x/"));
		assert_false(map_operation_fences(operation));
		finish_phase(map, operation->id, PHASE_ABORT);
		assert_int_equal(operation->state, OPERATION_FAILED);
		free(map);
	}
}

static void test_an_outer_prefix_waits_without_fences(void **state)
{
	(void)state;
	struct cluster_map *map = ruled();
	struct change_binding bindings[] = { binding_of("x/", "eu"), binding_of("x/y/", "eu") };

	assert_int_equal(apply_rules(map, NULL, 0, bindings, 2).status, STATUS_OK);
	const struct map_operation *outer = map_operation_find(map, binding_at(map, "x/")->pending_operation);
	const uint64_t inner = binding_at(map, "x/y/")->pending_operation;
	assert_int_equal(outer->stage, STAGE_QUEUED);
	assert_int_equal(outer->phase, PHASE_WAIT);
	assert_refused(set_binding(map, binding_of("x/z/", "eu")), STATUS_CONFLICT, "is still changing");
	finish_fence(map, inner);
	assert_int_equal(outer->stage, STAGE_STREAM);
	free(map);
}

static void test_a_merge_switches_after_the_handover(void **state)
{
	(void)state;
	struct cluster_map *map = cluster();
	struct policy policy = policy_of("us", "us", 2, SPREAD_ZONE);

	assert_int_equal(apply_rules(map, &policy, 1, NULL, 0).status, STATUS_OK);
	const uint64_t gone = shard_of(map, "us", 1)->id;
	struct meta_result result = apply(map,
		&(struct change){
			.kind = CHANGE_SHARD_MERGE, .range.shard = shard_of(map, "us", 0)->id, .range.merged = gone });
	assert_int_equal(result.status, STATUS_OK);
	finish_stage(map, result.id, STAGE_STREAM, 0);
	assert_non_null(map_shard_find(map, gone));
	finish_stage(map, result.id, STAGE_HANDOVER, 0);
	assert_null(map_shard_find(map, gone));
	assert_int_equal(map_operation_find(map, result.id)->state, OPERATION_DONE);
	free(map);
}

static void test_a_new_feed_repeats_the_handover(void **state)
{
	(void)state;
	struct cluster_map *map = ruled();
	const struct map_operation *operation = begin_rebind(map, "x/");

	finish_stage(map, operation->id, STAGE_STREAM, 1);
	assert_int_equal(
		apply(map, &(struct change){ .kind = CHANGE_FEED_CREATE, .feed.name = "f" }).status, STATUS_OK);
	assert_int_equal(operation->stage, STAGE_STREAM);
	free(map);
}

static enum status set_places(struct cluster_map *map, const char *name, const char *store_in)
{
	struct policy policy = policy_of(name, store_in, 2, SPREAD_NODE);

	return apply_rules(map, &policy, 1, NULL, 0).status;
}

/* A move of x/ that has left keys of "keeper", which allows the EU, in "holder", which allows only Germany. */
static uint64_t leave_leftovers(struct cluster_map *map, enum operation_phase phase)
{
	const bool switches = phase == PHASE_PURGE;

	assert_int_equal(set_places(map, "keeper", "eu"), STATUS_OK);
	assert_int_equal(set_places(map, "holder", "eu/de"), STATUS_OK);
	assert_int_equal(set_binding(map, binding_of("x/", switches ? "holder" : "keeper")).status, STATUS_OK);
	const uint64_t id = set_binding(map, binding_of("x/", switches ? "keeper" : "holder")).id;

	finish_stage(map, id, STAGE_STREAM, 1);
	assert_int_equal(set_places(map, "holder", "eu"), STATUS_CONFLICT);
	assert_int_equal(set_places(map, "keeper", "*"), STATUS_CONFLICT);
	if (switches)
		finish_stage(map, id, STAGE_HANDOVER, 1);
	else
		apply(map, &(struct change){ .kind = CHANGE_CANCEL, .cancelled_operation = id });
	assert_int_equal(map_operation_find(map, id)->phase, phase);
	return id;
}

static void test_leftovers_allow_only_a_widening_within_their_policy(void **state)
{
	(void)state;
	for (enum operation_phase phase = PHASE_PURGE; phase <= PHASE_ABORT; phase++) {
		struct cluster_map *map = cluster();
		const uint64_t id = leave_leftovers(map, phase);
		struct policy both[] = { policy_of("holder", "*", 2, SPREAD_NODE),
			policy_of("keeper", "*", 2, SPREAD_NODE) };

		assert_int_equal(set_places(map, "holder", "*"), STATUS_CONFLICT);
		assert_int_equal(set_places(map, "holder", "eu"), STATUS_OK);
		assert_int_equal(set_places(map, "holder", "eu/de"), STATUS_CONFLICT);
		assert_int_equal(set_places(map, "keeper", "eu/se"), STATUS_CONFLICT);
		assert_int_equal(apply_rules(map, both, 2, NULL, 0).status, STATUS_OK);
		finish_phase(map, id, phase);
		assert_int_equal(set_places(map, "holder", "us"), STATUS_OK);
		free(map);
	}
}

static void test_leftovers_block_every_change_at_level_3(void **state)
{
	(void)state;
	struct cluster_map *map = cluster();

	map->feature_level = FEATURE_CHANGE_IN_PURGE - 1;
	leave_leftovers(map, PHASE_ABORT);
	assert_int_equal(set_places(map, "holder", "eu"), STATUS_CONFLICT);
	assert_int_equal(set_places(map, "keeper", "*"), STATUS_CONFLICT);
	free(map);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_keys_switch_after_the_handover),
		cmocka_unit_test(test_a_destination_without_room_aborts_the_move),
		cmocka_unit_test(test_no_keys_need_no_purge),
		cmocka_unit_test(test_a_report_of_an_earlier_handover_is_ignored),
		cmocka_unit_test(test_a_lost_log_empties_the_destinations_first),
		cmocka_unit_test(test_cancel_and_a_stuck_key_abort),
		cmocka_unit_test(test_an_outer_prefix_waits_without_fences),
		cmocka_unit_test(test_a_merge_switches_after_the_handover),
		cmocka_unit_test(test_a_new_feed_repeats_the_handover),
		cmocka_unit_test(test_leftovers_allow_only_a_widening_within_their_policy),
		cmocka_unit_test(test_leftovers_block_every_change_at_level_3),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
