/* What a replica gives up of its log when an erasure rewrites the journal, and what it keeps for others. */
#include "tests/unit/server/driver_cluster.h"

#include "server/replica/erasure/erase.h"
#include "server/replica/erasure/log_shortening.h"
#include "server/replica/watch/changes.h"
#include "wire/command_copy.h"

enum { VALUE_SIZE = 16 << 10, PUTS = 40, KEPT_MAX = 4, OPERATION = 7 };

static struct cluster cluster;
static uint64_t leader, follower, third;
static bool move_has_copied;

static int set_up(void **state)
{
	(void)state;
	cluster_open(&cluster);
	cluster_of_three(&cluster, SLOT_SHARD);
	leader = cluster_leader(&cluster, SLOT_SHARD);
	follower = leader % 3 + 1;
	third = follower % 3 + 1;
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	cluster_close(&cluster);
	return 0;
}

static struct driver *driver_of(uint64_t node)
{
	return cluster.nodes[node].drivers[SLOT_SHARD];
}

static void put_values(unsigned count)
{
	static char value[VALUE_SIZE + 1];
	const struct command command = put("key", memset(value, 'v', VALUE_SIZE));

	for (unsigned i = 0; i < count; i++)
		assert_int_equal(commit(&cluster, &command).status, STATUS_OK);
	cluster_run(&cluster, 200);
}

/* Returns how many entries a rewrite of the node's journal then has to copy. */
static uint64_t shorten(uint64_t node)
{
	struct journal_state log;

	(void)driver_flush_for_rewrite(driver_of(node), cluster.time);
	driver_trim_for_rewrite(driver_of(node), cluster.time);
	assert_int_equal(
		journal_read_state(cluster.nodes[node].journal, driver_group_id(driver_of(node)), &log), STATUS_OK);
	return log.last - log.base_index;
}

static void every_replica_keeps_only_the_newest_entries(void **state)
{
	(void)state;
	put_values(PUTS);
	assert_converged(&cluster, SLOT_SHARD);
	for (uint64_t node = 1; node <= 3; node++)
		assert_in_range(shorten(node), 1, KEPT_MAX);
	put_values(1);
	assert_int_equal(driver_flush_for_rewrite(driver_of(leader), cluster.time), 0);
	assert_converged(&cluster, SLOT_SHARD);
}

static void an_unreachable_follower_needs_no_snapshot_from_any_leader(void **state)
{
	(void)state;
	cluster.nodes[third].cut = true;
	put_values(PUTS);
	cluster_run(&cluster, 5000);
	assert_true(shorten(leader) >= PUTS);
	assert_true(shorten(follower) >= PUTS);
	cluster.nodes[leader].cut = true;
	cluster.nodes[third].cut = false;
	assert_int_equal(cluster_leader(&cluster, SLOT_SHARD), follower);
	cluster.nodes[leader].cut = false;
	assert_converged(&cluster, SLOT_SHARD);
	assert_int_equal(cluster.chunks_sent, 0);
}

static void a_leader_keeps_what_a_live_follower_lacks(void **state)
{
	(void)state;
	put_values(PUTS);
	cluster.nodes[third].cut = true;
	put_values(PUTS / 2);
	assert_true(liveness_alive(cluster.nodes[leader].liveness, third, cluster.time.now_ns));
	assert_int_equal(shorten(leader), PUTS / 2);
	cluster.nodes[third].cut = false;
	assert_converged(&cluster, SLOT_SHARD);
	assert_int_equal(cluster.chunks_sent, 0);
}

static void a_watch_that_is_behind_gets_no_gap(void **state)
{
	static struct driver_changes changes;

	(void)state;
	put_values(1);
	const uint64_t seen = driver_applied(driver_of(leader));

	assert_int_equal(driver_changes(driver_of(leader), seen, &changes), STATUS_OK);
	buffer_unref(changes.body);
	put_values(PUTS);
	assert_true(shorten(leader) >= PUTS);
	assert_int_equal(driver_changes(driver_of(leader), seen + 1, &changes), STATUS_OK);
	buffer_unref(changes.body);
}

static bool has_copied(void *arg, uint64_t operation)
{
	(void)arg;
	assert_int_equal(operation, OPERATION);
	return move_has_copied;
}

static void a_move_holds_the_log_only_while_it_copies(void **state)
{
	const struct copy_checkpoint checkpoint = { .copy_epoch = 1, .position = 1, .part = COPY_RECORDS };
	uint8_t bytes[COPY_CHECKPOINT_SIZE];
	struct packer packer;

	(void)state;
	cluster.owners[leader].has_copied = has_copied;
	pack_init(&packer, bytes, sizeof(bytes));
	copy_checkpoint_encode(&checkpoint, &packer);
	const struct command command = {
		.kind = COMMAND_CHECKPOINT, .operation = OPERATION, .map_epoch = 1, .value = pack_result(&packer)
	};
	assert_int_equal(commit(&cluster, &command).status, STATUS_OK);
	put_values(PUTS);
	assert_true(shorten(leader) >= PUTS);
	driver_erase(driver_of(leader), driver_applied(driver_of(leader)));
	cluster_run(&cluster, 2000);
	assert_false(driver_erased(driver_of(leader)));
	move_has_copied = true;
	cluster_run(&cluster, 500);
	assert_true(driver_erased(driver_of(leader)));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(every_replica_keeps_only_the_newest_entries, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			an_unreachable_follower_needs_no_snapshot_from_any_leader, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_leader_keeps_what_a_live_follower_lacks, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_watch_that_is_behind_gets_no_gap, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_move_holds_the_log_only_while_it_copies, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
