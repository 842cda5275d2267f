/* How far a restore reduces a policy while nodes are absent. The cluster has six nodes in three regions of the EU, and
 * two in one of the US. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/replication/meta_apply.h"
#include "tools/restore/placement.c" // NOLINT(bugprone-suspicious-include)

static void test_it_gives_up_as_little_as_it_can(void **state)
{
	static const struct {
		const char *place;
		uint8_t copies, spread, reduced_copies, reduced_spread; /* 0: it cannot be placed. */
	} cases[] = {
		{ "eu", 3, SPREAD_REGION, 3, SPREAD_REGION },
		{ "eu", 5, SPREAD_REGION, 5, SPREAD_ZONE },
		{ "us", 3, SPREAD_ZONE, 2, SPREAD_ZONE },
		{ "us", 5, SPREAD_ZONE, 0, 0 },
		{ "jp", 1, SPREAD_NODE, 0, 0 },
	};
	struct cluster_map *map = cluster();

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		const struct policy full = policy_of("p", cases[i].place, cases[i].copies, cases[i].spread);
		struct meta_result refusal = { 0 };
		struct policy policy = full;
		const bool placed = restore_reduce_policy(map, &policy, &refusal);

		assert_int_equal(placed, cases[i].reduced_copies != 0);
		assert_int_equal(policy.copies, placed ? cases[i].reduced_copies : full.copies);
		assert_int_equal(policy.spread, placed ? cases[i].reduced_spread : full.spread);
		assert_true(placed || refusal.flaw.reason[0] != '\0');
		policy.name[1] = (char)('0' + i);
		assert_int_equal(apply_rules(map, &policy, 1, NULL, 0).status == STATUS_OK, placed);
	}
	free(map);
}

static void test_only_what_a_restore_reduced_is_raised(void **state)
{
	struct cluster_map *rules = cluster(), *map = cluster();
	struct policy full = policy_of("p", "us", 2, SPREAD_ZONE), reduced = policy_of("p", "us", 2, SPREAD_NODE), next;

	(void)state;
	assert_int_equal(apply_rules(rules, &full, 1, NULL, 0).status, STATUS_OK);
	assert_int_equal(apply_rules(map, &reduced, 1, NULL, 0).status, STATUS_OK);
	assert_false(restore_complete_policy(map, rules, map->policies, &next));
	memcpy(map->lineage.at[map->lineage.count++].cluster, rules->cluster, LINEAGE_ID_SIZE);
	assert_true(restore_complete_policy(map, rules, map->policies, &next));
	assert_true(policy_equal(&next, &full));
	map->lineage.at[0].restored_us = map->policies[0].changed_us + 1; /* The operator's policy came first. */
	assert_false(restore_complete_policy(map, rules, map->policies, &next));
	map->lineage.at[0].restored_us = 0;
	reduced.copies = 1;
	assert_int_equal(apply_rules(map, &reduced, 1, NULL, 0).status, STATUS_OK);
	assert_false(restore_complete_policy(map, rules, map->policies, &next));
	free(rules);
	free(map);
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_it_gives_up_as_little_as_it_can),
		cmocka_unit_test(test_only_what_a_restore_reduced_is_raised) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
