/* What a replica does for a restore: versions above a floor, and the shortcut of server/replica/rows/absent_run.h. */
#include "tests/unit/server/driver_cluster.h"

#include "server/replica/rows/absent_run.h"
#include "wire/txn.h"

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

/* Creates the even keys from PREFIX100 to PREFIX198. The command is valid until the next call. */
static struct command run_of(const char *prefix)
{
	static uint8_t parts[8192];
	struct packer packer;
	char key[16];

	pack_init(&packer, parts, sizeof(parts));
	for (unsigned i = 100; i < 200; i += 2) {
		snprintf(key, sizeof(key), "%s%u", prefix, i);
		txn_part_pack(&(struct txn_part){ .kind = TXN_EXPECT, .key = bytes_text(key) }, &packer);
		txn_part_pack(
			&(struct txn_part){ .kind = TXN_PUT, .key = bytes_text(key), .value = { "r", 1 } }, &packer);
	}
	return (struct command){ .kind = COMMAND_TXN, .value = pack_result(&packer) };
}

static void test_a_run_conflicts_with_any_of_its_keys(void **state)
{
	static const struct {
		const char *existing;
		enum status shortcut, outcome;
	} cases[] = { { "a100", STATUS_CONFLICT, STATUS_CONFLICT }, { "b150", STATUS_CONFLICT, STATUS_CONFLICT },
		{ "c198", STATUS_CONFLICT, STATUS_CONFLICT }, { "d151", STATUS_CONFLICT, STATUS_OK },
		{ "e199", STATUS_OK, STATUS_OK }, { "f10", STATUS_OK, STATUS_OK } };

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		const struct command existing = put(cases[i].existing, "live");
		const struct command run = run_of((char[]){ cases[i].existing[0], '\0' });

		assert_int_equal(commit(&cluster, &existing).status, STATUS_OK);
		struct driver *leader = cluster.nodes[cluster_leader(&cluster, SLOT_SHARD)].drivers[SLOT_SHARD];
		assert_int_equal(absent_run_check(driver_engine(leader), run.value, true), cases[i].shortcut);
		assert_int_equal(commit(&cluster, &run).status, cases[i].outcome);
	}
	assert_converged(&cluster, SLOT_SHARD);
}

static void test_a_run_sees_a_write_of_its_own_batch(void **state)
{
	const uint64_t leader = cluster_leader(&cluster, SLOT_SHARD);
	const struct command existing = put("k150", "live"), run = run_of("k");
	char value[8];

	(void)state;
	propose(&cluster, leader, &existing);
	assert_int_equal(await(&cluster, propose(&cluster, leader, &run))->outcome.status, STATUS_CONFLICT);
	read_at(&cluster, leader, "k150", value, sizeof(value));
	assert_string_equal(value, "live");
	assert_converged(&cluster, SLOT_SHARD);
}

static void test_only_the_leader_takes_a_write_with_a_floor(void **state)
{
	const uint64_t leader = cluster_leader(&cluster, SLOT_SHARD);
	struct command command = by(put("k", "v"), 7, 1, false);

	(void)state;
	const uint64_t floor = commit(&cluster, &command).version + (UINT64_C(1) << 44);
	command = by(command, 7, 2, false);
	command.guard.version_floor = floor;
	assert_int_equal(
		await(&cluster, propose(&cluster, leader % 3 + 1, &command))->outcome.status, STATUS_NOT_LEADER);
	assert_true(commit(&cluster, &command).version > floor);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_a_run_conflicts_with_any_of_its_keys, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_run_sees_a_write_of_its_own_batch, setup, teardown),
		cmocka_unit_test_setup_teardown(test_only_the_leader_takes_a_write_with_a_floor, setup, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
