/* A cluster adopts a backup's hash secret only while no replica has the old one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "tests/unit/replication/meta_apply.h"

static struct meta_result adopt(struct cluster_map *map, uint8_t byte, bool dry_run)
{
	struct change change = { .kind = CHANGE_HASH_SECRET, .dry_run = dry_run };

	memset(change.hash_secret, byte, sizeof(change.hash_secret));
	return apply(map, &change);
}

static void test_only_before_the_first_policy(void **state)
{
	struct cluster_map *map = cluster();
	struct policy policy = policy_of("eu", "eu", 3, SPREAD_NODE);
	struct change change = { .kind = CHANGE_APPLY, .policies = &policy, .policy_count = 1 };

	(void)state;
	map->feature_level = 1;
	assert_refused(adopt(map, 0xa1, false), STATUS_CONFLICT, "feature level 2");
	map->feature_level = FEATURE_BACKUP;
	assert_int_equal(adopt(map, 0xa1, false).status, STATUS_OK);
	assert_int_equal(adopt(map, 0xa2, true).status, STATUS_OK);
	assert_int_equal(map->hash_secret[15], 0xa1);

	assert_int_equal(apply(map, &change).status, STATUS_OK);
	assert_refused(adopt(map, 0xa2, false), STATUS_CONFLICT, "once the cluster has a policy");
	assert_int_equal(adopt(map, 0xa1, false).status, STATUS_OK);
	assert_int_equal(map->hash_secret[15], 0xa1);
	free(map);
}

/* A level 1 replica could not decode the entry, and would stop. */
static void test_the_hash_secret_stays_out_of_a_level_1_log(void **state)
{
	struct cluster_map *map = cluster();
	struct change change = { .kind = CHANGE_HASH_SECRET };
	struct meta_result result;

	(void)state;
	map->feature_level = 1;
	assert_false(meta_prepare(map, &change, &result));
	assert_refused(result, STATUS_CONFLICT, "feature level 2");
	map->feature_level = FEATURE_BACKUP;
	assert_true(meta_prepare(map, &change, &result));
	free(map);
}

static void test_the_first_alias_secret_stays(void **state)
{
	struct cluster_map *map = cluster();
	struct change change = { .kind = CHANGE_ALIAS_SECRET, .alias_secret = { 1 } };

	(void)state;
	map->feature_level = FEATURE_ALIASES - 1;
	assert_refused(apply(map, &change), STATUS_CONFLICT, "feature level 3");
	map->feature_level = FEATURE_ALIASES;
	assert_int_equal(apply(map, &change).status, STATUS_OK);
	change.alias_secret[0] = 2;
	assert_int_equal(apply(map, &change).status, STATUS_OK);
	assert_true(map->has_alias_secret && map->alias_secret[0] == 1);
	free(map);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_only_before_the_first_policy),
		cmocka_unit_test(test_the_hash_secret_stays_out_of_a_level_1_log),
		cmocka_unit_test(test_the_first_alias_secret_stays),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
