/* The autopilot must not lock out level-1 clients by splitting past their shard limit. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/replication/autopilot_model.h"

static void add_policy(struct model *model, const char *name, uint16_t shards)
{
	struct policy policy = policy_of(name, "eu", 1, SPREAD_NODE);
	policy.shards = shards;
	model_policy(model, policy);
}

static struct model *large_model(void)
{
	struct model *model = model_new(1, 1, 1);
	struct cluster_map *map =
		cluster_map_init(calloc(1, cluster_map_size(&map_limits_default)), &map_limits_default);
	assert_true(cluster_map_copy(model->map, map));
	free(model->map);
	model->map = map;
	model->settings.cooldown_us = 10 * SECOND;
	model_elect(model);
	return model;
}

static void test_only_an_operator_passes_the_limit(void **state)
{
	(void)state;
	struct model *model = large_model();
	const struct cluster_map *map = model->map;
	add_policy(model, "large", 8);
	add_policy(model, "a", SHARDS_PER_POLICY_MAX);
	add_policy(model, "b", (uint16_t)(LEVEL1_SHARDS_MAX - 1 - map->shard_count));
	model_spread(model->bytes[0], 0, SLICES, 64000 * MIB);

	model_run(model, 120);
	assert_int_equal(map->shard_count, LEVEL1_SHARDS_MAX);
	add_policy(model, "c", 1);
	model_run(model, 20);
	assert_true(map->shard_count > LEVEL1_SHARDS_MAX + 1);
	model_free(model);
}

static void test_only_an_operator_passes_the_scan_limit(void **state)
{
	(void)state;
	struct model *model = large_model();
	const struct cluster_map *map = model->map;
	add_policy(model, "large", 2047);
	model_spread(model->bytes[0], 0, SLICES, 4096 * (1024 * MIB));

	model_run(model, 60);
	assert_int_equal(map->shard_count, 2048);
	const struct change split = { .kind = CHANGE_SHARD_SPLIT, .range.shard = map->shards[100].id };
	assert_int_equal(model_change(model, split).status, STATUS_OK);
	model_run(model, 20);
	assert_true(map->shard_count > 2049);
	model_free(model);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_only_an_operator_passes_the_limit),
		cmocka_unit_test(test_only_an_operator_passes_the_scan_limit),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
