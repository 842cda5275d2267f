/* A witness installs a snapshot on the block pool. Each test starts with that job held back. */
#include "tests/unit/server/driver_cluster.h"

#include "base/log.h"
#include "server/replica/group_driver_internal.h"
#include "storage/engine/engine_internal.h"

enum { WITNESS = 3, KEYS = 50 };

static struct cluster cluster;
static uint64_t old_index, trimmed_index; /* What the witness had applied, and where the leader's log begins. */
static struct {
	void (*run)(void *), (*done)(void *);
	struct pool_job *arg;
} job;

static struct driver *driver_of(uint64_t node)
{
	return cluster.nodes[node].drivers[SLOT_SHARD];
}

static void hold_job(void *arg, struct driver *driver, void (*run)(void *), void (*done)(void *), void *job_arg)
{
	(void)arg;
	assert_true(driver_replacing_engine(driver));
	job.run = run;
	job.done = done;
	job.arg = job_arg;
	cluster.owners[WITNESS].block = NULL;
}

static void write_key(void)
{
	const struct command command = put("key", "value");

	assert_int_equal(commit(&cluster, &command).status, STATUS_OK);
}

static int setup(void **state)
{
	(void)state;
	log_init(LOG_LOGFMT, LOG_ERROR);
	cluster_open(&cluster);
	cluster.retained_min = 0;
	cluster_with_witness(&cluster);
	struct driver *leader = driver_of(cluster_leader(&cluster, SLOT_SHARD));

	write_key();
	cluster_run(&cluster, 1000);
	old_index = driver_applied(driver_of(WITNESS));
	node_stop(&cluster.nodes[WITNESS], true);
	for (unsigned i = 0; i < KEYS; i++)
		write_key();
	cluster_run(&cluster, 300);
	assert_int_equal(driver_flush(leader, 0, cluster.time), STATUS_OK);
	trimmed_index = leader->trimmed;
	assert_true(trimmed_index > old_index);
	node_start(&cluster.nodes[WITNESS]);
	job.arg = NULL;
	cluster.owners[WITNESS].block = hold_job;
	for (unsigned i = 0; i < STEPS_MAX && job.arg == NULL; i++)
		cluster_step(&cluster);
	assert_non_null(job.arg);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	cluster_close(&cluster);
	return 0;
}

static void assert_catches_up(void)
{
	write_key();
	cluster_run(&cluster, 30000);
	const struct driver *leader = driver_of(cluster_leader(&cluster, SLOT_SHARD));

	assert_int_equal(driver_applied(driver_of(WITNESS)), driver_applied(leader));
	assert_true(engine_flushed(driver_engine(driver_of(WITNESS))) >= trimmed_index);
}

static void test_the_position_counts_only_after_the_flush(void **state)
{
	(void)state;
	write_key();
	cluster_run(&cluster, 2000);
	assert_int_equal(driver_applied(driver_of(WITNESS)), old_index);
	assert_int_equal(engine_flushed(driver_engine(driver_of(WITNESS))), old_index);
	assert_int_equal(cluster.nodes[WITNESS].snapshots.in.finished, 0);
	job.run(job.arg);
	job.done(job.arg);
	assert_catches_up();
	assert_int_equal(cluster.nodes[WITNESS].snapshots.in.finished, 1);
}

static void test_a_stop_before_the_flush(void **state)
{
	(void)state;
	job.done(job.arg);
	node_stop(&cluster.nodes[WITNESS], true);
	node_start(&cluster.nodes[WITNESS]);
	assert_catches_up();
}

static void test_a_crash_between_the_flush_and_the_log_reset(void **state)
{
	(void)state;
	job.run(job.arg);
	job.done(job.arg);
	node_stop(&cluster.nodes[WITNESS], false);
	node_start(&cluster.nodes[WITNESS]);
	assert_true(driver_applied(driver_of(WITNESS)) >= trimmed_index);
	assert_catches_up();
}

/* Refuses the held snapshot, so that the leader sends another. */
static struct engine *refuse_snapshot(void)
{
	job.arg->status = STATUS_NO_SPACE;
	job.done(job.arg);
	node_expire(&cluster.nodes[WITNESS]);
	return driver_engine(driver_of(WITNESS));
}

static void test_a_full_disk_refuses_the_snapshot(void **state)
{
	(void)state;
	refuse_snapshot();
	assert_int_equal(cluster.nodes[WITNESS].snapshots.in.failed, 1);
	assert_int_equal(driver_applied(driver_of(WITNESS)), old_index);
	assert_catches_up();
}

/* The flush reports a full disk after it has written the position, which is now beyond the end of the log. */
static void test_a_refused_but_durable_snapshot_stops_the_node(void **state)
{
	(void)state;
	job.run(job.arg);
	refuse_snapshot();
	assert_int_equal(cluster.nodes[WITNESS].fatal, STATUS_IO);
	node_stop(&cluster.nodes[WITNESS], false);
	node_start(&cluster.nodes[WITNESS]);
	assert_catches_up();
}

static void test_a_snapshot_waits_for_a_compaction(void **state)
{
	struct engine *engine = refuse_snapshot();

	(void)state;
	assert_int_equal(engine_compact_begin(engine), STATUS_OK);
	cluster_run(&cluster, 10000);
	assert_int_equal(driver_applied(driver_of(WITNESS)), old_index);
	engine_compact_end(engine);
	assert_catches_up();
}

static void test_an_engine_that_a_full_disk_stopped_is_reopened(void **state)
{
	(void)state;
	refuse_snapshot()->failure = STATUS_NO_SPACE;
	assert_catches_up();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_the_position_counts_only_after_the_flush, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_stop_before_the_flush, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_crash_between_the_flush_and_the_log_reset, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_full_disk_refuses_the_snapshot, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_refused_but_durable_snapshot_stops_the_node, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_snapshot_waits_for_a_compaction, setup, teardown),
		cmocka_unit_test_setup_teardown(test_an_engine_that_a_full_disk_stopped_is_reopened, setup, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
