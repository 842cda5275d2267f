/* When an operation asks a second replica: hedged reads, and writes that go through an origin. */
#include "client/routing/patience.h"
#include "tests/unit/client/operation_bench.h"

/* Home is eu-west-1; the leader is US1, 68 ms away; DE1 is at 25 ms. */
static void story_start(struct bench *bench, uint8_t kind, const char *key)
{
	*bench = (struct bench){ .router = router_at("eu/ie/eu-west-1"), .now_ns = 1000 * MS };
	router_learn_rtt(bench->router, IE1, 500);
	router_learn_rtt(bench->router, IE2, 600);
	router_learn_rtt(bench->router, DE1, 25000);
	router_learn_rtt(bench->router, US1, 68000);
	for (uint64_t half = 0; half < 2; half++) {
		router_learn_leader(bench->router, EVERYWHERE * 10 + half, US1);
		router_learn_leader(bench->router, EU_ONLY * 10 + half, DE1);
	}
	lanes_init(&bench->lanes, bench->memory, 4, 5);
	bench->spec = (struct operation_spec){ .operation = kind,
		.level = READ_STRONG,
		.key = bytes_text(key),
		.deadline_ns = bench->now_ns + 10000 * MS };
	if (operation_is_write(kind)) {
		bench->spec.lanes = &bench->lanes;
		assert_true(lanes_take(&bench->lanes, &bench->spec.ticket));
	}
	bench->action = operation_start(&bench->operation, &bench->spec, bench->router, 42, bench->now_ns);
	operation_check(&bench->operation);
}

/* One of 32 answers that take so long, so that the node is known. */
static void get_to_know(struct router *router, uint64_t node, bool write, uint64_t ms)
{
	for (unsigned i = 0; i < 32; i++)
		patience_learn(router, node, write, ms * MS);
}

static void test_a_held_read_is_asked_elsewhere(void **state)
{
	(void)state;
	for (unsigned first_wins = 0; first_wins < 2; first_wins++) {
		struct bench bench;
		story_start(&bench, OPERATION_GET, "else");
		uint32_t first = bench.action.attempt;
		assert_int_equal(bench.action.node, IE1);
		/* 0.5 ms there and back, 1.2 times at most 68.5 ms between the two, and 10 ms. */
		assert_int_equal(bench.action.until_ns - bench.now_ns, 92700000);
		expire(&bench);
		assert_int_equal(bench.action.kind, OPERATION_SEND);
		assert_int_equal(bench.action.node, DE1);
		assert_int_equal(bench.operation.open_count, 2);
		assert_false(router_is_suspect(bench.router, IE1, bench.now_ns)); /* slow is not lost */
		expire(&bench); /* neither answers: the leader, who knows first */
		assert_int_equal(bench.action.kind, OPERATION_SEND);
		assert_int_equal(bench.action.node, US1);
		reply(&bench, first_wins ? first : bench.action.attempt, STATUS_OK, 0, 7);
		expect_finished(&bench, STATUS_OK);
		reply(&bench, first_wins ? bench.operation.attempt_last : first, STATUS_OK, 0, 7);
		assert_int_equal(bench.action.kind, OPERATION_WAIT); /* the other one comes too late */
		bench_end(&bench);
	}
}

static void test_a_replica_beside_is_asked_earlier(void **state)
{
	(void)state;
	struct bench bench;
	story_start(&bench, OPERATION_GET, "eu/k"); /* IE1, IE2 and, leading, DE1 */
	assert_int_equal(bench.action.until_ns - bench.now_ns, 500000 + 25500000 * 6 / 5 + 10000000);
	bench_end(&bench);
	story_start(&bench, OPERATION_GET, "eu/k");
	get_to_know(bench.router, IE1, false, 7);
	bench.action = operation_start(&bench.operation, &bench.spec, bench.router, 42, bench.now_ns);
	assert_in_range(bench.action.until_ns - bench.now_ns, 7 * MS, 7 * MS + 20000);
	expire(&bench);
	assert_int_equal(bench.action.node, IE2);
	bench_end(&bench);
	/* Not before a replica elsewhere is worth its way: then only what holds reads back counts. */
	story_start(&bench, OPERATION_GET, "else");
	get_to_know(bench.router, IE1, false, 7);
	bench.action = operation_start(&bench.operation, &bench.spec, bench.router, 42, bench.now_ns);
	assert_int_equal(bench.action.until_ns - bench.now_ns, 92700000);
	/* And a scan's pages differ too much. */
	get_to_know(bench.router, IE1, false, 7);
	bench.spec.operation = OPERATION_SCAN;
	bench.spec.policy = EU_ONLY;
	bench.spec.shard = EU_ONLY * 10;
	bench.spec.map_epoch = 7;
	bench.action = operation_start(&bench.operation, &bench.spec, bench.router, 42, bench.now_ns);
	assert_int_equal(bench.action.until_ns - bench.now_ns, 500000 + 25500000 * 6 / 5 + 10000000);
	bench_end(&bench);
}

static void test_second_questions_have_a_budget(void **state)
{
	(void)state;
	enum { READS = 4000 };
	struct bench bench;
	unsigned seconds = 0;
	story_start(&bench, OPERATION_GET, "eu/k");
	bench.spec.operation = OPERATION_SCAN; /* which has no percentile to get used to it */
	bench.spec.policy = EU_ONLY;
	bench.spec.shard = EU_ONLY * 10;
	bench.spec.map_epoch = 7;
	for (unsigned i = 0; i < READS; i++) { /* each of them is slow */
		bench.spec.deadline_ns = bench.now_ns + 10000 * MS;
		bench.action = operation_start(&bench.operation, &bench.spec, bench.router, i, bench.now_ns);
		assert_true(bench.action.until_ns < bench.operation.open[0].silent_ns);
		for (unsigned j = 0; j < 2 && bench.action.kind == OPERATION_SEND; j++) {
			expire(&bench);
			seconds += bench.action.kind == OPERATION_SEND;
		}
		reply(&bench, bench.operation.attempt_current, STATUS_OK, 0, 7);
		expect_finished(&bench, STATUS_OK);
	}
	assert_in_range(seconds, READS / 20, READS / 20 + 10);
	bench_end(&bench);
}

static void test_second_questions_stay_where_the_policy_allows(void **state)
{
	(void)state;
	static const char *const keys[] = { "tight/k", "eu/k" };
	for (unsigned i = 0; i < 2; i++) {
		struct bench bench;
		story_start(&bench, OPERATION_GET, keys[i]);
		for (unsigned half = 0; half < 2; half++) /* the leader lies where the policy forbids */
			router_learn_leader(
				bench.router, (i == 0 ? (uint64_t)TIGHT : (uint64_t)EU_ONLY) * 10 + half, US1);
		unsigned sends = 0;
		while (bench.action.kind != OPERATION_FINISHED) {
			if (bench.action.kind == OPERATION_SEND) {
				assert_int_not_equal(bench.action.node, US1);
				sends++;
			}
			expire(&bench);
		}
		assert_true(sends > 4);
		bench_end(&bench);
	}
}

static void test_a_refused_second_question_changes_nothing(void **state)
{
	(void)state;
	static const struct {
		enum status status;
		bool lost, ends;
	} cases[] = { { STATUS_BUSY, false, false }, { STATUS_QUORUM_UNAVAILABLE, false, false },
		{ STATUS_NOT_LEADER, false, false }, { STATUS_STALE_MAP, false, false }, { 0, true, false },
		{ STATUS_RESIDENCY_REFUSED, false, true }, { STATUS_POLICY_MISMATCH, false, true } };
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct bench bench;
		story_start(&bench, OPERATION_GET, "else");
		uint32_t first = bench.action.attempt;
		uint64_t silent_ns = bench.operation.open[0].silent_ns;
		expire(&bench);
		if (cases[i].lost)
			lose(&bench, true);
		else
			reply(&bench, bench.action.attempt, cases[i].status, 0, 7);
		if (cases[i].ends) { /* a rule holds everywhere: what one refuses, nobody else is asked */
			expect_finished(&bench, cases[i].status);
		} else {
			assert_int_equal(bench.action.kind, OPERATION_WAIT);
			assert_int_equal(bench.action.until_ns, silent_ns);
			reply(&bench, first, STATUS_OK, 0, 7);
			expect_finished(&bench, STATUS_OK);
		}
		bench_end(&bench);
	}
	/* The first one is refused: the second is on its way already. */
	struct bench bench;
	story_start(&bench, OPERATION_GET, "else");
	uint32_t first = bench.action.attempt;
	expire(&bench);
	uint32_t second = bench.action.attempt;
	reply(&bench, first, STATUS_QUORUM_UNAVAILABLE, 0, 7);
	assert_int_equal(bench.action.kind, OPERATION_WAIT);
	assert_int_equal(bench.operation.attempt_current, second);
	lose(&bench, true); /* and lost: the next at once, no timer */
	assert_int_equal(bench.action.kind, OPERATION_SEND);
	assert_int_equal(bench.action.node, US1);
	bench_end(&bench);
}

static void test_reads_fail_over_at_once(void **state)
{
	(void)state;
	struct bench bench;
	story_start(&bench, OPERATION_GET, "else");
	assert_int_equal(bench.action.node, IE1);
	lose(&bench, true);
	assert_int_equal(bench.action.kind, OPERATION_SEND);
	assert_int_equal(bench.action.node, DE1);
	reply(&bench, bench.action.attempt, STATUS_QUORUM_UNAVAILABLE, 0, 7); /* cut off, and says so */
	assert_int_equal(bench.action.kind, OPERATION_SEND);
	assert_int_equal(bench.action.node, US1);
	bench_end(&bench);
}

/* --- writes through an origin ------------------------------------------------------------------------------ */

static void test_a_slow_write_goes_to_the_leader_too(void **state)
{
	(void)state;
	struct bench bench;
	story_start(&bench, OPERATION_PUT, "else");
	struct message_request asked = sent(&bench);
	uint32_t first = bench.action.attempt;
	assert_int_equal(bench.action.node, IE1); /* the nearest is the origin, whoever leads */
	assert_false(asked.retry);
	/* Twice what it should take: 0.5 ms to the origin and at most 68.5 to the leader; and 50 ms. */
	assert_int_equal(bench.action.until_ns - bench.now_ns, 2 * 69000000 + 50000000);
	expire(&bench);
	assert_int_equal(bench.action.node, US1);
	assert_true(sent(&bench).retry);
	assert_int_equal(sent(&bench).sequence, asked.sequence);
	assert_int_equal(sent(&bench).client, asked.client);
	assert_false(router_is_suspect(bench.router, IE1, bench.now_ns));
	reply(&bench, first, STATUS_OK, 0, 7);
	expect_finished(&bench, STATUS_OK);
	assert_int_equal(
		router_leader(bench.router, bench.operation.target.shard), US1); /* IE1's answer tells nothing */
	bench_end(&bench);

	/* A write that usually takes longer here is awaited longer. */
	story_start(&bench, OPERATION_PUT, "else");
	get_to_know(bench.router, IE1, true, 400);
	bench.action = operation_start(&bench.operation, &bench.spec, bench.router, 42, bench.now_ns);
	assert_in_range(bench.action.until_ns - bench.now_ns, 850 * MS, 851 * MS);
	bench_end(&bench);

	/* The leader itself is slow: nobody else is asked before it counts as lost. */
	story_start(&bench, OPERATION_PUT, "eu/k");
	for (uint64_t half = 0; half < 2; half++)
		router_learn_leader(bench.router, EU_ONLY * 10 + half, IE1);
	bench.action = operation_start(&bench.operation, &bench.spec, bench.router, 42, bench.now_ns);
	assert_int_equal(bench.action.node, IE1);
	assert_int_equal(bench.action.until_ns, bench.operation.open[0].silent_ns);
	bench_end(&bench);

	/* When everything is slow, copies end with the retry budget. */
	story_start(&bench, OPERATION_PUT, "else");
	while (router_spend_retry(bench.router))
		;
	expire(&bench);
	assert_int_equal(bench.action.kind, OPERATION_WAIT);
	assert_int_equal(bench.action.until_ns, bench.operation.open[0].silent_ns);
	expire(&bench);
	assert_int_equal(bench.action.kind, OPERATION_SEND);
	assert_int_equal(bench.action.node, US1);
	assert_true(sent(&bench).retry);
	assert_true(router_is_suspect(bench.router, IE1, bench.now_ns));
	bench_end(&bench);
}

static void test_a_lost_origin(void **state)
{
	(void)state;
	for (unsigned delivered = 0; delivered < 2; delivered++) {
		struct bench bench;
		story_start(&bench, OPERATION_PUT, "else");
		uint64_t sequence = sent(&bench).sequence;
		lose(&bench, delivered == 1);
		/* At once: to the leader if it may have been proposed, else to the next origin. */
		assert_int_equal(bench.action.node, delivered ? US1 : DE1);
		assert_int_equal(sent(&bench).retry, delivered);
		assert_int_equal(sent(&bench).sequence, sequence);
		bench_end(&bench);
	}
}

static void test_an_origin_that_lost_track(void **state)
{
	(void)state;
	for (unsigned ends = 0; ends < 2; ends++) {
		struct bench bench;
		story_start(&bench, OPERATION_CAS, "else");
		uint64_t sequence = sent(&bench).sequence;
		reply(&bench, bench.action.attempt, STATUS_UNKNOWN_OUTCOME, 0, 7);
		assert_int_equal(bench.action.node, US1);
		assert_true(sent(&bench).retry);
		assert_int_equal(sent(&bench).sequence, sequence);
		if (ends == 0) { /* the table knows */
			reply(&bench, bench.action.attempt, STATUS_CONFLICT, 0, 7);
			expect_finished(&bench, STATUS_CONFLICT);
		} else { /* it does not, and says so each time */
			reply(&bench, bench.action.attempt, STATUS_UNKNOWN_OUTCOME, US1, 7);
			assert_int_equal(bench.action.kind, OPERATION_SEND);
			reply(&bench, bench.action.attempt, STATUS_UNKNOWN_OUTCOME, US1, 7);
			expect_finished(&bench, STATUS_UNKNOWN_OUTCOME);
			assert_true(bench.action.answered);
		}
		bench_end(&bench);
	}
}

/* Servers that do not forward yet, or cannot at the moment. */
static void test_a_replica_that_is_no_origin(void **state)
{
	(void)state;
	struct bench bench;
	story_start(&bench, OPERATION_PUT, "else");
	reply(&bench, bench.action.attempt, STATUS_NOT_LEADER, DE1, 7);
	assert_int_equal(bench.action.node, DE1);
	assert_false(sent(&bench).retry);
	reply(&bench, bench.action.attempt, STATUS_OK, 0, 7);
	expect_finished(&bench, STATUS_OK);
	bench.action = operation_start(&bench.operation, &bench.spec, bench.router, 43, bench.now_ns);
	assert_int_equal(bench.action.node, DE1); /* without the detour for a while */
	bench.spec.deadline_ns += 10000 * MS;
	bench.action = operation_start(&bench.operation, &bench.spec, bench.router, 44, bench.now_ns + 2500 * MS);
	assert_int_equal(bench.action.node, IE1); /* then it may show that it can */
	bench_end(&bench);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_held_read_is_asked_elsewhere),
		cmocka_unit_test(test_a_replica_beside_is_asked_earlier),
		cmocka_unit_test(test_second_questions_have_a_budget),
		cmocka_unit_test(test_second_questions_stay_where_the_policy_allows),
		cmocka_unit_test(test_a_refused_second_question_changes_nothing),
		cmocka_unit_test(test_reads_fail_over_at_once),
		cmocka_unit_test(test_a_slow_write_goes_to_the_leader_too),
		cmocka_unit_test(test_a_lost_origin),
		cmocka_unit_test(test_an_origin_that_lost_track),
		cmocka_unit_test(test_a_replica_that_is_no_origin),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
