/* Start times of writes (docs/internals/replication.md), between the library and a node that runs on this thread. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/clock.h"
#include "server/daemon/own_client.h"
#include "server/replica/duplicates.h"
#include "server/replica/group_driver_internal.h"
#include "tests/unit/server/direct_requests.h"

static dom_client *admin;

static enum dom_status put(void)
{
	return outcome(dom_put(own_client_handle(server->own_client), text("k"), text("v"), NULL));
}

static const struct map_shard *shard_of_key(void)
{
	const struct cluster_map *map = node_map(server->node);

	return map_shard_of(map, map->policies[0].id, bytes_text("k"));
}

static struct driver *replica(const struct map_shard *shard)
{
	return node_hosted(server->node, shard->id)->driver;
}

/* As if the shard had evicted a write that started then. */
static uint64_t raise_floor(const struct map_shard *shard, uint64_t floor_us)
{
	session_raise_bounds(replica(shard)->sessions, (struct session_bounds){ floor_us, floor_us });
	session_set_evicted_ever(replica(shard)->sessions);
	return floor_us;
}

static int set_up_two_shards(void **state)
{
	static struct policy policy = { .name = "a", .copies = 1, .shards = 2 };
	struct change_binding binding = { .policy = "a" };
	const struct change change = {
		.kind = CHANGE_APPLY, .policies = &policy, .policy_count = 1, .bindings = &binding, .binding_count = 1
	};

	if (set_up(state) != 0)
		return -1;
	assert_true(selector_parse("*", &policy.store_in.at[policy.store_in.count++], NULL));
	policy_complete(&policy, FIELD_STORE_IN | FIELD_COPIES);
	assert_int_equal(own_client_new(server, &server->own_client), STATUS_OK);
	admin = administrator();
	begin_cluster(admin);
	assert_int_equal(outcome(client_change(admin, &change, 5000)), DOM_OK);
	direct_begin();
	UNTIL(put() == DOM_OK);
	return 0;
}

static int tear_down_two_shards(void **state)
{
	direct_end();
	dom_close(admin);
	return tear_down(state);
}

/* A start time from the origin would be that of the shard's last entry. */
static void test_the_library_sends_the_time(void **state)
{
	(void)state;
	const uint64_t last_us = driver_session_start_us(replica(shard_of_key()));

	UNTIL(clock_wall_us() > last_us + 200000);
	assert_int_equal(put(), DOM_OK);
	assert_true(driver_session_bounds(replica(shard_of_key())).newest_us > last_us + 100000);
}

static void ignore_eviction(void *arg, uint64_t client, uint32_t slot)
{
	(void)arg, (void)client, (void)slot;
}

/* It needs a shard that has evicted nothing, so it runs before the tests that raise the floor. */
static void test_an_older_clients_first_copy_finds_the_retry_after_any_delay(void **state)
{
	(void)state;
	struct message_request write = {
		.operation = OPERATION_PUT, .client = 8, .sequence = 1, .key = bytes_text("k"), .retry = true
	};
	struct driver *driver = replica(shard_of_key());
	const struct direct_reply applied = *direct_call(shard_of_key(), write);

	assert_int_equal(applied.status, STATUS_OK);
	for (uint64_t client = 100; client <= 100 + SESSION_CLIENTS_DEFAULT * SESSION_RESULTS; client++) {
		struct session_result other = { .client = client, .sequence = 1, .index = client, .start_us = 1 };

		session_record(driver->sessions, &other, ignore_eviction, NULL);
	}
	assert_true(driver_evicted_ever(driver));
	write.retry = false;
	const struct direct_reply *late = direct_call(shard_of_key(), write);
	assert_int_equal(late->status, STATUS_OK);
	assert_int_equal(late->version, applied.version);
}

static void test_an_older_client_gets_a_start_time_only_for_its_first_copy(void **state)
{
	(void)state;
	struct message_request write = {
		.operation = OPERATION_PUT, .client = 9, .sequence = 1, .key = bytes_text("k")
	};
	const uint64_t floor_us = raise_floor(shard_of_key(), clock_wall_us());
	struct session_result record;

	write.retry = true;
	assert_int_equal(direct_call(shard_of_key(), write)->status, STATUS_UNKNOWN_OUTCOME);
	write.retry = false;
	assert_int_equal(direct_call(shard_of_key(), write)->status, STATUS_OK);
	assert_int_equal(session_check(replica(shard_of_key())->sessions,
				 &(struct session_write){ .client = 9, .sequence = 1 }, &record),
		SESSION_REPEAT);
	assert_true(record.start_us > floor_us);
}

static void test_a_merge_carries_the_floor_and_writes_go_on(void **state)
{
	(void)state;
	const struct map_shard *shards = node_map(server->node)->shards;
	const struct change merge = {
		.kind = CHANGE_SHARD_MERGE, .range.shard = shards[0].id, .range.merged = shards[1].id
	};
	const uint64_t floor_us = raise_floor(&shards[1], clock_wall_us() + 60 * (uint64_t)SESSION_AHEAD_MAX_US);

	assert_int_equal(outcome(client_change(admin, &merge, 5000)), DOM_OK);
	UNTIL(node_map(server->node)->shard_count == 1);
	assert_int_equal(shard_of_key()->id, merge.range.shard);
	assert_int_equal(driver_session_bounds(replica(shard_of_key())).floor_us, floor_us);
	assert_int_equal(put(), DOM_OK); /* The library's clock is now far below the floor. */
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_the_library_sends_the_time),
		cmocka_unit_test(test_an_older_clients_first_copy_finds_the_retry_after_any_delay),
		cmocka_unit_test(test_an_older_client_gets_a_start_time_only_for_its_first_copy),
		cmocka_unit_test(test_a_merge_carries_the_floor_and_writes_go_on),
	};
	return cmocka_run_group_tests(tests, set_up_two_shards, tear_down_two_shards);
}
