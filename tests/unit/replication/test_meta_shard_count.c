/* The `shards` policy key and the limits on shard counts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "policy/plan.h"
#include "tests/unit/replication/meta_binding.h"

static struct policy sized_policy(const char *name, uint16_t shards)
{
	struct policy policy = policy_of(name, "*", 3, SPREAD_REGION);
	policy.shards = shards;
	return policy;
}

static struct meta_result apply_sized(struct cluster_map *map, const char *name, uint16_t shards)
{
	struct policy policy = sized_policy(name, shards);
	return apply_rules(map, &policy, 1, NULL, 0);
}

/* apply() checks that the shards cover the hash ring exactly once. */
static void test_policy_starts_with_equal_ranges(void **state)
{
	(void)state;
	const uint16_t counts[] = { 1, 2, 3, 7, 64 };
	for (size_t i = 0; i < sizeof(counts) / sizeof(counts[0]); i++) {
		struct cluster_map *map = cluster();
		assert_int_equal(apply_sized(map, "p", counts[i]).status, STATUS_OK);
		map = reopened(map);
		assert_int_equal(map->shard_count, counts[i]);
		assert_int_equal(policy_shards(&map->policies[0]), counts[i]);
		for (uint32_t j = 0; j < map->shard_count; j++)
			assert_true(UINT64_MAX / counts[i] - (map->shards[j].hash_last - map->shards[j].hash_first) <
				    counts[i]);
		free(map);
	}
}

static void test_changing_the_key_keeps_the_shards(void **state)
{
	(void)state;
	struct cluster_map *map = cluster();
	assert_int_equal(apply_sized(map, "p", 1).status, STATUS_OK);
	assert_int_equal(apply_sized(map, "p", 4).status, STATUS_OK);
	assert_int_equal(policy_shards(&map->policies[0]), 4);
	assert_int_equal(map->shard_count, 1);
	assert_int_equal(map->operation_count, 0);
	free(map);
}

static void test_key_needs_level_2(void **state)
{
	(void)state;
	struct cluster_map *map = cluster();
	struct policy policy = sized_policy("p", 1);
	struct change change = { .kind = CHANGE_APPLY, .policies = &policy, .policy_count = 1 };
	struct meta_result result;
	map->feature_level = FEATURE_FIRST;
	assert_false(meta_prepare(map, &change, &result));
	assert_refused(result, STATUS_UNSUPPORTED, "sets shards: 1, which needs feature level 2");
	assert_refused(apply(map, &change), STATUS_UNSUPPORTED, "feature level 2");
	assert_int_equal(apply_sized(map, "p", SHARDS_PER_POLICY).status, STATUS_OK);
	free(map);
}

/* A released client computes plan ids from a map that lacks the key. */
static void test_plan_id_covers_the_key_only_in_the_change(void **state)
{
	(void)state;
	struct cluster_map *map = cluster();
	struct policy policy = sized_policy("q", 0);
	struct change change = { .kind = CHANGE_APPLY, .policies = &policy, .policy_count = 1 };
	assert_int_equal(apply_sized(map, "p", 2).status, STATUS_OK);
	uint64_t id = plan_id(map, &change);
	map->policies[0].shards = 0;
	assert_int_equal(plan_id(map, &change), id);
	policy.shards = 2;
	assert_int_not_equal(plan_id(map, &change), id);
	free(map);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_policy_starts_with_equal_ranges),
		cmocka_unit_test(test_changing_the_key_keeps_the_shards),
		cmocka_unit_test(test_key_needs_level_2),
		cmocka_unit_test(test_plan_id_covers_the_key_only_in_the_change),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
