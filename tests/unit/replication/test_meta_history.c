/* Which nodes must confirm an erasure once meta has forgotten versions of the policy, or operations. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "policy/erasure/scope.h"
#include "policy/map/operation_history.h"
#include "policy/map/versions.h"
#include "policy/map/statement.h"
#include "replication/meta/meta_internal.h"
#include "tests/unit/replication/meta_binding.h"

enum { EU_NODES = 6, ALL_NODES = 8, OLD_LEVEL = FEATURE_FORGOTTEN_VERSIONS - 1 };

static struct cluster_map *map;
static uint64_t planned_us; /* The clock of the client that plans an erasure. */

static int set_up(void **state)
{
	(void)state;
	map = cluster();
	planned_us = 0;
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	free(map);
	return 0;
}

/* Applies the policy `times` times, each with another staleness. */
static void edit(const char *name, const char *store_in, unsigned times)
{
	struct policy policy = policy_of(name, store_in, 1, SPREAD_NODE);

	policy.shards = 1;
	while (times-- > 0) {
		policy.isolated_stale_ms = (uint32_t)map->epoch;
		assert_int_equal(apply_rules(map, &policy, 1, NULL, 0).status, STATUS_OK);
		settle(map);
	}
}

static void apply_ok(struct change change)
{
	assert_int_equal(apply(map, &change).status, STATUS_OK);
}

static struct erase_request request;

static uint32_t nodes_for(enum erase_kind kind, const char *erased, const char *name)
{
	const struct erase_target target = { .kind = (uint8_t)kind,
		.name = bytes_text(erased),
		.now_us = planned_us,
		.policy_count = 1,
		.policies = { map_policy_by_name(map, name)->id } };

	assert_int_equal(erase_plan(map, &target, &request), STATUS_OK);
	assert_true(erase_request_matches(map, &request));
	return request.node_count;
}

static uint32_t confirming_nodes(const char *name)
{
	return nodes_for(ERASE_KEY, "k", name);
}

/* Pushes all older versions out of the history, and then empties it. */
static void churn_other_policies(void)
{
	edit("a", "*", 1 + POLICY_VERSIONS_MAX);
	edit("b", "*", 1 + POLICY_VERSIONS_MAX);
	assert_int_equal(map->version_count, map->version_max);
	apply_ok((struct change){ .kind = CHANGE_POLICY_DELETE, .deleted_policy = "a" });
	apply_ok((struct change){ .kind = CHANGE_POLICY_DELETE, .deleted_policy = "b" });
	assert_int_equal(map->version_count, 0);
}

static void test_edits_add_no_nodes(void **state)
{
	(void)state;
	edit("p", "eu", 1 + POLICY_VERSIONS_MAX);
	assert_false(policy_has_forgotten_versions(map, map_policy_by_name(map, "p")));
	edit("p", "eu", 3);
	edit("other", "*", 1 + POLICY_VERSIONS_MAX);
	map = reopened(map);
	assert_int_equal(map->version_count, map->version_max);
	assert_true(policy_has_forgotten_versions(map, map_policy_by_name(map, "p")));
	assert_int_equal(confirming_nodes("p"), EU_NODES);
}

static void test_a_forgotten_place_is_still_asked(void **state)
{
	(void)state;
	edit("p", "us/us-east-1/a", 1);
	edit("p", "eu/ie/eu-west-1/a", 1);
	assert_int_equal(confirming_nodes("p"), 2);
	churn_other_policies();
	map = reopened(map);
	assert_int_equal(confirming_nodes("p"), 3); /* All of us-east-1. */
	edit("p", "eu/ie/eu-west-1/a", 2 * POLICY_VERSIONS_MAX);
	assert_int_equal(confirming_nodes("p"), 3);
}

static void test_a_place_that_returned_and_left_again_is_still_asked(void **state)
{
	(void)state;
	edit("p", "us", 1);
	edit("p", "eu", POLICY_VERSIONS_MAX - 1);
	edit("p", "us", 3);
	edit("p", "eu", 2 * POLICY_VERSIONS_MAX);
	assert_int_equal(confirming_nodes("p"), ALL_NODES);
}

static void test_the_region_of_a_former_node_counts(void **state)
{
	struct site site;

	(void)state;
	assert_int_equal(add_region(map, "za/za-1", NULL).status, STATUS_OK);
	map->formers[map->former_count++] = (struct map_former){ .id = map->id_next++, .place = { "za/za-1/a/n9" } };
	edit("p", "*", 1);
	edit("p", "eu", 2 * POLICY_VERSIONS_MAX);
	assert_true(map_site(map, &map->formers[0].place, &site));
	assert_true(policy_may_have_stored(map, map_policy_by_name(map, "p"), &site));
}

static void test_removing_a_region_keeps_the_others(void **state)
{
	(void)state;
	assert_int_equal(add_region(map, "za/za-1", NULL).status, STATUS_OK);
	assert_int_equal(add_region(map, "uk/uk-1", NULL).status, STATUS_OK);
	add_node(map, "uk/uk-1/a/n9");
	edit("p", "uk", 1);
	edit("p", "us", 1);
	edit("p", "eu/ie", 2 * POLICY_VERSIONS_MAX);
	assert_int_equal(confirming_nodes("p"), 5);
	apply_ok((struct change){ .kind = CHANGE_REGION_REMOVE, .drain.region = "za-1" });
	assert_int_equal(confirming_nodes("p"), 5);
}

static void test_what_level_3_forgot_may_have_been_anywhere(void **state)
{
	(void)state;
	map->feature_level = OLD_LEVEL;
	edit("hidden", "eu", 2);
	churn_other_policies();
	edit("full", "eu", 1 + POLICY_VERSIONS_MAX);
	edit("young", "eu", 2);
	assert_int_equal(confirming_nodes("full"), ALL_NODES);
	map = reopened(map);
	apply_ok((struct change){ .kind = CHANGE_FEATURE_LEVEL, .feature_level = FEATURE_FORGOTTEN_VERSIONS });
	assert_int_equal(confirming_nodes("hidden"), ALL_NODES);
	assert_int_equal(confirming_nodes("full"), ALL_NODES);
	assert_int_equal(confirming_nodes("young"), EU_NODES);
}

/* An older domctl signs the versions that its own code would keep. */
static void test_both_levels_sign_the_same_versions(void **state)
{
	uint8_t digests[2][SHA256_SIZE];

	(void)state;
	for (unsigned i = 0; i < 2; i++) {
		free(map);
		map = cluster();
		map->feature_level = (uint8_t)(OLD_LEVEL + i);
		edit("p", "*", 1);
		edit("p", "eu", 1 + POLICY_VERSIONS_MAX);
		assert_true(rules_section_digest(map, RULES_VERSIONS, digests[i]));
	}
	assert_memory_equal(digests[0], digests[1], SHA256_SIZE);
}

static void test_a_copy_without_room_for_versions_asks_every_node(void **state)
{
	static uint8_t bytes[16 << 10];
	struct packer packer;

	(void)state;
	edit("p", "eu", 2);
	pack_init(&packer, bytes, sizeof(bytes));
	cluster_map_encode(map, &packer);
	map->version_max = 0;
	assert_int_equal(cluster_map_decode(pack_result(&packer), map), STATUS_OK);
	assert_int_equal(confirming_nodes("p"), ALL_NODES);
}

static uint64_t move(struct change_binding binding)
{
	const uint64_t id = set_binding(map, binding).id;

	finish_fence(map, id);
	while (map_operation_find(map, id)->state == OPERATION_RUNNING)
		finish_phase(map, id, map_operation_find(map, id)->phase);
	return id;
}

static uint64_t move_to(const char *prefix, const char *policy)
{
	return move(binding_of(prefix, policy));
}

/* Moves a prefix from the policy "us" to "p", and returns the operation. */
static uint64_t rebind(const char *prefix)
{
	assert_int_equal(set_binding(map, binding_of(prefix, "us")).status, STATUS_OK);
	return move_to(prefix, "p");
}

static uint64_t due_us_of(uint64_t operation)
{
	return map_operation_find(map, operation)->ended_us + ERASE_WITHIN_S_DEFAULT * UINT64_C(1000000);
}

/* Ends as many operations as the map holds. Whatever it forgets for them must be before the point that it reports. */
static void churn_operations(uint64_t now_us)
{
	for (uint32_t i = 0; i < map->operation_max; i++) {
		const bool full = map->operation_count == map->operation_max;
		const uint64_t forgotten = full ? map->operations[map_operation_to_forget(map, now_us)].id : 0;
		struct map_operation *operation = meta_operation_begin(map, OPERATION_PLACE, 0, 0, now_us);

		meta_operation_add_shard(operation, map->shards[0].id);
		meta_operation_moved(operation, map->shards[0].id, now_us);
		assert_true(!full || map_operations_complete_from(map) > forgotten);
	}
}

static void test_a_rebind_is_remembered_for_its_sources_erase_within(void **state)
{
	(void)state;
	edit("p", "eu", 1);
	edit("us", "us", 1);
	const uint64_t id = rebind("k");
	const uint64_t due_us = due_us_of(id);

	churn_operations(due_us);
	assert_int_equal(confirming_nodes("p"), ALL_NODES);
	assert_false(map_operations_since(map, id));
	assert_true(map_operations_since(map, map->operations[1].id));
	churn_operations(due_us + 1);
	assert_int_equal(confirming_nodes("p"), EU_NODES);
}

static void test_rebinds_leave_half_of_the_table_to_other_operations(void **state)
{
	(void)state;
	edit("p", "eu", 1);
	edit("us", "us", 1);
	const uint64_t ids[] = { rebind("a"), rebind("b"), rebind("c"), rebind("d") };

	assert_int_equal(map->operation_max, 6);
	churn_operations(0);
	assert_null(map_operation_find(map, ids[0]));
	for (unsigned i = 1; i < 4; i++)
		assert_non_null(map_operation_find(map, ids[i]));
}

/* Has the map forget the rebinds of "t/a1" and "t/a2" while they matter. Returns until when they do. */
static uint64_t crowd_out_rebinds(void)
{
	edit("p", "eu", 1);
	edit("us", "us", 1);
	const uint64_t ids[] = { rebind("t/a1"), rebind("t/a2"), rebind("x"), rebind("y"), rebind("z") };
	const uint64_t due_us = due_us_of(ids[1]);

	churn_operations(0);
	map = reopened(map);
	assert_null(map_operation_find(map, ids[0]));
	assert_null(map_operation_find(map, ids[1]));
	return due_us;
}

/* What a node says of the last request. A level 2 client sends no evidence. */
static uint64_t lacks_until(const char *known, bool evidence)
{
	const struct erase_query query = { .evidence = evidence, .known = bytes_text(known) };

	return erase_lacks_source_until(map, &request, &query);
}

static void test_the_source_of_a_forgotten_rebind_is_still_asked(void **state)
{
	(void)state;
	const uint64_t due_us = crowd_out_rebinds();

	assert_int_equal(nodes_for(ERASE_KEY, "t/a1/k", "p"), ALL_NODES);
	assert_int_equal(nodes_for(ERASE_KEY, "t/a2/k", "p"), ALL_NODES);
	assert_int_equal(nodes_for(ERASE_PREFIX, "t/", "p"), ALL_NODES);
	assert_true(erase_rebind_links(map, request.policies[0].id, request.policies[1].id));
	assert_int_equal(lacks_until("t/", true), 0);
	request.policy_count = 1; /* As a level 3 client plans it. */
	assert_int_equal(lacks_until("t/", true), due_us);
	assert_int_equal(nodes_for(ERASE_KEY, "t/a3", "p"), EU_NODES);
	assert_int_equal(nodes_for(ERASE_KEY, "t/", "p"), EU_NODES);
	assert_int_equal(lacks_until("t/", true), 0);
	churn_operations(due_us + 1);
	assert_int_equal(map->forgotten_rebinds.count, 0);
}

static void test_a_source_expires_without_further_operations(void **state)
{
	(void)state;
	planned_us = crowd_out_rebinds();
	assert_int_equal(nodes_for(ERASE_KEY, "t/a1/k", "p"), ALL_NODES);
	planned_us++;
	assert_int_equal(nodes_for(ERASE_KEY, "t/a1/k", "p"), EU_NODES);
}

static void test_a_level_2_request_without_a_name_lacks_every_source(void **state)
{
	(void)state;
	const uint64_t due_us = crowd_out_rebinds();

	assert_int_equal(nodes_for(ERASE_KEY, "t/", "p"), EU_NODES);
	assert_int_equal(lacks_until("", false), due_us);
	assert_int_equal(lacks_until("t/", false), 0);
	assert_int_equal(lacks_until("", true), 0);
}

static void add_source(uint64_t policy, uint64_t until_us, const char *prefix)
{
	struct rebound_source *source = &map->forgotten_rebinds.sources[map->forgotten_rebinds.count++];

	*source = (struct rebound_source){ policy, until_us, .prefix_size = (uint8_t)strlen(prefix) };
	memcpy(source->prefix, prefix, source->prefix_size);
}

static void test_sources_that_do_not_fit_are_left_to_the_nodes(void **state)
{
	(void)state;
	edit("p", "eu", 1);
	edit("us", "us", 1);
	rebind("k");
	for (unsigned i = 1; i <= ERASE_POLICIES_MAX; i++)
		add_source(map->id_next++, i, "k");
	assert_int_equal(confirming_nodes("p"), ALL_NODES);
	assert_int_equal(request.policy_count, ERASE_POLICIES_MAX);
	assert_non_null(erase_request_policy(&request, map_policy_by_name(map, "us")->id));
	assert_int_equal(lacks_until("k", true), ERASE_POLICIES_MAX);
	assert_int_equal(lacks_until("", true), ERASE_POLICIES_MAX);
}

static void test_every_prefix_of_a_source_links_it(void **state)
{
	(void)state;
	edit("p", "eu", 1);
	edit("q", "eu", 1);
	assert_int_equal(set_binding(map, binding_of("a/", "p")).status, STATUS_OK);
	assert_int_equal(set_binding(map, binding_of("b/", "q")).status, STATUS_OK);
	const uint64_t source = map->id_next++, q = map_policy_by_name(map, "q")->id;

	add_source(source, UINT64_MAX, "a/");
	assert_false(erase_rebind_links(map, q, source));
	add_source(source, UINT64_MAX, "b/");
	assert_true(erase_rebind_links(map, q, source));
}

/* Adds "p" and "q", whose rebinds expire long before those from "us". */
static void add_brief_policies(void)
{
	struct policy brief[] = { policy_of("p", "eu", 1, SPREAD_NODE), policy_of("q", "eu", 1, SPREAD_NODE) };

	brief[0].shards = brief[1].shards = 1;
	brief[0].erase_within_s = brief[1].erase_within_s = ERASE_WITHIN_S_MIN;
	assert_int_equal(apply_rules(map, brief, 2, NULL, 0).status, STATUS_OK);
	edit("us", "us", 1);
}

static void test_a_forgotten_rebind_does_not_hide_an_earlier_one(void **state)
{
	(void)state;
	add_brief_policies();
	const uint64_t outer = rebind("k"), inner = move_to("k/1", "q");

	churn_operations(due_us_of(outer));
	assert_non_null(map_operation_find(map, outer));
	assert_null(map_operation_find(map, inner));
	assert_int_equal(nodes_for(ERASE_KEY, "k/1/k", "q"), ALL_NODES);
}

/* Rebinds "acme/" and "zeta/", and then the key "acme/k", whose operation the map forgets. */
static void forget_rebind_of_a_key(bool with_filter)
{
	const struct bytes key = bytes_text("acme/k");
	struct change_binding exact = { .exact = true, .hash = hash_keyed(key, map->hash_secret), .policy = "p" };

	add_brief_policies();
	const uint64_t due_us = due_us_of(rebind("acme/"));

	rebind("zeta/");
	if (with_filter)
		exact.filter = prefix_filter_of(key, map->hash_secret);
	assert_int_equal(set_binding(map, exact).status, STATUS_OK);
	strcpy(exact.policy, "q");
	const uint64_t id = move(exact);

	churn_operations(due_us);
	assert_null(map_operation_find(map, id));
	assert_int_equal(nodes_for(ERASE_KEY, "acme/k", "q"), ALL_NODES);
	assert_int_equal(nodes_for(ERASE_KEY, "other/k", "p"), EU_NODES);
}

static void test_a_forgotten_rebind_of_a_key_involves_no_other_prefix(void **state)
{
	(void)state;
	forget_rebind_of_a_key(false);
	assert_int_equal(map->forgotten_rebinds.count, 2);
}

static void test_a_keys_filter_rules_out_earlier_rebinds(void **state)
{
	(void)state;
	forget_rebind_of_a_key(true);
	assert_int_equal(map->forgotten_rebinds.count, 1);
}

static void rebind_key(const char *name, bool with_filter)
{
	const struct bytes key = bytes_text(name);
	struct change_binding exact = { .exact = true, .hash = hash_keyed(key, map->hash_secret), .policy = "us" };

	if (with_filter)
		exact.filter = prefix_filter_of(key, map->hash_secret);
	assert_int_equal(set_binding(map, exact).status, STATUS_OK);
	strcpy(exact.policy, "p");
	move(exact);
}

/* Has the map forget the rebinds of the keys "acme/k" and "beta/k" from "us" while they matter. */
static void crowd_out_keys(bool with_filter)
{
	edit("p", "eu", 1);
	edit("us", "us", 1);
	rebind_key("acme/k", with_filter);
	rebind_key("beta/k", with_filter);
	rebind("x");
	rebind("y");
	rebind("z");
	churn_operations(0);
	map = reopened(map);
}

static void test_a_forgotten_rebind_of_a_key_concerns_only_names_that_may_contain_it(void **state)
{
	(void)state;
	crowd_out_keys(true);
	assert_int_equal(set_binding(map, binding_of("other/", "p")).status, STATUS_OK);
	assert_int_equal(nodes_for(ERASE_KEY, "acme/other", "p"), EU_NODES);
	assert_int_equal(lacks_until("", false), 0);
	assert_int_equal(nodes_for(ERASE_PREFIX, "other/", "p"), EU_NODES);
	assert_int_equal(lacks_until("other/", true), 0);
	assert_int_equal(nodes_for(ERASE_SUBJECT, "other/", "p"), EU_NODES);
	assert_int_equal(nodes_for(ERASE_SUBJECT, "acme/", "p"), ALL_NODES);
	assert_int_equal(nodes_for(ERASE_KEY, "beta/k", "p"), ALL_NODES);
	assert_int_equal(nodes_for(ERASE_KEY, "acme/k", "p"), ALL_NODES);
	request.policy_count = 1; /* As a level 3 client plans it. */
	assert_int_not_equal(lacks_until("", true), 0);
	assert_int_equal(nodes_for(ERASE_PREFIX, "acme/", "p"), ALL_NODES);
	request.policy_count = 1;
	assert_int_not_equal(lacks_until("acme/", true), 0);
}

static void test_a_prefix_without_a_binding_needs_every_source(void **state)
{
	(void)state;
	crowd_out_keys(true);
	assert_null(map_binding_of(map, bytes_text("acme/")));
	assert_int_equal(nodes_for(ERASE_PREFIX, "none/", "p"), ALL_NODES);
	assert_int_equal(lacks_until("", true), 0);
	assert_int_equal(nodes_for(ERASE_PREFIX, "acme/", "p"), ALL_NODES);
	request.policy_count = 1; /* As a level 3 client plans it. No node is told the name. */
	assert_int_not_equal(lacks_until("", true), 0);
}

static void test_a_key_without_a_filter_may_be_under_any_prefix(void **state)
{
	(void)state;
	crowd_out_keys(false);
	assert_int_equal(nodes_for(ERASE_KEY, "acme/other", "p"), EU_NODES);
	assert_int_equal(nodes_for(ERASE_PREFIX, "other/", "p"), ALL_NODES);
}

static void test_a_full_table_merges_keys_into_the_empty_prefix(void **state)
{
	(void)state;
	while (map->forgotten_rebinds.count < REBOUND_SOURCES_MAX - 1)
		add_source(map->id_next++, UINT64_MAX, "o");
	crowd_out_keys(true);
	assert_int_equal(map->forgotten_rebinds.overflow_until_us, 0);
	assert_int_equal(nodes_for(ERASE_KEY, "acme/k", "p"), ALL_NODES);
	assert_int_equal(nodes_for(ERASE_KEY, "beta/k", "p"), ALL_NODES);
}

static void test_a_full_table_merges_the_closest_prefixes(void **state)
{
	const uint64_t other = map->id_next++;

	(void)state;
	add_source(other, UINT64_MAX - 1, "m/1");
	add_source(other, UINT64_MAX, "n");
	add_source(other, UINT64_MAX, "m/2");
	while (map->forgotten_rebinds.count < REBOUND_SOURCES_MAX)
		add_source(map->id_next++, UINT64_MAX, "o");
	crowd_out_rebinds();
	assert_int_equal(map->forgotten_rebinds.overflow_until_us, 0);
	assert_int_equal(nodes_for(ERASE_KEY, "t/a1/k", "p"), ALL_NODES);
	assert_int_equal(nodes_for(ERASE_KEY, "t/a2/k", "p"), ALL_NODES);
	assert_int_equal(nodes_for(ERASE_KEY, "t/b", "p"), EU_NODES);
	planned_us = UINT64_MAX;
	assert_int_equal(nodes_for(ERASE_KEY, "m/2", "p"), ALL_NODES);
	assert_int_equal(nodes_for(ERASE_KEY, "n", "p"), ALL_NODES);
	assert_int_equal(nodes_for(ERASE_KEY, "m", "p"), EU_NODES);
}

static void test_a_deleted_source_counts_for_its_own_erase_within(void **state)
{
	(void)state;
	edit("p", "eu", 1);
	edit("us", "us", 1);
	const uint64_t due_us = due_us_of(rebind("k"));

	apply_ok((struct change){ .kind = CHANGE_POLICY_DELETE, .deleted_policy = "us" });
	map = reopened(map);
	churn_operations(due_us);
	assert_int_equal(confirming_nodes("p"), ALL_NODES);
	churn_operations(due_us + 1);
	assert_int_equal(confirming_nodes("p"), EU_NODES);
}

static void test_a_source_without_room_leaves_its_deadline(void **state)
{
	(void)state;
	while (map->forgotten_rebinds.count < REBOUND_SOURCES_MAX)
		add_source(map->id_next++, UINT64_MAX, "o");
	const uint64_t due_us = crowd_out_rebinds();

	assert_int_equal(map->forgotten_rebinds.overflow_until_us, due_us);
}

static void test_level_3_forgets_the_oldest_operation_as_its_release_does(void **state)
{
	(void)state;
	edit("p", "eu", 1);
	edit("us", "us", 1);
	const uint64_t id = rebind("k");

	map->feature_level = OLD_LEVEL;
	churn_operations(0);
	assert_null(map_operation_find(map, id));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_edits_add_no_nodes),
		TEST(test_a_forgotten_place_is_still_asked),
		TEST(test_a_place_that_returned_and_left_again_is_still_asked),
		TEST(test_the_region_of_a_former_node_counts),
		TEST(test_removing_a_region_keeps_the_others),
		TEST(test_what_level_3_forgot_may_have_been_anywhere),
		TEST(test_both_levels_sign_the_same_versions),
		TEST(test_a_copy_without_room_for_versions_asks_every_node),
		TEST(test_a_rebind_is_remembered_for_its_sources_erase_within),
		TEST(test_rebinds_leave_half_of_the_table_to_other_operations),
		TEST(test_the_source_of_a_forgotten_rebind_is_still_asked),
		TEST(test_a_source_expires_without_further_operations),
		TEST(test_a_level_2_request_without_a_name_lacks_every_source),
		TEST(test_sources_that_do_not_fit_are_left_to_the_nodes),
		TEST(test_every_prefix_of_a_source_links_it),
		TEST(test_a_forgotten_rebind_does_not_hide_an_earlier_one),
		TEST(test_a_forgotten_rebind_of_a_key_involves_no_other_prefix),
		TEST(test_a_keys_filter_rules_out_earlier_rebinds),
		TEST(test_a_forgotten_rebind_of_a_key_concerns_only_names_that_may_contain_it),
		TEST(test_a_prefix_without_a_binding_needs_every_source),
		TEST(test_a_key_without_a_filter_may_be_under_any_prefix),
		TEST(test_a_full_table_merges_keys_into_the_empty_prefix),
		TEST(test_a_full_table_merges_the_closest_prefixes),
		TEST(test_a_deleted_source_counts_for_its_own_erase_within),
		TEST(test_a_source_without_room_leaves_its_deadline),
		TEST(test_level_3_forgets_the_oldest_operation_as_its_release_does),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
