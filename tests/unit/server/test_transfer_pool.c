/* A job that hangs, as on a dead network file system, holds up neither other jobs nor shutdown. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <event2/event.h>
#include <unistd.h>

#include "server/daemon/thread/block_pool.h"

static void hang(void *arg)
{
	(void)arg;
	for (;;)
		pause();
}

static void do_nothing(void *arg)
{
	(void)arg;
}

static void count(void *arg)
{
	++*(unsigned *)arg;
}

static void test_a_hanging_job_is_abandoned(void **state)
{
	struct event_base *base = event_base_new();
	static struct block_pool *pool; /* Keeps the abandoned pool reachable for the leak checker. */
	unsigned done = 0;
	(void)state;
	assert_int_equal(block_pool_new(base, 1, &pool), STATUS_OK);
	block_pool_run_at_once(pool, hang, count, &done);
	block_pool_run_at_once(pool, do_nothing, count, &done);
	while (done == 0)
		event_base_loop(base, EVLOOP_ONCE);
	assert_false(block_pool_free_within(pool, 10));
	assert_int_equal(done, 1);
	event_base_free(base);
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_a_hanging_job_is_abandoned) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
