/* The test plays the block pool, and only a slow read advances its clock and its count of context switches. */
#define getrusage     test_getrusage
#define clock_boot_ns test_clock_ns
#include "server/daemon/thread/read_batcher.c" // NOLINT(bugprone-suspicious-include)

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

enum { READS = 200 };

static struct test_read {
	bool slow;
	unsigned runs, completions;
} reads[READS];
static struct read submitted[8 * READS];
static unsigned submitted_count, next_submitted;
static uint64_t now_ns;
static long sleeps;
static struct event_base *base;
static struct read_batcher *batcher;

uint64_t test_clock_ns(void)
{
	return now_ns;
}

int test_getrusage(__rusage_who_t who, struct rusage *usage)
{
	(void)who;
	usage->ru_nvcsw = sleeps;
	return 0;
}

static void submit(void *arg, void (*job)(void *), void (*done)(void *), void *job_arg)
{
	(void)arg;
	assert_in_range(submitted_count, 0, 8 * READS - 1);
	submitted[submitted_count++] = (struct read){ job, done, job_arg };
}

static void run_read(void *arg)
{
	struct test_read *read = arg;

	read->runs++;
	now_ns += read->slow ? (uint64_t)READ_BATCH_WAIT_US * 1000 : 0;
	sleeps += read->slow;
}

static void complete_read(void *arg)
{
	struct test_read *read = arg;

	assert_int_equal(read->runs, 1);
	read->completions++;
}

/* Adds reads within one iteration of the loop, and returns the number of batches. */
static unsigned iterate(unsigned count, bool slow)
{
	submitted_count = next_submitted = 0;
	for (unsigned i = 0; i < count; i++) {
		reads[i] = (struct test_read){ .slow = slow };
		read_batcher_add(batcher, run_read, complete_read, &reads[i]);
	}
	event_base_loop(base, EVLOOP_NONBLOCK);
	return submitted_count;
}

static void run_next_batch(void)
{
	const struct read *batch = &submitted[next_submitted++];

	batch->job(batch->arg);
	batch->done(batch->arg);
}

/* Without the event loop, as at shutdown. */
static void complete_all(unsigned count)
{
	while (next_submitted < submitted_count)
		run_next_batch();
	for (unsigned i = 0; i < count; i++)
		assert_int_equal(reads[i].completions, 1);
}

static int set_up(void **state)
{
	(void)state;
	base = event_base_new();
	batcher = read_batcher_new(base, submit, NULL);
	return batcher == NULL;
}

static int tear_down(void **state)
{
	(void)state;
	read_batcher_free(batcher);
	event_base_free(base);
	return 0;
}

static void the_reads_of_an_iteration_share_batches(void **state)
{
	(void)state;
	assert_int_equal(iterate(1, false), 1);
	complete_all(1);
	iterate(2 * READ_BATCH_MAX + 1, false);
	complete_all(2 * READ_BATCH_MAX + 1);
	assert_int_equal(submitted_count, 3);
}

static void a_hanging_batch_does_not_hold_later_reads(void **state)
{
	(void)state;
	assert_int_equal(iterate(1, false), 1);
	reads[1] = (struct test_read){ 0 };
	read_batcher_add(batcher, run_read, complete_read, &reads[1]);
	while (submitted_count == 1)
		assert_int_equal(event_base_loop(base, EVLOOP_ONCE), 0);
	complete_all(2);
}

static void a_slow_read_ends_its_batch(void **state)
{
	(void)state;
	assert_int_equal(iterate(10, false), 1);
	reads[2].slow = true;
	run_next_batch();
	for (unsigned i = 0; i < 10; i++)
		assert_int_equal(reads[i].completions, i <= 2);
	complete_all(10);
}

static void a_slow_disk_is_read_in_parallel_until_it_recovers(void **state)
{
	(void)state;
	iterate(READS, true);
	complete_all(READS);
	assert_int_equal(iterate(READS, true), READS);
	complete_all(READS);
	for (unsigned i = 0; i < READ_BATCH_MAX; i++) {
		iterate(READ_BATCH_MAX, false);
		complete_all(READ_BATCH_MAX);
	}
	assert_int_equal(iterate(READ_BATCH_MAX, false), 1);
	complete_all(READ_BATCH_MAX);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(the_reads_of_an_iteration_share_batches, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_hanging_batch_does_not_hold_later_reads, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_slow_read_ends_its_batch, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_slow_disk_is_read_in_parallel_until_it_recovers, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
