/* What a node does about a policy's `encrypted` field. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/daemon/old_client.h"
#include "server/node/residency.h"
#include "server/node/core.h"
#include "tests/unit/server/encrypting_node.h"

static void test_a_node_does_not_take_the_maps_word(void **state)
{
	(void)state;
	settings = (struct encryption_settings){ 0 };
	create_cluster();
	struct cluster_map *forged = (struct cluster_map *)node_map_in_force(node);
	struct policy *policy = (struct policy *)map_policy_by_name(forged, "owned");

	assert_false(forged->nodes[0].encrypts);
	assert_true(residency_hold(node, policy->id, false));
	policy->encrypted = forged->nodes[0].encrypts = true;
	assert_false(residency_hold(node, policy->id, false));
	assert_true(residency_hold(node, policy_id("shared"), false));
}

/* Whether a client of `level` may apply the policy as it would see it. */
static bool may_apply(uint8_t level, const char *name)
{
	static struct change change;
	static uint8_t body[16384];
	struct policy policy = *map_policy_by_name(node_map(node), name);
	char reason[OLD_CLIENT_REASON_MAX];
	struct packer packer;

	policy.encrypted = false;
	change = (struct change){ .kind = CHANGE_APPLY, .policies = &policy, .policy_count = 1 };
	pack_init(&packer, body, sizeof(body));
	change_encode(&change, &packer);
	change.policies = NULL;
	const struct message message = { .kind = MESSAGE_ADMIN,
		.admin = { bytes_text("change"), pack_result(&packer) } };

	return old_client_change_refusal(node_map(node), level, &message, reason) == NULL;
}

static void test_old_clients_cannot_remove_encrypted(void **state)
{
	(void)state;
	create_cluster();
	struct policy policy = *map_policy_by_name(node_map(node), "owned");

	assert_true(node_map(node)->nodes[0].encrypts);
	assert_true(may_apply(2, "owned"));
	policy.encrypted = true;
	change_map("change", &(struct change){ .kind = CHANGE_APPLY, .policies = &policy, .policy_count = 1 });
	assert_false(may_apply(1, "owned"));
	assert_false(may_apply(2, "owned"));
	assert_true(may_apply(2, "shared"));
	assert_true(may_apply(0, "owned"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_a_node_does_not_take_the_maps_word, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_old_clients_cannot_remove_encrypted, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
