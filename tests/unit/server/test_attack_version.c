/* tests/unit/server/test_attack_version.c: a node is given an older version just when the cluster's feature level
 * rises: meta's log has an entry that was right for what the node had said before. The node stops rather than go on by
 * a map that it could neither keep nor pass on. */
#include "replication/meta/meta.h"
#include "tests/unit/server/driver_cluster.h"

static struct cluster cluster;
static struct change change; /* large */

static int setup(void **state)
{
	*state = &cluster;
	cluster_open(&cluster);
	cluster_of_three(&cluster, SLOT_META);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	cluster_close(&cluster);
	return 0;
}

static uint64_t submit(void)
{
	uint64_t token = token_next(&cluster), leader = cluster_leader(&cluster, SLOT_META);
	driver_propose_change(cluster.nodes[leader].drivers[SLOT_META], &change, token, cluster.time);
	return token;
}

static void begin_cluster(void)
{
	change.kind = CHANGE_INIT;
	strcpy(change.init.name, "acme");
	change.init.cluster[0] = 1;
	strcpy(change.init.region.site.place.text, "eu/r0");
	strcpy(change.init.region.name, "r0");
	change.init.region.ca_size = 100;
	strcpy(change.init.node.place.text, "eu/r0/a/n1");
	change.init.node.incarnation = 11;
	change.init.node.features = feature_range_own;
	change.init.node.addresses.count = 1;
	strcpy(change.init.node.addresses.at[0].address, "127.0.0.1:1");
	assert_int_equal(await(&cluster, submit())->outcome.status, STATUS_OK);
	cluster_run(&cluster, 500);
}

static void test_a_level_that_this_version_does_not_speak(void **state)
{
	(void)state;
	begin_cluster();
	memset(&change, 0, sizeof(change));
	change.kind = CHANGE_FEATURE_LEVEL;
	change.feature_level = (uint8_t)(feature_range_own.newest + 1);
	assert_int_equal(await(&cluster, submit())->outcome.status, STATUS_CONFLICT); /* refused: all go on */
	cluster_run(&cluster, 500);
	for (uint64_t id = 1; id <= 3; id++) {
		assert_int_equal(cluster.nodes[id].fatal, STATUS_OK);
		cluster.nodes[id].map->nodes[0].features.newest = change.feature_level;
	}
	submit();
	cluster_run(&cluster, 500);
	for (uint64_t id = 1; id <= 3; id++) {
		assert_int_equal(cluster.nodes[id].fatal, STATUS_UNSUPPORTED);
		assert_int_equal(cluster.nodes[id].map->feature_level, feature_range_own.newest);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_a_level_that_this_version_does_not_speak, setup, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
