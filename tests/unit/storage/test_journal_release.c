/* Large unlinked journal segments are closed in the background, and count as erased only afterwards. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/prng.h"
#include "storage/disk.h"
#include "storage/journal/journal.h"

enum { GROUP = 1, ENTRIES = 5, WAIT_MS = 30000 };

static pthread_t main_thread;
static pthread_mutex_t gate = PTHREAD_MUTEX_INITIALIZER; /* Holds up other threads' closes. */

int close(int fd)
{
	if (main_thread != 0 && !pthread_equal(pthread_self(), main_thread)) {
		pthread_mutex_lock(&gate);
		pthread_mutex_unlock(&gate);
	}
	return (int)syscall(SYS_close, fd);
}

static void flush_all(struct journal *journal)
{
	struct journal_flush *flush;
	uint64_t ticket;

	while (journal_flush_begin(journal, &flush)) {
		assert_int_equal(journal_flush_end(journal, flush, journal_flush_run(flush), &ticket), STATUS_OK);
	}
}

static bool remove_file(void *arg, const char *name)
{
	char path[DISK_PATH_MAX];

	snprintf(path, sizeof(path), "%s/%s", (const char *)arg, name);
	return disk_remove(path) == STATUS_OK;
}

static void test_erasure_waits_for_the_background_close(void **state)
{
	static uint64_t body[(1 << 20) / sizeof(uint64_t)];
	char dir[] = "/tmp/domicile-release-XXXXXX";
	struct journal *journal;
	struct prng prng;
	uint64_t mark;

	(void)state;
	assert_non_null(mkdtemp(dir));
	assert_int_equal(journal_open(&(struct journal_options){ .dir = dir, .incarnation = 1 },
				 &(struct journal_recovery){ 0 }, &journal),
		STATUS_OK);
	prng_seed(&prng, 1);
	for (size_t i = 0; i < sizeof(body) / sizeof(body[0]); i++) {
		body[i] = prng_next(&prng);
	}
	for (uint64_t index = 1; index <= ENTRIES; index++) {
		const struct journal_entry entry = {
			.group = GROUP, .index = index, .term = 1, .body = bytes_of(body, sizeof(body))
		};

		assert_int_equal(journal_append_entry(journal, &entry, NULL), STATUS_OK);
	}
	flush_all(journal);
	assert_int_equal(journal_trim(journal, GROUP, ENTRIES), STATUS_OK);
	assert_int_equal(journal_erase(journal, &mark), STATUS_OK);

	pthread_mutex_lock(&gate);
	flush_all(journal);
	const bool erased_early = journal_erased(journal, mark);
	pthread_mutex_unlock(&gate);
	assert_false(erased_early);
	for (int waited_ms = 0; !journal_erased(journal, mark); waited_ms++) {
		assert_true(waited_ms < WAIT_MS);
		usleep(1000);
	}
	journal_close(journal);
	assert_int_equal(disk_list(dir, remove_file, dir), STATUS_OK);
	assert_int_equal(rmdir(dir), 0);
}

static void test_a_full_queue_closes_at_once(void **state)
{
	uint64_t ticket = 0, previous;
	struct disk_file *file;

	(void)state;
	pthread_mutex_lock(&gate);
	do {
		previous = ticket;
		assert_int_equal(disk_open("/dev/null", DISK_READ_ONLY, &file), STATUS_OK);
		ticket = disk_close_later(file);
	} while (ticket != previous);
	const bool closed_early = disk_closed(ticket);
	pthread_mutex_unlock(&gate);
	assert_false(closed_early);
	for (int waited_ms = 0; !disk_closed(ticket); waited_ms++) {
		assert_true(waited_ms < WAIT_MS);
		usleep(1000);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_erasure_waits_for_the_background_close),
		cmocka_unit_test(test_a_full_queue_closes_at_once),
	};

	main_thread = pthread_self();
	return cmocka_run_group_tests(tests, NULL, NULL);
}
