/* Which copies confirm their age without being read. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/node/node_internal.h"
#include "tests/unit/server/birth.h"

static uint64_t fresh_ns_of(const char *name)
{
	const struct cluster_map *map = node_map_in_force(server->node);
	const struct map_shard *shard = map_shard_of(map, map_policy_by_name(map, name)->id, bytes_text("key"));
	const struct hosted *hosted = node_hosted(server->node, shard->id);

	return hosted != NULL ? driver_fresh_ns(hosted->driver) : 0;
}

static void test_only_a_policy_with_isolated_reads_is_refreshed(void **state)
{
	static struct policy policies[] = { { .name = "stale" }, { .name = "strict" } };
	const struct change change = { .kind = CHANGE_APPLY, .policies = policies, .policy_count = 2 };
	dom_client *admin = administrator();

	(void)state;
	for (struct policy *policy = policies; policy < policies + 2; policy++) {
		policy->shards = policy->copies = policy->store_in.count = 1;
		assert_true(selector_parse("*", &policy->store_in.at[0], NULL));
		policy_complete(policy, FIELD_STORE_IN | FIELD_COPIES);
	}
	policies[0].isolated_stale_ms = 1000;
	begin_cluster(admin);
	assert_int_equal(outcome(client_change(admin, &change, 5000)), DOM_OK);
	dom_close(admin);
	for (unsigned round = 0; round < 3; round++) {
		const uint64_t before_ns = fresh_ns_of("stale");

		UNTIL(fresh_ns_of("stale") > before_ns);
	}
	assert_int_equal(fresh_ns_of("strict"), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_only_a_policy_with_isolated_reads_is_refreshed, set_up, tear_down),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
