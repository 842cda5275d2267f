/* Which feeds meta accepts, which policies they concern, and what they keep from being removed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/replication/meta_binding.h"

static struct cluster_map *map;

static int set_up(void **state)
{
	(void)state;
	map = ruled();
	map->feature_level = FEATURE_FEEDS;
	for (uint32_t i = 0; i < map->node_count; i++)
		map->nodes[i].features.newest = FEATURE_FEEDS;
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	free(map);
	return 0;
}

#define CREATE(...)  apply(map, &(struct change){ .kind = CHANGE_FEED_CREATE, .feed = { __VA_ARGS__ } })
#define DELETE(...)  apply(map, &(struct change){ .kind = CHANGE_FEED_DELETE, .feed = { __VA_ARGS__ } })
#define PREFIX(text) .prefix = { text }, .prefix_size = sizeof(text) - 1

static uint64_t policy_id(const char *name)
{
	return map_policy_by_name(map, name)->id;
}

static void test_a_name_is_reused_but_an_id_is_not(void **state)
{
	(void)state;
	const struct meta_result first = CREATE(.name = "f"), again = CREATE(.name = "f");

	assert_true(first.id != 0 && again.id == first.id && again.epoch == first.epoch);
	assert_refused(CREATE(.name = "f", .existing = true), STATUS_CONFLICT, "other settings");
	map = reopened(map);
	assert_int_equal(map_feed_by_id(map, first.id)->retain_bytes, FEED_RETAIN_BYTES_DEFAULT);
	assert_int_equal(DELETE(.name = "f").status, STATUS_OK);
	assert_true(CREATE(.name = "f").id > first.id);
	assert_refused(DELETE(.name = "f", .id = first.id), STATUS_NOT_FOUND, "no feed f");
}

static void test_refusals(void **state)
{
	(void)state;
	assert_refused(CREATE(.name = ""), STATUS_INVALID, "name");
	assert_refused(CREATE(.name = "a\"b"), STATUS_INVALID, "name");
	assert_refused(CREATE(.name = "f", .retain_bytes = 1), STATUS_INVALID, "1 KiB");
	assert_refused(CREATE(.name = "f", .consumer = "?"), STATUS_INVALID, "principal");
	assert_refused(CREATE(.name = "f", PREFIX("us/"), .home = policy_id("eu")), STATUS_INVALID, "that home");
	map->feature_level = FEATURE_FEEDS - 1;
	assert_refused(CREATE(.name = "f"), STATUS_CONFLICT, "feature level 3");
	map->feature_level = FEATURE_FEEDS;
	for (unsigned i = 0; i < MAP_FEEDS_MAX; i++)
		assert_int_equal(CREATE(.name = { (char)('a' + i / 8), (char)('a' + i % 8) }).status, STATUS_OK);
	assert_refused(CREATE(.name = "f"), STATUS_TOO_LARGE, "64 feeds");
}

static void test_subjects(void **state)
{
	struct change_binding binding = binding_of("eu/cust/", "eu");

	(void)state;
	binding.subject = SUBJECT_BY_SEGMENT;
	binding.among = bytes_text("eu");
	finish_fence(map, set_binding(map, binding).id);
	assert_refused(CREATE(.name = "f", PREFIX("eu/cust/42")), STATUS_INVALID, "subject binding");
	assert_int_equal(CREATE(.name = "f", PREFIX("eu/cust/")).status, STATUS_OK);
	assert_refused(unset_binding(map, "eu/cust/"), STATUS_CONFLICT, "feed f");
	assert_int_equal(DELETE(.name = "f").status, STATUS_OK);
	assert_int_equal(unset_binding(map, "eu/cust/").status, STATUS_OK);
}

static void test_both_ends_of_a_rebind_capture(void **state)
{
	(void)state;
	const struct feed_definition *all = map_feed_by_id(map, CREATE(.name = "all", PREFIX("eu/")).id);
	const struct feed_definition *one = map_feed_by_id(map, CREATE(.name = "one", .home = policy_id("eu")).id);

	assert_false(map_feed_concerns(map, all, policy_id("default")));
	const uint64_t operation = unset_binding(map, "eu/").id;

	assert_true(map_feed_concerns(map, all, policy_id("default")));
	assert_false(map_feed_concerns(map, one, policy_id("default")));
	finish_stage(map, operation, STAGE_STREAM, 1);
	finish_stage(map, operation, STAGE_HANDOVER, 1);
	assert_true(map_feed_concerns(map, all, policy_id("eu")));
	finish_phase(map, operation, PHASE_PURGE);
	assert_false(map_feed_concerns(map, all, policy_id("eu")));
	assert_refused(apply(map, &(struct change){ .kind = CHANGE_POLICY_DELETE, .deleted_policy = "eu" }),
		STATUS_CONFLICT, "home of feed one");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_a_name_is_reused_but_an_id_is_not, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_refusals, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_subjects, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_both_ends_of_a_rebind_capture, set_up, tear_down),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
