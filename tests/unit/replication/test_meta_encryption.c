/* The policy field `encrypted`: which nodes meta gives such a policy's data to. meta_check() asserts after each change
 * that no wanted copy is on a node that does not encrypt. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "policy/backup/secrets.h"
#include "policy/placement/plan.h"
#include "policy/map/restore.h"
#include "policy/map/restore_table.h"
#include "tests/unit/replication/meta_apply.h"

static const struct map_node *node_named(const struct cluster_map *map, const char *name)
{
	return map_node_by_place(map, name);
}

static struct meta_result report(struct cluster_map *map, const char *name, bool encrypts)
{
	const struct change change = { .kind = CHANGE_NODE_FEATURES,
		.node = { .id = node_named(map, name)->id, .features = feature_range_own, .encrypts = encrypts } };

	return apply(map, &change);
}

/* One of the two nodes in each region of the EU encrypts. */
static struct cluster_map *half_encrypted(struct cluster_map *map)
{
	assert_int_equal(report(map, "n2", true).status, STATUS_OK);
	assert_int_equal(report(map, "n4", true).status, STATUS_OK);
	assert_int_equal(report(map, "n6", true).status, STATUS_OK);
	return map;
}

static struct policy encrypted(const char *name, const char *store_in)
{
	struct policy policy = policy_of(name, store_in, 3, SPREAD_REGION);

	policy.encrypted = true;
	return policy;
}

static unsigned plain_copies(const struct cluster_map *map, const char *policy)
{
	uint32_t count;
	const struct map_shard *shards = map_shards_of(map, map_policy_by_name(map, policy)->id, &count);
	unsigned plain = 0;

	for (const struct map_shard *shard = shards; shard < shards + count; shard++) {
		for (unsigned i = 0; i < shard->replica_count; i++)
			plain += shard->replicas[i].role != ROLE_WITNESS &&
				 !map_node_find(map, shard->replicas[i].node)->encrypts;
	}
	return plain;
}

static void test_needs_level_3(void **state)
{
	struct cluster_map *map = cluster();
	struct policy policy = encrypted("eu", "eu");

	(void)state;
	map->feature_level = 2;
	assert_refused(
		apply_rules(map, &policy, 1, NULL, 0), STATUS_UNSUPPORTED, "encrypted, which needs feature level 3");
	assert_refused(report(map, "n2", true), STATUS_UNSUPPORTED, "feature level 3");
	free(map);
}

static void test_a_late_report_does_not_clear_the_flag(void **state)
{
	struct cluster_map *map = reopened(half_encrypted(cluster()));
	const uint64_t epoch = map->epoch;

	(void)state;
	assert_int_equal(report(map, "n2", true).epoch, epoch);
	assert_int_equal(report(map, "n2", false).epoch, epoch);
	assert_true(node_named(map, "n2")->encrypts);
	assert_false(node_named(map, "n1")->encrypts);
	free(map);
}

static void test_the_error_counts_the_nodes_that_encrypt(void **state)
{
	struct cluster_map *map = cluster();
	struct policy policy = encrypted("eu", "eu"), impossible = encrypted("us", "us");

	(void)state;
	assert_int_equal(report(map, "n2", true).status, STATUS_OK);
	assert_int_equal(report(map, "n4", true).status, STATUS_OK);
	const struct meta_result result = apply_rules(map, &policy, 1, NULL, 0);

	assert_int_not_equal(result.status, STATUS_OK);
	assert_string_equal(result.flaw.reason,
		"eu requires encryption, but too few nodes encrypt: 2 of the 6 that could store it");
	assert_non_null(strstr(result.flaw.cure, "set encryption.key"));
	/* Keys would not help this one, so the error names the rule that it breaks anyway. */
	assert_non_null(strstr(apply_rules(map, &impossible, 1, NULL, 0).flaw.reason, "needs 3 copies"));
	free(map);
}

static void test_setting_it_moves_copies_off_other_nodes(void **state)
{
	struct cluster_map *map = half_encrypted(ruled());
	struct policy plain = policy_of("eu", "eu", 3, SPREAD_REGION), policy = encrypted("eu", "eu");
	struct change change = { .kind = CHANGE_APPLY, .policies = &plain, .policy_count = 1 };
	const uint64_t plain_plan = plan_id(map, &change);

	(void)state;
	change.policies = &policy;
	assert_int_not_equal(plan_id(map, &change), plain_plan);
	assert_true(plain_copies(map, "eu") > 0);
	assert_int_equal(apply(map, &change).status, STATUS_OK);
	settle(map);
	assert_int_equal(apply(map, &(struct change){ .kind = CHANGE_REBALANCE }).status, STATUS_OK);
	settle(map);
	map = reopened(map);
	assert_true(map_policy_by_name(map, "eu")->encrypted);
	assert_int_equal(plain_copies(map, "eu"), 0);
	assert_true(plain_copies(map, "default") > 0);
	free(map);
}

static void test_no_command_puts_a_copy_on_another_node(void **state)
{
	struct cluster_map *map = half_encrypted(cluster());
	struct policy policy = encrypted("eu", "eu");

	(void)state;
	assert_int_equal(apply_rules(map, &policy, 1, NULL, 0).status, STATUS_OK);
	const struct change place = { .kind = CHANGE_SHARD_PLACE,
		.shard.id = shard_of(map, "eu", 0)->id,
		.shard.replica_count = 3,
		.shard.replicas = { { .node = node_named(map, "n1")->id }, { .node = node_named(map, "n4")->id },
			{ .node = node_named(map, "n6")->id } } };
	const struct change drain = {
		.kind = CHANGE_NODE_STATE, .drain.node = node_named(map, "n2")->id, .drain.state = NODE_DRAINING
	};

	assert_refused(apply(map, &place), STATUS_RESIDENCY_REFUSED, "eu/ie/eu-west-1/a/n1 does not encrypt");
	assert_non_null(strstr(apply(map, &drain).flaw.reason, "too few nodes encrypt"));
	assert_int_equal(report(map, "n1", true).status, STATUS_OK);
	assert_int_equal(apply(map, &drain).status, STATUS_OK);
	free(map);
}

static void test_a_witness_need_not_encrypt(void **state)
{
	struct cluster_map *map = half_encrypted(cluster());
	struct policy policy = { .name = "eu", .encrypted = true };

	(void)state;
	selectors_add(&policy.store_in, "eu");
	selectors_add(&policy.witness_in, "us");
	policy_complete(&policy, FIELD_STORE_IN | FIELD_WITNESS_IN);
	assert_int_equal(apply_rules(map, &policy, 1, NULL, 0).status, STATUS_OK);
	assert_int_equal(plain_copies(map, "eu"), 0);
	assert_false(map_node_find(map, shard_of(map, "eu", 0)->wanted[2].node)->encrypts);
	free(map);
}

static void test_an_inner_binding_cannot_drop_it(void **state)
{
	struct cluster_map *map = half_encrypted(cluster());
	struct policy policies[] = { encrypted("outer", "eu"), policy_of("inner", "eu", 3, SPREAD_REGION) };
	struct change_binding bindings[] = { binding_of("a/", "outer"), binding_of("a/b/", "inner") };

	(void)state;
	assert_refused(
		apply_rules(map, policies, 2, bindings, 2), STATUS_RESIDENCY_REFUSED, "does not require encryption");
	policies[1].encrypted = true;
	assert_int_equal(apply_rules(map, policies, 2, bindings, 2).status, STATUS_OK);
	policies[1].encrypted = false;
	assert_refused(
		apply_rules(map, &policies[1], 1, NULL, 0), STATUS_RESIDENCY_REFUSED, "does not require encryption");
	free(map);
}

static void test_restores_and_backup_keys_follow_the_rule(void **state)
{
	struct cluster_map *map = half_encrypted(cluster());
	struct policy policy = encrypted("eu", "eu"), plain = policy_of("eu", "eu", 3, SPREAD_REGION);
	const struct map_node *without = node_named(map, "n1"), *with = node_named(map, "n2");

	(void)state;
	assert_int_equal(apply_rules(map, &policy, 1, NULL, 0).status, STATUS_OK);
	assert_null(restore_node_refusal(map, with->id, "eu"));
	assert_string_equal(
		restore_node_refusal(map, without->id, "eu"), "does not encrypt its files, which the policy requires");
	assert_ptr_equal(restore_foreign_node(map, &policy, &plain), without);
	assert_null(restore_foreign_node(map, &plain, &policy));
	assert_true(backup_may_hold_key(map, &with->place, &policy));
	assert_false(backup_may_hold_key(map, &without->place, &policy));
	free(map);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_needs_level_3),
		cmocka_unit_test(test_a_late_report_does_not_clear_the_flag),
		cmocka_unit_test(test_the_error_counts_the_nodes_that_encrypt),
		cmocka_unit_test(test_setting_it_moves_copies_off_other_nodes),
		cmocka_unit_test(test_no_command_puts_a_copy_on_another_node),
		cmocka_unit_test(test_a_witness_need_not_encrypt),
		cmocka_unit_test(test_an_inner_binding_cannot_drop_it),
		cmocka_unit_test(test_restores_and_backup_keys_follow_the_rule),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
