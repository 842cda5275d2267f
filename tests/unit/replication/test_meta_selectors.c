/* Region names and mistaken selectors, from the proposal to the stored rule. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "policy/placement/plan.h"
#include "policy/map/resolve.h"
#include "tests/unit/replication/meta_apply.h"

static struct policy never_in(const char *selector)
{
	struct policy policy = policy_of("p", "*", 3, SPREAD_REGION);
	assert_true(selectors_add(&policy.never_in, selector));
	return policy;
}

static void test_classification(void **state)
{
	(void)state;
	static const struct {
		const char *selector;
		enum selector_problem problem;
		const char *suggestion;
	} cases[] = {
		{ "eu/de", SELECTOR_OK, "" },
		{ "cloud=aws", SELECTOR_OK, "" },
		{ "us/us-east-1/a", SELECTOR_OK, "" },
		{ "us-east-1", SELECTOR_REGION_NAME, "us/us-east-1" },
		{ "us-east-1/a", SELECTOR_REGION_NAME, "us/us-east-1/a" },
		{ "us", SELECTOR_AMBIGUOUS, "gov/us" },
		{ "us-east1", SELECTOR_RESEMBLES, "us/us-east-1" },
		{ "us/us-esat-1", SELECTOR_RESEMBLES, "us/us-east-1" },
		{ "eu/eu-west-1", SELECTOR_RESEMBLES, "eu/ie/eu-west-1" },
		{ "de", SELECTOR_RESEMBLES, "eu/de" },
		{ "usa", SELECTOR_RESEMBLES, "us" },
		{ "n7", SELECTOR_RESEMBLES, "us/us-east-1/a/n7" },
		{ "aws", SELECTOR_RESEMBLES, "cloud=aws" },
		{ "clod=AWS", SELECTOR_RESEMBLES, "cloud=aws" },
		{ "region=us-east-1", SELECTOR_RESEMBLES, "us/us-east-1" },
		{ "uk", SELECTOR_UNMATCHED, "" },
		{ "eu/dk", SELECTOR_UNMATCHED, "" },
		{ "us-west-2", SELECTOR_UNMATCHED, "" },
		{ "eu/uk/eu-west-2", SELECTOR_UNMATCHED, "" },
		{ "cloud=gcp", SELECTOR_UNMATCHED, "" },
		{ "us/us-east-1/c", SELECTOR_UNMATCHED, "" },
	};
	struct cluster_map *map = cluster();
	assert_int_equal(add_region(map, "gov/us", NULL).status, STATUS_OK);
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct policy policy = never_in(cases[i].selector);
		struct selector_finding finding;
		unsigned cursor = 0;
		policy_next_finding(map, NULL, &policy, &cursor, &finding);
		if (finding.problem != cases[i].problem || strcmp(finding.suggestion.text, cases[i].suggestion) != 0)
			fail_msg("%s: problem %d, '%s'", cases[i].selector, finding.problem, finding.suggestion.text);
		assert_int_equal(finding.unsafe, cases[i].suggestion[0] != '\0');
	}
	free(map);
}

static void test_every_field_is_resolved(void **state)
{
	(void)state;
	struct cluster_map *map = cluster();
	struct policy policy = { .copy_in_count = 1, .copy_in[0].in = { SELECTOR_PLACE, "eu-west-1" } };
	struct selectors *lists[] = { &policy.store_in, &policy.never_in, &policy.witness_in, &policy.ack_areas,
		&policy.lead_in, &policy.read_from, &policy.write_from, NULL };
	for (size_t i = 0; lists[i]; i++)
		assert_true(selectors_add(lists[i], "eu-west-1"));
	policy_resolve_names(map, &policy);
	for (size_t i = 0; lists[i]; i++)
		assert_string_equal(lists[i]->at[0].text, "eu/ie/eu-west-1");
	assert_string_equal(policy.copy_in[0].in.text, "eu/ie/eu-west-1");
	free(map);
}

static void test_leader_resolves_for_older_clients(void **state)
{
	(void)state;
	struct cluster_map *map = cluster();
	for (int round = 0; round < 2; round++) {
		struct policy policy = never_in("us-east-1");
		struct change change = { .kind = CHANGE_APPLY, .policies = &policy, .policy_count = 1 };
		struct meta_result result;
		change.plan = plan_id(map, &change);
		assert_true(meta_prepare(map, &change, &result));
		assert_int_equal(apply(map, &change).status, STATUS_OK);
		assert_true(meta_prepare(map, &change, &result));
		if (round == 0) /* The plan is stale now, and stays so. */
			assert_int_equal(apply(map, &change).status, STATUS_CONFLICT);
	}
	assert_int_equal(map->version_count, 0);
	assert_null(map_shard_on(map, map_node_by_place(map, "n7")->id));
	assert_null(map_shard_on(map, map_node_by_place(map, "n8")->id));
	free(map);
}

/* Older replicas store a logged name as it is, so this version must too. */
static void test_logged_names_stay_unresolved(void **state)
{
	(void)state;
	struct cluster_map *map = cluster();
	struct policy policy = never_in("us-east-1");
	assert_int_equal(apply_rules(map, &policy, 1, NULL, 0).status, STATUS_OK);
	assert_string_equal(map->policies[0].never_in.at[0].text, "us-east-1");
	free(map);
}

static void test_new_region_with_a_forbidden_name(void **state)
{
	(void)state;
	struct cluster_map *map = cluster();
	struct policy policy = never_in("cn-north-1");
	struct meta_result result;
	struct change change;
	change_region(&change, "cn/cn-north-1", NULL);
	assert_int_equal(apply_rules(map, &policy, 1, NULL, 0).status, STATUS_OK);
	assert_false(meta_prepare(map, &change, &result));
	assert_refused(result, STATUS_RESIDENCY_REFUSED, "does not match cn/cn-north-1");
	policy = never_in("cn/cn-north-1");
	assert_int_equal(apply_rules(map, &policy, 1, NULL, 0).status, STATUS_OK);
	assert_true(meta_prepare(map, &change, &result));
	free(map);
}

static void test_advertised_address_by_region_name(void **state)
{
	(void)state;
	const struct address_list list = { 3, { { "", "any:1" }, { "fra", "fra:1" }, { "eu/de", "de:1" } } };
	assert_string_equal(address_for(&list, &(struct place){ "eu/de/fra" }), "fra:1");
	assert_string_equal(address_for(&list, &(struct place){ "eu/de/fra/a/n1" }), "fra:1");
	assert_string_equal(address_for(&list, &(struct place){ "eu/de/ber" }), "de:1");
	assert_string_equal(address_for(&list, &(struct place){ "" }), "any:1");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_classification),
		cmocka_unit_test(test_every_field_is_resolved),
		cmocka_unit_test(test_leader_resolves_for_older_clients),
		cmocka_unit_test(test_logged_names_stay_unresolved),
		cmocka_unit_test(test_new_region_with_a_forbidden_name),
		cmocka_unit_test(test_advertised_address_by_region_name),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
