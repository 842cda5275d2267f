/* How meta follows the steps of a finalization. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "policy/upgrade/steps.h"
#include "replication/meta/recovery/lost.h"
#include "tests/unit/replication/backup_cluster.h"

static void finalize_from(struct cluster_map *map, uint8_t level)
{
	map->feature_level = level;
	assert_int_equal(
		apply(map, &(struct change){ .kind = CHANGE_FEATURE_LEVEL, .feature_level = FEATURE_NEWEST }).status,
		STATUS_OK);
}

static struct meta_result report(struct cluster_map *map, uint64_t node, uint8_t step, uint64_t unit)
{
	return apply(map, &(struct change){ .kind = CHANGE_UNIT_FINALIZED, .finalized = { node, step, unit } });
}

static void report_nodes(struct cluster_map *map, uint32_t first, uint32_t end)
{
	for (uint32_t i = first; i < end; i++) {
		assert_int_equal(finalization_awaited_unit(map), map->nodes[i].id);
		assert_int_equal(
			report(map, map->nodes[i].id, FINALIZATION_NODE_ERASURES, map->nodes[i].id).status, STATUS_OK);
	}
}

static void test_steps_run_only_where_old_erasures_can_be(void **state)
{
	struct cluster_map *map = ruled();

	(void)state;
	finalize_from(map, FEATURE_BACKUP);
	assert_int_equal(map->finalization.step, FINALIZATION_DONE);
	free(map);
	for (unsigned level = FEATURE_BACKUP; level <= FEATURE_NEWEST; level++) {
		map = targeted();
		finalize_from(map, (uint8_t)level);
		assert_int_equal(map->finalization.step,
			level < FEATURE_FINALIZATION_STEPS ? FINALIZATION_NODE_ERASURES : FINALIZATION_DONE);
		free(map);
	}
}

static void test_only_the_awaited_report_counts(void **state)
{
	struct cluster_map *map = targeted();
	const uint64_t first = map->nodes[0].id, second = map->nodes[1].id;

	(void)state;
	finalize_from(map, FEATURE_ERASURE_RECORDS);
	const uint64_t epoch = map->epoch;

	assert_int_equal(report(map, second, FINALIZATION_NODE_ERASURES, second).status, STATUS_OK);
	assert_int_equal(report(map, first, FINALIZATION_TARGET_ERASURES, first).status, STATUS_OK);
	assert_int_equal(report(map, first, UINT8_MAX, first).status, STATUS_OK);
	assert_refused(report(map, second, FINALIZATION_NODE_ERASURES, first), STATUS_DENIED, "has no part");
	assert_int_equal(map->epoch, epoch);
	report_nodes(map, 0, 1);
	assert_int_equal(report(map, first, FINALIZATION_NODE_ERASURES, first).status, STATUS_OK);
	assert_int_equal(map->epoch, epoch + 1);
	map = reopened(map);
	report_nodes(map, 1, map->node_count);
	assert_int_equal(map->finalization.step, FINALIZATION_TARGET_ERASURES);
	assert_int_equal(finalization_awaited_unit(map), target_id(map, "us"));
	assert_refused(report(map, map->id_next, FINALIZATION_TARGET_ERASURES, target_id(map, "us")), STATUS_DENIED,
		"has no part");
	assert_int_equal(report(map, first, FINALIZATION_TARGET_ERASURES, target_id(map, "us")).status, STATUS_OK);
	assert_int_equal(report(map, first, FINALIZATION_TARGET_ERASURES, target_id(map, "eu")).status, STATUS_OK);
	assert_int_equal(map->finalization.step, FINALIZATION_DONE);
	assert_int_equal(report(map, first, FINALIZATION_DONE, 0).status, STATUS_OK);
	free(map);
}

static void test_what_is_gone_is_not_awaited(void **state)
{
	struct cluster_map *map = targeted();
	struct change fence = { .kind = CHANGE_REGION_STATE,
		.drain = { .region = "us-east-1", .state = REGION_FENCED } };

	(void)state;
	finalize_from(map, FEATURE_ERASURE_RECORDS);
	report_nodes(map, 0, map->node_count - 2); /* The last two are in the US. */
	assert_int_equal(apply(map, &fence).status, STATUS_OK);
	assert_int_equal(map->finalization.step, FINALIZATION_TARGET_ERASURES);
	assert_int_equal(submit(map, naming(BACKUP_REMOVE_TARGET, "us")).status, STATUS_OK);
	assert_int_equal(finalization_awaited_unit(map), target_id(map, "eu"));
	assert_int_equal(submit(map, naming(BACKUP_REMOVE_TARGET, "eu")).status, STATUS_OK);
	assert_int_equal(map->finalization.step, FINALIZATION_DONE);
	free(map);
}

static void test_a_recovery_of_meta_can_end_a_step(void **state)
{
	struct cluster_map *map = targeted();

	(void)state;
	finalize_from(map, FEATURE_ERASURE_RECORDS);
	report_nodes(map, 0, map->node_count - 1);
	meta_rebuild(map, &(struct meta_rebuild){ .survivor = map->nodes[0].id,
				  .lost = &map->nodes[map->node_count - 1].id,
				  .lost_count = 1,
				  .epoch = map->epoch + 100,
				  .id_next = map->id_next + 100 });
	assert_int_equal(map->finalization.step, FINALIZATION_TARGET_ERASURES);
	free(map);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_steps_run_only_where_old_erasures_can_be),
		cmocka_unit_test(test_only_the_awaited_report_counts),
		cmocka_unit_test(test_what_is_gone_is_not_awaited),
		cmocka_unit_test(test_a_recovery_of_meta_can_end_a_step),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
