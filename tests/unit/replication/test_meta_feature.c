/* tests/unit/replication/test_meta_feature.c: the cluster's feature level rises when every node speaks the next one,
 * and never falls. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "tests/unit/replication/meta_apply.h"

/* Of this test, in the place of the program's. */
const struct feature_range feature_range_own = { 1, 3 };

static struct meta_result says(struct cluster_map *map, uint64_t node, uint8_t oldest, uint8_t newest)
{
	struct change change = { .kind = CHANGE_NODE_FEATURES, .node.id = node, .node.features = { oldest, newest } };
	return apply(map, &change);
}

static struct meta_result rise(struct cluster_map *map, uint8_t level, uint64_t away)
{
	struct change change = { .kind = CHANGE_FEATURE_LEVEL, .feature_level = level };
	if (away != 0)
		change.away[change.away_count++] = away;
	return apply(map, &change);
}

/* At level 1, as the version before began it; all nodes but the last run one that speaks 2 as well. */
static struct cluster_map *half_upgraded(void)
{
	struct cluster_map *map = cluster();
	assert_int_equal(map->feature_level, 3); /* a new cluster begins at the newest of its first node */
	map->feature_level = 1;
	for (uint32_t i = 0; i < map->node_count; i++)
		assert_int_equal(says(map, map->nodes[i].id, 1, i + 1 < map->node_count ? 2 : 1).status, STATUS_OK);
	return map;
}

static void test_all_nodes_or_none(void **state)
{
	(void)state;
	struct cluster_map *map = half_upgraded();
	const uint64_t last = map->nodes[map->node_count - 1].id, first = map->nodes[0].id;
	assert_refused(rise(map, 2, 0), STATUS_CONFLICT, "us/us-east-1/b/n8 supports feature levels 1 to 1, not 2");
	assert_int_equal(says(map, last, 1, 2).status, STATUS_OK);
	assert_refused(rise(map, 2, first), STATUS_CONFLICT, "eu/ie/eu-west-1/a/n1 is unreachable");
	assert_refused(rise(map, 3, 0), STATUS_CONFLICT, "supports feature levels 1 to 2, not 3");
	assert_true(map_feature(map, FEATURE_FIRST));
	assert_false(map_feature(map, (enum feature)2));
	uint64_t epoch = map->epoch;
	assert_int_equal(rise(map, 2, 0).status, STATUS_OK);
	assert_int_equal(map->epoch, epoch + 1);
	assert_true(map_feature(map, (enum feature)2));
	assert_int_equal(rise(map, 2, first).status, STATUS_OK); /* asked again: the answer was lost */
	assert_int_equal(map->epoch, epoch + 1);
	assert_refused(rise(map, 1, 0), STATUS_CONFLICT, "cannot be lowered");
	map = reopened(map);
	assert_int_equal(map->feature_level, 2);
	free(map);
}

static void test_who_does_not_fit_stays_out(void **state)
{
	(void)state;
	struct cluster_map *map = half_upgraded();
	struct change change;
	const uint64_t first = map->nodes[0].id, last = map->nodes[map->node_count - 1].id;
	assert_int_equal(says(map, first, 1, 1).status, STATUS_OK); /* back to the version before, as long as it may */
	assert_int_equal(says(map, first, 1, 2).status, STATUS_OK);
	assert_int_equal(says(map, last, 1, 2).status, STATUS_OK);
	assert_int_equal(rise(map, 2, 0).status, STATUS_OK);
	assert_refused(says(map, first, 1, 1), STATUS_UNSUPPORTED, "too old");
	assert_refused(says(map, first, 3, 4), STATUS_UNSUPPORTED, "too new");
	assert_refused(says(map, first, 0, 0), STATUS_INVALID, "did not report");
	assert_refused(says(map, 999, 1, 2), STATUS_NOT_FOUND, "no node 999");
	change_node(&change, "us/us-east-1/c/n9", 1);
	change.node.features = (struct feature_range){ 1, 1 };
	assert_refused(apply(map, &change), STATUS_UNSUPPORTED, "too old");
	change.node.features = (struct feature_range){ 2, 3 };
	assert_int_equal(apply(map, &change).status, STATUS_OK);
	free(map);
}

static void test_an_offline_split_ends_before_level_4(void **state)
{
	(void)state;
	struct cluster_map *map = offline(ruled());
	settle(map);
	for (uint32_t i = 0; i < map->node_count; i++)
		assert_int_equal(says(map, map->nodes[i].id, 1, FEATURE_SESSION_FLOOR).status, STATUS_OK);
	assert_int_equal(
		apply(map, &(struct change){ .kind = CHANGE_SHARD_SPLIT, .range.shard = map->shards[0].id }).status,
		STATUS_OK);
	assert_refused(rise(map, FEATURE_SESSION_FLOOR, 0), STATUS_CONFLICT, "began at feature level 1");
	assert_int_equal(rise(map, FEATURE_SESSION_FLOOR - 1, 0).status, STATUS_OK);
	free(map);
}

/* An older replica would stop at the entry, so the leader must refuse it too. */
static void test_every_kind_waits_for_its_level(void **state)
{
	struct cluster_map *map = cluster();
	struct meta_result result;
	char level[32];

	(void)state;
	for (uint8_t kind = 1; kind <= CHANGE_KIND_LAST; kind++) {
		const uint8_t feature = change_info(kind)->feature;
		struct change change = { .kind = kind };

		assert_int_equal(feature == 0, kind <= CHANGE_FEATURE_LEVEL); /* The last kind of the first release. */
		if (feature == 0)
			continue;
		(void)snprintf(level, sizeof(level), "feature level %u", feature);
		map->feature_level = feature - 1;
		assert_false(meta_prepare(map, &change, &result));
		assert_non_null(strstr(result.flaw.reason, level));
		meta_apply(map, &change, &result);
		assert_int_not_equal(result.status, STATUS_OK);
		assert_non_null(strstr(result.flaw.reason, level));
	}
	free(map);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_all_nodes_or_none),
		cmocka_unit_test(test_who_does_not_fit_stays_out),
		cmocka_unit_test(test_an_offline_split_ends_before_level_4),
		cmocka_unit_test(test_every_kind_waits_for_its_level),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
