/* The order of a node's ledger and its replicas. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/node/ledger/node_ledger.h"
#include "server/node/node_internal.h"
#include "server/node/shard_call.h"
#include "tests/unit/server/birth.h"

enum { SHARD = 9000, REPLICA = 9001 };

static struct hosted *source, *destination;

static struct hosted *leader_at(unsigned position)
{
	const struct cluster_map *map = node_map_in_force(server->node);
	struct hosted *hosted =
		position < map->shard_count ? node_hosted(server->node, map->shards[position].id) : NULL;

	return hosted != NULL && driver_leads(hosted->driver) ? hosted : NULL;
}

/* Returns the destination's policy in the node's map. */
static struct policy *create_two_shards(void)
{
	static struct policy policies[2];
	const struct change change = { .kind = CHANGE_APPLY, .policies = policies, .policy_count = 2 };
	dom_client *admin = administrator();

	for (unsigned i = 0; i < 2; i++) {
		policies[i] =
			(struct policy){ .name = { (char)('a' + i) }, .copies = 1, .shards = 1, .store_in.count = 1 };
		assert_true(selector_parse("*", &policies[i].store_in.at[0], NULL));
		policy_complete(&policies[i], FIELD_STORE_IN | FIELD_COPIES);
	}
	begin_cluster(admin);
	assert_int_equal(outcome(client_change(admin, &change, 5000)), DOM_OK);
	dom_close(admin);
	UNTIL(leader_at(0) != NULL && leader_at(1) != NULL);
	source = leader_at(0);
	destination = leader_at(1);
	assert_int_not_equal(source->policy, destination->policy);
	return (struct policy *)map_policy_find(node_map_in_force(server->node), destination->policy);
}

static enum status record(struct hosted *own, const struct hosted *other, bool sent)
{
	return node_ledger_keys(server->node, own,
		&(struct keys_moved){ 1, other->group, other->policy, node_self(server->node), sent });
}

static uint64_t route_to_destination(void)
{
	return shard_call_route(server->node, &(struct shard_call){ 0 },
		&(struct leader_hint){ .shard = destination->group },
		map_shard_find(node_map_in_force(server->node), destination->group));
}

/* A node still leads while a tightened policy evacuates it. */
static void test_no_keys_go_to_a_forbidden_leader(void **state)
{
	struct policy *policy = create_two_shards();

	(void)state;
	assert_int_equal(route_to_destination(), node_self(server->node));
	assert_true(selector_parse("elsewhere", &policy->store_in.at[0], NULL));
	assert_int_equal(route_to_destination(), 0);
	assert_int_equal(record(source, destination, true), STATUS_RESIDENCY_REFUSED);
	assert_int_equal(record(destination, source, false), STATUS_RESIDENCY_REFUSED);
	/* They may leave it. */
	assert_int_equal(record(destination, source, true), STATUS_BUSY);
	assert_int_equal(record(source, destination, false), STATUS_BUSY);
}

static void test_nothing_moves_under_a_policy_older_than_the_ledgers(void **state)
{
	const struct message chunk = { .kind = MESSAGE_SNAPSHOT_CHUNK, .chunk = { .index = 1, .count = 1 } };
	struct policy *policy = create_two_shards();
	struct node *node = server->node;

	(void)state;
	const uint64_t epoch = node->map->epoch;

	node->map->epoch = --policy->epoch;
	assert_false(node_ledger_snapshot(node, destination, node_self(node), &chunk, true));
	assert_false(node_ledger_snapshot(node, destination, node_self(node), &chunk, false));
	assert_int_equal(record(destination, source, false), STATUS_BUSY);
	policy->epoch++;
	node->map->epoch = epoch;
	assert_true(node_ledger_snapshot(node, destination, node_self(node), &chunk, true));
	UNTIL(record(source, destination, true) == STATUS_OK);
	assert_int_equal(record(destination, source, false), STATUS_BUSY); /* An earlier record would be durable now. */
	UNTIL(record(destination, source, false) == STATUS_OK);
}

/* The ledger is written on the pool, and the event loop does not run between the two calls. */
static void test_a_replica_waits_for_its_record(void **state)
{
	(void)state;
	dom_client *admin = administrator();

	begin_cluster(admin);
	const uint64_t durable = node_ledger_durable(server->node);
	assert_int_equal(node_ledger_host(server->node, SHARD, REPLICA, false, 0), STATUS_BUSY);
	assert_int_equal(node_ledger_host(server->node, SHARD, REPLICA, false, 0), STATUS_BUSY);
	UNTIL(node_ledger_durable(server->node) > durable);
	dom_close(admin);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_no_keys_go_to_a_forbidden_leader, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_nothing_moves_under_a_policy_older_than_the_ledgers, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_a_replica_waits_for_its_record, set_up, tear_down),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
