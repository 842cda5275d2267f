/* A shard's retention when entries are applied. The test plays the leader's node, which logs the rule and the time. */
#include "tests/unit/server/driver_cluster.h"

#include "policy/map/subject.h"
#include "replication/group/hlc.h"
#include "tests/unit/server/txn_parts.h"
#include "wire/command_retain.h"
#include "wire/hold.h"
#include "wire/subject.h"

#define LIKE_A_MARKER(last) "s/\xffm\1\1\1\1\1\1\1\1\2\2\2\2\2\2\2" last
enum { RETAIN_S = 100, RETAIN_US = RETAIN_S * 1000000 };

static struct cluster cluster;
static uint64_t sequence;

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
	assert_converged(&cluster, SLOT_SHARD);
	cluster_close(&cluster);
	return 0;
}

static struct driver_outcome outcome_of(struct command command)
{
	return await(&cluster, propose(&cluster, cluster_leader(&cluster, SLOT_SHARD), &command))->outcome;
}

static enum status status_of(struct command write)
{
	return outcome_of(by(write, 1, ++sequence, false)).status;
}

static uint64_t version_of(const char *key)
{
	char value[128];

	return read_at(&cluster, cluster_leader(&cluster, SLOT_SHARD), key, value, sizeof(value));
}

static void log_rule(uint64_t map_epoch, uint32_t retain_s, uint64_t confirmed_us)
{
	uint8_t step[RETAIN_STEP_SIZE];
	struct packer packer;

	pack_init(&packer, step, sizeof(step));
	retain_step_encode(&(struct retain_step){ retain_s, confirmed_us }, &packer);
	const struct command command = {
		.kind = COMMAND_RETAIN, .map_epoch = map_epoch, .value = pack_result(&packer)
	};

	assert_int_equal(outcome_of(command).status, STATUS_OK);
}

static struct command deletion(const char *key)
{
	return (struct command){ .kind = COMMAND_DELETE, .key = bytes_text(key) };
}

static struct command swap(const char *key, uint64_t version)
{
	return (struct command){
		.kind = COMMAND_CAS, .key = bytes_text(key), .value = bytes_text("2"), .version = version
	};
}

static struct command prepared(uint64_t number, struct command parts)
{
	static const struct txn_participant participants[] = { { SHARD_GROUP, 1 }, { SHARD_GROUP + 1, 1 } };
	const struct txn_step step = { .kind = TXN_STEP_PREPARE,
		.id = { number, number },
		.start_us = cluster.time.wall_us,
		.first_us = cluster.time.wall_us + number };

	parts.txn_step = step_bytes(step, participants, 2);
	return parts;
}

static void test_no_write_replaces_a_key_until_its_time_is_logged(void **state)
{
	(void)state;
	assert_int_equal(status_of(put("a", "1")), STATUS_OK);
	const uint64_t version = version_of("a"), end_us = hlc_wall_us(version) + RETAIN_US;

	log_rule(2, RETAIN_S, end_us - 1);
	assert_int_equal(status_of(put("a", "2")), STATUS_HELD);
	assert_int_equal(status_of(deletion("a")), STATUS_HELD);
	assert_int_equal(status_of(swap("a", version)), STATUS_HELD);
	assert_int_equal(status_of(swap("a", 0)), STATUS_CONFLICT);
	assert_int_equal(status_of(TXN(putting("b", "1"), deleting("a"))), STATUS_HELD);
	assert_int_equal(status_of(TXN(adding("a", 1, INT64_MIN))), STATUS_HELD);
	assert_int_equal(status_of(prepared(1, TXN(deleting("a")))), STATUS_HELD);
	assert_true(version_of("a") == version && version_of("b") == 0);
	assert_int_equal(status_of(TXN(expecting("a", version), putting("b", "1"))), STATUS_OK);
	log_rule(2, RETAIN_S, end_us);
	assert_int_equal(status_of(deletion("a")), STATUS_OK);
}

static void test_only_one_addition_creates_a_counter(void **state)
{
	(void)state;
	log_rule(2, RETAIN_S, cluster.time.wall_us);
	assert_int_equal(status_of(prepared(1, TXN(adding("n", 1, INT64_MIN)))), STATUS_OK);
	assert_int_equal(status_of(prepared(2, TXN(adding("n", 1, INT64_MIN)))), STATUS_TXN_ABORTED);
}

static void test_the_rule_outlasts_older_maps_and_restarts(void **state)
{
	(void)state;
	log_rule(3, RETAIN_S, cluster.time.wall_us);
	assert_int_equal(status_of(put("a", "1")), STATUS_OK);
	log_rule(2, 0, 0);
	cluster_run(&cluster, 100);
	for (unsigned node = 1; node <= 3; node++) {
		node_stop(&cluster.nodes[node], true);
		node_start(&cluster.nodes[node]);
	}
	assert_int_equal(status_of(deletion("a")), STATUS_HELD);
	log_rule(4, 0, 0);
	assert_int_equal(status_of(deletion("a")), STATUS_OK);
}

static void test_only_tombstones_expire_while_retained(void **state)
{
	uint8_t memory[SUBJECT_MARKER_SIZE];
	const struct subject_marker tombstone = { .state = SUBJECT_TOMBSTONE, .id = 1, .generation = 1 };
	struct command writes[] = { put(LIKE_A_MARKER("1"), "v"), put(LIKE_A_MARKER("2"), "v") };

	(void)state;
	log_rule(2, RETAIN_S, cluster.time.wall_us);
	writes[1].value = subject_marker_encode(&tombstone, memory);
	for (unsigned i = 0; i < 2; i++) {
		writes[i].life_us = 1000;
		assert_int_equal(status_of(writes[i]), STATUS_OK);
	}
	cluster_run(&cluster, 2000);
	assert_int_equal(version_of(LIKE_A_MARKER("2")), 0);
	assert_int_equal(status_of(deletion(LIKE_A_MARKER("1"))), STATUS_HELD);
	log_rule(2, RETAIN_S, cluster.time.wall_us + RETAIN_US);
	cluster_run(&cluster, 3000);
	assert_int_equal(version_of(LIKE_A_MARKER("1")), 0);
}

static void test_a_sealed_subject_takes_no_key(void **state)
{
	static uint8_t key[LARGE_KEY_SIZE], value[HOLD_ROW_SIZE_MAX], memory[2 * LARGE_KEY_SIZE];
	const uint16_t shape = subject_shape_of(&(struct map_binding){ .subject = SUBJECT_BY_SEGMENT });
	const struct hold_row row = { .erasure_count = 1,
		.erasures = { { DEFERRED_SUBJECT, DEFERRED_DELETED, .name = bytes_text("c") } } };
	struct packer parts;

	(void)state;
	pack_init(&parts, memory, sizeof(memory));
	txn_part_pack(&(struct txn_part){ .kind = TXN_PUT,
			      .key = subject_hold_key(shape, bytes_text("c"), key),
			      .value = hold_row_encode(&row, value) },
		&parts);
	assert_int_equal(status_of((struct command){ .kind = COMMAND_TXN, .value = pack_result(&parts) }), STATUS_OK);
	assert_int_equal(status_of(put("c/a", "1")), STATUS_BUSY);
	assert_int_equal(status_of(prepared(1, TXN(putting("c/a", "1")))), STATUS_BUSY);
	assert_int_equal(status_of(put("d/a", "1")), STATUS_OK);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_no_write_replaces_a_key_until_its_time_is_logged, setup, teardown),
		cmocka_unit_test_setup_teardown(test_only_one_addition_creates_a_counter, setup, teardown),
		cmocka_unit_test_setup_teardown(test_the_rule_outlasts_older_maps_and_restarts, setup, teardown),
		cmocka_unit_test_setup_teardown(test_only_tombstones_expire_while_retained, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_sealed_subject_takes_no_key, setup, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
