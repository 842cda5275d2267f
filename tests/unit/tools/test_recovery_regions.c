/* Which fenced regions `cluster restore --lost` readmits. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "tools/topology/recovery_regions.c" // NOLINT(bugprone-suspicious-include)

/* Last, since its fail() is a macro. */
#include <cmocka.h>

static void test_a_region_is_readmitted_only_if_its_members_are_lost(void **state)
{
	(void)state;
	static struct recovery recovery;
	static struct cluster_file file = { .node_count = 1, .nodes[0].place.text = "us/nyc/a/new" };
	static struct map_region regions[] = { { .name = "nyc", .state = REGION_FENCED }, { .name = "sfo" } };
	static struct map_node nodes[] = { { .id = 1, .state = NODE_ACTIVE, .place.text = "us/nyc/a/n1" },
		{ .id = 2, .state = NODE_ACTIVE, .place.text = "us/nyc/b/n2" } };
	static struct cluster_map map = { .regions = regions, .region_count = 2, .nodes = nodes, .node_count = 2 };

	strcpy(file.topology.regions[0].name, "nyc");
	recovery.up.file = &file;
	recovery.up.session.map = &map;
	assert_true(node_set_add(&recovery.lost_nodes, 1));
	assert_false(recovery_readmits(&recovery, regions)); /* n2 would serve again. */
	recovery.up.statuses.count = 1;
	recovery.up.statuses.at[0].node = 2;
	node_status_take(recovery.up.statuses.at, bytes_text("{\"replicas\":[{\"shard\":\"1\",\"last\":7}]}"));
	assert_false(recovery_readmits(&recovery, regions));
	node_status_take(recovery.up.statuses.at, bytes_text("{\"replicas\":[{\"shard\":\"1\",\"last\":0}]}"));
	assert_true(recovery_readmits(&recovery, regions)); /* n2 has joined since the fence. */
	statuses_free(&recovery.up.statuses);
	nodes[1].lost = true;
	assert_true(recovery_readmits(&recovery, regions));
	file.node_count = 0;
	assert_false(recovery_readmits(&recovery, regions)); /* No new node needs it. */
	file.node_count = 1;
	nodes[0].region = nodes[1].region = 1;
	assert_false(recovery_readmits(&recovery, regions)); /* The loss is elsewhere. */
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_region_is_readmitted_only_if_its_members_are_lost),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
