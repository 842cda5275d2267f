/* An operation while the map changes: fences, newer rules, and keys that go to another shard. */
#include "tests/unit/client/operation_bench.h"
#include "wire/txn.h"

/* What the session has seen may be in a shard that this map does not know of yet. */
static void test_a_session_that_saw_a_newer_map(void **state)
{
	(void)state;
	struct bench bench;
	bench_start(&bench, OPERATION_GET, "else");
	bench.spec.level = READ_SESSION;
	bench.spec.map_epoch_min = 7;
	bench.action = operation_start(&bench.operation, &bench.spec, bench.router, 42, bench.now_ns);
	assert_int_equal(bench.action.kind, OPERATION_SEND);
	bench.spec.map_epoch_min = 8;
	bench.action = operation_start(&bench.operation, &bench.spec, bench.router, 42, bench.now_ns);
	assert_int_equal(bench.action.kind, OPERATION_FETCH_MAP);
	bench.action = operation_map_arrived(&bench.operation, bench.now_ns); /* the same again */
	assert_int_equal(bench.action.kind, OPERATION_WAIT);
	expire(&bench);
	assert_int_equal(bench.action.kind, OPERATION_FETCH_MAP);
	struct cluster_map *map = world_map();
	map->epoch = 8;
	assert_int_equal(world_learn(bench.router, map), STATUS_OK);
	bench.action = operation_map_arrived(&bench.operation, bench.now_ns);
	assert_int_equal(sent(&bench).map_epoch, 8);
	free(map);
	bench_end(&bench);
}

/* Its caller writes the keys one by one then: so not after a send that may be in a log. */
static void test_a_fenced_key_is_polled_at_the_nearest_replica(void **state)
{
	(void)state;
	struct bench bench;
	bench_start(&bench, OPERATION_PUT, "eu/k");
	const uint64_t nearest = bench.action.node;
	for (unsigned poll = 0; poll < 40; poll++) {
		reply(&bench, bench.action.attempt, STATUS_STALE_MAP, 0, 7);
		assert_int_equal(bench.action.kind, OPERATION_WAIT);
		assert_in_range(bench.action.until_ns - bench.now_ns, 30 * MS, 60 * MS);
		expire(&bench);
		assert_int_equal(bench.action.node, nearest);
	}
	reply(&bench, bench.action.attempt, STATUS_STALE_MAP, 0, 7); /* By now that replica may be cut off. */
	assert_int_equal(bench.action.kind, OPERATION_SEND);
	assert_int_not_equal(bench.action.node, nearest);
	bench_end(&bench);
}

static void test_separable_does_not_wait_at_a_fence(void **state)
{
	(void)state;
	for (unsigned loss = 0; loss < 2; loss++) {
		struct bench bench;
		bench_start(&bench, OPERATION_PUT, "eu/k");
		bench.operation.spec.separable = true;
		if (loss)
			lose(&bench, true);
		reply(&bench, bench.action.attempt, STATUS_STALE_MAP, 0, 7);
		if (loss) {
			expire(&bench);
			assert_true(sent(&bench).retry);
		} else {
			expect_finished(&bench, STATUS_INVALID);
		}
		bench_end(&bench);
	}
}

/* We are in eu and may; for whom we write may too, until a node tells of newer rules. */
static void test_written_for_is_judged_by_each_map(void **state)
{
	(void)state;
	static const struct place abroad = { "us/us-east-1" };
	struct bench bench;
	struct cluster_map *map = world_map();
	bench_start(&bench, OPERATION_PUT, "else");
	bench.spec.written_for = &abroad;
	bench.action = operation_start(&bench.operation, &bench.spec, bench.router, 42, bench.now_ns);
	assert_int_equal(bench.action.kind, OPERATION_SEND);
	reply(&bench, bench.action.attempt, STATUS_STALE_MAP, 0, 8);
	map->epoch = 8;
	map->bindings[map->binding_count - 1].policy = EU_ONLY;
	assert_int_equal(world_learn(bench.router, map), STATUS_OK);
	bench.action = operation_map_arrived(&bench.operation, bench.now_ns);
	expect_finished(&bench, STATUS_RESIDENCY_REFUSED);
	assert_non_null(strstr(bench.operation.text, abroad.text));
	free(map);
	bench_end(&bench);
}

static void test_newer_map(void **state)
{
	(void)state;
	static const enum status refusals[] = { STATUS_STALE_MAP, STATUS_BUSY, STATUS_NOT_LEADER };
	for (size_t i = 0; i < 3; i++) {
		struct bench bench;
		bench_start(&bench, OPERATION_PUT, "else");
		reply(&bench, bench.action.attempt, refusals[i], 0, 8);
		if (bench.action.kind == OPERATION_WAIT)
			expire(&bench);
		assert_int_equal(bench.action.kind, OPERATION_FETCH_MAP);
		bench.action = operation_map_arrived(&bench.operation, bench.now_ns); /* an old one */
		assert_int_equal(bench.action.kind, OPERATION_WAIT);
		expire(&bench);
		assert_int_equal(bench.action.kind, OPERATION_FETCH_MAP);
		struct cluster_map *map = world_map();
		map->epoch = 8;
		map->bindings[map->binding_count - 1].policy = EU_OPEN; /* the catch-all was bound anew */
		assert_int_equal(world_learn(bench.router, map), STATUS_OK);
		bench.action = operation_map_arrived(&bench.operation, bench.now_ns);
		struct message_request ask = sent(&bench);
		assert_int_equal(ask.policy, EU_OPEN); /* nothing was proposed: another shard is fine */
		assert_int_equal(ask.map_epoch, 8);
		assert_false(ask.retry);
		free(map);
		bench_end(&bench);
	}
}

static void test_never_to_another_shard(void **state)
{
	(void)state;
	static const struct {
		uint8_t kind;
		const char *key;
		uint64_t bound_to;
		bool sends;
	} cases[] = {
		{ OPERATION_PUT, "else", EU_OPEN, false },
		{ OPERATION_PUT, "else", EU_ONLY, false },
		{ OPERATION_PUT, "else", EVERYWHERE, true }, /* the same shard as before */
		{ OPERATION_GET, "else", EU_OPEN, true },
	};
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct bench bench;
		bench_start(&bench, cases[i].kind, cases[i].key);
		lose(&bench, true); /* it may have been proposed */
		struct cluster_map *map = world_map();
		map->epoch = 8;
		map->bindings[map->binding_count - 1].policy = cases[i].bound_to;
		assert_int_equal(world_learn(bench.router, map), STATUS_OK);
		lose(&bench, false);
		if (cases[i].sends)
			assert_int_equal(bench.action.kind, OPERATION_SEND);
		else
			expect_finished(&bench, STATUS_UNKNOWN_OUTCOME);
		free(map);
		bench_end(&bench);
	}
}

/* The key's shard was split, or merged: who has the key now has the records of its writes. */
static void test_to_a_shard_that_inherits(void **state)
{
	(void)state;
	const uint64_t hash = hash_key(bytes_text("else"));
	for (unsigned upper = 0; upper < 2; upper++) {
		struct bench bench;
		bench_start(&bench, OPERATION_PUT, "else");
		const uint64_t before = sent(&bench).shard, sequence = sent(&bench).sequence;
		lose(&bench, true);
		struct cluster_map *map = world_map();
		map->epoch = 8;
		map->shards[0].hash_last = map->shards[0].id == before ? hash - 1 : hash;
		map->shards[1].hash_first = map->shards[0].hash_last + 1;
		assert_int_equal(map->shards[0].policy, EVERYWHERE);
		assert_int_equal(world_learn(bench.router, map), STATUS_OK);
		lose(&bench, upper == 1);
		assert_int_equal(bench.action.kind, OPERATION_SEND);
		struct message_request ask = sent(&bench);
		assert_int_not_equal(ask.shard, before);
		assert_int_equal(ask.sequence, sequence);
		assert_true(ask.retry);
		free(map);
		bench_end(&bench);
	}
}

/* Its answer was lost, and its first key went to another policy: the shard of the one that stayed tells the outcome. */
static void test_separable_whose_keys_have_parted(void **state)
{
	(void)state;
	uint8_t bytes[128];
	struct packer parts;
	pack_init(&parts, bytes, sizeof(bytes));
	txn_part_pack(&(struct txn_part){ .kind = TXN_PUT, .key = bytes_text("goes{t}") }, &parts);
	txn_part_pack(&(struct txn_part){ .kind = TXN_PUT, .key = bytes_text("open/stays{t}") }, &parts);
	for (unsigned applied = 0; applied < 2; applied++) {
		struct bench bench;
		struct cluster_map *map = world_map();
		bench_start(&bench, OPERATION_PUT, "else");
		map->epoch = 8;
		map->bindings[map->binding_count - 1].policy = EU_OPEN;
		assert_int_equal(world_learn(bench.router, map), STATUS_OK);
		bench.spec.operation = OPERATION_TXN;
		bench.spec.separable = true;
		bench.spec.key = bytes_of(NULL, 0);
		bench.spec.value = pack_result(&parts);
		bench.action = operation_start(&bench.operation, &bench.spec, bench.router, 42, bench.now_ns);
		const struct message_request first = sent(&bench);
		map->epoch = 9;
		map->bindings[map->binding_count - 1].policy = EVERYWHERE;
		assert_int_equal(world_learn(bench.router, map), STATUS_OK);
		lose(&bench, true);
		const struct message_request inquiry = sent(&bench);
		assert_int_equal(inquiry.operation, OPERATION_CAS);
		assert_true(bytes_equal(inquiry.key, bytes_text("open/stays{t}")));
		assert_int_equal(inquiry.version, UINT64_MAX);
		assert_int_equal(inquiry.shard, first.shard);
		assert_int_equal(inquiry.sequence, first.sequence);
		assert_true(inquiry.retry);
		reply(&bench, bench.action.attempt, applied ? STATUS_OK : STATUS_CONFLICT, 0, 9);
		expect_finished(&bench, applied ? STATUS_OK : STATUS_INVALID);
		free(map);
		bench_end(&bench);
	}
}

/* A read was sent to two shards, since its key was bound to another policy meanwhile: the answer of the first is one.
 */
static void test_whose_answer_it_is(void **state)
{
	(void)state;
	struct bench bench;
	bench_start(&bench, OPERATION_GET, "else");
	uint32_t first = bench.action.attempt;
	uint64_t before = bench.operation.target.shard;
	struct cluster_map *map = world_map();
	map->epoch = 8;
	map->bindings[map->binding_count - 1].policy = EU_OPEN;
	assert_int_equal(world_learn(bench.router, map), STATUS_OK);
	while (bench.operation.target.shard == before)
		expire(&bench);
	assert_int_equal(bench.action.kind, OPERATION_SEND);
	uint64_t now = bench.operation.target.shard, leader = router_leader(bench.router, now);
	reply(&bench, first, STATUS_OK, IE1, 8);
	expect_finished(&bench, STATUS_OK);
	assert_int_equal(bench.action.shard, before);
	assert_int_equal(router_leader(bench.router, now), leader);
	free(map);
	bench_end(&bench);
}

/* Answers the next send, which must go to `shard`, with an unknown outcome from a node that has the map `epoch`. */
static void answer_unknown(struct bench *bench, uint64_t shard, uint64_t epoch)
{
	if (bench->action.kind == OPERATION_WAIT)
		expire(bench);
	assert_int_equal(sent(bench).shard, shard);
	reply(bench, bench->action.attempt, STATUS_UNKNOWN_OUTCOME, 0, epoch);
}

/* Gives the router a map of epoch 8 in which the key has left `shard`. Returns the key's new shard. */
static uint64_t learn_merge(struct bench *bench, uint64_t shard)
{
	const uint64_t hash = hash_key(bench->spec.key);
	struct cluster_map *map = world_map();
	const bool was_lower = map->shards[0].id == shard;
	const uint64_t heir = map->shards[was_lower ? 1 : 0].id;

	map->epoch = 8;
	map->shards[0].hash_last = was_lower ? hash - 1 : hash;
	map->shards[1].hash_first = map->shards[0].hash_last + 1;
	assert_int_equal(world_learn(bench->router, map), STATUS_OK);
	free(map);
	return heir;
}

static void test_a_write_outlives_the_replicas_of_a_merged_shard(void **state)
{
	(void)state;
	for (unsigned informed = 0; informed < 3; informed++) {
		struct bench bench;
		bench_start(&bench, OPERATION_PUT, "else");
		const struct message_request first = sent(&bench);
		for (unsigned i = 0; i < 3; i++)
			answer_unknown(&bench, first.shard, i == informed ? 8 : 7);
		assert_int_equal(bench.action.kind, OPERATION_FETCH_MAP);

		const uint64_t heir = learn_merge(&bench, first.shard);
		bench.action = operation_map_arrived(&bench.operation, bench.now_ns);
		if (bench.action.kind == OPERATION_WAIT)
			expire(&bench);
		assert_int_equal(sent(&bench).sequence, first.sequence);
		assert_true(sent(&bench).retry);
		for (unsigned i = 0; i < 3; i++)
			answer_unknown(&bench, heir, 8);
		expect_finished(&bench, STATUS_UNKNOWN_OUTCOME);
		bench_end(&bench);
	}
}

static void test_unknown_outcomes_are_counted_for_each_shard(void **state)
{
	(void)state;
	struct bench bench;
	bench_start(&bench, OPERATION_PUT, "else");
	const uint64_t shard = sent(&bench).shard;

	answer_unknown(&bench, shard, 8);
	if (bench.action.kind == OPERATION_WAIT)
		expire(&bench);
	const uint64_t heir = learn_merge(&bench, shard);
	answer_unknown(&bench, shard, 8);
	for (unsigned i = 0; i < 3; i++)
		answer_unknown(&bench, heir, 8);
	expect_finished(&bench, STATUS_UNKNOWN_OUTCOME);
	bench_end(&bench);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_session_that_saw_a_newer_map),
		cmocka_unit_test(test_a_fenced_key_is_polled_at_the_nearest_replica),
		cmocka_unit_test(test_separable_does_not_wait_at_a_fence),
		cmocka_unit_test(test_separable_whose_keys_have_parted),
		cmocka_unit_test(test_written_for_is_judged_by_each_map),
		cmocka_unit_test(test_newer_map),
		cmocka_unit_test(test_never_to_another_shard),
		cmocka_unit_test(test_to_a_shard_that_inherits),
		cmocka_unit_test(test_whose_answer_it_is),
		cmocka_unit_test(test_a_write_outlives_the_replicas_of_a_merged_shard),
		cmocka_unit_test(test_unknown_outcomes_are_counted_for_each_shard),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
