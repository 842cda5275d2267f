/* A policy can be deleted only when it cannot hold a key and every replica understands the change. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/replication/meta_binding.h"

static struct change delete_eu = { .kind = CHANGE_POLICY_DELETE, .deleted_policy = "eu" };

static struct cluster_map *cluster_at_level(uint8_t level)
{
	struct cluster_map *map = ruled();
	map->feature_level = level;
	for (uint32_t i = 0; i < map->node_count; i++)
		map->nodes[i].features = (struct feature_range){ FEATURE_FIRST, level };
	return map;
}

static void test_refused_until_keys_have_left(void **state)
{
	(void)state;
	struct cluster_map *map = cluster_at_level(FEATURE_POLICY_DELETE);
	assert_refused(apply(map, &delete_eu), STATUS_CONFLICT, "binding \"eu/\"");
	uint64_t operation = unset_binding(map, "eu/").id;
	for (enum copy_stage stage = STAGE_STREAM; stage <= STAGE_HANDOVER; stage++) {
		assert_refused(apply(map, &delete_eu), STATUS_CONFLICT, "is moving data");
		finish_stage(map, operation, stage, 5);
	}
	assert_refused(apply(map, &delete_eu), STATUS_CONFLICT, "is moving data");
	finish_phase(map, operation, PHASE_PURGE);
	assert_int_equal(apply(map, &delete_eu).status, STATUS_OK);
	map = reopened(map);
	assert_int_equal(map->shard_count, SHARDS_PER_POLICY);
	assert_refused(apply(map, &delete_eu), STATUS_NOT_FOUND, "no policy eu");
	free(map);
}

static void test_not_proposed_before_finalize(void **state)
{
	(void)state;
	struct cluster_map *map = cluster_at_level(FEATURE_FIRST);
	struct meta_result result;
	assert_false(meta_prepare(map, &delete_eu, &result));
	assert_refused(result, STATUS_CONFLICT, "feature level 2");
	free(map);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_refused_until_keys_have_left),
		cmocka_unit_test(test_not_proposed_before_finalize),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
