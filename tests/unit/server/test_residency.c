/* The residency check, and the backup keys that only it hands out. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/node/backup/access.h"
#include "server/node/residency.h"
#include "server/node/map_gate.h"
#include "server/node/node_internal.h"
#include "tests/unit/policy/policies.h"

enum { POLICY = 50, TARGET_EU, TARGET_US };

static struct map_gate inactive_gate;
static struct node node = { .map_gate = &inactive_gate };
static struct cluster_map *map;
static struct policy *policy;
static struct map_node *berlin, *virginia;
static struct backup_error error;

static int set_up(void **state)
{
	(void)state;
	map = map_new();
	add_region(map, "eu/de", "");
	add_region(map, "us/va", "");
	berlin = add_node(map, "eu/de/a/n1");
	virginia = add_node(map, "us/va/a/n2");
	policy = &map->policies[map->policy_count++];
	*policy = policy_named("eu", "eu");
	policy->id = POLICY;
	policy->witness_in = selectors("us");
	policy->read_from = selectors("*");
	policy->write_from = selectors("eu");
	policy->transit = TRANSIT_STAY;
	map->backup.target_count = 2;
	map->backup.targets[0] = (struct backup_target){ .id = TARGET_EU, .name = "e", .place = site("eu", "").place };
	map->backup.targets[1] = (struct backup_target){ .id = TARGET_US, .name = "u", .place = site("us", "").place };
	node.map = map;
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	free(map);
	return 0;
}

static void test_every_use_must_be_allowed(void **state)
{
	const unsigned in_eu = RESIDENCY_STORE | RESIDENCY_READ | RESIDENCY_WRITE | RESIDENCY_RELAY;
	const unsigned in_us = RESIDENCY_WITNESS | RESIDENCY_READ;
	const struct place no_region = site("eu/fr/a/n3", "").place;

	(void)state;
	for (unsigned uses = 1; uses <= (in_eu | in_us); uses++) {
		assert_int_equal(residency_allows(map, policy, &berlin->place, uses), (uses & ~in_eu) == 0);
		assert_int_equal(residency_allows(map, policy, &virginia->place, uses), (uses & ~in_us) == 0);
		assert_false(residency_allows(map, policy, &no_region, uses));
		assert_false(residency_allows(map, policy, &(struct place){ 0 }, uses));
		assert_false(residency_allows(map, NULL, &berlin->place, uses));
	}
}

static void test_a_peer_must_be_listed_permitted_and_unfenced(void **state)
{
	(void)state;
	assert_true(residency_allows_peer(map, POLICY, berlin->id));
	assert_false(residency_allows_peer(map, POLICY, virginia->id));
	assert_false(residency_allows_peer(map, POLICY, map->id_next));
	assert_false(residency_allows_peer(map, POLICY + 100, berlin->id));
	map->regions[berlin->region].state = REGION_FENCED;
	assert_false(residency_allows_peer(map, POLICY, berlin->id));
}

/* The node has no keyring, so the refusals below come before it looks for a key. */
static void test_no_upload_goes_to_a_forbidden_target(void **state)
{
	const struct backup_stream stream = { .id = 1, .policy = POLICY, .target = TARGET_US };
	struct backup_access *access;

	(void)state;
	assert_int_equal(backup_access_open_upload(&node, &stream, &access, &error), STATUS_RESIDENCY_REFUSED);
	assert_null(access);
	assert_int_equal(backup_access_check_upload(&node, POLICY, TARGET_EU, &error), STATUS_OK);
	policy->never_in = selectors("eu/fr");
	assert_int_equal(backup_access_check_upload(&node, POLICY, TARGET_EU, &error), STATUS_RESIDENCY_REFUSED);
}

static void test_no_download_goes_to_a_forbidden_node(void **state)
{
	struct backup_access *access;

	(void)state;
	node.options.place = virginia->place;
	assert_int_equal(backup_access_open_download(&node, "none", "eu", &access, &error), STATUS_RESIDENCY_REFUSED);
	assert_int_equal(backup_access_open_download(&node, "none", "deleted", &access, &error), STATUS_NOT_FOUND);
	node.options.place = berlin->place;
	assert_int_equal(backup_access_open_download(&node, "none", "eu", &access, &error), STATUS_NOT_FOUND);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_every_use_must_be_allowed, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_a_peer_must_be_listed_permitted_and_unfenced, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_no_upload_goes_to_a_forbidden_target, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_no_download_goes_to_a_forbidden_node, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
