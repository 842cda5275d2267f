/* Which policies, shards and nodes an erasure involves. */
#define _GNU_SOURCE
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "policy/erasure/lost_changes.h"
#include "policy/erasure/scope.h"
#include "tests/unit/policy/policies.h"

static struct cluster_map *map;
static struct erase_request request, newer;
static struct erase_target target;
static uint64_t eu, us, eu_node, us_node, eu_shard;

static uint64_t add_policy(const char *place)
{
	struct policy *policy = &map->policies[map->policy_count++];

	*policy = policy_named(place, place);
	policy->id = map->id_next++;
	map->shards[map->shard_count++] =
		(struct map_shard){ .id = map->id_next++, .policy = policy->id, .hash_last = UINT64_MAX };
	return policy->id;
}

static int set_up(void **state)
{
	(void)state;
	map = map_new();
	add_region(map, "eu/ie/eu-west-1", "");
	add_region(map, "us/us-east-1", "");
	eu_node = add_node(map, "eu/ie/eu-west-1/a/n1")->id;
	us_node = add_node(map, "us/us-east-1/a/n1")->id;
	eu = add_policy("eu");
	us = add_policy("us");
	eu_shard = map->shards[0].id;
	target = (struct erase_target){ .kind = ERASE_KEY,
		.name = bytes_text("cust/42"),
		.shard_key = bytes_text("cust/42"),
		.policy_count = 1,
		.policies = { eu } };
	assert_int_equal(erase_plan(map, &target, &request), STATUS_OK);
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	free(map);
	return 0;
}

static struct map_operation *add_operation(uint8_t kind)
{
	struct map_operation *operation = &map->operations[map->operation_count++];

	*operation = (struct map_operation){ .id = map->id_next++, .kind = kind, .state = OPERATION_RUNNING };
	return operation;
}

static struct map_operation *add_rebind(const char *prefix)
{
	struct map_operation *operation = add_operation(OPERATION_BINDING);

	operation->binding_policy = eu;
	operation->sources[operation->source_count++] = us;
	operation->prefix_size = (uint16_t)strlen(prefix);
	memcpy(operation->prefix, prefix, operation->prefix_size);
	return operation;
}

static void add_split(uint64_t from, uint64_t to)
{
	struct map_operation *operation = add_operation(OPERATION_SPLIT);

	operation->policy = eu;
	operation->shard_from = from;
	operation->shard_to = to;
}

static void expect_us_node_needed(void)
{
	assert_int_equal(erase_plan(map, &target, &newer), STATUS_OK);
	assert_non_null(erase_request_node(&newer, us_node));
	assert_true(erase_request_matches(map, &newer));
	assert_false(erase_plan_covers(&request, &newer));
}

static void only_allowed_places_confirm_and_no_key_is_sent(void **state)
{
	uint8_t encoded[1024];
	struct packer packer;

	(void)state;
	assert_int_equal(request.node_count, 1);
	assert_int_equal(request.nodes[0].id, eu_node);
	assert_int_equal(request.policies[0].shard, eu_shard);
	pack_init(&packer, encoded, sizeof(encoded));
	erase_request_encode(&request, &packer);
	assert_null(memmem(encoded, packer.size, "cust", 4));
	assert_int_equal(erase_request_decode(pack_result(&packer), &newer), STATUS_OK);
	assert_true(erase_request_matches(map, &newer));
	for (size_t size = 0; size < packer.size; size++)
		assert_int_equal(erase_request_decode(bytes_of(encoded, size), &newer), STATUS_INVALID);
}

static void nodes_fenced_with_meta_confirm_if_one_could_have_the_data(void **state)
{
	(void)state;
	map->feature_level = FEATURE_NEWEST;
	map->nodes[1].lost = true;
	map->epoch += META_REBUILD_JUMP;
	assert_int_equal(erase_plan(map, &target, &newer), STATUS_OK);
	assert_null(erase_request_node(&newer, us_node)); /* Every node of the policy has survived. */
	map->formers[map->former_count++] = (struct map_former){ .place = map->nodes[0].place, .never_lost = true };
	assert_false(lost_changes_concern(map, &request));
	map->formers[0].never_lost = false;
	expect_us_node_needed();
	map->epoch -= META_REBUILD_JUMP; /* The recovery of a shard loses no change of the map. */
	assert_false(lost_changes_concern(map, &request));
	map->epoch += META_REBUILD_JUMP;
	map->nodes[1].state = NODE_GONE;
	assert_int_equal(erase_plan(map, &target, &newer), STATUS_OK);
	assert_null(erase_request_node(&newer, us_node));
}

static void a_lost_directory_concerns_the_keys_of_its_subjects(void **state)
{
	(void)state;
	map->feature_level = FEATURE_NEWEST;
	map->bindings[map->binding_count++] = (struct map_binding){ .prefix = "cust/",
		.prefix_size = 5,
		.subject = SUBJECT_BY_SEGMENT,
		.among_count = 1,
		.among = { eu },
		.directory = us };
	map->nodes[1].lost = true;
	map->epoch += META_REBUILD_JUMP;
	expect_us_node_needed();
	target.kind = ERASE_PREFIX;
	expect_us_node_needed();
	map->nodes[1].lost_with_shard = true;
	assert_int_equal(erase_plan(map, &target, &newer), STATUS_OK);
	assert_null(erase_request_node(&newer, us_node));
}

static void formerly_allowed_places_confirm(void **state)
{
	(void)state;
	map->versions[map->version_count].rules = policy_named("eu", "eu us");
	map->versions[map->version_count++].rules.id = eu;
	expect_us_node_needed();
	assert_false(erase_request_matches(map, &request));
}

static void a_full_history_involves_every_node(void **state)
{
	(void)state;
	while (map->version_count < POLICY_VERSIONS_MAX)
		map->versions[map->version_count++].rules = map->policies[0];
	expect_us_node_needed();
}

static void a_rebind_adds_its_source_and_is_awaited(void **state)
{
	(void)state;
	add_rebind("other/");
	assert_int_equal(erase_plan(map, &target, &newer), STATUS_OK);
	assert_true(erase_plan_covers(&request, &newer));
	assert_int_equal(erase_awaited_move(map, &newer, target.name, eu, eu_shard), 0);
	map->operations[0].state = OPERATION_DONE;
	struct map_operation *operation = add_rebind("cust/");
	expect_us_node_needed();
	assert_non_null(erase_request_policy(&newer, us));
	assert_int_equal(erase_awaited_move(map, &newer, target.name, eu, eu_shard), operation->id);
	operation->state = OPERATION_DONE;
	assert_int_equal(erase_awaited_move(map, &newer, target.name, eu, eu_shard), 0);
	expect_us_node_needed();
}

static bool plan_is_unchanged(void)
{
	assert_int_equal(erase_plan(map, &target, &newer), STATUS_OK);
	return erase_plan_covers(&request, &newer);
}

static void a_rebind_of_other_keys_is_ignored(void **state)
{
	struct map_operation *exact = add_rebind("");
	struct map_binding *binding = bind_prefix(map, "cust/", eu);

	(void)state;
	exact->exact = true;
	assert_true(plan_is_unchanged());
	request.last_move = exact->id; /* As after a later split. */
	assert_int_equal(erase_awaited_move(map, &request, bytes_text(""), eu, eu_shard), 0);
	binding->subject = SUBJECT_BY_SEGMENT;
	binding->among[binding->among_count++] = eu;
	target.kind = ERASE_SUBJECT;
	assert_int_equal(erase_plan(map, &target, &request), STATUS_OK);
	assert_int_equal(request.last_move, 0);
	assert_int_equal(request.policy_count, 1);
}

static void a_closer_binding_shields_its_keys(void **state)
{
	struct map_operation *outer = add_rebind("");

	(void)state;
	bind_prefix(map, "cust/", eu);
	assert_false(plan_is_unchanged()); /* The binding may be younger than the rebind to its policy. */
	outer->binding_policy = us;
	outer->sources[0] = eu;
	assert_true(plan_is_unchanged());
	add_rebind("cust/")->sources[0] = eu;
	expect_us_node_needed();
}

static void a_rebind_links_only_the_policies_of_its_keys(void **state)
{
	const uint64_t third = add_policy("eu/ie");

	(void)state;
	bind_prefix(map, "cust/", eu);
	bind_prefix(map, "", third);
	map_sort_bindings(map);
	assert_false(erase_rebind_links(map, eu, us));
	struct map_operation *operation = add_rebind("cust/");
	assert_true(erase_rebind_links(map, eu, us));
	assert_false(erase_rebind_links(map, eu, third));
	assert_false(erase_rebind_links(map, third, us));
	assert_false(erase_rebind_links(map, third, eu));
	operation->exact = true;
	assert_true(erase_rebind_links(map, third, us));
	operation->exact = false;
	bind_prefix(map, "cust/vip/", third); /* The plan for its keys includes the rebind of cust/. */
	map_sort_bindings(map);
	assert_true(erase_rebind_links(map, third, us));
}

static void every_home_of_a_subject_counts(void **state)
{
	struct map_binding *binding = bind_prefix(map, "cust/", eu);

	(void)state;
	binding->subject = SUBJECT_BY_SEGMENT;
	binding->among[binding->among_count++] = eu;
	binding->among[binding->among_count++] = us;
	expect_us_node_needed();
	bool allowed[2] = { false, false };
	erase_allow_homes(map, &newer, (const bool[]){ false, false }, allowed);
	assert_false(allowed[1]);
	erase_allow_homes(map, &newer, (const bool[]){ true, false }, allowed);
	assert_true(allowed[1]);
	target.kind = ERASE_OLD_HOME;
	assert_int_equal(erase_plan(map, &target, &newer), STATUS_OK);
	assert_null(erase_request_policy(&newer, us));
}

static void splits_link_shards_in_both_directions(void **state)
{
	struct erase_shards shards;

	(void)state;
	add_split(900, 901);
	add_split(900, eu_shard);
	add_split(902, 903);
	erase_shards_of(map, &request, &shards);
	assert_true(erase_covers_shard(&request, &shards, eu, 900));
	assert_true(erase_covers_shard(&request, &shards, eu, 901));
	assert_false(erase_covers_shard(&request, &shards, eu, 903));
	while (map->operation_count < MAP_OPERATIONS_MAX)
		add_operation(OPERATION_DRAIN);
	erase_shards_of(map, &request, &shards);
	assert_true(erase_covers_shard(&request, &shards, eu, 903));
	assert_false(erase_covers_shard(&request, &shards, us, map->shards[1].id));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(only_allowed_places_confirm_and_no_key_is_sent, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			nodes_fenced_with_meta_confirm_if_one_could_have_the_data, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_lost_directory_concerns_the_keys_of_its_subjects, set_up, tear_down),
		cmocka_unit_test_setup_teardown(formerly_allowed_places_confirm, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_full_history_involves_every_node, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_rebind_adds_its_source_and_is_awaited, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_rebind_of_other_keys_is_ignored, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_closer_binding_shields_its_keys, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_rebind_links_only_the_policies_of_its_keys, set_up, tear_down),
		cmocka_unit_test_setup_teardown(every_home_of_a_subject_counts, set_up, tear_down),
		cmocka_unit_test_setup_teardown(splits_link_shards_in_both_directions, set_up, tear_down),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
