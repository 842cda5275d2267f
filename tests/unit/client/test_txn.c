/* Transactions before anything is sent: whose keys are together, which are refused, and what becomes of one whose keys
 * are parted on the way. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "client/routing/operation.h"
#include "tests/unit/client/world.h"
#include "wire/txn.h"

#define MS ((uint64_t)1000000)

/* Each key is expected to be absent. */
static struct bytes parts_of(const char *const keys[], uint8_t *data, size_t capacity)
{
	struct packer packer;
	pack_init(&packer, data, capacity);
	for (unsigned i = 0; keys[i]; i++) {
		struct txn_part part = { .kind = TXN_EXPECT, .key = bytes_text(keys[i]) };
		txn_part_pack(&part, &packer);
	}
	return pack_result(&packer);
}

static void test_keys_of_one_shard(void **state)
{
	(void)state;
	static const struct {
		const char *keys[4], *guard;
		enum status status;
		const char *says;
	} cases[] = {
		{ { "a" }, NULL, STATUS_OK, NULL }, { { "{t}a", "b{t}", "{t}" }, NULL, STATUS_OK, NULL },
		{ { "{t}a", "b{t}" }, "eu-only", STATUS_POLICY_MISMATCH, "not to eu-only" },
		{ { "eu/{t}a", "eu/{t}b" }, "eu-only", STATUS_OK, NULL },
		{ { "{t}a", "open/{t}b" }, NULL, STATUS_INVALID, "different policies" },
		{ { "{t}a", "eu/{t}b" }, NULL, STATUS_INVALID, "different policies" },
		{ { "a", "b", "c", "d" }, NULL, STATUS_INVALID, "{tag}" }, /* two of them lie in either half */
	};
	struct router *router = router_at("eu/ie/eu-west-1");
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		const char *keys[5] = { cases[i].keys[0], cases[i].keys[1], cases[i].keys[2], cases[i].keys[3], NULL };
		struct router_target target, first;
		char why[ROUTER_WHY_MAX] = "";
		uint8_t data[256];
		struct bytes parts = parts_of(keys, data, sizeof(data));
		assert_int_equal(router_resolve_txn(router, parts, cases[i].guard, &target, why), cases[i].status);
		if (cases[i].status != STATUS_OK) {
			assert_non_null(strstr(why, cases[i].says));
			continue;
		}
		assert_int_equal(router_resolve(router, bytes_text(keys[0]), true, NULL, &first, why), STATUS_OK);
		assert_int_equal(target.shard, first.shard);
		assert_int_equal(target.policy, first.policy);
		assert_int_equal(target.map_epoch, 7);
	}
	free(router);
	/* One key that may not be written from here keeps the others back as well. */
	router = router_at("us/us-east-1");
	struct router_target target;
	char why[ROUTER_WHY_MAX] = "";
	uint8_t data[256];
	struct bytes parts = parts_of((const char *const[]){ "{t}a", "eu/{t}b", NULL }, data, sizeof(data));
	assert_int_equal(router_resolve_txn(router, parts, NULL, &target, why), STATUS_RESIDENCY_REFUSED);
	assert_non_null(strstr(why, "eu-only"));
	free(router);
}

static bool together(const struct router *router, const char *a, const char *b)
{
	return router_together(router, bytes_text(a), bytes_text(b));
}

static void test_together(void **state)
{
	(void)state;
	struct router *router = router_blank("eu/ie/eu-west-1");
	assert_false(together(router, "a", "a")); /* no map, no shard */
	free(router);
	router = router_at("eu/ie/eu-west-1");
	assert_true(together(router, "{t}a", "{t}b"));
	assert_true(together(router, "eu/{t}a", "eu/b{t}c"));
	assert_false(together(router, "{t}a", "eu/{t}b"));
	assert_false(together(router, "{t}a-single-key", "a-single-key"));
	unsigned parted = 0;
	for (char key[2] = "b"; key[0] <= 'z'; key[0]++)
		parted += !together(router, "a", key);
	assert_in_range(parted, 5, 20); /* of 25, in two halves */
	free(router);
}

/* --- on the way --------------------------------------------------------------------------------------------- */

struct bench {
	struct router *router;
	struct lane memory[4];
	struct lanes lanes;
	struct operation_machine operation;
	struct operation_action action;
	struct operation_spec spec;
	uint8_t parts[256];
};

static void bench_start(struct bench *bench, const char *const keys[])
{
	*bench = (struct bench){ .router = router_at("eu/ie/eu-west-1") };
	lanes_init(&bench->lanes, bench->memory, 4, 5);
	bench->spec = (struct operation_spec){ .operation = OPERATION_TXN,
		.level = READ_STRONG,
		.value = parts_of(keys, bench->parts, sizeof(bench->parts)),
		.lanes = &bench->lanes,
		.deadline_ns = 10000 * MS };
	assert_true(lanes_take(&bench->lanes, &bench->spec.ticket));
	bench->action = operation_start(&bench->operation, &bench->spec, bench->router, 42, MS);
	operation_check(&bench->operation);
}

static void reply(struct bench *bench, enum status status, uint64_t epoch)
{
	struct message_reply reply = { .status = (uint32_t)status, .map_epoch = epoch };
	bench->action = operation_replied(&bench->operation, bench->action.attempt, &reply, 2 * MS);
	operation_check(&bench->operation);
}

static void test_it_goes_as_one_write(void **state)
{
	(void)state;
	struct bench bench;
	struct message message;
	bench_start(&bench, (const char *const[]){ "eu/{t}a", "eu/{t}b", NULL });
	assert_int_equal(bench.action.kind, OPERATION_SEND);
	operation_message(&bench.operation, bench.action.node, MS, &message);
	assert_int_equal(message.ask.operation, OPERATION_TXN);
	assert_int_equal(message.ask.policy, EU_ONLY);
	assert_int_equal(message.ask.sequence, 1);
	assert_int_equal(message.ask.key.size, 0);
	assert_true(bytes_equal(message.ask.value, bench.spec.value));
	reply(&bench, STATUS_CONFLICT, 7);
	assert_int_equal(bench.action.kind, OPERATION_FINISHED);
	assert_int_equal(bench.action.status, STATUS_CONFLICT);
	assert_true(bench.action.answered);
	free(bench.router);
}

static void test_keys_apart_send_nothing(void **state)
{
	(void)state;
	struct bench bench;
	bench_start(&bench, (const char *const[]){ "{t}a", "eu/{t}b", NULL });
	assert_int_equal(bench.action.kind, OPERATION_FINISHED);
	assert_int_equal(bench.action.status, STATUS_INVALID);
	free(bench.router);
}

/* One of its keys is bound to another policy while it is under way. What certainly did nothing is refused; what may be
 * in the log of the shard that they were in has an unknown outcome. */
static void test_keys_that_are_parted(void **state)
{
	(void)state;
	for (unsigned lost = 0; lost < 2; lost++) {
		struct bench bench;
		struct cluster_map *map = world_map();
		bench_start(&bench, (const char *const[]){ "{t}a", "{t}b", NULL });
		assert_int_equal(bench.action.kind, OPERATION_SEND);
		if (lost)
			bench.action = operation_lost(&bench.operation, bench.action.attempt, true, 2 * MS);
		assert_int_equal(bench.action.kind, OPERATION_SEND);
		reply(&bench, STATUS_STALE_MAP, 8);
		assert_int_equal(bench.action.kind, OPERATION_FETCH_MAP);
		map->epoch = 8;
		bind_key(map, "{t}b", EU_ONLY);
		assert_int_equal(world_learn(bench.router, map), STATUS_OK);
		bench.action = operation_map_arrived(&bench.operation, 3 * MS);
		assert_int_equal(bench.action.kind, OPERATION_FINISHED);
		assert_int_equal(bench.action.status, lost ? STATUS_UNKNOWN_OUTCOME : STATUS_INVALID);
		free(map);
		free(bench.router);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_keys_of_one_shard),
		cmocka_unit_test(test_together),
		cmocka_unit_test(test_it_goes_as_one_write),
		cmocka_unit_test(test_keys_apart_send_nothing),
		cmocka_unit_test(test_keys_that_are_parted),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
