/* A replica loses a journal entry that all its peers have trimmed. */
#include "server/replica/group_driver_internal.h"
#include "tests/unit/server/driver_cluster.h"

static struct cluster cluster;
static struct test_node *victim;
static uint64_t lost;

static struct driver *shard_of(uint64_t node)
{
	return cluster.nodes[node].drivers[SLOT_SHARD];
}

static void write_keys(const char *prefix)
{
	for (unsigned i = 0; i < 20; i++) {
		char key[16];
		snprintf(key, sizeof(key), "%s%u", prefix, i);
		struct command command = put(key, "value");
		assert_int_equal(commit(&cluster, &command).status, STATUS_OK);
	}
}

static int setup(void **state)
{
	(void)state;
	cluster_open(&cluster);
	cluster_of_three(&cluster, SLOT_SHARD);
	write_keys("before");
	assert_converged(&cluster, SLOT_SHARD);
	victim = &cluster.nodes[cluster_leader(&cluster, SLOT_SHARD) % 3 + 1];
	lost = driver_applied(shard_of(victim->id)) - 10;
	for (uint64_t node = 1; node <= 3; node++)
		shard_of(node)->flush_due = node != victim->id;
	write_keys("flushed");
	cluster_run(&cluster, 1000);
	for (uint64_t node = 1; node <= 3; node++) {
		if (node == victim->id)
			continue;
		driver_log_trim_to(shard_of(node), engine_flushed(shard_of(node)->engine), 0, cluster.time);
		assert_true(shard_of(node)->trimmed >= lost);
	}
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	cluster_close(&cluster);
	return 0;
}

/* As when a read of the journal finds the entry corrupt. The replica does not ask for it yet. */
static void lose_while_running(void)
{
	struct driver *driver = shard_of(victim->id);

	assert_int_equal(repair_add(driver, lost, group_term_of(driver->group, lost)), STATUS_OK);
}

static void assert_recovers(void)
{
	char value[16];

	shard_of(victim->id)->repair_deadline_ns = cluster.time.now_ns;
	cluster_run(&cluster, 5000);
	assert_int_equal(shard_of(victim->id)->missing_count, 0);
	const uint64_t repairs = cluster.repairs_sent;
	write_keys("after");
	assert_converged(&cluster, SLOT_SHARD);
	assert_true(read_at(&cluster, victim->id, "before15", value, sizeof(value)) > 0);
	assert_int_equal(cluster.repairs_sent, repairs);
}

static void test_follower_gets_a_snapshot(void **state)
{
	(void)state;
	node_stop(victim, false);
	victim->corrupt_index = lost;
	victim->corrupt_term_known = true;
	node_start(victim);
	assert_true(driver_applied(shard_of(victim->id)) < lost);
	assert_recovers();
}

static void test_leader_transfers_leadership(void **state)
{
	(void)state;
	node_stop(victim, false);
	node_start(victim);
	lose_while_running();
	cluster_run(&cluster, 1000);
	driver_transfer(
		shard_of(cluster_leader(&cluster, SLOT_SHARD)), replica_of(victim->id, SLOT_SHARD), cluster.time);
	cluster_run(&cluster, 1000);
	assert_true(driver_leads(shard_of(victim->id)));
	assert_true(driver_applied(shard_of(victim->id)) < lost);
	assert_recovers();
}

static void test_applied_entry_is_trimmed(void **state)
{
	(void)state;
	lose_while_running();
	assert_recovers();
	assert_true(shard_of(victim->id)->trimmed >= lost);
}

static void restart_in_new_term(void)
{
	for (uint64_t node = 1; node <= 3; node++)
		node_stop(&cluster.nodes[node], true);
	for (uint64_t node = 1; node <= 3; node++)
		node_start(&cluster.nodes[node]);
	assert_converged(&cluster, SLOT_SHARD);
}

/* Stops the victim, and has its next start find that the first entry of a term is lost together with that term. */
static void lose_term_change(bool last)
{
	cluster.recovery_enabled = true;
	lost = driver_applied(shard_of(victim->id)) + 1;
	restart_in_new_term();
	if (!last)
		write_keys("later");
	assert_converged(&cluster, SLOT_SHARD);
	assert_true(group_term_of(shard_of(victim->id)->group, lost) >
		    group_term_of(shard_of(victim->id)->group, lost - 1));
	node_stop(victim, true);
	victim->corrupt_index = lost;
	victim->corrupt_term_known = false;
}

/* If the engine were damaged later, the replica would have to drop all that it has acknowledged behind the entry. */
static void test_applied_entry_without_term_leaves_the_journal(void **state)
{
	struct journal_state stored;

	(void)state;
	lose_term_change(false);
	node_start(victim);
	assert_int_equal(journal_read_state(victim->journal, SHARD_GROUP, &stored), STATUS_OK);
	assert_true(stored.base_index >= lost);
	assert_int_not_equal(stored.base_term, 0);
	write_keys("after");
	assert_converged(&cluster, SLOT_SHARD);
}

static void test_last_entry_without_term_leaves_the_journal(void **state)
{
	struct journal_state stored;

	(void)state;
	lose_term_change(true);
	node_open_storage(victim);
	driver_set_journal(shard_of(victim->id), victim->journal);
	driver_state_lost(shard_of(victim->id), cluster.time);
	assert_int_equal(driver_started(shard_of(victim->id), cluster.time), STATUS_OK);
	assert_int_equal(journal_read_state(victim->journal, SHARD_GROUP, &stored), STATUS_OK);
	assert_int_equal(stored.base_index, lost);
	assert_int_equal(stored.base_term, shard_of(victim->id)->applied_term);
	write_keys("after");
	assert_converged(&cluster, SLOT_SHARD);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_follower_gets_a_snapshot, setup, teardown),
		cmocka_unit_test_setup_teardown(test_leader_transfers_leadership, setup, teardown),
		cmocka_unit_test_setup_teardown(test_applied_entry_is_trimmed, setup, teardown),
		cmocka_unit_test_setup_teardown(test_applied_entry_without_term_leaves_the_journal, setup, teardown),
		cmocka_unit_test_setup_teardown(test_last_entry_without_term_leaves_the_journal, setup, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
