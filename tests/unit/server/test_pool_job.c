/* A pool job completes once and is freed once, in whatever order it is run, skipped and released. A row reader keeps
 * its bounds, and its slices add up to the whole scan. */
#include "tests/unit/server/driver_cluster.h"

#include "base/prng.h"
#include "server/replica/row_reader.h"

enum { ROUNDS = 200, ROWS = 100, KEY_SIZE = 2, VALUE_SIZE = 30, ROW_SIZE = KEY_SIZE + VALUE_SIZE };

static struct cluster cluster;
static struct driver *driver;
static struct prng prng;
static struct {
	void (*run)(void *), (*done)(void *);
	void *arg;
} held;
static struct counts {
	unsigned runs, dones, frees;
} counts;

static void hold(void *arg, struct driver *of, void (*run)(void *), void (*done)(void *), void *job_arg)
{
	(void)arg;
	assert_ptr_equal(of, driver);
	held.run = run;
	held.done = done;
	held.arg = job_arg;
}

static struct bytes key_of(uint32_t row, uint8_t key[KEY_SIZE])
{
	key[0] = 'r';
	key[1] = (uint8_t)row;
	return bytes_of(key, KEY_SIZE);
}

static int setup(void **state)
{
	static const uint8_t value[VALUE_SIZE];
	struct engine_batch *batch = engine_batch_new();
	uint8_t key[KEY_SIZE];
	uint64_t index, term;

	(void)state;
	prng_seed(&prng, 1);
	cluster_open(&cluster);
	cluster_of_three(&cluster, SLOT_SHARD);
	driver = cluster.nodes[1].drivers[SLOT_SHARD];
	for (uint32_t i = 0; i < ROWS; i++)
		engine_batch_put(batch, ENGINE_SPACE_KEYS, key_of(i, key), bytes_of(value, VALUE_SIZE));
	engine_applied(driver_engine(driver), &index, &term);
	assert_int_equal(engine_apply(driver_engine(driver), batch, index, term), STATUS_OK);
	engine_batch_free(batch);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	cluster.owners[1].block = NULL;
	cluster_close(&cluster);
	return 0;
}

static void open_iterator(struct pool_job *job, struct bytes after)
{
	assert_int_equal(engine_iter_open(driver_engine(driver), ENGINE_SPACE_KEYS, bytes_text("r"), after, &job->iter),
		STATUS_OK);
}

/* --- jobs --- */

enum release { RELEASE_WAITING, RELEASE_AFTER_RUN, RELEASE_IN_DONE, RELEASE_ENDED, RELEASES };

struct counted_job {
	struct pool_job pool;
	enum release release;
};

static void counted_free(void *arg)
{
	assert_int_equal(counts.dones, 1);
	counts.frees++;
	free(arg);
}

static enum status counted_run(void *arg)
{
	const struct counted_job *job = arg;

	assert_true(driver_blocked(driver));
	assert_ptr_equal(job->pool.engine, driver_engine(driver));
	assert_non_null(job->pool.iter);
	counts.runs++;
	return STATUS_CONFLICT;
}

static void counted_done(void *arg)
{
	struct counted_job *job = arg;

	assert_true(pool_job_ended(&job->pool));
	assert_null(job->pool.iter);
	assert_int_equal(job->pool.status, counts.runs == 1 ? STATUS_CONFLICT : STATUS_CANCELLED);
	assert_int_equal(pool_job_released(&job->pool), job->release < RELEASE_IN_DONE);
	counts.dones++;
	if (job->release == RELEASE_IN_DONE)
		pool_job_release(&job->pool, counted_free, job);
}

static void complete_held(struct counted_job *job, bool runs)
{
	assert_true(pool_job_running(&job->pool));
	if (job->release == RELEASE_WAITING)
		pool_job_release(&job->pool, counted_free, job);
	if (runs)
		held.run(held.arg);
	if (job->release == RELEASE_AFTER_RUN)
		pool_job_release(&job->pool, counted_free, job);
	assert_true(driver_blocked(driver));
	assert_int_equal(counts.frees, 0);
	held.done(held.arg);
}

static void test_a_job_is_completed_and_freed_once(void **state)
{
	static const struct pool_job_type type = { .run = counted_run, .done = counted_done };

	(void)state;
	for (unsigned round = 0; round < ROUNDS; round++) {
		const enum release release = (enum release)prng_below(&prng, RELEASES);
		const bool pooled = release < RELEASE_IN_DONE || prng_below(&prng, 2) == 0;
		const bool runs = !pooled || prng_below(&prng, 2) == 0;
		struct counted_job *job = malloc(sizeof(*job));

		assert_non_null(job);
		*job = (struct counted_job){ .release = release };
		counts = (struct counts){ 0 };
		cluster.owners[1].block = pooled ? hold : NULL;
		open_iterator(&job->pool, bytes_of(NULL, 0));
		driver_job_start(&job->pool, driver, &type, job);
		if (pooled)
			complete_held(job, runs);
		if (release == RELEASE_ENDED)
			pool_job_release(&job->pool, counted_free, job);
		assert_false(driver_blocked(driver));
		assert_int_equal(counts.runs, runs);
		assert_int_equal(counts.dones, 1);
		assert_int_equal(counts.frees, 1);
	}
}

/* --- readers --- */

struct slice {
	struct row_reader reader;
	struct row_limits limits;
	uint32_t next;	  /* The row that must be visited next. */
	uint32_t stop_at; /* The visitor stops at this row. */
};

static enum status keep_row(void *arg, struct bytes key, struct bytes value)
{
	struct slice *slice = arg;
	uint8_t expected[KEY_SIZE];

	assert_true(bytes_equal(key, key_of(slice->next, expected)));
	assert_int_equal(value.size, VALUE_SIZE);
	assert_non_null(row_reader_add(&slice->reader, key));
	return slice->next++ == slice->stop_at ? STATUS_END : STATUS_OK;
}

static enum status scan_slice(void *arg)
{
	struct slice *slice = arg;

	return row_reader_scan(&slice->reader, slice->reader.job.iter, slice->limits, keep_row, slice);
}

/* One of the ways to stop a slice after `rows` rows. */
static void limit_slice(struct slice *slice, uint32_t rows)
{
	const uint64_t way = prng_below(&prng, 5);
	const size_t cost = prng_below(&prng, 20);

	slice->limits = (struct row_limits){ .visited_rows = way == 0 ? rows : 0,
		.visited_bytes = way == 1 ? rows * (ROW_SIZE + cost) - prng_below(&prng, ROW_SIZE) : 0,
		.row_cost = cost,
		.kept_rows = way == 2 ? slice->reader.count + rows : 0,
		.kept_bytes = way == 3 ? rows * KEY_SIZE : 0 };
	slice->stop_at = way == 4 ? slice->next + rows - 1 : ROWS;
}

static void test_slices_keep_their_bounds_and_miss_no_row(void **state)
{
	static const struct pool_job_type type = { .run = scan_slice };

	(void)state;
	cluster.owners[1].block = NULL;
	for (unsigned round = 0; round < ROUNDS; round++) {
		struct slice slice = { 0 };

		while (!slice.reader.ended) {
			const uint32_t rows = 1 + (uint32_t)prng_below(&prng, 40), end = slice.next + rows;

			limit_slice(&slice, rows);
			open_iterator(&slice.reader.job, buffer_bytes(slice.reader.last));
			driver_job_start(&slice.reader.job, driver, &type, &slice);
			assert_int_equal(slice.reader.job.status, STATUS_OK);
			assert_int_equal(slice.next, end < ROWS ? end : ROWS);
			assert_int_equal(slice.reader.ended, end > ROWS);
			assert_int_equal(slice.reader.last == NULL, slice.reader.ended);
		}
		assert_int_equal(slice.reader.count, ROWS);
		row_reader_clear(&slice.reader);
	}
}

static enum status get_four_rows(void *reader)
{
	return row_reader_get_named(reader, (size_t)4 * ROW_SIZE);
}

/* Names an absent key and then all rows, and returns how many were read. `per_entry` keys share a log entry. */
static uint32_t read_named(uint32_t per_entry)
{
	static const struct pool_job_type type = { .run = get_four_rows };
	struct row_reader reader = { 0 };
	uint8_t key[KEY_SIZE];

	for (uint32_t i = 0; i <= ROWS; i++) {
		struct found_row *found = row_reader_add(&reader, key_of(ROWS - i, key));

		assert_non_null(found);
		found->index = per_entry != 0 ? 1 + i / per_entry : 0;
	}
	driver_job_start(&reader.job, driver, &type, &reader);
	const uint32_t named = reader.named;

	assert_int_equal(reader.job.status, STATUS_OK);
	assert_int_equal(reader.truncated, named <= ROWS);
	for (uint32_t i = 0; i <= ROWS; i++)
		assert_int_equal(buffer_bytes(reader.rows[i].row).size, i > 0 && i < named ? VALUE_SIZE : 0);
	row_reader_clear(&reader);
	return named;
}

static void test_named_keys_are_cut_only_between_entries(void **state)
{
	(void)state;
	cluster.owners[1].block = NULL;
	assert_int_equal(read_named(0), 5);
	assert_int_equal(read_named(1), 5);
	assert_int_equal(read_named(4), 8);
	assert_int_equal(read_named(ROWS + 1), ROWS + 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_a_job_is_completed_and_freed_once, setup, teardown),
		cmocka_unit_test_setup_teardown(test_slices_keep_their_bounds_and_miss_no_row, setup, teardown),
		cmocka_unit_test_setup_teardown(test_named_keys_are_cut_only_between_entries, setup, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
