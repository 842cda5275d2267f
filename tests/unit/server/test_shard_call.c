/* Which node a call to another shard's leader goes to, and how it backs off. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/prng.h"
#include "base/time_units.h"
#include "server/node/map_gate.h"
#include "server/node/node_internal.h"
#include "server/node/shard_call.h"
#include "tests/unit/policy/policies.h"

enum { POLICY = 50, SHARD = 60 };
enum { BERLIN = 2, PARIS, WITNESS, ABROAD, UNLISTED }; /* In the order in which the map numbers them. */

static const struct shard_call_rules rules = { .timeout_ms = 1000, .pause_ms = 5 };
static struct map_gate inactive_gate;
static struct node node = { .map_gate = &inactive_gate };
static struct cluster_map *map;
static struct map_shard *shard;
static struct shard_call call;
static struct leader_hint hint;

/* The policy was tightened, so the shard still has a voter abroad. */
static int set_up(void **state)
{
	(void)state;
	map = map_new();
	add_region(map, "eu/de", "");
	add_region(map, "eu/fr", "");
	add_region(map, "us/va", "");
	assert_int_equal(add_node(map, "eu/de/a/n1")->id, BERLIN);
	add_node(map, "eu/fr/a/n2");
	add_node(map, "eu/de/b/n3");
	add_node(map, "us/va/a/n4");
	map->policies[map->policy_count++] = policy_named("eu", "eu");
	map->policies[0].id = POLICY;
	shard = &map->shards[map->shard_count++];
	*shard = (struct map_shard){ .id = SHARD, .policy = POLICY };
	for (uint64_t id = BERLIN; id <= ABROAD; id++)
		shard->replicas[shard->replica_count++] =
			(struct map_replica){ .node = id, .role = id == WITNESS ? ROLE_WITNESS : ROLE_VOTER };
	node.map = map;
	call = (struct shard_call){ .rules = &rules };
	hint = (struct leader_hint){ .shard = SHARD };
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	free(map);
	return 0;
}

static uint64_t route(void)
{
	return call.node = shard_call_route(&node, &call, &hint, shard);
}

static void test_rows_go_only_to_a_permitted_copy(void **state)
{
	unsigned reached = 0;
	struct prng prng;

	(void)state;
	prng_seed(&prng, 1);
	for (unsigned i = 0; i < 1000; i++) {
		reached |= 1u << route();
		if (prng_below(&prng, 4) == 0)
			shard_call_timed_out(&call, &hint);
		else
			shard_call_refused(&call, &hint, call.node, STATUS_NOT_LEADER, prng_below(&prng, UNLISTED + 1));
	}
	assert_int_equal(reached, 1u << BERLIN | 1u << PARIS);
	map->policies[0].store_in = selectors("asia");
	assert_int_equal(route(), 0);
}

static void test_no_rows_go_to_a_fenced_region(void **state)
{
	(void)state;
	map->regions[0].state = REGION_FENCED;
	hint.node = BERLIN;
	for (call.timeouts = 0; call.timeouts < shard->replica_count; call.timeouts++)
		assert_int_equal(route(), PARIS);
}

static void test_the_hint_follows_the_leader(void **state)
{
	(void)state;
	assert_int_equal(route(), BERLIN);
	shard_call_refused(&call, &hint, BERLIN, STATUS_BUSY, 0);
	assert_int_equal(route(), BERLIN);
	shard_call_refused(&call, &hint, BERLIN, STATUS_NOT_LEADER, PARIS);
	assert_int_equal(route(), PARIS);
	shard_call_timed_out(&call, &hint);
	assert_int_equal(route(), BERLIN);
	shard_call_succeeded(&call, &hint, PARIS);
	assert_int_equal(route(), PARIS);

	call.rules = &(struct shard_call_rules){ .shares_hint = true };
	hint.node = BERLIN; /* Another call has found the leader. */
	shard_call_timed_out(&call, &hint);
	assert_int_equal(route(), BERLIN);
	assert_int_equal(leader_hint_of(&hint, 1, SHARD)->node, BERLIN);
	assert_int_equal(leader_hint_of(&hint, 1, SHARD + 1)->node, 0);
}

static void test_waits_double_up_to_a_limit(void **state)
{
	(void)state;
	for (unsigned i = 0; i < 100; i++) {
		assert_int_equal(shard_call_timeout_ns(&call), (1000 * MS_NS) << (i < 3 ? i : 3));
		assert_int_equal(shard_call_timed_out(&call, &hint), 0);
		assert_int_equal(
			shard_call_refused(&call, NULL, BERLIN, STATUS_BUSY, 0), (5 * MS_NS) << (i < 6 ? i : 6));
	}
	shard_call_succeeded(&call, &hint, BERLIN);
	assert_int_equal(shard_call_timeout_ns(&call), 1000 * MS_NS);

	call.rules = &(struct shard_call_rules){ .pause_ms = 4, .pauses_after_timeout = true };
	assert_int_equal(shard_call_timed_out(&call, &hint), 4 * MS_NS);
	assert_int_equal(shard_call_refused(&call, &hint, BERLIN, STATUS_BUSY, 0), 8 * MS_NS);
}

static void test_a_query_gives_up_on_a_silent_hint(void **state)
{
	unsigned reached = 0;
	uint32_t turn = 0;

	(void)state;
	hint.node = UNLISTED;
	for (unsigned i = 0; i < 4; i++)
		assert_int_equal(shard_query_route(&node, &hint, 1, shard, &turn), UNLISTED);
	for (unsigned i = 0; i < 100; i++)
		reached |= 1u << shard_query_route(&node, &hint, 1, shard, &turn);
	assert_int_equal(reached, 1u << BERLIN | 1u << PARIS | 1u << WITNESS | 1u << ABROAD);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_rows_go_only_to_a_permitted_copy, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_no_rows_go_to_a_fenced_region, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_the_hint_follows_the_leader, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_waits_double_up_to_a_limit, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_a_query_gives_up_on_a_silent_hint, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
