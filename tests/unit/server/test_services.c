/* The services' states and timers, on a server of one node. */
#include <setjmp.h>
#include <stdalign.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/prng.h"
#include "server/node/node_internal.h"
#include "tests/unit/server/birth.h"

enum { FUTURE_NS = 1000000000 };

static void take_state(uint8_t **end, void *state, size_t size)
{
	uint8_t *bytes = state;

	if (size == 0) {
		assert_null(state);
		return;
	}
	assert_true(bytes >= *end);
	assert_int_equal((uintptr_t)bytes % alignof(max_align_t), 0);
	for (size_t i = 0; i < size; i++)
		assert_int_equal(bytes[i], 0);
	*end = bytes + size;
}

static void test_replica_states_are_zeroed_and_disjoint(void **state)
{
	struct hosted *hosted = services_new_replica();
	uint8_t *end = (uint8_t *)(hosted + 1);

	(void)state;
#define TAKE(name, type, member) take_state(&end, hosted->member, name##_service.replica_size);
	REPLICA_STATES(TAKE)
	free(hosted);
}

static void test_closing_a_stage_keeps_the_earlier_ones(void **state)
{
	struct node *node = calloc(1, sizeof(*node));
	const char *why = NULL;

	(void)state;
	assert_int_equal(service_open(node, SERVICE_ID(conditions), &why), STATUS_OK);
	for (unsigned admission = 0; admission < 2; admission++) {
		assert_int_equal(service_open(node, SERVICE_ID(probes), &why), STATUS_OK);
		assert_non_null(probes_state(node));
		services_close(node, SERVICE_ADMITTED);
		assert_null(probes_state(node));
		assert_non_null(conditions_state(node));
	}
	services_close(node, SERVICE_LOCKED);
	assert_null(conditions_state(node));
	free(node);
}

/* The process ended after it stored its ID, and before it created meta's replica. */
static void test_a_node_whose_admission_was_cut_short_opens_again(void **state)
{
	struct node_options options = server->node->options;
	const char *why = NULL;
	struct node *node;
	char data[NODE_DATA_PATH_MAX + 8];

	(void)state;
	snprintf(data, sizeof(data), "%s-cut", node_data_path(server->node));
	options.data = data;
	assert_int_equal(node_open(&options, node_io(server->node), &node, &why), STATUS_OK);
	node->identity.node = 5;
	assert_int_equal(identity_store(data, &node->identity), STATUS_OK);
	node_close(node);

	assert_int_equal(node_open(&options, node_io(server->node), &node, &why), STATUS_OK);
	assert_int_equal(node_id(node), 0);
	assert_null(ledger_state(node));
	assert_null(backup_targets_state(node));
	node->identity.node = 5;
	assert_int_equal(node_begin(node, &why), STATUS_OK);
	assert_int_equal(node_id(node), 5);
	assert_non_null(ledger_state(node));
	assert_non_null(backup_targets_state(node));
	node_close(node);
}

/* The idle collectors never wake themselves, so their timer shows only what the test asks for. */
static void test_a_timer_keeps_its_earliest_time_and_fires_once(void **state)
{
	dom_client *admin = administrator();
	struct prng prng;

	(void)state;
	begin_cluster(admin);
	dom_close(admin);
	struct node *node = server->node;
	const uint64_t *wake_ns = &node->services.wake_ns[SERVICE_ID(collectors)];

	prng_seed(&prng, 1);
	for (unsigned round = 0; round < 20; round++) {
		uint64_t earliest_ns = UINT64_MAX;

		assert_int_equal(*wake_ns, UINT64_MAX);
		for (unsigned i = 0; i < 8; i++) {
			const uint64_t at_ns = node_now_ns(node) + 1 + prng_below(&prng, FUTURE_NS);

			earliest_ns = at_ns < earliest_ns ? at_ns : earliest_ns;
			node_wake(node, SERVICE_ID(collectors), at_ns);
			services_run(node);
			assert_int_equal(*wake_ns, earliest_ns);
			assert_true(node_deadline(node) <= earliest_ns);
		}
		node_wake(node, SERVICE_ID(collectors), 0);
		assert_int_equal(*wake_ns, node_now_ns(node));
		assert_true(services_deadline(node) <= node_now_ns(node));
		services_run(node);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_replica_states_are_zeroed_and_disjoint),
		cmocka_unit_test(test_closing_a_stage_keeps_the_earlier_ones),
		cmocka_unit_test(test_a_node_whose_admission_was_cut_short_opens_again),
		cmocka_unit_test(test_a_timer_keeps_its_earliest_time_and_fires_once),
	};

	return cmocka_run_group_tests(tests, set_up, tear_down);
}
