/* A write's start time, and how a refusal corrects the client's estimate of the shard's clock. */
#include "tests/unit/client/operation_bench.h"

enum { WALL_US = 7000000, SHARD_US = 3000000 };

/* A put of a client that has a clock. */
static void bench_start_at_level(struct bench *bench, uint8_t level)
{
	struct cluster_map *map = world_map();
	bench_start(bench, OPERATION_PUT, "eu/k");
	map->feature_level = level;
	map->epoch++;
	assert_int_equal(world_learn(bench->router, map), STATUS_OK);
	free(map);
	router_set_clock(bench->router, WALL_US, bench->now_ns);
	bench->action = operation_start(&bench->operation, &bench->spec, bench->router, 42, bench->now_ns);
}

static void refuse_start(struct bench *bench)
{
	const struct message_reply refusal = { .status = STATUS_STALE_MAP, .version = SHARD_US };
	bench->action = operation_replied(&bench->operation, bench->operation.attempt_current, &refusal, bench->now_ns);
}

static void test_a_start_time_needs_level_4(void **state)
{
	(void)state;
	struct bench bench;
	bench_start_at_level(&bench, FEATURE_SESSION_FLOOR - 1);
	assert_int_equal(sent(&bench).start_us, 0);
	bench_end(&bench);
}

static void test_the_start_time_is_fixed_while_a_copy_may_be_applied(void **state)
{
	(void)state;
	struct bench bench;
	bench_start_at_level(&bench, FEATURE_SESSION_FLOOR);
	assert_int_equal(sent(&bench).start_us, WALL_US);
	bench.now_ns += MS;
	lose(&bench, false);
	assert_int_equal(sent(&bench).start_us, WALL_US + 1000);
	bench.now_ns += MS;
	lose(&bench, true);
	assert_true(sent(&bench).retry);
	assert_int_equal(sent(&bench).start_us, WALL_US + 1000);
	refuse_start(&bench);
	while (bench.action.kind == OPERATION_WAIT)
		expire(&bench);
	assert_int_equal(sent(&bench).start_us, WALL_US + 1000);
	bench_end(&bench);
}

static void test_a_refused_start_time_corrects_the_clock(void **state)
{
	(void)state;
	struct bench bench;
	bench_start_at_level(&bench, FEATURE_SESSION_FLOOR);
	const uint64_t node = bench.action.node;
	refuse_start(&bench);
	assert_int_equal(bench.action.node, node);
	assert_false(sent(&bench).retry);
	assert_int_equal(sent(&bench).start_us, SHARD_US);
	assert_int_equal(router_start_us(bench.router, sent(&bench).shard, bench.now_ns + MS), SHARD_US + 1000);
	refuse_start(&bench);
	assert_int_equal(sent(&bench).start_us, 0); /* The origin chooses it. */
	bench_end(&bench);
}

/* The start time of the retry of a write whose own was refused twice, the second time for being `ahead_us` late. */
static uint64_t start_of_retry_after_refusals(int64_t ahead_us)
{
	struct bench bench;
	bench_start_at_level(&bench, FEATURE_SESSION_FLOOR);
	refuse_start(&bench);
	const struct message_reply refusal = { .status = STATUS_STALE_MAP, .version = (uint64_t)(SHARD_US - ahead_us) };
	bench.action = operation_replied(&bench.operation, bench.operation.attempt_current, &refusal, bench.now_ns);
	assert_int_equal(sent(&bench).start_us, 0);
	lose(&bench, true);
	assert_true(sent(&bench).retry);
	const uint64_t start_us = sent(&bench).start_us;
	bench_end(&bench);
	return start_us;
}

/* The origin dates the first copy when it arrives, however late, so no shard may apply the retry. */
static void test_a_retry_without_a_start_time_only_looks_for_a_record(void **state)
{
	(void)state;
	assert_int_equal(start_of_retry_after_refusals(2000000), UINT64_MAX);
	assert_int_equal(start_of_retry_after_refusals(-1), 0); /* That shard has evicted records. */
}

static void test_a_shard_that_is_ahead_does_not_keep_resetting_the_clock(void **state)
{
	(void)state;
	const uint64_t future_us = 1000 * (uint64_t)WALL_US;
	const struct message_reply too_old = { .status = STATUS_STALE_MAP, .version = future_us };
	struct bench bench;
	bench_start_at_level(&bench, FEATURE_SESSION_FLOOR);
	const struct cluster_map *map = router_map(bench.router);
	const uint64_t ahead = sent(&bench).shard, other = map->shards[map->shards[0].id == ahead].id;
	router_learn_time(bench.router, ahead, future_us, bench.now_ns);
	assert_int_equal(router_start_us(bench.router, other, bench.now_ns), future_us); /* The client may be wrong. */
	router_learn_time(bench.router, other, WALL_US, bench.now_ns);
	bench.action = operation_replied(&bench.operation, bench.operation.attempt_current, &too_old, bench.now_ns);
	assert_int_equal(sent(&bench).start_us, future_us);
	struct cluster_map *next = world_map();
	next->feature_level = FEATURE_SESSION_FLOOR;
	next->epoch = map->epoch + 1;
	assert_int_equal(world_learn(bench.router, next), STATUS_OK);
	free(next);
	assert_int_equal(router_start_us(bench.router, other, bench.now_ns + MS), WALL_US + 1000);
	assert_int_equal(router_start_us(bench.router, ahead, bench.now_ns + MS), future_us + 1000);
	bench_end(&bench);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_start_time_needs_level_4),
		cmocka_unit_test(test_the_start_time_is_fixed_while_a_copy_may_be_applied),
		cmocka_unit_test(test_a_refused_start_time_corrects_the_clock),
		cmocka_unit_test(test_a_retry_without_a_start_time_only_looks_for_a_record),
		cmocka_unit_test(test_a_shard_that_is_ahead_does_not_keep_resetting_the_clock),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
