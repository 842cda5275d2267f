/* What an operation does while its bytes are on a slow wire, and how much a client requests over it. */
#include "client/routing/attempt.h"
#include "client/routing/downlink.h"
#include "client/routing/patience.h"
#include "tests/unit/client/operation_bench.h"

enum { KIB = 1 << 10, MIB = 1 << 20, STEP_MS = 10 };

/* An operation, and the connection of its first attempt. */
struct scene {
	struct bench bench;
	struct link_progress link;
	struct request_progress request;
	uint64_t node, start_ns;
	bool moves_deadline;
};

static void scene_start(struct scene *scene, uint8_t kind, uint64_t request_size)
{
	*scene = (struct scene){ .link.sent = request_size };
	bench_start(&scene->bench, kind, "eu/k");
	scene->node = scene->bench.action.node;
	scene->start_ns = scene->bench.now_ns;
	scene->request = progress_begin(&scene->link, scene->start_ns);
}

typedef void wire_fn(struct scene *scene);

static void nothing_moves(struct scene *scene)
{
	(void)scene;
}

static void frame_arrives(struct scene *scene)
{
	scene->link.heard_ns = scene->bench.now_ns;
	if (scene->link.frame_ns == 0)
		scene->link.frame_ns = scene->bench.now_ns;
}

static void earlier_replies_arrive(struct scene *scene)
{
	scene->link.heard_ns = scene->bench.now_ns;
	scene->link.received += DOWNLINK_LARGE_BYTES;
}

static void later_replies_arrive(struct scene *scene)
{
	const struct request_progress later = progress_begin(&scene->link, scene->bench.now_ns);

	earlier_replies_arrive(scene);
	progress_answered(&later, &scene->link);
}

static void acknowledge(struct scene *scene, uint64_t size)
{
	scene->link.acknowledged += size;
	progress_move(&scene->request, &scene->link, scene->bench.now_ns);
}

static void request_drains(struct scene *scene)
{
	acknowledge(scene, 2500); /* 2 Mbit/s */
}

static void proxy_takes_all(struct scene *scene)
{
	scene->link.sent += 100 * KIB;
	acknowledge(scene, scene->link.sent - scene->link.acknowledged);
}

static void other_connection_is_full(struct scene *scene)
{
	downlink_note_arrival(router_downlink(scene->bench.router), 1, scene->bench.now_ns);
}

/* Runs until the operation sends again, finishes, or `ms` have passed. Returns the milliseconds since its start. */
static uint64_t run(struct scene *scene, wire_fn *wire, uint64_t ms)
{
	struct bench *bench = &scene->bench;
	const uint64_t end_ns = bench->now_ns + ms * MS;

	do {
		bench->now_ns += STEP_MS * MS;
		wire(scene);
		if (bench->now_ns >= bench->action.until_ns) {
			attempt_excuse(&bench->operation, 1, &scene->request, &scene->link, scene->moves_deadline);
			attempts_review(&bench->operation, bench->now_ns);
		}
		bench->action = operation_expired(&bench->operation, bench->now_ns);
		operation_check(&bench->operation);
	} while (bench->action.kind == OPERATION_WAIT && bench->now_ns < end_ns);
	return (bench->now_ns - scene->start_ns) / MS;
}

static void expect_undisturbed(const struct scene *scene)
{
	assert_int_equal(scene->bench.operation.attempt_last, 1);
	assert_false(router_is_suspect(scene->bench.router, scene->node, scene->bench.now_ns));
}

static uint64_t ms_until_second_send(uint8_t kind, uint64_t request_size, wire_fn *wire)
{
	struct scene scene;

	scene_start(&scene, kind, request_size);
	const uint64_t ms = run(&scene, wire, 5000);

	assert_int_equal(scene.bench.action.kind, OPERATION_SEND);
	bench_end(&scene.bench);
	return ms;
}

static void test_arriving_bytes_are_not_silence(void **state)
{
	wire_fn *const wires[] = { frame_arrives, earlier_replies_arrive };
	struct scene scene;

	(void)state;
	for (unsigned i = 0; i < 2; i++) {
		scene_start(&scene, OPERATION_GET, 100);
		assert_int_equal(run(&scene, wires[i], 4000), 4000);
		expect_undisturbed(&scene);
		/* The node dies, and is left after the usual silence. */
		const uint64_t silence_ms = patience_silence_ns(scene.bench.router, scene.node, false) / MS;

		assert_in_range(run(&scene, nothing_moves, 2000), 4000 + silence_ms, 4000 + silence_ms + STEP_MS);
		assert_int_equal(scene.bench.action.kind, OPERATION_SEND);
		assert_true(router_is_suspect(scene.bench.router, scene.node, scene.bench.now_ns));
		bench_end(&scene.bench);
	}
}

static void test_a_request_that_drains_is_not_resent(void **state)
{
	struct scene scene;

	(void)state;
	scene_start(&scene, OPERATION_PUT, MIB);
	assert_int_equal(run(&scene, request_drains, 4200), 4200);
	expect_undisturbed(&scene);
	assert_true(progress_was_queued(&scene.request, &scene.link, false));
	bench_end(&scene.bench);
}

static void test_other_traffic_does_not_hide_a_stuck_node(void **state)
{
	(void)state;
	assert_int_equal(ms_until_second_send(OPERATION_PUT, MIB, proxy_takes_all),
		ms_until_second_send(OPERATION_PUT, MIB, nothing_moves));
	assert_int_equal(ms_until_second_send(OPERATION_GET, 100, later_replies_arrive),
		ms_until_second_send(OPERATION_GET, 100, nothing_moves));
	assert_int_equal(ms_until_second_send(OPERATION_GET, 100, other_connection_is_full),
		ms_until_second_send(OPERATION_GET, 100, nothing_moves));
}

static void test_the_deadline_moves_only_on_request(void **state)
{
	struct scene scene;

	(void)state;
	scene_start(&scene, OPERATION_GET, 100);
	assert_int_equal(run(&scene, frame_arrives, 30000), 10000);
	expect_finished(&scene.bench, STATUS_TIMED_OUT);
	expect_undisturbed(&scene);
	bench_end(&scene.bench);

	scene_start(&scene, OPERATION_GET, 100);
	scene.moves_deadline = true;
	assert_int_equal(run(&scene, frame_arrives, 30000), 30000);
	reply(&scene.bench, 1, STATUS_OK, 0, 7);
	expect_finished(&scene.bench, STATUS_OK);
	bench_end(&scene.bench);
}

static void expect_replies_of(struct downlink *link, uint64_t size)
{
	for (unsigned i = 0; i < 32; i++)
		downlink_earn(link, false, size);
}

static void test_large_reads_are_not_duplicated_over_a_full_link(void **state)
{
	struct scene scene;

	(void)state;
	for (unsigned has_budget = 0; has_budget < 2; has_budget++) {
		scene_start(&scene, OPERATION_GET, 100);
		struct downlink *link = router_downlink(scene.bench.router);
		const uint64_t silence_ms = patience_silence_ns(scene.bench.router, scene.node, false) / MS;

		expect_replies_of(link, MIB);
		if (has_budget) { /* No hedge, but a retry. */
			assert_in_range(run(&scene, other_connection_is_full, 3000), silence_ms, silence_ms + STEP_MS);
			assert_false(downlink_can_spend(link, false));
		} else {
			downlink_spend(link, false);
			assert_int_equal(run(&scene, other_connection_is_full, 3000), 3000);
			expect_undisturbed(&scene);
			assert_in_range(run(&scene, nothing_moves, 3000), 3500, 3600);
		}
		assert_int_equal(scene.bench.action.kind, OPERATION_SEND);
		bench_end(&scene.bench);
	}
}

static void test_a_hedge_waits_as_long_as_it_would_take(void **state)
{
	struct scene scene;

	(void)state;
	scene_start(&scene, OPERATION_GET, 100);
	struct downlink *link = router_downlink(scene.bench.router);

	assert_int_equal(downlink_duplicate_ns(link, true), 250 * MS);
	downlink_earn(link, true, 100);
	downlink_measure(link, MIB, MS, 401 * MS);
	assert_int_equal(downlink_duplicate_ns(link, true), 0);
	expect_replies_of(link, MIB);
	assert_in_range(run(&scene, nothing_moves, 3000), 400, 400 + STEP_MS);
	assert_int_equal(scene.bench.action.kind, OPERATION_SEND);
	bench_end(&scene.bench);
}

static void test_duplicates_get_a_twentieth_of_the_bytes(void **state)
{
	enum { READS = 2000 };
	struct downlink link = { 0 };
	unsigned duplicates = 0;

	(void)state;
	expect_replies_of(&link, 512 * KIB);
	for (unsigned i = 0; i < READS; i++) {
		for (; downlink_can_spend(&link, false); duplicates++)
			downlink_spend(&link, false);
		downlink_earn(&link, false, 512 * KIB);
	}
	assert_in_range(duplicates, READS / 20, READS / 20 + 3);
}

/* Eight replies that share the link, and end together. */
static void receive_pages(struct downlink *link, uint64_t *now_ns, uint64_t size, uint64_t bytes_per_s)
{
	const uint64_t first_ns = *now_ns;

	*now_ns += 8 * size * 1000 * MS / bytes_per_s;
	for (unsigned i = 0; i < 8; i++)
		downlink_measure(link, size, first_ns, *now_ns);
}

static void test_pages_follow_the_rate(void **state)
{
	const uint64_t timeout_ns = 10000 * MS;
	struct downlink link = { 0 };
	uint64_t now_ns = MS;

	(void)state;
	assert_int_equal(downlink_page_bytes(&link, timeout_ns, 8), 128 * KIB);
	assert_int_equal(downlink_page_bytes(&link, timeout_ns, 1), 0);
	downlink_measure(&link, 64 * KIB, now_ns, now_ns); /* A shaper's burst proves nothing. */
	assert_int_equal(downlink_page_bytes(&link, timeout_ns, 8), 128 * KIB);

	receive_pages(&link, &now_ns, 128 * KIB, 100 * MIB);
	assert_int_equal(downlink_page_bytes(&link, timeout_ns, 8), 0);
	assert_false(downlink_is_full(&link, now_ns));

	for (unsigned i = 0; i < 20; i++)
		receive_pages(&link, &now_ns, 100 * KIB, 240000);
	assert_in_range(downlink_page_bytes(&link, timeout_ns, 8), 99000, 101000);
	assert_true(downlink_is_full(&link, now_ns));
	assert_false(downlink_is_full(&link, now_ns + 1000 * MS));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_arriving_bytes_are_not_silence),
		cmocka_unit_test(test_a_request_that_drains_is_not_resent),
		cmocka_unit_test(test_other_traffic_does_not_hide_a_stuck_node),
		cmocka_unit_test(test_the_deadline_moves_only_on_request),
		cmocka_unit_test(test_large_reads_are_not_duplicated_over_a_full_link),
		cmocka_unit_test(test_a_hedge_waits_as_long_as_it_would_take),
		cmocka_unit_test(test_duplicates_get_a_twentieth_of_the_bytes),
		cmocka_unit_test(test_pages_follow_the_rate),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
