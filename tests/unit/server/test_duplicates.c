/* Late copies of applied writes get the first copy's outcome, and no log entry. */
#include "tests/unit/server/driver_cluster.h"

#include "server/replica/group_driver_internal.h"
#include "tests/unit/server/txn_parts.h"

enum { CLIENT = 77 };

static struct cluster cluster;
static uint64_t leader, origin;

static int setup(void **state)
{
	(void)state;
	cluster_open(&cluster);
	cluster_of_three(&cluster, SLOT_SHARD);
	leader = cluster_leader(&cluster, SLOT_SHARD);
	origin = leader % 3 + 1;
	cluster_run(&cluster, 200);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	cluster_close(&cluster);
	return 0;
}

static struct driver *driver_at(uint64_t node)
{
	return cluster.nodes[node].drivers[SLOT_SHARD];
}

static uint64_t last_index(void)
{
	return group_status(driver_group(driver_at(leader)), cluster.time.now_ns).last;
}

static void pause_applying(uint64_t node, bool paused)
{
	driver_at(node)->apply_stalled = paused;
}

static struct driver_outcome outcome_at(uint64_t node, struct command command)
{
	return await(&cluster, propose(&cluster, node, &command))->outcome;
}

/* The leader applies the write, and then a follower that has not applied it forwards a retry. */
static const struct answer *retry_through_lagging_follower(struct command write, struct driver_outcome *first)
{
	pause_applying(origin, true);
	*first = outcome_at(leader, write);
	const uint64_t last = last_index();

	write.retry = true;
	const struct answer *answer = &cluster.answers[propose(&cluster, origin, &write)];
	cluster_run(&cluster, 200);
	assert_false(answer->done);
	pause_applying(origin, false);
	cluster_run(&cluster, 200);
	assert_true(answer->done && answer->outcome.duplicate);
	assert_int_equal(answer->outcome.status, first->status);
	assert_int_equal(answer->outcome.index, first->index);
	assert_int_equal(last_index(), last);
	return answer;
}

static void test_a_forwarded_retry(void **state)
{
	struct driver_outcome first;

	(void)state;
	const struct answer *answer = retry_through_lagging_follower(by(put("k", "v"), CLIENT, 1, false), &first);
	assert_int_equal(first.status, STATUS_OK);
	assert_int_equal(answer->outcome.version, first.version);

	answer =
		retry_through_lagging_follower(by(TXN(putting("a", "1"), expecting("k", 0)), CLIENT, 2, false), &first);
	assert_int_equal(first.status, STATUS_CONFLICT);
	assert_string_equal(answer->key, "k");
}

static void test_an_origin_that_has_caught_up_answers_at_once(void **state)
{
	(void)state;
	const uint64_t version = outcome_at(origin, by(put("k", "v"), CLIENT, 1, false)).version;

	cluster_run(&cluster, 200);
	const uint64_t last = last_index();
	assert_int_equal(outcome_at(origin, by(put("k", "v"), CLIENT, 1, true)).version, version);
	assert_int_equal(last_index(), last);
}

static bool is_at_level_2(void *arg, enum feature feature)
{
	(void)arg;
	return feature <= 2;
}

static void test_a_retry_is_logged_at_level_2(void **state)
{
	(void)state;
	cluster.owners[leader].has_feature = is_at_level_2;
	const struct driver_outcome first = outcome_at(origin, by(put("k", "v"), CLIENT, 1, false));

	cluster_run(&cluster, 200);
	assert_int_equal(outcome_at(origin, by(put("k", "v"), CLIENT, 1, true)).version, first.version);
	assert_int_equal(last_index(), first.index + 1);
}

static bool holds_for_a_second(void *arg, const struct command *command, uint64_t since_ns)
{
	(void)arg;
	(void)command;
	return cluster.time.now_ns < since_ns + 1000000000;
}

static void test_a_copy_that_waited_for_its_turn(void **state)
{
	const struct command write = by(put("k", "v"), CLIENT, 1, false);

	(void)state;
	cluster.owners[leader].holds_write = holds_for_a_second;
	const uint64_t token = propose(&cluster, leader, &write);
	const struct driver_outcome retried = outcome_at(origin, by(write, CLIENT, 1, true));

	assert_int_equal(await(&cluster, token)->outcome.version, retried.version);
	assert_int_equal(last_index(), retried.index);
}

static void test_a_forward_from_before_a_move(void **state)
{
	const struct command unfence = { .kind = COMMAND_UNFENCE, .operation = 1, .map_epoch = 9 };

	(void)state;
	const uint64_t last = outcome_at(leader, unfence).index;
	assert_int_equal(outcome_at(origin, by(put("k", "v"), CLIENT, 1, false)).status, STATUS_STALE_MAP);
	assert_int_equal(outcome_at(origin, by(put("k", "v"), CLIENT, 1, true)).status, STATUS_STALE_MAP);
	assert_int_equal(last_index(), last);
}

static void test_an_origin_that_becomes_leader(void **state)
{
	const struct command retry = by(put("k", "v"), CLIENT, 1, true);

	(void)state;
	cluster.nodes[origin].cut = true; /* The forward is lost. */
	const uint64_t token = propose(&cluster, origin, &retry);
	(void)node_turn(&cluster.nodes[origin]);
	cluster.nodes[origin].cut = false;
	const uint64_t version = outcome_at(leader, by(put("k", "v"), CLIENT, 1, false)).version;

	cluster_run(&cluster, 200);
	driver_transfer(driver_at(leader), replica_of(origin, SLOT_SHARD), cluster.time);
	assert_int_equal(await(&cluster, token)->outcome.version, version);
	cluster_run(&cluster, 200);
	assert_true(driver_leads(driver_at(origin)));
	assert_int_equal(cluster.retries_sent, 0);
}

/* As if the replica had evicted a write that started then. */
static void raise_floor(uint64_t node, uint64_t floor_us)
{
	session_raise_bounds(driver_at(node)->sessions, (struct session_bounds){ floor_us, floor_us });
	session_set_evicted_ever(driver_at(node)->sessions);
}

static struct command started_at(uint64_t start_us, bool retry)
{
	struct command write = by(put("k", "v"), CLIENT, 1, retry);

	write.start_us = start_us;
	return write;
}

static void test_a_copy_whose_record_may_have_been_evicted(void **state)
{
	const uint64_t floor_us = cluster.time.wall_us, last = last_index();

	(void)state;
	for (uint64_t node = 1; node <= 3; node++)
		raise_floor(node, floor_us);
	assert_int_equal(outcome_at(origin, started_at(floor_us, true)).status, STATUS_UNKNOWN_OUTCOME);
	const struct driver_outcome refused = outcome_at(origin, started_at(floor_us, false));
	assert_int_equal(refused.status, STATUS_STALE_MAP);
	assert_int_equal(last_index(), last);
	assert_int_equal(outcome_at(origin, started_at(refused.version, true)).status, STATUS_OK);
}

/* The first copy is in the log, and no replica that sees the retry has a record yet. */
static void test_a_retry_without_a_start_time_waits_for_its_first_copy(void **state)
{
	const struct command first = started_at(cluster.time.wall_us, false), retry = started_at(0, true);

	(void)state;
	for (uint64_t node = 1; node <= 3; node++) {
		raise_floor(node, first.start_us - 1);
		pause_applying(node, true);
	}
	(void)propose(&cluster, leader, &first);
	const uint64_t token = propose(&cluster, origin, &retry);
	cluster_run(&cluster, 200);
	for (uint64_t node = 1; node <= 3; node++)
		pause_applying(node, false);
	assert_int_equal(await(&cluster, token)->outcome.status, STATUS_OK);
}

/* A refusal would tell the client that nothing was applied, which the origin cannot know. */
static void test_a_lost_forward_below_the_floor_has_an_unknown_outcome(void **state)
{
	const struct command write = started_at(cluster.time.wall_us, false);

	(void)state;
	cluster.nodes[origin].cut = true;
	const uint64_t token = propose(&cluster, origin, &write);
	(void)node_turn(&cluster.nodes[origin]);
	cluster.nodes[origin].cut = false;
	for (uint64_t node = 1; node <= 3; node++)
		raise_floor(node, write.start_us);
	driver_transfer(driver_at(leader), replica_of(origin, SLOT_SHARD), cluster.time);
	assert_int_equal(await(&cluster, token)->outcome.status, STATUS_UNKNOWN_OUTCOME);
}

static struct command prepare_of(struct txn_step *step)
{
	const struct txn_participant participants[] = { { SHARD_GROUP, 1 }, { SHARD_GROUP + 1, 1 } };
	struct command prepare = TXN(putting("k", "v"));

	*step = (struct txn_step){ .kind = TXN_STEP_PREPARE, .id = { 1, 1 }, .start_us = cluster.time.wall_us };
	prepare.txn_step = step_bytes(*step, participants, 2);
	return by(prepare, CLIENT, 1, false);
}

static struct command commit_of(struct txn_step step, uint64_t version)
{
	struct command command = TXN(putting("k", "v"));

	step.kind = TXN_STEP_COMMIT;
	step.version = version;
	command.txn_step = step_bytes(step, NULL, 0);
	return by(command, CLIENT, 2, false);
}

static void test_the_steps_of_a_transaction(void **state)
{
	struct driver_outcome prepared, committed;
	struct txn_step step;
	char value[8];

	(void)state;
	const struct answer *answer = retry_through_lagging_follower(prepare_of(&step), &prepared);
	assert_int_equal(prepared.status, STATUS_OK);
	assert_int_equal(answer->outcome.version, prepared.version);
	(void)retry_through_lagging_follower(commit_of(step, prepared.version), &committed);
	assert_int_equal(read_at(&cluster, leader, "k", value, sizeof(value)), prepared.version);
}

static void test_a_commit_ahead_of_the_leader_is_no_duplicate(void **state)
{
	struct txn_step step;
	char value[8];

	(void)state;
	pause_applying(leader, true);
	const uint64_t version = outcome_at(origin, prepare_of(&step)).version;
	assert_int_equal(outcome_at(origin, commit_of(step, version)).status, STATUS_OK);
	pause_applying(leader, false);
	assert_int_equal(read_at(&cluster, leader, "k", value, sizeof(value)), version);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_a_forwarded_retry, setup, teardown),
		cmocka_unit_test_setup_teardown(test_an_origin_that_has_caught_up_answers_at_once, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_retry_is_logged_at_level_2, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_copy_that_waited_for_its_turn, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_forward_from_before_a_move, setup, teardown),
		cmocka_unit_test_setup_teardown(test_an_origin_that_becomes_leader, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_copy_whose_record_may_have_been_evicted, setup, teardown),
		cmocka_unit_test_setup_teardown(
			test_a_retry_without_a_start_time_waits_for_its_first_copy, setup, teardown),
		cmocka_unit_test_setup_teardown(
			test_a_lost_forward_below_the_floor_has_an_unknown_outcome, setup, teardown),
		cmocka_unit_test_setup_teardown(test_the_steps_of_a_transaction, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_commit_ahead_of_the_leader_is_no_duplicate, setup, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
