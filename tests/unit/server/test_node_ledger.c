/* The order of a node's ledger and its replicas. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/node/compliance/node_ledger.h"
#include "server/node/node_internal.h"
#include "tests/unit/server/birth.h"

enum { SHARD = 9000, REPLICA = 9001 };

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
		cmocka_unit_test_setup_teardown(test_a_replica_waits_for_its_record, set_up, tear_down),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
