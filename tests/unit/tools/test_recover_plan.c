/* Which survivor a shard is rebuilt from, and when it must not be rebuilt. Node N holds replica 10 + N. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tools/recovery/plan.c" // NOLINT(bugprone-suspicious-include)

enum { SHARD = 7 };

static struct map_shard shard;
static const struct cluster_map map = { .shard_count = 1, .shards = &shard };
static struct membership members;
static struct survey survey;
static struct survey_node facts;
static struct group_plan plan;

static void begin(uint8_t voters)
{
	survey_clear(&survey);
	facts = (struct survey_node){ 0 };
	members = (struct membership){ .count = voters };
	shard = (struct map_shard){ .id = SHARD, .replica_count = voters };
	for (uint8_t i = 0; i < voters; i++) {
		members.at[i] = (struct member){
			.replica = 11 + i, .node = 1 + i, .role_new = ROLE_VOTER, .region = i, .zone = i
		};
		shard.replicas[i] = (struct map_replica){ 11 + i, 1 + i, ROLE_VOTER };
	}
}

static void survives(uint64_t node, struct survey_replica replica)
{
	uint8_t answer[1024];
	struct packer packer;
	replica.group = SHARD;
	replica.replica = replica.replica != 0 ? replica.replica : 10 + node;
	replica.term = replica.last.term;
	replica.membership = members;
	pack_init(&packer, answer, sizeof(answer));
	survey_node_encode(&facts, &packer);
	survey_replica_encode(&replica, &packer);
	assert_true(survey_add(&survey, node, pack_result(&packer)));
}

static struct survey_replica log_to(uint64_t index, uint64_t term, enum replica_condition condition)
{
	return (struct survey_replica){ .last = { index, term }, .condition = condition };
}

static enum group_verdict verdict(void)
{
	plan_group(&survey, &map, SHARD, &plan);
	return plan.verdict;
}

static void test_a_quorum_or_a_lease_refuses(void **state)
{
	(void)state;
	begin(3);
	survives(1, log_to(5, 1, REPLICA_USABLE));
	assert_int_equal(verdict(), GROUP_RECOVERABLE);
	assert_int_equal(plan.lost.count, 2);
	survives(2, log_to(9, 1, REPLICA_USABLE));
	assert_int_equal(verdict(), GROUP_HAS_QUORUM);
	begin(3);
	survives(1, (struct survey_replica){ .last = { 5, 1 }, .serving = true });
	assert_int_equal(verdict(), GROUP_HAS_LEADER);
}

static void test_a_leader_that_cannot_commit_does_not_refuse(void **state)
{
	const struct survey_replica leader = { .last = { 5, 1 }, .serving = true };

	(void)state;
	begin(4);
	survives(1, leader);
	assert_int_equal(verdict(), GROUP_HAS_LEADER); /* An unreachable node must be supporting it. */
	survives(2, log_to(5, 1, REPLICA_USABLE));
	assert_int_equal(verdict(), GROUP_RECOVERABLE);
	survives(3, log_to(5, 1, REPLICA_USABLE));
	assert_int_equal(verdict(), GROUP_HAS_LEADER);

	begin(4);
	survives(1, leader);
	survives(2, (struct survey_replica){ .recovering = true });
	assert_int_equal(verdict(), GROUP_HAS_LEADER);
	survives(3, log_to(5, 1, REPLICA_USABLE));
	assert_int_equal(verdict(), GROUP_RECOVERABLE); /* The poll of node 2 waits for the lost node. */

	begin(3);
	members.rule_new.copies = 3;
	survives(1, leader);
	survives(2, log_to(5, 1, REPLICA_USABLE));
	assert_int_equal(verdict(), GROUP_RECOVERABLE);

	begin(3);
	members.at[1].role_new = ROLE_WITNESS;
	members.rule_new = (struct quorum_rule){ .copies = 2, .degrade = DEGRADE_MAY };
	survives(1, leader);
	survives(2, log_to(5, 1, REPLICA_IS_WITNESS));
	assert_int_equal(verdict(), GROUP_HAS_LEADER);
}

static void test_a_majority_is_not_always_a_quorum(void **state)
{
	(void)state;
	begin(3);
	members.rule_new.copies = 3;
	survives(1, log_to(5, 1, REPLICA_USABLE));
	survives(2, log_to(5, 1, REPLICA_USABLE));
	assert_int_equal(verdict(), GROUP_RECOVERABLE);
	begin(3);
	survives(1, log_to(5, 1, REPLICA_USABLE));
	survives(2, (struct survey_replica){ .recovering = true });
	assert_int_equal(verdict(), GROUP_RECOVERABLE);
	/* With every member running, replicas that lost state recover from each other. */
	survives(3, (struct survey_replica){ .recovering = true });
	assert_int_equal(verdict(), GROUP_HAS_QUORUM);
}

static bool may_replay_beside_a_newer_map(bool from_peer)
{
	uint8_t answer[1024];
	struct packer packer;

	begin(5);
	for (uint64_t node = 1; node <= 2; node++) {
		const struct survey_replica meta = {
			.group = META_GROUP, .replica = 10 + node, .last = { 50 / node, 1 }, .membership = members
		};
		const struct survey_replica mark = { .group = SURVEY_MAP_FROM_PEER, .condition = REPLICA_IS_EMPTY };

		facts.map_epoch = 10 * node;
		pack_init(&packer, answer, sizeof(answer));
		survey_node_encode(&facts, &packer);
		survey_replica_encode(&meta, &packer);
		if (from_peer && node == 2)
			survey_replica_encode(&mark, &packer);
		assert_true(survey_add(&survey, node, pack_result(&packer)));
	}
	plan_group(&survey, &map, META_GROUP, &plan);
	return plan_may_replay(&plan);
}

static void test_no_log_is_replayed_over_a_map_from_a_peer(void **state)
{
	(void)state;
	assert_true(may_replay_beside_a_newer_map(false));
	assert_false(may_replay_beside_a_newer_map(true));
}

static void test_the_latest_term_wins_over_the_longest_log(void **state)
{
	(void)state;
	begin(7);
	survives(1, log_to(90, 2, REPLICA_USABLE));
	survives(2, log_to(41, 3, REPLICA_USABLE));
	survives(3, log_to(40, 3, REPLICA_USABLE));
	assert_int_equal(verdict(), GROUP_RECOVERABLE);
	assert_int_equal(plan.chosen->node->id, 2);
}

static void test_a_locked_copy_is_not_given_up(void **state)
{
	(void)state;
	begin(5);
	survives(1, log_to(0, 0, REPLICA_IS_LOCKED));
	assert_int_equal(verdict(), GROUP_IS_LOCKED);
	survives(2, log_to(5, 1, REPLICA_USABLE));
	assert_int_equal(verdict(), GROUP_IS_LOCKED);
	survives(3, log_to(5, 1, REPLICA_USABLE));
	assert_int_equal(verdict(), GROUP_IS_LOCKED);
	survives(4, log_to(5, 1, REPLICA_USABLE));
	assert_int_equal(verdict(), GROUP_HAS_QUORUM);

	begin(3); /* Every member is running, but that is no quorum. */
	survives(1, log_to(0, 0, REPLICA_IS_LOCKED));
	survives(2, log_to(0, 0, REPLICA_IS_LOCKED));
	survives(3, log_to(5, 1, REPLICA_USABLE));
	assert_int_equal(verdict(), GROUP_IS_LOCKED);
}

static void test_only_a_usable_copy_is_chosen(void **state)
{
	(void)state;
	for (enum replica_condition condition = REPLICA_IS_WITNESS; condition <= REPLICA_HAS_DIVERGED; condition++) {
		begin(5);
		survives(1, log_to(90, 2, condition));
		assert_int_equal(verdict(), GROUP_HAS_NO_COPY);
		survives(2, log_to(5, 1, REPLICA_USABLE));
		assert_int_equal(verdict(), GROUP_RECOVERABLE);
		assert_int_equal(plan.chosen->node->id, 2);
	}
	begin(3);
	survives(1, (struct survey_replica){ .replica = 99, .last = { 5, 1 } }); /* The map has removed it. */
	assert_int_equal(verdict(), GROUP_HAS_NO_COPY);
}

static void test_a_witness_helps_only_a_copy_that_is_up_to_date(void **state)
{
	(void)state;
	for (uint64_t witness_index = 5; witness_index <= 6; witness_index++) {
		begin(3);
		members.at[2].role_new = ROLE_WITNESS;
		members.rule_new = (struct quorum_rule){ .copies = 2, .degrade = DEGRADE_MAY };
		survives(1, log_to(5, 1, REPLICA_USABLE));
		survives(3, log_to(witness_index, 1, REPLICA_IS_WITNESS));
		assert_int_equal(verdict(), witness_index == 5 ? GROUP_HAS_QUORUM : GROUP_RECOVERABLE);
	}
}

static void test_a_fenced_node_is_lost_even_if_it_answers(void **state)
{
	(void)state;
	begin(3);
	survives(2, log_to(9, 1, REPLICA_USABLE));
	node_set_add(&facts.fenced, 2);
	survives(1, log_to(5, 1, REPLICA_USABLE));
	assert_int_equal(verdict(), GROUP_RECOVERABLE);
	assert_int_equal(plan.chosen->node->id, 1);
	assert_true(node_set_has(&plan.lost, 2));
}

/* The first recovery was from node 1, which node 2 never heard of. */
static void test_a_second_recovery_starts_above_the_first(void **state)
{
	(void)state;
	struct rebuild_order first, second;
	begin(5);
	survives(1, log_to(90, 2, REPLICA_USABLE));
	survives(2, log_to(5, 1, REPLICA_USABLE));
	assert_int_equal(verdict(), GROUP_RECOVERABLE);
	plan_order(&survey, &plan, plan.chosen, &plan.lost, &first);
	begin(5);
	facts.fenced = first.lost;
	survives(2, log_to(5, 1, REPLICA_USABLE));
	assert_int_equal(verdict(), GROUP_RECOVERABLE);
	plan_order(&survey, &plan, plan.chosen, &plan.lost, &second);
	assert_true(second.base.index > first.base.index + 1000000);
	assert_true(second.base.term > first.base.term + 1000000);
	assert_true(second.map_epoch > first.map_epoch + 1000000);
	assert_true(second.id_next > first.id_next + 1000000);
}

static void test_an_empty_start_is_above_all_earlier_recoveries(void **state)
{
	const uint64_t earlier_jumps = 1 + 2 + 3; /* With one, two and three fenced nodes. */
	struct rebuild_order order;
	(void)state;
	begin(1);
	shard.wanted[shard.wanted_count++] = (struct map_replica){ 12, 2, ROLE_VOTER };
	facts.fenced = (struct node_set){ 3, { 7, 8, 9 } };
	members.count = 0;
	survives(2, log_to(0, 0, REPLICA_IS_EMPTY));
	survives(3, (struct survey_replica){ .version = 4711 }); /* Not a member. */
	assert_int_equal(verdict(), GROUP_HAS_NO_COPY);
	assert_non_null(plan.blank);
	plan_order(&survey, &plan, plan.blank, &plan.lost, &order);
	assert_true(order.empty && order.replica == 12);
	assert_true(order.base.term / REBUILD_TERM_JUMP > earlier_jumps);
	assert_true(order.base.index / EMPTY_INDEX_JUMP > earlier_jumps);
	assert_int_equal(order.version, 4711);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_quorum_or_a_lease_refuses),
		cmocka_unit_test(test_a_leader_that_cannot_commit_does_not_refuse),
		cmocka_unit_test(test_a_majority_is_not_always_a_quorum),
		cmocka_unit_test(test_no_log_is_replayed_over_a_map_from_a_peer),
		cmocka_unit_test(test_the_latest_term_wins_over_the_longest_log),
		cmocka_unit_test(test_a_locked_copy_is_not_given_up),
		cmocka_unit_test(test_only_a_usable_copy_is_chosen),
		cmocka_unit_test(test_a_witness_helps_only_a_copy_that_is_up_to_date),
		cmocka_unit_test(test_a_fenced_node_is_lost_even_if_it_answers),
		cmocka_unit_test(test_a_second_recovery_starts_above_the_first),
		cmocka_unit_test(test_an_empty_start_is_above_all_earlier_recoveries),
	};
	const int failed = cmocka_run_group_tests(tests, NULL, NULL);
	survey_clear(&survey);
	return failed;
}
