/* The library's window of writes against a model node, and what an operation does while it waits for room. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include "client/routing/send_window.h"
#include "tests/unit/client/operation_bench.h"

enum { WRITES_MAX = 4096, SIZE = 1000 };

static const struct message_reply ok = { .status = STATUS_OK }, busy = { .status = STATUS_BUSY };

/* Keeps the window full for 20 s against a node that answers one write per millisecond, in order. Returns how many are
 * in flight at the end. */
static unsigned saturate(struct send_window *window, const struct message_reply *late_reply)
{
	static struct sent_write writes[WRITES_MAX];
	unsigned sent = 0, answered = 0;

	send_window_init(window);
	for (uint64_t now_ns = 1000 * MS; now_ns < 21000 * MS; now_ns += MS) {
		if (answered < sent)
			send_window_answered(window, &writes[answered++ % WRITES_MAX],
				now_ns < 10000 * MS ? &ok : late_reply, now_ns);
		while (send_window_has_room(window, now_ns))
			send_window_add(window, &writes[sent++ % WRITES_MAX], SIZE, now_ns);
		assert_true(sent - answered < WRITES_MAX);
	}
	return sent - answered;
}

static void test_the_window_holds_what_the_node_commits_in_the_target(void **state)
{
	struct send_window window;

	(void)state;
	assert_in_range(saturate(&window, &ok), 200, 300);
	assert_in_range(saturate(&window, &busy), 1, 10);
}

/* One of hundreds of clients: it offers 25 writes a second, and the node answers two. */
static void test_a_client_with_a_small_share_stops_early(void **state)
{
	static struct sent_write writes[WRITES_MAX];
	struct send_window window;
	unsigned sent = 0, answered = 0;

	(void)state;
	send_window_init(&window);
	for (uint64_t now_ms = 1000; now_ms < 11000; now_ms += 20) {
		if (now_ms % 500 == 0 && answered < sent)
			send_window_answered(&window, &writes[answered++], &ok, now_ms * MS);
		if (now_ms % 40 == 0 && send_window_has_room(&window, now_ms * MS))
			send_window_add(&window, &writes[sent++], SIZE, now_ms * MS);
	}
	assert_in_range(sent, 20, 80);
}

static void test_stuck_writes_lapse(void **state)
{
	struct send_window window;
	struct sent_write write;

	(void)state;
	send_window_init(&window);
	send_window_add(&window, &write, 3 << 20, 1000 * MS);
	assert_false(send_window_has_room(&window, 4000 * MS)); /* A narrow link would still be carrying it. */
	assert_true(send_window_has_room(&window, 9000 * MS));
	send_window_answered(&window, &write, &ok, 9000 * MS);
	assert_int_equal(window.in_flight, 0);
}

static void test_only_earlier_answers_excuse_a_write(void **state)
{
	struct send_window window;
	struct sent_write earlier, write, later;

	(void)state;
	send_window_init(&window);
	send_window_add(&window, &earlier, SIZE, 1000 * MS);
	send_window_add(&window, &write, SIZE, 1000 * MS);
	send_window_answered(&window, &earlier, &ok, 1010 * MS);
	assert_int_equal(send_window_since_ns(&window, &write), 1010 * MS);
	send_window_add(&window, &later, SIZE, 1100 * MS);
	send_window_answered(&window, &later, &ok, 1110 * MS);
	assert_int_equal(send_window_since_ns(&window, &write), 1000 * MS);
}

static void test_a_live_node_excuses_only_large_writes(void **state)
{
	struct send_window window;
	struct sent_write small, large;

	(void)state;
	send_window_init(&window);
	send_window_add(&window, &small, SIZE, 1000 * MS);
	send_window_add(&window, &large, 1000000, 1000 * MS);
	assert_int_equal(send_window_heard_since_ns(&window, &small, 3000 * MS), 1000 * MS);
	assert_int_equal(send_window_heard_since_ns(&window, &large, 1000 * MS), 1000 * MS);
	assert_int_equal(send_window_heard_since_ns(&window, &large, 3000 * MS), 3000 * MS);
	assert_in_range(send_window_heard_since_ns(&window, &large, 60000 * MS), 5000 * MS, 5100 * MS);
}

static void test_an_excused_write_is_resent_later(void **state)
{
	struct bench bench;

	(void)state;
	bench_start(&bench, OPERATION_PUT, "eu/k");
	const uint32_t attempt = bench.action.attempt;
	const uint64_t usual_ns = bench.action.until_ns;

	operation_expect(&bench.operation, attempt, bench.now_ns, 0);
	assert_int_equal(bench.operation.until_ns, usual_ns);
	operation_expect(&bench.operation, attempt, bench.now_ns + 2000 * MS, 100 * MS);
	bench.now_ns += 2100 * MS;
	bench.action = operation_expired(&bench.operation, bench.now_ns);
	assert_int_equal(bench.action.kind, OPERATION_WAIT);
	expire(&bench);
	assert_true(sent(&bench).retry);
	bench_end(&bench);
}

static void test_a_deferred_write_keeps_its_node_until_that_fails(void **state)
{
	struct bench bench;

	(void)state;
	bench_start(&bench, OPERATION_PUT, "eu/k");
	const uint64_t node = bench.action.node;

	bench.action = operation_deferred(&bench.operation, bench.action.attempt, bench.now_ns + 1000 * MS);
	assert_false(operation_in_doubt(&bench.operation));
	bench.action = operation_expired(&bench.operation, bench.now_ns);
	assert_int_equal(bench.action.node, node);
	assert_false(sent(&bench).retry);

	bench.action = operation_deferred(&bench.operation, bench.action.attempt, bench.now_ns + MS);
	router_node_lost(bench.router, node, bench.now_ns);
	expire(&bench);
	assert_int_not_equal(bench.action.node, node);
	assert_false(sent(&bench).retry);

	bench.action = operation_shed(&bench.operation, bench.action.attempt);
	expect_finished(&bench, STATUS_BUSY);
	bench_end(&bench);
}

static void test_resends_have_a_budget_in_bytes(void **state)
{
	struct router *router = router_at("eu/ie/eu-west-1");
	unsigned resent = 0;

	(void)state;
	for (unsigned i = 0; i < 100; i++) {
		router_earn_retry(router);
		router_earn_resend(router, VALUE_SIZE_MAX);
		resent += router_spend_resend(router, VALUE_SIZE_MAX);
	}
	assert_in_range(resent, 9, 12);
	free(router);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_the_window_holds_what_the_node_commits_in_the_target),
		cmocka_unit_test(test_a_client_with_a_small_share_stops_early),
		cmocka_unit_test(test_stuck_writes_lapse),
		cmocka_unit_test(test_only_earlier_answers_excuse_a_write),
		cmocka_unit_test(test_a_live_node_excuses_only_large_writes),
		cmocka_unit_test(test_an_excused_write_is_resent_later),
		cmocka_unit_test(test_a_deferred_write_keeps_its_node_until_that_fails),
		cmocka_unit_test(test_resends_have_a_budget_in_bytes),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
