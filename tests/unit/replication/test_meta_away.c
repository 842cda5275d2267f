/* Where a new policy's copies go while some nodes are unreachable. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/replication/meta_apply.h"

enum { SHARDS = 6 };

/* The policy can use two nodes in each of three zones. Returns how many copies the unreachable nodes get. */
static unsigned copies_on(const char *const unreachable[], uint16_t count)
{
	struct cluster_map *map = cluster();
	struct policy policy = policy_of("p", "us", 3, SPREAD_NODE);
	struct change change = { .kind = CHANGE_APPLY, .policies = &policy, .policy_count = 1, .away_count = count };
	unsigned copies = 0;

	add_node(map, "us/us-east-1/a/n9");
	add_node(map, "us/us-east-1/b/n10");
	add_node(map, "us/us-east-1/c/n11");
	add_node(map, "us/us-east-1/c/n12");
	policy.shards = SHARDS;
	for (uint16_t i = 0; i < count; i++)
		change.away[i] = map_node_by_place(map, unreachable[i])->id;
	assert_int_equal(apply(map, &change).status, STATUS_OK);
	assert_int_equal(map->shard_count, SHARDS);
	for (const struct map_shard *shard = map->shards; shard < map->shards + SHARDS; shard++)
		for (unsigned i = 0; i < shard->replica_count; i++)
			for (uint16_t j = 0; j < count; j++)
				copies += shard->replicas[i].node == change.away[j];
	free(map);
	return copies;
}

static void test_an_unreachable_node_gets_no_copy(void **state)
{
	(void)state;
	assert_int_equal(copies_on((const char *[]){ "us/us-east-1/c/n11" }, 1), 0);
}

static void test_an_unreachable_zone_keeps_a_copy_of_each_shard(void **state)
{
	(void)state;
	assert_int_equal(copies_on((const char *[]){ "us/us-east-1/c/n11", "us/us-east-1/c/n12" }, 2), SHARDS);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_an_unreachable_node_gets_no_copy),
		cmocka_unit_test(test_an_unreachable_zone_keeps_a_copy_of_each_shard),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
