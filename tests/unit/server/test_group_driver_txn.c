/* tests/unit/server/test_group_driver_txn.c: transactions: several keys at one point of the log, or none of them. */
#include "tests/unit/server/driver_cluster.h"

#include "replication/group/hlc.h"
#include "tests/unit/server/txn_parts.h"

static struct cluster cluster;

static int setup(void **state)
{
	*state = &cluster;
	cluster_open(&cluster);
	cluster_of_three(&cluster, SLOT_SHARD);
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

static uint64_t follower(unsigned nth)
{
	return (cluster_leader(&cluster, SLOT_SHARD) + nth) % 3 + 1;
}

static uint64_t version_at(uint64_t id, const char *key)
{
	char value[64];
	return read_at(&cluster, id, key, value, sizeof(value));
}

static void assert_value(const char *key, const char *expected)
{
	char value[64];
	assert_int_not_equal(read_at(&cluster, 1, key, value, sizeof(value)), 0);
	assert_string_equal(value, expected);
}

/* As `commit`, with the key that differs. */
static struct answer answered(const struct command *command)
{
	return *await(&cluster, propose(&cluster, cluster_leader(&cluster, SLOT_SHARD), command));
}

/* --- the state ---------------------------------------------------------------------------------------------- */

static void test_all_or_nothing(void **state)
{
	(void)state;
	struct command first = TXN(putting("a", "1"), putting("b", "1"), deleting("never"));
	uint64_t version = commit(&cluster, &first).version;
	assert_int_equal(version_at(1, "a"), version);
	assert_int_equal(version_at(2, "b"), version);
	struct command stale = TXN(putting("a", "2"), expecting("a", version), expecting("b", version - 1),
		putting("c", "2"), deleting("b"));
	struct answer answer = answered(&stale);
	assert_int_equal(answer.outcome.status, STATUS_CONFLICT);
	assert_int_equal(answer.outcome.version, version);
	assert_string_equal(answer.key, "b");
	assert_int_equal(version_at(1, "a"), version);
	assert_int_equal(version_at(1, "b"), version);
	assert_int_equal(version_at(1, "c"), 0);
	struct command right = TXN(putting("a", "2"), expecting("a", version), expecting("b", version),
		putting("c", "2"), deleting("b"), expecting("absent", 0));
	uint64_t next = commit(&cluster, &right).version;
	assert_true(next > version);
	assert_int_equal(version_at(1, "a"), next);
	assert_int_equal(version_at(1, "c"), next);
	assert_int_equal(version_at(1, "b"), 0);
	assert_converged(&cluster, SLOT_SHARD);
}

/* What is expected is expected of the state before, wherever it stands; of writes of one key the last one counts. */
static void test_the_order_of_parts(void **state)
{
	(void)state;
	struct command fresh = TXN(putting("a", "1"), expecting("a", 0), putting("a", "2"));
	struct command twice = TXN(deleting("a"), putting("a", "3"), putting("b", "1"), deleting("b"));
	assert_int_equal(commit(&cluster, &fresh).status, STATUS_OK);
	assert_value("a", "2");
	assert_int_equal(commit(&cluster, &twice).status, STATUS_OK);
	assert_value("a", "3");
	assert_int_equal(version_at(1, "b"), 0);
	assert_converged(&cluster, SLOT_SHARD);
}

/* Of one turn, and so of one batch: each sees what the one before did, which the engine does not have yet. */
static void test_what_came_just_before_is_seen(void **state)
{
	(void)state;
	uint64_t leader = cluster_leader(&cluster, SLOT_SHARD), tokens[4];
	struct command first = TXN(putting("a", "1"), putting("b", "1"));
	struct command absent = TXN(expecting("b", 0), putting("a", "2"));
	struct command remove = TXN(deleting("b"));
	struct command again = TXN(expecting("b", 0), putting("a", "3"));
	const struct command *commands[4] = { &first, &absent, &remove, &again };
	for (unsigned i = 0; i < 4; i++)
		tokens[i] = propose(&cluster, leader, commands[i]);
	assert_int_equal(await(&cluster, tokens[0])->outcome.status, STATUS_OK);
	assert_int_equal(await(&cluster, tokens[1])->outcome.status, STATUS_CONFLICT);
	assert_int_equal(cluster.answers[tokens[1]].outcome.version, cluster.answers[tokens[0]].outcome.version);
	assert_int_equal(await(&cluster, tokens[2])->outcome.status, STATUS_OK);
	assert_int_equal(await(&cluster, tokens[3])->outcome.status, STATUS_OK);
	assert_value("a", "3");
	assert_converged(&cluster, SLOT_SHARD);
}

static void test_a_check_writes_nothing(void **state)
{
	(void)state;
	struct command write = TXN(putting("a", "1"));
	uint64_t version = commit(&cluster, &write).version;
	struct command holds = TXN(expecting("a", version), expecting("b", 0)), differs = TXN(expecting("a", 0));
	assert_int_equal(commit(&cluster, &holds).status, STATUS_OK);
	assert_int_equal(commit(&cluster, &differs).status, STATUS_CONFLICT);
	assert_int_equal(version_at(1, "a"), version);
}

/* --- values that end ---------------------------------------------------------------------------------------- */

static uint64_t end_of(const char *key)
{
	struct buffer *row = NULL;
	struct stored_value stored;
	assert_int_equal(engine_get(driver_engine(driver_at(1)), ENGINE_SPACE_KEYS, bytes_text(key), &row), STATUS_OK);
	assert_int_equal(stored_value_decode(buffer_bytes(row), &stored), STATUS_OK);
	buffer_unref(row);
	return stored.expires_us;
}

/* Each has the life of the transaction, or an end of its own. */
static void test_values_end(void **state)
{
	(void)state;
	uint64_t later_us = cluster.time.wall_us + 3600000000;
	struct txn_part own = putting("own", "1"), eternal = putting("eternal", "1");
	own.ends = eternal.ends = true;
	own.expires_us = later_us;
	struct command write = TXN(putting("common", "1"), own, eternal);
	write.life_us = 60000000;
	uint64_t version = commit(&cluster, &write).version;
	assert_converged(&cluster, SLOT_SHARD);
	assert_int_equal(end_of("common"), hlc_wall_us(version) + 60000000);
	assert_int_equal(end_of("own"), later_us);
	assert_int_equal(end_of("eternal"), 0);
	cluster_run(&cluster, 61000);
	assert_int_equal(version_at(1, "common"), 0);
	assert_int_equal(version_at(1, "own"), version);
	assert_converged(&cluster, SLOT_SHARD);
}

/* A value's time has come, and its EXPIRE has not. Of a key that it writes a transaction finds it gone, as any write
 * does. What it only expects is what readers see: no read is held there that could learn from it that the key is gone.
 */
static void test_what_has_ended_is_gone_where_it_is_written(void **state)
{
	(void)state;
	struct command write = TXN(putting("a", "1"), putting("b", "1"), putting("c", "1"));
	write.life_us = 60000000;
	uint64_t version = commit(&cluster, &write).version, tokens[3];
	uint64_t leader = cluster_leader(&cluster, SLOT_SHARD);
	struct command written = TXN(expecting("a", 0), expecting("b", version), putting("a", "2"));
	struct command stale = TXN(expecting("c", version), putting("c", "2"));
	struct command only = TXN(expecting("b", 0));
	cluster.time.wall_us += 61000000; /* and nobody has noticed yet */
	tokens[0] = propose(&cluster, leader, &written);
	tokens[1] = propose(&cluster, leader, &stale);
	tokens[2] = propose(&cluster, leader, &only);
	assert_int_equal(await(&cluster, tokens[0])->outcome.status, STATUS_OK);
	assert_int_equal(await(&cluster, tokens[1])->outcome.status, STATUS_CONFLICT);
	assert_int_equal(cluster.answers[tokens[1]].outcome.version, 0);
	assert_int_equal(await(&cluster, tokens[2])->outcome.status, STATUS_CONFLICT);
	assert_int_equal(cluster.answers[tokens[2]].outcome.version, version);
	struct buffer *row = NULL; /* what one client was told every reader sees */
	assert_int_equal(engine_get(driver_engine(driver_at(leader)), ENGINE_SPACE_KEYS, bytes_text("c"), &row),
		STATUS_NOT_FOUND);
	cluster_run(&cluster, 20000);
	assert_int_equal(version_at(1, "b"), 0);
	assert_value("a", "2");
	assert_converged(&cluster, SLOT_SHARD);
}

/* --- exactly once ------------------------------------------------------------------------------------------- */

static void test_a_retry_has_the_first_answer(void **state)
{
	(void)state;
	struct command write = by(TXN(expecting("a", 0), putting("a", "1"), putting("b", "1")), 77, 1, false);
	struct answer first = *await(&cluster, propose(&cluster, follower(0), &write));
	assert_int_equal(first.outcome.status, STATUS_OK);
	write.retry = true;
	struct answer again = *await(&cluster, propose(&cluster, follower(1), &write));
	assert_int_equal(again.outcome.status, STATUS_OK); /* not a conflict with itself */
	assert_true(again.outcome.duplicate);
	assert_int_equal(again.outcome.version, first.outcome.version);
	assert_converged(&cluster, SLOT_SHARD);
}

/* A conflict stays one, although what it expected has come true since: who was told of it has gone on. Which key it was
 * is known after a restart too. */
static void test_a_conflict_is_an_answer_for_ever(void **state)
{
	(void)state;
	struct command write = TXN(putting("a", "1"), putting("b", "1")), clear = TXN(deleting("b"));
	uint64_t version = commit(&cluster, &write).version;
	struct command late = by(TXN(expecting("a", version), expecting("b", 0), putting("c", "1")), 77, 1, false);
	assert_string_equal(answered(&late).key, "b");
	assert_int_equal(commit(&cluster, &clear).status, STATUS_OK);
	for (uint64_t id = 1; id <= 3; id++) {
		node_stop(&cluster.nodes[id], true);
		node_start(&cluster.nodes[id]);
	}
	late.retry = true;
	struct answer again = answered(&late);
	assert_int_equal(again.outcome.status, STATUS_CONFLICT);
	assert_true(again.outcome.duplicate);
	assert_int_equal(again.outcome.version, version);
	assert_string_equal(again.key, "b");
	assert_int_equal(version_at(1, "c"), 0);
	assert_converged(&cluster, SLOT_SHARD);
}

/* --- fences ------------------------------------------------------------------------------------------------- */

/* One of its keys goes to another shard: nothing of it happens, and nothing is remembered of it. */
static void test_a_fence_on_one_key_keeps_all_out(void **state)
{
	(void)state;
	struct command fence = { .kind = COMMAND_FENCE, .operation = 5, .map_epoch = 3, .key = bytes_text("go/") };
	struct command unfence = { .kind = COMMAND_UNFENCE, .operation = 5, .map_epoch = 4 };
	struct command write = by(TXN(putting("stay", "1"), putting("go/1", "1")), 77, 1, false);
	struct command check = TXN(putting("stay", "1"), expecting("go/1", 0));
	struct command beside = TXN(putting("stay", "2"), deleting("other"));
	assert_int_equal(commit(&cluster, &fence).status, STATUS_OK);
	assert_int_equal(commit(&cluster, &write).status, STATUS_STALE_MAP);
	assert_int_equal(commit(&cluster, &check).status, STATUS_STALE_MAP);
	assert_int_equal(version_at(1, "stay"), 0);
	assert_int_equal(commit(&cluster, &beside).status, STATUS_OK);
	assert_int_equal(commit(&cluster, &unfence).status, STATUS_OK);
	assert_int_equal(commit(&cluster, &write).status, STATUS_STALE_MAP); /* judged by a map of before */
	write.map_epoch = 4;
	assert_int_equal(commit(&cluster, &write).status, STATUS_OK);
	assert_value("stay", "1");
	assert_value("go/1", "1");
	assert_converged(&cluster, SLOT_SHARD);
}

/* --- local reads -------------------------------------------------------------------------------------------- */

/* Every copy may read alone from here on. */
static void local_reads(void)
{
	uint64_t leader = cluster_leader(&cluster, SLOT_SHARD);
	struct membership wanted = *group_membership(driver_group(driver_at(leader)));
	bool all = false;
	wanted.local_reads = true;
	assert_int_equal(driver_change_membership(driver_at(leader), &wanted, cluster.time), STATUS_OK);
	for (unsigned i = 0; i < 200 && !all; i++) {
		cluster_run(&cluster, 20);
		all = true;
		for (uint64_t node = 1; node <= 3; node++)
			all = all && driver_may_read(driver_at(node), cluster.time.now_ns);
	}
	assert_true(all);
}

static enum driver_read_now read_key(uint64_t node, const char *key, uint64_t *token)
{
	struct driver_read_of of = { .key_hash = hash64(bytes_text(key)) };
	*token = token_next(&cluster);
	return driver_read_by_lease(driver_at(node), *token, &of, cluster.time.now_ns);
}

static enum driver_read_now scan_prefix(uint64_t node, const char *prefix)
{
	struct driver_read_of of = { .scan = true, .prefix = bytes_text(prefix) };
	return driver_read_by_lease(driver_at(node), token_next(&cluster), &of, cluster.time.now_ns);
}

/* Its entry is in that replica's log and not applied. */
static void await_pending(uint64_t node, const struct command *command)
{
	uint64_t last = group_status(driver_group(driver_at(node)), cluster.time.now_ns).last;
	propose(&cluster, cluster_leader(&cluster, SLOT_SHARD), command);
	for (unsigned steps = 0; steps < STEPS_MAX; steps++) {
		if (group_status(driver_group(driver_at(node)), cluster.time.now_ns).last > last) {
			assert_true(driver_applied(driver_at(node)) <= last);
			return;
		}
		cluster_step(&cluster);
	}
	fail_msg("the entry never came");
}

/* At every copy, on each key that it writes, and on no other: a steady stream of transactions leaves the rest of the
 * shard's reads as they are. */
static void test_reads_are_held_on_every_key_that_is_written(void **state)
{
	(void)state;
	uint64_t token, held[3];
	local_reads();
	for (uint64_t node = 1; node <= 3; node++) {
		assert_int_equal(read_key(node, "a", &token), DRIVER_READ_SERVE); /* the table is there */
		struct command write = TXN(expecting("seen", 0), putting("a", "1"), putting("b", "1"), deleting("c"));
		await_pending(node, &write);
		const char *const written[] = { "a", "b", "c" };
		for (unsigned i = 0; i < 3; i++)
			assert_int_equal(read_key(node, written[i], &held[i]), DRIVER_READ_HELD);
		assert_int_equal(read_key(node, "seen", &token), DRIVER_READ_SERVE);
		assert_int_equal(read_key(node, "other", &token), DRIVER_READ_SERVE);
		const struct driver_read_of several = { .key_hash = hash64(bytes_text("other")),
			.parts = TXN(expecting("other", 0), expecting("b", 0)).value };
		assert_int_equal(
			driver_read_by_lease(driver_at(node), token_next(&cluster), &several, cluster.time.now_ns),
			DRIVER_READ_HELD);
		assert_int_equal(scan_prefix(node, "b"), DRIVER_READ_HELD);
		assert_int_equal(scan_prefix(node, "s"), DRIVER_READ_SERVE);
		for (unsigned i = 0; i < 3; i++)
			assert_int_equal(await(&cluster, held[i])->outcome.status, STATUS_OK);
		cluster_run(&cluster, 200);
	}
}

/* Few entries, few bytes, and a memtable that does not grow: still a restart would have much to apply again. */
static void test_many_rows_are_flushed(void **state)
{
	(void)state;
	static uint8_t bytes[TXN_KEYS_MAX * (TXN_PART_HEAD_MAX + 2)];
	const struct txn_part part = putting("k", "v");
	struct packer parts;
	pack_init(&parts, bytes, sizeof(bytes));
	for (unsigned i = 0; i < TXN_KEYS_MAX; i++)
		txn_part_pack(&part, &parts);
	const struct command command = { .kind = COMMAND_TXN, .value = pack_result(&parts) };
	const uint64_t first = commit(&cluster, &command).index;
	for (unsigned rows = 0; rows < 60000; rows += TXN_KEYS_MAX)
		assert_int_equal(commit(&cluster, &command).status, STATUS_OK);
	cluster_run(&cluster, 200);
	assert_in_range(engine_flushed(driver_engine(driver_at(1))), first + 1, driver_applied(driver_at(1)) - 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_all_or_nothing, setup, teardown),
		cmocka_unit_test_setup_teardown(test_the_order_of_parts, setup, teardown),
		cmocka_unit_test_setup_teardown(test_what_came_just_before_is_seen, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_check_writes_nothing, setup, teardown),
		cmocka_unit_test_setup_teardown(test_values_end, setup, teardown),
		cmocka_unit_test_setup_teardown(test_what_has_ended_is_gone_where_it_is_written, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_retry_has_the_first_answer, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_conflict_is_an_answer_for_ever, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_fence_on_one_key_keeps_all_out, setup, teardown),
		cmocka_unit_test_setup_teardown(test_reads_are_held_on_every_key_that_is_written, setup, teardown),
		cmocka_unit_test_setup_teardown(test_many_rows_are_flushed, setup, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
