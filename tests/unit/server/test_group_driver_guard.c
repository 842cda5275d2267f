/* Guarded commands: what the leader lets into its log, and what apply does with them. */
#include "tests/unit/server/driver_cluster.h"

#include "replication/group/hlc.h"
#include "server/replica/subject/markers.h"
#include "server/replica/placement/move_marks.h"
#include "server/replica/watch/changes.h"
#include "wire/txn.h"

/* The subject's ring hash is 0x0101010101010101. */
#define MARKER	  "s/\xffm\1\1\1\1\1\1\1\1\2\2\2\2\2\2\2\2"
#define ENTRY	  "s/\xff\x64\1\1\1\1\1\1\1\1\2\2\2\2\2\2\2\2"
#define RING_HASH UINT64_C(0x0101010101010101)
#define HOUR_US	  UINT64_C(3600000000)

static struct cluster cluster;

static int setup(void **state)
{
	(void)state;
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

static uint64_t leader(void)
{
	return cluster_leader(&cluster, SLOT_SHARD);
}

static uint64_t version_of(const char *key)
{
	char value[64];
	return read_at(&cluster, 1, key, value, sizeof(value));
}

static struct command guarded(struct command command, uint64_t marker_version)
{
	command.guard =
		(struct command_guard){ .kind = GUARD_CLIENT, .marker = bytes_text(MARKER), .version = marker_version };
	return command;
}

static struct command claim(const char *key, uint64_t deadline_us)
{
	struct command command = guarded(put(key, "v"), 0);
	command.guard.claim = bytes_text("open");
	command.guard.deadline_us = deadline_us;
	return command;
}

/* It borrows from a buffer that the next call reuses. */
static struct command job_step(struct txn_part part, uint64_t marker_version)
{
	static uint8_t buffer[128];
	struct packer packer;
	pack_init(&packer, buffer, sizeof(buffer));
	txn_part_pack(&part, &packer);
	struct command command =
		guarded((struct command){ .kind = COMMAND_TXN, .value = pack_result(&packer) }, marker_version);
	command.guard.kind = GUARD_SILENT;
	return command;
}

static struct command rewrite_marker(uint64_t marker_version)
{
	return job_step((struct txn_part){ .kind = TXN_PUT, .key = bytes_text(MARKER), .value = bytes_text("left") },
		marker_version);
}

static uint64_t open_subject(void)
{
	const struct command first = claim("s/1/first", 0);
	const struct driver_outcome outcome = commit(&cluster, &first);
	assert_int_equal(outcome.status, STATUS_OK);
	assert_int_equal(version_of(MARKER), outcome.version);
	return outcome.version;
}

static uint64_t submit(uint64_t node, struct command command)
{
	return propose(&cluster, node, &command);
}

static enum status status_of(uint64_t token)
{
	return await(&cluster, token)->outcome.status;
}

static bool is_logged(uint64_t node, const char *key)
{
	bool found = false;
	for (uint64_t index = 1; index <= driver_applied(driver_at(node)); index++) {
		struct buffer *body;
		struct command command;
		if (driver_applied_command(driver_at(node), index, &(struct entry){ 0 }, &body, &command) == STATUS_OK)
			found |= bytes_equal(command.key, bytes_text(key));
		buffer_unref(body);
	}
	return found;
}

static void test_of_two_claims_in_one_batch_the_first_wins(void **state)
{
	(void)state;
	const uint64_t node = leader();
	const uint64_t first = submit(node, claim("s/1/a", 0)),
		       second = submit(node, by(claim("s/1/b", 0), 7, 1, false));
	assert_int_equal(status_of(first), STATUS_OK);
	assert_int_equal(status_of(second), STATUS_NOT_HOME);
	assert_int_equal(version_of("s/1/b"), 0);
	/* The refusal was not recorded, so the same write can succeed with a new guard. */
	assert_int_equal(
		status_of(submit(node, by(guarded(put("s/1/b", "v"), version_of(MARKER)), 7, 1, true))), STATUS_OK);
	assert_int_not_equal(version_of("s/1/b"), 0);
	assert_converged(&cluster, SLOT_SHARD);
}

static void test_a_claim_must_precede_its_deadline(void **state)
{
	(void)state;
	const uint64_t node = leader(), now_us = cluster.time.wall_us;
	assert_int_equal(status_of(submit(node, claim("s/1/expired", now_us - 1))), STATUS_NOT_HOME);
	assert_false(is_logged(node, "s/1/expired"));
	/* This one passes the leader's check, but the entry before it takes the log past the deadline. */
	struct command ahead = job_step((struct txn_part){ .kind = TXN_DELETE, .key = bytes_text("s/1/x") }, 0);
	ahead.guard.version_floor = hlc_next(0, now_us + 2 * HOUR_US);
	(void)submit(node, ahead);
	assert_int_equal(status_of(submit(node, claim("s/1/late", now_us + HOUR_US))), STATUS_NOT_HOME);
	assert_true(is_logged(node, "s/1/late"));
	assert_int_equal(version_of(MARKER), 0);
	assert_int_equal(status_of(submit(node, claim("s/1/timely", now_us + 3 * HOUR_US))), STATUS_OK);
}

static void test_a_stale_write_stays_out_of_the_log(void **state)
{
	(void)state;
	const uint64_t open = open_subject(), node = leader(), origin = node % 3 + 1;
	assert_int_equal(status_of(submit(origin, by(guarded(put("s/1/current", "v"), open), 7, 1, false))), STATUS_OK);
	assert_int_equal(status_of(submit(node, rewrite_marker(open))), STATUS_OK);
	assert_int_equal(
		status_of(submit(origin, by(guarded(put("s/1/stale", "v"), open), 7, 2, false))), STATUS_NOT_HOME);
	assert_converged(&cluster, SLOT_SHARD);
	assert_true(is_logged(node, "s/1/current"));
	assert_false(is_logged(node, "s/1/stale"));
}

static uint64_t last_index(uint64_t node)
{
	return group_status(driver_group(driver_at(node)), cluster.time.now_ns).last;
}

static void test_a_new_leader_applies_before_it_checks(void **state)
{
	(void)state;
	const uint64_t open = open_subject(), old = leader(), a = old % 3 + 1, b = a % 3 + 1;
	assert_converged(&cluster, SLOT_SHARD);
	const uint64_t index = last_index(old) + 1;
	(void)submit(old, rewrite_marker(open));
	while (last_index(a) < index || last_index(b) < index)
		(void)cluster_step(&cluster);
	cluster.nodes[old].cut = true;
	packets_drop(&cluster);
	assert_true(driver_applied(driver_at(a)) < index && driver_applied(driver_at(b)) < index);
	const uint64_t at_a = submit(a, by(guarded(put("s/1/stale", "v"), open), 7, 1, false));
	const uint64_t at_b = submit(b, by(guarded(put("s/1/stale", "v"), open), 8, 1, false));
	assert_int_not_equal(status_of(at_a), STATUS_OK);
	assert_int_not_equal(status_of(at_b), STATUS_OK);
	cluster_run(&cluster, 3000);
	assert_true(driver_applied(driver_at(a)) > index);
	assert_false(is_logged(a, "s/1/stale"));
}

static void assert_reads_held_by(struct command command)
{
	const uint64_t node = leader(), index = last_index(node) + 1;
	struct driver *driver = driver_at(node);
	struct driver_read_of of = { .key_hash = hash64(bytes_text("s/1/other")) };
	assert_true(driver_key_settled(driver, of.key_hash));
	const uint64_t write = submit(node, command);
	driver_turn(driver, cluster.time);
	assert_int_equal(last_index(node), index);
	assert_int_equal(driver_read_by_lease(driver, 0, &of, cluster.time.now_ns), DRIVER_READ_SERVE);
	of.marker_hash = hash64(bytes_text(MARKER));
	assert_int_equal(
		driver_read_by_lease(driver, token_next(&cluster), &of, cluster.time.now_ns), DRIVER_READ_HELD);
	of = (struct driver_read_of){ .scan = true, .prefix = bytes_text("s/2") };
	assert_int_equal(
		driver_read_by_lease(driver, token_next(&cluster), &of, cluster.time.now_ns), DRIVER_READ_HELD);
	assert_int_equal(status_of(write), STATUS_OK);
}

static void test_a_claim_from_before_a_move(void **state)
{
	const struct command unfence = { .kind = COMMAND_UNFENCE, .operation = 1, .map_epoch = 9 };

	(void)state;
	assert_int_equal(commit(&cluster, &unfence).status, STATUS_OK);
	assert_int_equal(status_of(submit(leader(), claim("s/1/late", 0))), STATUS_STALE_MAP);
	assert_false(is_logged(leader(), "s/1/late"));
}

static void test_reads_wait_for_the_marker(void **state)
{
	(void)state;
	cluster_run(&cluster, 1000);
	assert_reads_held_by(claim("s/1/a", 0));
	assert_reads_held_by(rewrite_marker(version_of(MARKER)));
}

static void test_a_range_fence_goes_by_the_subject(void **state)
{
	(void)state;
	const uint64_t open = open_subject();
	struct command fence = { .kind = COMMAND_FENCE,
		.operation = 5,
		.range = true,
		.hash_first = RING_HASH + 1,
		.hash_last = UINT64_MAX };
	struct command write = guarded(put("s/1/a", "v"), open), entry = put(ENTRY, "v");
	entry.guard.kind = GUARD_ENTRIES;
	assert_int_equal(commit(&cluster, &fence).status, STATUS_OK);
	assert_int_equal(commit(&cluster, &write).status, STATUS_OK);
	assert_int_equal(commit(&cluster, &entry).status, STATUS_OK);
	fence.hash_first = fence.hash_last = RING_HASH;
	assert_int_equal(commit(&cluster, &fence).status, STATUS_OK);
	assert_int_equal(commit(&cluster, &write).status, STATUS_STALE_MAP);
	assert_int_equal(commit(&cluster, &entry).status, STATUS_STALE_MAP);
}

static void test_copied_rows_keep_their_versions(void **state)
{
	(void)state;
	const uint64_t open = open_subject(), copied = hlc_next(0, cluster.time.wall_us + HOUR_US);
	struct command copy =
		job_step((struct txn_part){ .kind = TXN_PUT, .key = bytes_text("s/1/a"), .version = copied }, open);
	assert_int_equal(txn_check(copy.value), STATUS_INVALID); /* A client cannot send this. */
	copy.guard.version_floor = copied;
	const struct driver_outcome outcome = commit(&cluster, &copy);
	assert_int_equal(outcome.status, STATUS_OK);
	assert_int_equal(version_of("s/1/a"), copied);
	static struct driver_changes changes;
	assert_int_equal(driver_changes(driver_at(leader()), outcome.index, &changes), STATUS_OK);
	assert_int_equal(changes.count, 0);
	buffer_unref(changes.body);
	const struct command write = guarded(put("s/1/a", "v"), open);
	assert_true(commit(&cluster, &write).version > copied);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_of_two_claims_in_one_batch_the_first_wins, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_claim_must_precede_its_deadline, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_stale_write_stays_out_of_the_log, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_new_leader_applies_before_it_checks, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_claim_from_before_a_move, setup, teardown),
		cmocka_unit_test_setup_teardown(test_reads_wait_for_the_marker, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_range_fence_goes_by_the_subject, setup, teardown),
		cmocka_unit_test_setup_teardown(test_copied_rows_keep_their_versions, setup, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
