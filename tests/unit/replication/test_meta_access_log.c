/* What meta does for access logs: the policy field, and each node's head. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/replication/meta_apply.h"

static void policy_field_needs_level_2(void **state)
{
	struct cluster_map *map = cluster();
	struct policy policy = policy_of("eu", "eu", 3, SPREAD_NODE);
	struct change change = { .kind = CHANGE_APPLY, .policies = &policy, .policy_count = 1 };

	(void)state;
	policy.access_log_keep_s = ACCESS_LOG_KEEP_S_MIN;
	policy.access_log_mib = 2;
	map->feature_level = 1;
	assert_refused(apply(map, &change), STATUS_UNSUPPORTED, "access_log, which needs feature level 2");
	map->feature_level = FEATURE_ACCESS_LOG;
	assert_int_equal(apply(map, &change).status, STATUS_OK);
	map = reopened(map);
	assert_true(policy_equal(map_policy_by_name(map, "eu"), &policy));
	policy.access_log_mib++;
	assert_false(policy_equal(map_policy_by_name(map, "eu"), &policy));
	free(map);
}

static void head_never_goes_back(void **state)
{
	struct cluster_map *map = cluster();
	struct change change = { .kind = CHANGE_LEDGER_HEAD, .ledger.of_access_log = true };
	const uint64_t epoch = map->epoch;

	(void)state;
	change.ledger.node = 2;
	change.ledger.head = (struct ledger_head){ .at.sequence = 7, .time_us = 100 };
	map->feature_level = 1;
	assert_refused(apply(map, &change), STATUS_UNSUPPORTED, "feature level 2");
	map->feature_level = FEATURE_ACCESS_LOG;
	assert_int_equal(apply(map, &change).epoch, epoch);
	change.ledger.head = (struct ledger_head){ .at.sequence = 6, .time_us = 99 };
	assert_int_equal(apply(map, &change).status, STATUS_OK);
	map = reopened(map);
	assert_int_equal(map_node_find(map, 2)->access_log.at.sequence, 7);
	assert_int_equal(map_node_find(map, 2)->ledger.at.sequence, 0);
	free(map);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(policy_field_needs_level_2),
		cmocka_unit_test(head_never_goes_back),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
