/* The life of one operation: every status at every point, lost connections, silence, refusals and deadlines. */
#include "tests/unit/client/operation_bench.h"

static void test_request(void **state)
{
	(void)state;
	struct bench bench;
	bench_start(&bench, OPERATION_PUT, "eu/k");
	struct message_request ask = sent(&bench);
	assert_int_equal(ask.operation, OPERATION_PUT);
	assert_int_equal(ask.policy, EU_ONLY);
	assert_int_equal(ask.policy_epoch, 1);
	assert_int_equal(ask.shard / 10, EU_ONLY);
	assert_int_equal(ask.map_epoch, 7);
	assert_int_equal(ask.sequence, 1);
	assert_int_equal(ask.start_us, 0);
	assert_int_equal(ask.client, bench.memory[0].client);
	assert_int_equal(ask.timeout_ms, 10000);
	assert_false(ask.retry);
	bench_end(&bench);
}

static uint64_t first_asked_after(struct bench *bench, uint64_t ms)
{
	bench->now_ns += ms * MS;
	bench->action = operation_start(&bench->operation, &bench->spec, bench->router, 42, bench->now_ns);
	assert_int_equal(bench->action.kind, OPERATION_SEND);
	return bench->action.node;
}

static void check_that_a_refusing_replica_is_asked_last(enum status refusal, uint64_t epoch)
{
	struct bench bench;
	bench_start(&bench, OPERATION_GET, "eu/k");
	const uint64_t nearest = bench.action.node;
	for (unsigned i = 0; i < 3; i++) {
		assert_int_equal(first_asked_after(&bench, 500), nearest);
		reply(&bench, bench.action.attempt, refusal, 0, epoch);
		reply(&bench, bench.action.attempt, STATUS_OK, 0, 7);
	}
	assert_int_not_equal(first_asked_after(&bench, 1900), nearest);
	bench.spec.level = READ_NEAREST;
	assert_int_equal(first_asked_after(&bench, 0), nearest);
	bench.spec.level = READ_STRONG;
	assert_int_equal(first_asked_after(&bench, 100), nearest);
	reply(&bench, bench.action.attempt, STATUS_OK, 0, 7);
	assert_int_equal(first_asked_after(&bench, 0), nearest);
	reply(&bench, bench.action.attempt, refusal, 0, epoch);
	assert_int_equal(first_asked_after(&bench, 0), nearest);
	bench_end(&bench);
}

static void test_a_replica_that_keeps_refusing_strong_reads_is_asked_last(void **state)
{
	(void)state;
	check_that_a_refusing_replica_is_asked_last(STATUS_NOT_LEADER, 7);
	check_that_a_refusing_replica_is_asked_last(STATUS_QUORUM_UNAVAILABLE, 7);
	check_that_a_refusing_replica_is_asked_last(STATUS_BUSY, 6); /* It lacks the client's map. */
}

/* What each status does to a first send, and to a write that may have been proposed before. */
static void test_every_status(void **state)
{
	(void)state;
	enum then { ENDS, MOVES_ON, WAITS };
	static const struct {
		enum status status;
		uint8_t kind;
		enum then then;
		enum status fresh, after_loss; /* when it ends */
	} cases[] = {
		{ STATUS_OK, OPERATION_GET, ENDS, STATUS_OK, STATUS_OK },
		{ STATUS_OK, OPERATION_PUT, ENDS, STATUS_OK, STATUS_OK },
		{ STATUS_NOT_FOUND, OPERATION_GET, ENDS, STATUS_NOT_FOUND, STATUS_NOT_FOUND },
		{ STATUS_NOT_FOUND, OPERATION_DELETE, ENDS, STATUS_NOT_FOUND, STATUS_NOT_FOUND },
		{ STATUS_CONFLICT, OPERATION_CAS, ENDS, STATUS_CONFLICT, STATUS_CONFLICT },
		{ STATUS_UNKNOWN_OUTCOME, OPERATION_PUT, MOVES_ON, 0, 0 },
		{ STATUS_RESIDENCY_REFUSED, OPERATION_GET, ENDS, STATUS_RESIDENCY_REFUSED, STATUS_RESIDENCY_REFUSED },
		{ STATUS_RESIDENCY_REFUSED, OPERATION_PUT, ENDS, STATUS_RESIDENCY_REFUSED, STATUS_UNKNOWN_OUTCOME },
		{ STATUS_POLICY_MISMATCH, OPERATION_PUT, ENDS, STATUS_POLICY_MISMATCH, STATUS_UNKNOWN_OUTCOME },
		{ STATUS_TOO_LARGE, OPERATION_PUT, ENDS, STATUS_TOO_LARGE, STATUS_UNKNOWN_OUTCOME },
		{ STATUS_INVALID, OPERATION_PUT, ENDS, STATUS_INVALID, STATUS_UNKNOWN_OUTCOME },
		{ STATUS_DENIED, OPERATION_PUT, ENDS, STATUS_CANNOT_CONNECT, STATUS_UNKNOWN_OUTCOME },
		{ STATUS_UNSUPPORTED, OPERATION_GET, ENDS, STATUS_INVALID, STATUS_INVALID },
		{ STATUS_NOT_LEADER, OPERATION_PUT, MOVES_ON, 0, 0 },
		{ STATUS_NOT_LEADER, OPERATION_GET, MOVES_ON, 0, 0 },
		{ STATUS_QUORUM_UNAVAILABLE, OPERATION_PUT, MOVES_ON, 0, 0 },
		{ STATUS_QUORUM_UNAVAILABLE, OPERATION_GET, MOVES_ON, 0, 0 },
		{ STATUS_STALE_MAP, OPERATION_PUT, WAITS, 0, 0 },
		{ STATUS_BUSY, OPERATION_PUT, WAITS, 0, 0 },
		{ STATUS_BUSY, OPERATION_GET, MOVES_ON, 0, 0 },
		{ STATUS_IO, OPERATION_GET, MOVES_ON, 0, 0 },
		{ STATUS_CORRUPT, OPERATION_GET, MOVES_ON, 0, 0 },
		{ STATUS_IO, OPERATION_PUT, MOVES_ON, 0, 0 },
		{ (enum status)999, OPERATION_PUT, MOVES_ON, 0, 0 },
	};
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
		for (unsigned loss = 0; loss < 2; loss++) {
			struct bench bench;
			bench_start(&bench, cases[i].kind, "eu/k");
			uint64_t first = bench.action.node;
			if (loss) {
				lose(&bench, true);
				assert_int_not_equal(bench.action.node, first);
				assert_int_equal(sent(&bench).retry, operation_is_write(cases[i].kind));
			}
			uint64_t node = bench.action.node;
			reply(&bench, bench.action.attempt, cases[i].status, 0, 7);
			if (cases[i].then == ENDS) {
				expect_finished(&bench, loss ? cases[i].after_loss : cases[i].fresh);
			} else if (cases[i].then == MOVES_ON) {
				assert_int_equal(bench.action.kind, OPERATION_SEND);
				assert_int_not_equal(bench.action.node, node);
				assert_int_not_equal(bench.action.node, loss ? first : 0);
			} else {
				assert_int_equal(bench.action.kind, OPERATION_WAIT);
				expire(&bench);
				assert_int_equal(bench.action.kind, OPERATION_SEND);
			}
			bench_end(&bench);
		}
}

static void test_the_retry_flag(void **state)
{
	(void)state;
	struct bench bench;
	bench_start(&bench, OPERATION_CAS, "eu/k");
	struct message_request first = sent(&bench);
	lose(&bench, false); /* it never left */
	assert_false(sent(&bench).retry);
	reply(&bench, bench.action.attempt, STATUS_NOT_LEADER, 0, 7); /* certainly not proposed */
	assert_false(sent(&bench).retry);
	lose(&bench, true);
	assert_int_equal(bench.action.kind, OPERATION_WAIT);
	expire(&bench);
	for (unsigned i = 0; i < 3; i++) { /* from here on, whatever is said */
		struct message_request ask = sent(&bench);
		assert_true(ask.retry);
		assert_int_equal(ask.client, first.client);
		assert_int_equal(ask.sequence, first.sequence);
		assert_int_equal(ask.shard, first.shard);
		reply(&bench, bench.action.attempt, STATUS_NOT_LEADER, 0, 7);
	}
	bench_end(&bench);
}

static void test_silence_asks_another_and_late_answers_count(void **state)
{
	(void)state;
	for (unsigned late = 0; late < 3; late++) {
		struct bench bench;
		bench_start(&bench, OPERATION_PUT, "eu/k");
		uint32_t first = bench.action.attempt;
		uint64_t node = bench.action.node;
		expire(&bench);
		assert_true(sent(&bench).retry);
		assert_int_not_equal(bench.action.node, node);
		uint64_t order[REPLICAS_MAX]; /* others need not find out for themselves */
		unsigned count = router_candidates(
			bench.router, bench.operation.target.shard, OPERATION_PUT, false, bench.now_ns, order);
		assert_int_equal(count, 3);
		assert_int_equal(order[2], node);
		if (late == 0) { /* the first one's answer ends it all the same */
			reply(&bench, first, STATUS_OK, 0, 7);
			expect_finished(&bench, STATUS_OK);
		} else if (late == 1) { /* a late refusal settles that the first did nothing */
			reply(&bench, first, STATUS_BUSY, 0, 7);
			assert_int_equal(bench.action.kind, OPERATION_WAIT);
			bench.action =
				operation_lost(&bench.operation, bench.operation.attempt_current, false, bench.now_ns);
			assert_int_equal(bench.action.kind, OPERATION_SEND);
			assert_false(sent(&bench).retry);
			assert_true(operation_may_have_been_proposed(&bench.operation)); /* by this send alone */
		} else { /* a late "unknown" is not the end while another is under way */
			reply(&bench, first, STATUS_UNKNOWN_OUTCOME, 0, 7);
			assert_int_equal(bench.action.kind, OPERATION_WAIT);
			reply(&bench, bench.operation.attempt_current, STATUS_OK, 0, 7);
			expect_finished(&bench, STATUS_OK);
		}
		bench_end(&bench);
	}
}

static void test_an_answer_counts_once(void **state)
{
	(void)state;
	struct bench bench;
	bench_start(&bench, OPERATION_PUT, "eu/k");
	uint32_t first = bench.action.attempt;
	reply(&bench, first, STATUS_NOT_LEADER, DE1, 7);
	assert_int_equal(bench.action.node, DE1);
	struct operation_machine before = bench.operation;
	reply(&bench, first, STATUS_OK, 0, 7); /* duplicated by a careless network */
	assert_int_equal(bench.action.kind, OPERATION_WAIT);
	assert_int_equal(bench.operation.state, before.state);
	reply(&bench, bench.operation.attempt_current, STATUS_OK, 0, 7);
	expect_finished(&bench, STATUS_OK);
	reply(&bench, first, STATUS_OK, 0, 7);
	assert_int_equal(bench.action.kind, OPERATION_WAIT);
	bench_end(&bench);
}

static void test_hints(void **state)
{
	(void)state;
	struct bench bench;
	bench_start(&bench, OPERATION_PUT, "eu/k");
	assert_int_equal(bench.action.node, IE1);
	unsigned sends = 0;
	/* Two nodes that name each other: followed a few times, then a pause. */
	while (bench.action.kind == OPERATION_SEND && sends++ < 100)
		reply(&bench, bench.action.attempt, STATUS_NOT_LEADER, bench.action.node == DE1 ? IE2 : DE1, 7);
	assert_int_equal(bench.action.kind, OPERATION_WAIT);
	assert_true(sends <= 6);
	expire(&bench);
	uint64_t leader = bench.action.node;
	reply(&bench, bench.action.attempt, STATUS_OK, 0, 7);
	expect_finished(&bench, STATUS_OK);
	assert_int_equal(router_leader(bench.router, bench.operation.target.shard), leader);
	bench_end(&bench);

	/* A leader that the policy does not allow gets nothing. */
	bench_start(&bench, OPERATION_PUT, "tight/k");
	for (unsigned i = 0; i < 20 && bench.action.kind != OPERATION_FINISHED; i++) {
		if (bench.action.kind == OPERATION_SEND) {
			assert_int_not_equal(bench.action.node, US1);
			reply(&bench, bench.action.attempt, STATUS_NOT_LEADER, US1, 7);
		} else {
			expire(&bench);
		}
	}
	bench_end(&bench);
}

static void test_refused_before_a_byte_leaves(void **state)
{
	(void)state;
	struct bench bench = { .router = router_at("us/us-east-1"), .now_ns = MS };
	struct operation_spec spec = { .operation = OPERATION_GET,
		.level = READ_STRONG,
		.key = bytes_text("eu/secret"),
		.deadline_ns = 1000 * MS };
	bench.action = operation_start(&bench.operation, &spec, bench.router, 1, bench.now_ns);
	expect_finished(&bench, STATUS_RESIDENCY_REFUSED);
	assert_false(bench.action.answered);
	assert_non_null(strstr(bench.operation.text, "eu-only"));
	assert_null(strstr(bench.operation.text, "secret"));
	spec.key = bytes_text("else");
	spec.guard = "eu-only";
	bench.action = operation_start(&bench.operation, &spec, bench.router, 1, bench.now_ns);
	expect_finished(&bench, STATUS_POLICY_MISMATCH);
	bench_end(&bench);
}

/* How it ends when nothing works until the deadline. */
static void test_deadlines(void **state)
{
	(void)state;
	enum way { REFUSED, UNREACHED, BROKEN, SILENT, WITHDRAWN };
	static const struct {
		uint8_t kind;
		enum way way;
		enum status says, ends;
	} cases[] = {
		{ OPERATION_GET, REFUSED, STATUS_QUORUM_UNAVAILABLE, STATUS_QUORUM_UNAVAILABLE },
		{ OPERATION_PUT, REFUSED, STATUS_QUORUM_UNAVAILABLE, STATUS_QUORUM_UNAVAILABLE },
		{ OPERATION_PUT, REFUSED, STATUS_BUSY, STATUS_BUSY },
		{ OPERATION_PUT, REFUSED, STATUS_NOT_LEADER, STATUS_QUORUM_UNAVAILABLE },
		{ OPERATION_PUT, REFUSED, STATUS_STALE_MAP, STATUS_TIMED_OUT },
		{ OPERATION_PUT, REFUSED, STATUS_IO, STATUS_UNKNOWN_OUTCOME },
		{ OPERATION_GET, UNREACHED, 0, STATUS_CANNOT_CONNECT },
		{ OPERATION_PUT, UNREACHED, 0, STATUS_CANNOT_CONNECT },
		{ OPERATION_GET, BROKEN, 0, STATUS_CANNOT_CONNECT },
		{ OPERATION_PUT, BROKEN, 0, STATUS_UNKNOWN_OUTCOME },
		{ OPERATION_GET, SILENT, 0, STATUS_TIMED_OUT },
		{ OPERATION_PUT, SILENT, 0, STATUS_UNKNOWN_OUTCOME },
		{ OPERATION_PUT, WITHDRAWN, 0, STATUS_CANNOT_CONNECT },
	};
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct bench bench;
		unsigned events = 0, sends = 0;
		bench_start(&bench, cases[i].kind, "eu/k");
		while (bench.action.kind != OPERATION_FINISHED) {
			assert_true(events++ < 1000);
			sends += bench.action.kind == OPERATION_SEND;
			bench.now_ns += MS / 2;
			/* At the deadline, what has not left is taken back; before it, it waits for its connection. */
			while (cases[i].way == WITHDRAWN && bench.action.until_ns >= bench.spec.deadline_ns &&
				bench.operation.open_count > 0)
				operation_withdrawn(&bench.operation, bench.operation.open[0].number);
			if (bench.action.kind != OPERATION_SEND || cases[i].way == SILENT || cases[i].way == WITHDRAWN)
				expire(&bench);
			else if (cases[i].way == REFUSED)
				reply(&bench, bench.action.attempt, cases[i].says, 0, 7);
			else
				lose(&bench, cases[i].way == BROKEN);
		}
		expect_finished(&bench, cases[i].ends);
		assert_true(bench.now_ns >= bench.spec.deadline_ns);
		assert_true(bench.now_ns < bench.spec.deadline_ns + 20 * MS);
		assert_true(sends >= 3);
		assert_true(sends < 150 + (cases[i].says == STATUS_STALE_MAP ? 40U : 0)); /* the waits grow */
		assert_true(bench.operation.text[0] != '\0');
		bench_end(&bench);
	}
}

/* Every send gets `says` after 200 ms, unless the deadline comes first. */
static enum status end_of_slow_refusals(struct message_reply says, uint64_t timeout_ns, uint64_t margin_ns)
{
	struct bench bench;

	bench_start(&bench, OPERATION_PUT, "eu/k");
	bench.operation.spec.deadline_ns = bench.now_ns + timeout_ns;
	bench.operation.spec.resend_margin_ns = margin_ns;
	while (bench.action.kind != OPERATION_FINISHED) {
		if (bench.action.kind == OPERATION_SEND && bench.now_ns + 200 * MS < bench.operation.spec.deadline_ns) {
			bench.now_ns += 200 * MS;
			bench.action = operation_replied(&bench.operation, bench.action.attempt, &says, bench.now_ns);
			operation_check(&bench.operation);
		} else {
			expire(&bench);
		}
	}
	assert_int_equal(bench.now_ns, bench.operation.spec.deadline_ns);
	bench_end(&bench);
	return (enum status)bench.action.status;
}

static void test_a_refused_write_keeps_its_reason(void **state)
{
	static const struct message_reply refusals[] = {
		{ .status = STATUS_BUSY, .map_epoch = 7 },
		{ .status = STATUS_BUSY, .map_epoch = 7, .more = true }, /* Another client has its turn. */
		{ .status = STATUS_QUORUM_UNAVAILABLE, .map_epoch = 7 },
	};

	(void)state;
	for (size_t i = 0; i < sizeof(refusals) / sizeof(refusals[0]); i++) {
		unsigned lost = 0;

		for (uint64_t timeout_ns = 3000 * MS; timeout_ns < 4000 * MS; timeout_ns += 37 * MS) {
			assert_int_equal(end_of_slow_refusals(refusals[i], timeout_ns, 250 * MS), refusals[i].status);
			lost += end_of_slow_refusals(refusals[i], timeout_ns, 0) == STATUS_UNKNOWN_OUTCOME;
		}
		assert_true(lost > 0); /* Without the margin, some of these deadlines fall during a send. */
	}
}

static void test_a_write_leaves_an_origin_that_stays_busy(void **state)
{
	(void)state;
	for (unsigned relayed = 0; relayed < 2; relayed++) {
		struct bench bench;

		bench_start(&bench, OPERATION_PUT, "eu/k");
		const uint64_t origin = bench.action.node;
		assert_int_not_equal(origin, DE1);
		router_learn_rtt(bench.router, DE1, 25000);
		router_learn_leader(bench.router, bench.operation.target.shard, DE1);
		reply(&bench, bench.action.attempt, STATUS_BUSY, relayed ? DE1 : 0, 7);
		assert_int_equal(bench.action.kind, OPERATION_WAIT);
		expire(&bench);
		assert_int_equal(bench.action.node, origin);
		reply(&bench, bench.action.attempt, STATUS_BUSY, relayed ? DE1 : 0, 7);
		if (!relayed) {
			assert_false(sent(&bench).retry);
			assert_int_equal(bench.action.node, DE1);
			reply(&bench, bench.action.attempt, STATUS_BUSY, 0, 7);
		}
		assert_int_equal(bench.action.kind, OPERATION_WAIT); /* No other origin gets around a busy leader. */
		bench_end(&bench);
	}
}

static void test_scan_of_one_shard(void **state)
{
	(void)state;
	struct router *router = router_at("eu/ie/eu-west-1");
	struct operation_machine operation;
	struct message message;
	struct operation_spec spec = { .operation = OPERATION_SCAN,
		.level = READ_STRONG,
		.key = bytes_text("eu/patient"),
		.after = bytes_text("eu/patient-1"),
		.limit = 10,
		.deadline_ns = 1000 * MS,
		.policy = EVERYWHERE,
		.shard = EVERYWHERE * 10,
		.map_epoch = 7 };
	router_learn_rtt(router, IE1, 500);
	router_learn_rtt(router, US1, 1);
	struct operation_action action = operation_start(&operation, &spec, router, 1, 0);
	assert_int_equal(action.node, US1);
	operation_message(&operation, action.node, 0, &message);
	assert_true(bytes_equal(message.ask.key, bytes_text("eu/"))); /* no more than everybody knows */
	assert_true(bytes_equal(message.ask.after, bytes_text("eu/")));
	struct message_reply stale = { .status = STATUS_STALE_MAP, .map_epoch = 8 };
	action = operation_replied(&operation, action.attempt, &stale, 0);
	assert_int_equal(action.kind, OPERATION_FETCH_MAP);
	struct cluster_map *map = world_map();
	map->epoch = 8;
	assert_int_equal(world_learn(router, map), STATUS_OK);
	action = operation_map_arrived(&operation, 0);
	assert_int_equal(action.kind, OPERATION_FINISHED);
	assert_int_equal(action.status, STATUS_STALE_MAP); /* the plan is void */
	free(map);
	free(router);
}

/* Runs a put to its end. Of the shard's three replicas, `rejecting` refuse the certificate, and the others are down. */
static void reject_until_finished(struct bench *bench, unsigned rejecting)
{
	while (bench->action.kind != OPERATION_FINISHED) {
		if (bench->action.kind != OPERATION_SEND)
			expire(bench);
		else if (bench->operation.tried_count > rejecting)
			lose(bench, false);
		else
			bench->action = operation_rejected(
				&bench->operation, bench->action.attempt, "certificate revoked", bench->now_ns);
		operation_check(&bench->operation);
	}
	assert_non_null(strstr(bench->operation.text, "certificate"));
}

static void test_a_rejected_certificate(void **state)
{
	(void)state;
	struct bench bench;
	for (unsigned rejecting = 1; rejecting <= 3; rejecting++) {
		bench_start(&bench, OPERATION_PUT, "eu/k");
		reject_until_finished(&bench, rejecting);
		expect_finished(&bench, STATUS_CANNOT_CONNECT);
		assert_true(rejecting == 1 ? bench.now_ns == bench.spec.deadline_ns : bench.now_ns <= 1010 * MS);
		bench_end(&bench);
	}
	bench_start(&bench, OPERATION_PUT, "eu/k");
	lose(&bench, true);
	reject_until_finished(&bench, 3);
	expect_finished(&bench, STATUS_UNKNOWN_OUTCOME);
	assert_int_equal(bench.now_ns, bench.spec.deadline_ns);
	bench_end(&bench);
}

/* Runs an operation to its end. Of the shard's three replicas, `locked` lack the key, and the others have no quorum. */
static void lock_until_finished(struct bench *bench, unsigned locked)
{
	while (bench->action.kind != OPERATION_FINISHED) {
		const struct message_reply reply = { .status = STATUS_QUORUM_UNAVAILABLE,
			.more = bench->operation.tried_count <= locked,
			.detail = bytes_text(bench->operation.tried_count <= locked ? "no key" : "no leader") };
		if (bench->action.kind != OPERATION_SEND)
			expire(bench);
		else
			bench->action =
				operation_replied(&bench->operation, bench->action.attempt, &reply, bench->now_ns);
		operation_check(&bench->operation);
	}
}

static void test_a_locked_policy(void **state)
{
	(void)state;
	struct bench bench;
	for (unsigned locked = 2; locked <= 3; locked++) {
		bench_start(&bench, OPERATION_PUT, "eu/k");
		const uint64_t began_ns = bench.now_ns;
		lock_until_finished(&bench, locked);
		expect_finished(&bench, STATUS_QUORUM_UNAVAILABLE);
		assert_string_equal(bench.operation.text, "no key");
		assert_int_equal(bench.now_ns, locked == 3 ? began_ns : bench.spec.deadline_ns);
		bench_end(&bench);
	}
	bench_start(&bench, OPERATION_PUT, "eu/k");
	lose(&bench, true);
	lock_until_finished(&bench, 3);
	expect_finished(&bench, STATUS_UNKNOWN_OUTCOME);
	bench_end(&bench);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_request),
		cmocka_unit_test(test_a_replica_that_keeps_refusing_strong_reads_is_asked_last),
		cmocka_unit_test(test_every_status),
		cmocka_unit_test(test_the_retry_flag),
		cmocka_unit_test(test_silence_asks_another_and_late_answers_count),
		cmocka_unit_test(test_an_answer_counts_once),
		cmocka_unit_test(test_hints),
		cmocka_unit_test(test_refused_before_a_byte_leaves),
		cmocka_unit_test(test_deadlines),
		cmocka_unit_test(test_a_refused_write_keeps_its_reason),
		cmocka_unit_test(test_a_write_leaves_an_origin_that_stays_busy),
		cmocka_unit_test(test_scan_of_one_shard),
		cmocka_unit_test(test_a_rejected_certificate),
		cmocka_unit_test(test_a_locked_policy),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
