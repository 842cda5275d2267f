/* The choice of a leader from the round trips between regions. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/prng.h"
#include "policy/placement/central.h"
#include "policy/placement/placement.h"
#include "policy/placement/plan.h"
#include "tests/unit/policy/policies.h"

enum { US, EU, AP, EU_B, EU_C }; /* Positions of nodes in the map. The first three are also those of regions. */
enum { EVERYONE = 0xffff };

static struct cluster_map *map;
static struct rtt_matrix matrix;
static struct policy policy;
static struct map_shard stored;
static struct membership membership;
static struct central_shard shard;

static void set_rtts(uint32_t us_eu_us, uint32_t eu_ap_us, uint32_t us_ap_us)
{
	rtt_matrix_init(&matrix, 3);
	rtt_matrix_add(&matrix, US, EU, us_eu_us);
	rtt_matrix_add(&matrix, EU, AP, eu_ap_us);
	rtt_matrix_add(&matrix, US, AP, us_ap_us);
	for (uint32_t i = 0; i < 3; i++)
		rtt_matrix_add(&matrix, i, i, 500);
}

static void place_on(const unsigned nodes[], uint8_t count)
{
	stored = (struct map_shard){ .wanted_count = count };
	for (unsigned i = 0; i < count; i++)
		stored.wanted[i] =
			(struct map_replica){ .replica = i + 1, .node = map->nodes[nodes[i]].id, .role = ROLE_VOTER };
	assert_true(placement_membership(map, &policy, stored.wanted, count, &membership));
	shard = (struct central_shard){ map, &matrix, &policy, &membership, 0, EVERYONE, EVERYONE };
}

/* A copy in each region of wan3. */
static int set_up(void **state)
{
	(void)state;
	map = map_new();
	add_region(map, "us/us-east-1", "");
	add_region(map, "eu/ie/eu-west-1", "");
	add_region(map, "ap/sg/ap-southeast-1", "");
	add_node(map, "us/us-east-1/a/n1");
	add_node(map, "eu/ie/eu-west-1/a/n1");
	add_node(map, "ap/sg/ap-southeast-1/a/n1");
	add_node(map, "eu/ie/eu-west-1/b/n2");
	add_node(map, "eu/ie/eu-west-1/c/n3");
	policy = policy_named("default", "*");
	policy_complete(&policy, FIELD_STORE_IN);
	set_rtts(68000, 175000, 215000);
	place_on((const unsigned[]){ US, EU, AP }, 3);
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	free(map);
	return 0;
}

static void assert_goes_to(unsigned from_us, unsigned from_eu, unsigned from_ap)
{
	assert_int_equal(central_leader(&shard, EVERYONE, US), from_us);
	assert_int_equal(central_leader(&shard, EVERYONE, EU), from_eu);
	assert_int_equal(central_leader(&shard, EVERYONE, AP), from_ap);
}

static void test_middle_region_leads(void **state)
{
	(void)state;
	assert_goes_to(EU, EU, EU);
	policy.reads = READS_LOCAL;
	assert_goes_to(EU, EU, EU);
	policy.reads = READS_LEADER;
	set_rtts(25000, 39000, 22000); /* The distances of eu3. */
	assert_goes_to(US, US, US);
}

static void test_small_gains_move_nothing(void **state)
{
	(void)state;
	set_rtts(68000, 190000, 190000);
	assert_int_equal(central_leader(&shard, EVERYONE, US), US);
	assert_int_equal(central_leader(&shard, EVERYONE, EU), EU);
	set_rtts(68000, 190000, 200000); /* 3.3 ms, but 3%. */
	assert_goes_to(US, EU, EU);
	set_rtts(68000, 190000, 206000);
	assert_goes_to(EU, EU, EU);
	set_rtts(500, 1500, 2500); /* Over 50%, but 1 ms. */
	assert_goes_to(US, EU, AP);
}

static void test_only_permitted_writers_count(void **state)
{
	(void)state;
	policy.write_from = selectors("ap");
	assert_goes_to(AP, EU, AP); /* EU is as fast for these writes, but farther for strong reads. */
	policy.write_from = selectors("us");
	assert_goes_to(US, EU, US);
}

static void test_only_candidates_are_chosen(void **state)
{
	(void)state;
	assert_int_equal(central_leader(&shard, 1 << US, AP), US);
	assert_int_equal(central_leader(&shard, 0, AP), AP);
	shard.permitted = 1 << US | 1 << AP;
	assert_int_equal(central_leader(&shard, EVERYONE, AP), US);
	assert_int_equal(central_leader(&shard, EVERYONE, US), US);
}

static void test_unreachable_member_acknowledges_nothing(void **state)
{
	(void)state;
	shard.reachable = 1 << US | 1 << AP; /* Every write now needs both of these. */
	assert_int_equal(central_leader(&shard, EVERYONE, AP), AP);
	assert_int_equal(central_leader(&shard, EVERYONE, US), US);
}

static void test_unknown_round_trip_moves_nothing(void **state)
{
	(void)state;
	set_rtts(68000, 175000, LATENCY_UNKNOWN);
	assert_goes_to(US, EU, AP);
	rtt_matrix_init(&matrix, 3);
	assert_goes_to(US, EU, AP);
}

/* Of the shards that divide the hash space evenly and are led by `leader`, how many go to each member. */
static void count_leaders(unsigned shards, unsigned leader, unsigned counts[REPLICAS_MAX])
{
	memset(counts, 0, REPLICAS_MAX * sizeof(counts[0]));
	for (unsigned i = 0; i < shards; i++) {
		shard.hash_first = i * (UINT64_MAX / shards);
		counts[central_leader(&shard, EVERYONE, leader)]++;
	}
}

static void test_voters_of_the_best_region_share(void **state)
{
	(void)state;
	unsigned counts[REPLICAS_MAX];

	place_on((const unsigned[]){ EU_C, US, EU, AP, EU_B }, 5);
	for (unsigned leader = 0; leader < 5; leader++) {
		count_leaders(12, leader, counts);
		assert_int_equal(counts[0], 4);
		assert_int_equal(counts[2], 4);
		assert_int_equal(counts[4], 4);
	}
	const unsigned assigned = central_leader(&shard, EVERYONE, 1), other = assigned == 0 ? 2 : 0;
	assert_int_equal(central_leader(&shard, EVERYONE & ~(1U << assigned), other), other);
}

static void test_nearby_voters_are_left_alone(void **state)
{
	(void)state;
	unsigned counts[REPLICAS_MAX];

	place_on((const unsigned[]){ EU, EU_B, EU_C }, 3);
	count_leaders(12, 1, counts);
	assert_int_equal(counts[1], 12);
	set_rtts(800, 800, 800);
	place_on((const unsigned[]){ EU, EU_B, US }, 3);
	count_leaders(12, 1, counts);
	assert_int_equal(counts[1], 12);
}

static void test_one_transfer_is_enough(void **state)
{
	(void)state;
	struct prng prng;

	prng_seed(&prng, 1);
	for (unsigned run = 0; run < 2000; run++) {
		const uint8_t count = (uint8_t)(3 + prng_below(&prng, 3));
		const unsigned leader = (unsigned)prng_below(&prng, count);
		const member_set able = (member_set)prng_below(&prng, 32) | 1U << leader;

		policy.reads = prng_below(&prng, 2) == 0 ? READS_LOCAL : READS_LEADER;
		place_on((const unsigned[]){ US, EU, AP, EU_B, EU_C }, count);
		shard.hash_first = prng_next(&prng);
		set_rtts(1 + (uint32_t)prng_below(&prng, 200000), 1 + (uint32_t)prng_below(&prng, 200000),
			1 + (uint32_t)prng_below(&prng, 200000));
		const unsigned chosen = central_leader(&shard, able, leader);
		assert_true(able >> chosen & 1);
		assert_int_equal(central_leader(&shard, able, chosen), chosen);
	}
}

static void test_plan_predicts_the_choice(void **state)
{
	(void)state;
	const uint64_t us = map->nodes[US].id, eu = map->nodes[EU].id, ap = map->nodes[AP].id;

	assert_int_equal(plan_leader(map, &matrix, &policy, &stored, 0), eu);
	assert_int_equal(plan_leader(map, &matrix, &policy, &stored, ap), eu);
	stored.wanted[EU].role = ROLE_WITNESS;
	assert_int_not_equal(plan_leader(map, &matrix, &policy, &stored, ap), eu);
	stored.wanted[EU].role = ROLE_VOTER;
	policy.lead_in = selectors("ap *");
	assert_int_equal(plan_leader(map, &matrix, &policy, &stored, us), ap);
	policy.lead_in = selectors("*");
	assert_int_equal(plan_leader(map, &matrix, &policy, &stored, us), eu);
	policy.follow = true;
	assert_int_equal(plan_leader(map, &matrix, &policy, &stored, us), us);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_middle_region_leads, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_small_gains_move_nothing, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_only_permitted_writers_count, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_only_candidates_are_chosen, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_unreachable_member_acknowledges_nothing, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_unknown_round_trip_moves_nothing, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_voters_of_the_best_region_share, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_nearby_voters_are_left_alone, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_one_transfer_is_enough, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_plan_predicts_the_choice, set_up, tear_down),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
