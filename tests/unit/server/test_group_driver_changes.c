/* tests/unit/server/test_group_driver_changes.c: what each entry did to the keys, for who follows them. */
#include "tests/unit/server/driver_cluster.h"

#include "server/replica/watch/changes.h"
#include "wire/txn.h"

static struct cluster cluster;
static struct driver_changes changes;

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

/* Of the newest entry, at the leader and at another replica alike. */
static void look(unsigned count)
{
	assert_converged(&cluster, SLOT_SHARD);
	for (uint64_t id = 1; id <= 3; id++) {
		struct driver *driver = cluster.nodes[id].drivers[SLOT_SHARD];
		buffer_unref(changes.body);
		assert_int_equal(driver_changes(driver, driver_applied(driver), &changes), STATUS_OK);
		assert_int_equal(changes.count, count);
	}
}

static void is(unsigned at, const char *key, const char *value)
{
	assert_true(bytes_equal(changes.at[at].key, bytes_text(key)));
	assert_int_equal(changes.at[at].gone, value == NULL);
	assert_true(bytes_equal(changes.at[at].value, value ? bytes_text(value) : bytes_of(NULL, 0)));
	assert_false(changes.moved);
}

static enum status did(struct command command)
{
	return commit(&cluster, &command).status;
}

static struct command ending(const char *key, uint64_t life_ms)
{
	struct command command = put(key, "v");
	command.life_us = life_ms * 1000;
	return command;
}

static struct command of(uint8_t kind, const char *key, uint64_t version)
{
	return (struct command){ .kind = kind, .key = bytes_text(key), .value = bytes_text("c"), .version = version };
}

static void test_what_took_effect_is_told(void **state)
{
	(void)state;
	assert_int_equal(did(put("a", "1")), STATUS_OK);
	look(1);
	is(0, "a", "1");
	assert_int_equal(did(of(COMMAND_CAS, "a", 7)), STATUS_CONFLICT);
	look(0);
	assert_int_equal(did(of(COMMAND_DELETE, "never", 0)), STATUS_NOT_FOUND);
	look(0);
	assert_int_equal(did(of(COMMAND_DELETE, "a", 0)), STATUS_OK);
	look(1);
	is(0, "a", NULL);
	assert_int_equal(did(of(COMMAND_CAS, "a", 0)), STATUS_OK);
	look(1);
	is(0, "a", "c");
}

static void test_a_retry_is_not_told_again(void **state)
{
	(void)state;
	assert_int_equal(did(by(put("a", "1"), 9, 1, false)), STATUS_OK);
	look(1);
	assert_int_equal(did(by(put("a", "1"), 9, 1, true)), STATUS_OK);
	look(0);
}

/* Without any EXPIRE: the leader's clock has not come so far when the entry is made. */
static void test_an_end_is_told_by_who_finds_it(void **state)
{
	(void)state;
	uint64_t told = 0;
	assert_int_equal(did(ending("a", 50)), STATUS_OK);
	look(1);
	assert_int_not_equal(changes.at[0].expires_us, 0);
	uint64_t before = driver_applied(cluster.nodes[1].drivers[SLOT_SHARD]);
	cluster.time.wall_us += 60000; /* as if the wall had jumped: nobody has looked yet */
	assert_int_equal(did(of(COMMAND_CAS, "a", 7)), STATUS_CONFLICT);
	cluster_run(&cluster, 2000);
	assert_converged(&cluster, SLOT_SHARD);
	struct driver *driver = cluster.nodes[2].drivers[SLOT_SHARD];
	for (uint64_t index = before + 1; index <= driver_applied(driver); index++) {
		buffer_unref(changes.body);
		assert_int_equal(driver_changes(driver, index, &changes), STATUS_OK);
		told += changes.count;
		if (changes.count > 0)
			is(0, "a", NULL);
	}
	assert_int_equal(told, 1);
}

/* Where the key goes on its versions may be below that of the end here: who follows it has a gap. */
static void test_an_end_on_the_way_elsewhere_is_a_gap(void **state)
{
	(void)state;
	struct command fence = { .kind = COMMAND_FENCE, .operation = 40, .map_epoch = 7, .key = bytes_text("a") };
	assert_int_equal(did(ending("a", 50)), STATUS_OK);
	assert_int_equal(did(fence), STATUS_OK);
	cluster.time.wall_us += 60000;
	cluster_run(&cluster, 2000);
	look(1);
	assert_true(changes.at[0].gone);
	assert_true(changes.moved);
}

static void test_a_transaction_is_told_whole(void **state)
{
	(void)state;
	uint8_t bytes[256];
	struct packer packer;
	const struct txn_part parts[] = { { .kind = TXN_EXPECT, .key = bytes_text("a") },
		{ .kind = TXN_PUT, .key = bytes_text("a"), .value = bytes_text("1") },
		{ .kind = TXN_DELETE, .key = bytes_text("b") } };
	pack_init(&packer, bytes, sizeof(bytes));
	for (unsigned i = 0; i < 3; i++)
		txn_part_pack(&parts[i], &packer);
	struct command command = { .kind = COMMAND_TXN, .value = pack_result(&packer) };
	assert_int_equal(did(command), STATUS_OK);
	look(2);
	is(0, "a", "1");
	is(1, "b", NULL);
	assert_int_equal(did(command), STATUS_CONFLICT);
	look(0);
}

/* What was applied before the start is known no more; what is applied again, or comes later, is. */
static void test_a_start_forgets(void **state)
{
	(void)state;
	assert_int_equal(did(put("a", "1")), STATUS_OK);
	assert_converged(&cluster, SLOT_SHARD);
	struct driver *driver = cluster.nodes[1].drivers[SLOT_SHARD];
	uint64_t before = driver_applied(driver);
	assert_int_equal(driver_flush(driver, 100, cluster.time), STATUS_OK);
	node_stop(&cluster.nodes[1], false);
	node_start(&cluster.nodes[1]);
	assert_int_equal(did(put("a", "2")), STATUS_OK);
	look(1);
	is(0, "a", "2");
	buffer_unref(changes.body);
	assert_int_equal(driver_changes(cluster.nodes[1].drivers[SLOT_SHARD], before, &changes), STATUS_NOT_FOUND);
	assert_int_equal(driver_changes(cluster.nodes[2].drivers[SLOT_SHARD], before, &changes), STATUS_OK);
	is(0, "a", "1");
}

static void test_a_clean_restart_remembers(void **state)
{
	(void)state;
	const struct command first = put("a", "1");
	const uint64_t index = commit(&cluster, &first).index;
	assert_int_equal(did(of(COMMAND_CAS, "a", 7)), STATUS_CONFLICT);
	for (unsigned round = 0; round < 2; round++) {
		assert_converged(&cluster, SLOT_SHARD);
		node_stop(&cluster.nodes[1], true);
		node_start(&cluster.nodes[1]);
		assert_int_equal(did(put("b", "2")), STATUS_OK);
	}
	look(1);
	struct driver *driver = cluster.nodes[1].drivers[SLOT_SHARD];
	buffer_unref(changes.body);
	assert_int_equal(driver_changes(driver, index + 1, &changes), STATUS_OK);
	assert_int_equal(changes.count, 0);
	assert_int_equal(driver_changes(driver, index, &changes), STATUS_OK);
	is(0, "a", "1");
}

static int forget(void **state)
{
	buffer_unref(changes.body);
	changes.body = NULL;
	return teardown(state);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_what_took_effect_is_told, setup, forget),
		cmocka_unit_test_setup_teardown(test_a_retry_is_not_told_again, setup, forget),
		cmocka_unit_test_setup_teardown(test_an_end_is_told_by_who_finds_it, setup, forget),
		cmocka_unit_test_setup_teardown(test_an_end_on_the_way_elsewhere_is_a_gap, setup, forget),
		cmocka_unit_test_setup_teardown(test_a_transaction_is_told_whole, setup, forget),
		cmocka_unit_test_setup_teardown(test_a_start_forgets, setup, forget),
		cmocka_unit_test_setup_teardown(test_a_clean_restart_remembers, setup, forget),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
