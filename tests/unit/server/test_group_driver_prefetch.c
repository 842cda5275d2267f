/* Apply, expiry and the erasure sweep read cold rows in jobs, and stay correct however long a job takes. */
#include "tests/unit/server/driver_cluster.h"

#include "server/replica/erasure/erase.h"
#include "server/replica/erasure/obsolete.h"

enum { JOBS_MAX = 16, COLD = 1 }; /* COLD: the node whose caches are emptied and whose jobs are held. */

static struct cluster cluster;
static struct job {
	void (*run)(void *), (*done)(void *);
	void *arg;
} jobs[JOBS_MAX];
static unsigned job_count;

static struct driver *cold_driver(void)
{
	return cluster.nodes[COLD].drivers[SLOT_SHARD];
}

static void hold(void *arg, struct driver *driver, void (*run)(void *), void (*done)(void *), void *job_arg)
{
	(void)arg;
	assert_true(driver_blocked(driver));
	assert_true(job_count < JOBS_MAX);
	jobs[job_count++] = (struct job){ run, done, job_arg };
}

static void finish_job(unsigned position)
{
	struct job job = jobs[position];
	assert_true(position < job_count);
	memmove(&jobs[position], &jobs[position + 1], (--job_count - position) * sizeof(job));
	job.run(job.arg);
	job.done(job.arg);
}

static void stop_holding(void)
{
	cluster.owners[COLD].block = NULL;
	while (job_count > 0)
		finish_job(0);
}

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
	stop_holding();
	cluster_close(&cluster);
	return 0;
}

static void restart_cold(void)
{
	assert_converged(&cluster, SLOT_SHARD);
	node_stop(&cluster.nodes[COLD], true);
	node_start(&cluster.nodes[COLD]);
	cluster_run(&cluster, 2000);
	cluster.owners[COLD].block = hold;
}

/* The values are larger than a block, so that each row has one of its own. */
static uint64_t put_row(const char *key, uint64_t ttl_ms)
{
	static char value[20000];
	memset(value, 'v', sizeof(value) - 1);
	struct command command = put(key, value);
	command.life_us = ttl_ms * 1000;
	return commit(&cluster, &command).version;
}

static enum status find(
	enum status (*get)(struct engine *, enum engine_space, struct bytes, struct buffer **), const char *key)
{
	struct buffer *row = NULL;
	enum status status = get(driver_engine(cold_driver()), ENGINE_SPACE_KEYS, bytes_text(key), &row);
	buffer_unref(row);
	return status;
}

static unsigned index_rows(void)
{
	struct engine_iter *iter;
	struct bytes key, value;
	unsigned count = 0;
	assert_int_equal(engine_iter_open(driver_engine(cold_driver()), ENGINE_SPACE_ENDS, bytes_of(NULL, 0),
				 bytes_of(NULL, 0), &iter),
		STATUS_OK);
	while (engine_iter_next(iter, &key, &value) == STATUS_OK)
		count++;
	engine_iter_close(iter);
	return count;
}

static void submit(struct command command)
{
	propose(&cluster, cluster_leader(&cluster, SLOT_SHARD), &command);
	cluster_run(&cluster, 200);
}

static void lead_from_cold(void)
{
	uint64_t leader = cluster_leader(&cluster, SLOT_SHARD);
	if (leader != COLD)
		driver_transfer(cluster.nodes[leader].drivers[SLOT_SHARD], replica_of(COLD, SLOT_SHARD), cluster.time);
	cluster_run(&cluster, 1000);
	assert_true(driver_leads(cold_driver()));
}

/* Leaves job 0 holding a page of the expiry index that lists the key. */
static void hold_page_with(const char *key)
{
	lead_from_cold();
	cluster.owners[COLD].block = hold;
	put_row(key, 100);
	cluster.time.wall_us += 1000; /* Rounding would otherwise fire the timer just before the key is due. */
	cluster_run(&cluster, 300);
	assert_int_equal(job_count, 1);
}

static void test_apply_waits_for_cold_rows(void **state)
{
	(void)state;
	put_row("a", 0);
	struct command cas = put("b", "new");
	cas.kind = COMMAND_CAS;
	cas.version = put_row("b", 0);
	put_row("c", 0);
	put_row("d", 0);
	put_row("e", 0);
	restart_cold();
	uint64_t applied = driver_applied(cold_driver());
	submit(put("c", "erasure needs to know of the first overwrite"));
	assert_int_equal(job_count, 1);
	assert_int_equal(driver_applied(cold_driver()), applied);
	finish_job(0);
	cluster_run(&cluster, 50);
	assert_int_equal(driver_obsolete(cold_driver())->last, ++applied);
	submit(put("e", "later puts read nothing"));
	assert_int_equal(job_count, 0);
	assert_int_equal(driver_applied(cold_driver()), ++applied);

	submit(cas);
	submit((struct command){ .kind = COMMAND_DELETE, .key = bytes_text("d") });
	assert_int_equal(job_count, 1);
	assert_int_equal(driver_applied(cold_driver()), applied);
	assert_int_equal(find(engine_get_cached, "b"), STATUS_BUSY);
	finish_job(0);
	assert_int_equal(find(engine_get_cached, "b"), STATUS_OK);

	/* The later cold entry gets its own job, and does not delay the first one again. */
	cluster_run(&cluster, 50);
	assert_int_equal(driver_applied(cold_driver()), ++applied);
	assert_int_equal(job_count, 1);
	finish_job(0);
	cluster_run(&cluster, 50);
	assert_int_equal(find(engine_get, "d"), STATUS_NOT_FOUND);

	submit(cas); /* The row is cached now. */
	assert_int_equal(job_count, 0);
	assert_converged(&cluster, SLOT_SHARD);
}

static void test_a_large_purge_is_applied_in_parts(void **state)
{
	enum { COMMANDS = 12 };
	static uint8_t packed[COMMAND_ROWS_BYTES];
	struct packer rows;
	(void)state;
	lead_from_cold();
	cluster.owners[COLD].block = hold;
	pack_init(&rows, packed, sizeof(packed));
	for (unsigned i = 0; i < COMMAND_ROWS_MAX; i++)
		assert_true(command_row_add(
			COMMAND_PURGE, &rows, &(struct command_row){ .version = 1, .key = bytes_of(&i, sizeof(i)) }));
	const struct command purge = { .kind = COMMAND_PURGE, .operation = 1, .value = pack_result(&rows) };
	uint64_t applied = driver_applied(cold_driver());
	for (unsigned i = 0; i < COMMANDS; i++)
		propose(&cluster, COLD, &purge);
	cluster_run(&cluster, 200);
	assert_int_equal(driver_applied(cold_driver()), applied);
	finish_job(0);
	cluster_run(&cluster, 50);
	assert_in_range(driver_applied(cold_driver()) - applied, 1, COMMANDS / 2);
	stop_holding();
	cluster_run(&cluster, 50);
	assert_int_equal(driver_applied(cold_driver()) - applied, COMMANDS);
}

static void test_a_key_written_during_a_page_expires(void **state)
{
	(void)state;
	hold_page_with("first");
	assert_int_equal(find(engine_get, "first"), STATUS_OK);
	put_row("first", 0); /* The page still lists it. */
	put_row("second", 100);
	stop_holding();
	cluster_run(&cluster, 1000);
	assert_int_equal(find(engine_get, "first"), STATUS_OK);
	assert_int_equal(find(engine_get, "second"), STATUS_NOT_FOUND);
	assert_int_equal(index_rows(), 0);
}

static void test_an_old_page_does_not_write_an_erased_key(void **state)
{
	(void)state;
	hold_page_with("secret");
	submit((struct command){ .kind = COMMAND_DELETE, .key = bytes_text("secret") });
	driver_erase(cold_driver(), driver_applied(cold_driver()));
	cluster_run(&cluster, 50);
	assert_int_equal(job_count, 2);
	finish_job(1);
	cluster_run(&cluster, 50);

	/* The sweep is over. A tombstone for the old page's row would grow the engine. */
	uint64_t size = engine_size(driver_engine(cold_driver()));
	finish_job(0);
	cluster_run(&cluster, 50);
	assert_int_equal(engine_size(driver_engine(cold_driver())), size);
	stop_holding();
	cluster_run(&cluster, 3000);
	assert_true(driver_erased(cold_driver()));
}

static void test_a_new_erasure_does_not_reuse_a_page(void **state)
{
	(void)state;
	lead_from_cold();
	put_row("other", 0);
	cluster.owners[COLD].block = hold;
	driver_erase(cold_driver(), driver_applied(cold_driver()));
	cluster_run(&cluster, 50);
	assert_int_equal(job_count, 1);
	put_row("secret", 3600000);
	put_row("secret", 0);
	assert_int_equal(index_rows(), 1);
	driver_erase(cold_driver(), driver_applied(cold_driver()));
	stop_holding();
	cluster_run(&cluster, 3000);
	assert_true(driver_erased(cold_driver()));
	assert_int_equal(index_rows(), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_apply_waits_for_cold_rows, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_large_purge_is_applied_in_parts, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_key_written_during_a_page_expires, setup, teardown),
		cmocka_unit_test_setup_teardown(test_an_old_page_does_not_write_an_erased_key, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_new_erasure_does_not_reuse_a_page, setup, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
