/* What a node's gateway answers while keys move between two of its shards. The server runs on this thread, so a request
 * that is made directly is either answered during the call or has to wait. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/daemon/own_client.h"
#include "server/node/node_internal.h"
#include "server/node/placement/moves.h"
#include "server/node/placement/old_fences.h"
#include "server/replica/core.h"
#include "server/replica/duplicates.h"
#include "server/replica/placement/move_marks.h"
#include "tests/unit/server/direct_requests.h"
#include "tests/unit/server/txn_parts.h"

enum { NO_ANSWER = -1 };

static dom_client *admin;

static const struct cluster_map *map(void)
{
	return node_map(server->node);
}

static dom_client *client(void)
{
	return own_client_handle(server->own_client);
}

static bool is_idle(void)
{
	for (uint32_t i = 0; i < map()->operation_count; i++)
		if (map()->operations[i].state == OPERATION_RUNNING)
			return false;
	return true;
}

static void put(const char *key, uint64_t ttl_ms)
{
	const dom_options options = { .size = sizeof(options), .ttl_ms = ttl_ms };

	assert_int_equal(outcome(dom_put(client(), text(key), text("v"), &options)), DOM_OK);
}

static void start_cluster(void)
{
	static struct policy policies[2] = { { .name = "a", .copies = 1 }, { .name = "b", .copies = 1 } };
	struct change_binding binding = { .policy = "a" };
	struct change change = {
		.kind = CHANGE_APPLY, .policies = policies, .policy_count = 2, .bindings = &binding, .binding_count = 1
	};

	for (unsigned i = 0; i < 2; i++) {
		assert_true(selector_parse("*", &policies[i].store_in.at[policies[i].store_in.count++], NULL));
		policy_complete(&policies[i], FIELD_STORE_IN | FIELD_COPIES);
	}
	assert_int_equal(own_client_new(server, &server->own_client), STATUS_OK);
	admin = administrator();
	begin_cluster(admin);
	assert_int_equal(outcome(client_change(admin, &change, 5000)), DOM_OK);
	direct_begin();
	UNTIL(outcome(dom_put(client(), text("k"), text("v"), NULL)) == DOM_OK);
}

static int set_up_cluster(void **state)
{
	if (set_up(state) != 0)
		return -1;
	start_cluster();
	return 0;
}

static int tear_down_cluster(void **state)
{
	direct_end();
	dom_close(admin);
	return tear_down(state);
}

static void bind_prefix(const char *prefix, const char *policy)
{
	struct change_binding binding = { .prefix_size = (uint16_t)strlen(prefix) };
	const struct change change = { .kind = CHANGE_BINDING_SET, .bindings = &binding, .binding_count = 1 };

	memcpy(binding.prefix, prefix, binding.prefix_size);
	snprintf(binding.policy, sizeof(binding.policy), "%s", policy);
	assert_int_equal(outcome(client_change(admin, &change, 5000)), DOM_OK);
}

static const struct map_shard *shard_of(const char *policy, const char *key)
{
	return map_shard_of(map(), map_policy_by_name(map(), policy)->id, bytes_text(key));
}

static struct hosted *replica_of(const char *policy, const char *key)
{
	return node_hosted(server->node, shard_of(policy, key)->id);
}

static bool holds(const char *policy, const char *key)
{
	struct buffer *row = NULL;
	const enum status status =
		engine_get(driver_engine(replica_of(policy, key)->driver), ENGINE_SPACE_KEYS, bytes_text(key), &row);

	buffer_unref(row);
	return status == STATUS_OK;
}

/* Returns the status of an immediate reply, or NO_ANSWER. */
static int ask(const struct map_shard *shard, struct message_request request)
{
	const struct direct_reply *reply = direct_send(shard, request);

	return reply->arrived ? (int)reply->status : NO_ANSWER;
}

static int watch_from(const struct map_shard *shard, const char *prefix, uint64_t index)
{
	return ask(shard, (struct message_request){
				  .operation = OPERATION_CHANGES, .key = bytes_text(prefix), .session_index = index });
}

static void test_a_watch_gets_a_gap_for_keys_that_were_swept_and_came_back(void **state)
{
	(void)state;
	put("away/k", 0);
	const uint64_t index = driver_applied(replica_of("a", "away/k")->driver);
	bind_prefix("away/", "b");
	UNTIL(is_idle());
	assert_false(holds("a", "away/k"));
	assert_int_equal(outcome(dom_delete(client(), text("away/k"), NULL)), DOM_OK);
	assert_int_equal(watch_from(shard_of("a", "away/k"), "", index), NO_ANSWER);
	bind_prefix("away/", "a");
	UNTIL(is_idle());
	assert_int_equal(watch_from(shard_of("a", "away/k"), "away/", index), STATUS_END);
	assert_int_equal(watch_from(shard_of("a", "away/k"), "other/", index), NO_ANSWER);
}

/* Starts to move the prefix to policy b, and returns once the key has been copied there. */
static void import_key(const char *prefix, const char *key)
{
	server->node->moves->paced_ns = UINT64_MAX / 2; /* No scan runs, so the move stays in its stream stage. */
	bind_prefix(prefix, "b");
	const uint64_t operation = moves_operation_floor(map());
	UNTIL(driver_copy_checkpoint(replica_of("a", key)->driver, operation) != NULL);
	put(key, 0);
	UNTIL(holds("b", key));
}

/* The source's own expiry must not arrive first, so the destination alone gets one. */
static void expire_copy(const char *key)
{
	const struct command expiring = {
		.kind = COMMAND_PUT, .map_epoch = map()->epoch, .key = bytes_text(key), .life_us = 1
	};

	moves_propose_unread(server->node, replica_of("b", key), &expiring, 0);
	node_touch(server->node, replica_of("b", key));
	UNTIL(!holds("b", key));
}

static void test_a_watch_ignores_the_expiry_of_an_imported_row(void **state)
{
	(void)state;
	bind_prefix("in/resident/", "b"); /* So that the prefix can be watched there. */
	UNTIL(is_idle());
	import_key("in/", "in/k");
	const uint64_t index = driver_applied(replica_of("b", "in/k")->driver);

	expire_copy("in/k");
	assert_true(driver_applied(replica_of("b", "in/k")->driver) >= index + 2);
	assert_int_equal(watch_from(shard_of("b", "in/k"), "in/", index), STATUS_END);
	assert_int_equal(watch_from(shard_of("b", "in/k"), "in/", driver_applied(replica_of("b", "in/k")->driver) - 1),
		NO_ANSWER);
	server->node->moves->paced_ns = 0;
	UNTIL(is_idle());
}

static void test_a_watch_gets_a_gap_for_a_copy_that_expired_before_the_switch(void **state)
{
	(void)state;
	import_key("late/", "late/k");
	expire_copy("late/k");
	const uint64_t before_expiry = driver_applied(replica_of("b", "late/k")->driver) - 1;
	put("late/k", 0); /* The source reports this newer version. */
	server->node->moves->paced_ns = 0;
	UNTIL(is_idle());
	assert_int_equal(watch_from(shard_of("b", "late/k"), "late/", before_expiry), STATUS_END);
}

static struct map_operation *newest_operation(void)
{
	const struct map_operation *newest = map()->operations;

	for (uint32_t i = 1; i < map()->operation_count; i++)
		if (map()->operations[i].id > newest->id)
			newest = &map()->operations[i];
	return (struct map_operation *)newest;
}

/* Watches as if the sources of the last move had been at `version` when they fenced. */
static int watch_with_sources_at(uint64_t version, const struct map_shard *shard, const char *prefix, uint64_t index)
{
	struct map_operation *operation = newest_operation();
	const uint64_t real_version = operation->version;

	operation->version = version;
	const int status = watch_from(shard, prefix, index);
	operation->version = real_version;
	return status;
}

static void test_a_copy_that_expired_after_the_fence_is_not_reported_as_deleted(void **state)
{
	(void)state;
	import_key("renewed/", "renewed/k");
	expire_copy("renewed/k");
	const uint64_t before_expiry = driver_applied(replica_of("b", "renewed/k")->driver) - 1;
	put("renewed/k", 0);
	server->node->moves->paced_ns = 0;
	UNTIL(is_idle());
	assert_int_equal(watch_with_sources_at(1, shard_of("b", "renewed/k"), "renewed/", before_expiry), STATUS_END);
}

static void test_an_expiry_after_the_switch_is_no_gap_though_a_source_is_ahead(void **state)
{
	(void)state;
	put("brief/k", 0);
	bind_prefix("brief/", "b");
	UNTIL(is_idle());
	put("brief/k", 1);
	UNTIL(!holds("b", "brief/k"));
	const uint64_t before_expiry = driver_applied(replica_of("b", "brief/k")->driver) - 1;

	assert_int_equal(
		watch_with_sources_at(UINT64_MAX, shard_of("b", "brief/k"), "brief/", before_expiry), STATUS_OK);
}

/* A leader from before 0.4.0 gives an expiry no map epoch. */
static void test_an_older_leaders_expiry_is_judged_by_its_version(void **state)
{
	(void)state;
	put("older/k", 0);
	bind_prefix("older/", "b");
	UNTIL(is_idle());
	server->node->owner.map_epoch = NULL;
	put("older/k", 1);
	UNTIL(!holds("b", "older/k"));
	server->node->owner.map_epoch = hosted_callbacks.map_epoch;
	const uint64_t before_expiry = driver_applied(replica_of("b", "older/k")->driver) - 1;

	assert_int_equal(watch_from(shard_of("b", "older/k"), "older/", before_expiry), STATUS_OK);
	assert_int_equal(
		watch_with_sources_at(UINT64_MAX, shard_of("b", "older/k"), "older/", before_expiry), STATUS_END);
}

static void test_a_write_by_an_old_map_is_no_gap_after_the_switch(void **state)
{
	(void)state;
	put("stale/moved", 0);
	bind_prefix("stale/", "b");
	UNTIL(is_idle());
	struct hosted *replica = replica_of("b", "stale/k");
	const uint64_t index = driver_applied(replica->driver);
	const struct command write = {
		.kind = COMMAND_PUT, .map_epoch = newest_operation()->phase_epoch - 1, .key = bytes_text("stale/k")
	};

	moves_propose_unread(server->node, replica, &write, 0);
	node_touch(server->node, replica);
	UNTIL(holds("b", "stale/k"));
	assert_int_equal(watch_from(shard_of("b", "stale/k"), "stale/", index), STATUS_OK);
}

static void test_a_write_after_the_switch_is_no_gap_though_a_source_is_ahead(void **state)
{
	(void)state;
	put("ahead/k", 0);
	bind_prefix("ahead/", "b");
	UNTIL(is_idle());
	const uint64_t index = driver_applied(replica_of("b", "ahead/k")->driver);
	put("ahead/k", 0);
	assert_int_equal(watch_with_sources_at(UINT64_MAX, shard_of("b", "ahead/k"), "ahead/", index), STATUS_OK);
}

static void test_a_watch_gets_a_gap_for_a_write_from_before_its_key_left_and_came_back(void **state)
{
	(void)state;
	const uint64_t index = driver_applied(replica_of("a", "back/k")->driver);

	put("back/k", 0);
	bind_prefix("back/", "b");
	UNTIL(is_idle());
	put("back/k", 0); /* The other shard reports this newer version. */
	bind_prefix("back/", "a");
	UNTIL(is_idle());
	assert_int_equal(watch_from(shard_of("a", "back/k"), "back/", index), STATUS_END);

	/* An offline move without keys ends in this state. */
	struct map_operation *operation = newest_operation();
	const uint8_t target_count = operation->target_count;
	operation->target_count = 0;
	const int without_targets = watch_from(shard_of("a", "back/k"), "back/", index);
	operation->target_count = target_count;
	assert_int_equal(without_targets, STATUS_END);
}

static unsigned count_records(const char *policy)
{
	unsigned count = 0;

	for (const struct map_shard *shard = map()->shards; shard < map()->shards + map()->shard_count; shard++) {
		struct engine_iter *iter;
		struct bytes key, row;

		if (shard->policy != map_policy_by_name(map(), policy)->id)
			continue;
		assert_int_equal(engine_iter_open(driver_engine(node_hosted(server->node, shard->id)->driver),
					 ENGINE_SPACE_SESSIONS, bytes_of(NULL, 0), bytes_of(NULL, 0), &iter),
			STATUS_OK);
		while (engine_iter_next(iter, &key, &row) == STATUS_OK)
			count++;
		engine_iter_close(iter);
	}
	return count;
}

/* The deletion leaves a record but no row. The source has evicted records, which must not end the retries of older
 * libraries at the destination. */
static void test_records_stay_in_their_policy_and_answer_when_the_keys_return(void **state)
{
	(void)state;
	struct message_request write = {
		.operation = OPERATION_DELETE, .client = 20, .sequence = 1, .key = bytes_text("trip/k")
	};
	struct driver *source = replica_of("a", "trip/k")->driver, *destination = replica_of("b", "trip/k")->driver;
	const unsigned records = count_records("b");

	put("trip/k", 0);
	const struct direct_reply deleted = *direct_call(shard_of("a", "trip/k"), write);
	assert_int_equal(deleted.status, STATUS_OK);
	put("trip/k", 0);
	session_raise_bounds(driver_sessions(source), (struct session_bounds){ 1, 1 });
	session_set_evicted_ever(driver_sessions(source));
	bind_prefix("trip/", "b");
	UNTIL(is_idle());
	assert_true(holds("b", "trip/k"));
	assert_int_equal(count_records("b"), records);
	assert_int_equal(driver_session_bounds(destination).floor_us, 0);
	assert_false(driver_evicted_ever(destination));

	bind_prefix("trip/", "a");
	UNTIL(is_idle());
	write.retry = true;
	const struct direct_reply *retried = direct_call(shard_of("a", "trip/k"), write);
	assert_int_equal(retried->status, STATUS_OK);
	assert_int_equal(retried->version, deleted.version);
	assert_true(holds("a", "trip/k"));
}

static void test_the_answer_to_a_prepare_moves_with_its_keys(void **state)
{
	(void)state;
	const struct map_shard *from = shard_of("a", "checked/k");
	const uint64_t to = from->hash_first == 0 ? from[1].id : from[-1].id;
	const struct change merge = { .kind = CHANGE_SHARD_MERGE, .range.shard = to, .range.merged = from->id };

	server->node->moves->paced_ns = UINT64_MAX / 2; /* No scan runs, so only the log can bring the record. */
	assert_int_equal(outcome(client_change(admin, &merge, 5000)), DOM_OK);
	struct hosted *source = replica_of("a", "checked/k");
	const uint64_t operation = moves_operation_floor(map());
	UNTIL(driver_copy_checkpoint(source->driver, operation) != NULL);

	const struct txn_step step = { .kind = TXN_STEP_PREPARE, .start_us = server->node->time.wall_us };
	struct command prepare = TXN(expecting("checked/k", 1));
	struct driver_outcome recorded;
	prepare.txn_step = step_bytes(step, &(struct txn_participant){ source->group, 1 }, 1);
	prepare.map_epoch = map()->epoch;
	prepare.client = 7;
	prepare.sequence = 1;
	driver_propose(source->driver, &prepare, 0, 0, server->node->time);
	node_touch(server->node, source);
	UNTIL(driver_recorded_outcome(node_hosted(server->node, to)->driver, &prepare, &recorded));
	assert_int_equal(recorded.status, STATUS_CONFLICT);
	server->node->moves->paced_ns = 0;
	UNTIL(is_idle());
}

/* test_meta_batches shows how an operation comes to lack a source. */
static void test_a_write_that_its_move_would_miss_is_refused(void **state)
{
	(void)state;
	const struct message_request write = {
		.operation = OPERATION_PUT, .client = 8, .sequence = 1, .key = bytes_text("missed/k")
	};

	server->node->moves->paced_ns = UINT64_MAX / 2; /* The move stays in its stream stage. */
	bind_prefix("missed/", "b");
	struct map_operation *operation =
		(struct map_operation *)map_operation_find(map(), moves_operation_floor(map()));
	const uint8_t source_count = operation->source_count;
	operation->source_count = 0;
	const int without_source = ask(shard_of("a", "missed/k"), write);
	operation->source_count = source_count;
	const int with_source = ask(shard_of("a", "missed/k"), write);
	server->node->moves->paced_ns = 0;
	UNTIL(is_idle());
	assert_int_equal(without_source, STATUS_STALE_MAP);
	assert_int_equal(with_source, NO_ANSWER);
}

/* The fence comes from a later map than the node has, so it is not lifted. */
static void fence_key(const char *key, uint64_t operation)
{
	const struct command fence = {
		.kind = COMMAND_FENCE, .operation = operation, .map_epoch = UINT32_MAX, .key = bytes_text(key)
	};
	struct hosted *hosted = replica_of("a", key);

	driver_propose(hosted->driver, &fence, 0, 0, server->node->time);
	node_touch(server->node, hosted);
	UNTIL(driver_fence_of(hosted->driver, operation));
}

static enum status read_status(const struct map_shard *shard, uint8_t operation, const char *key)
{
	const struct message_request read = {
		.operation = operation, .level = READ_STRONG, .key = bytes_text(key), .limit = 9
	};

	return direct_call(shard, read)->status;
}

/* The node's epoch of the last switch refuses such a scan too, but it is only derived from the operations in the map.
 * The test therefore changes the range without a switch. */
static void test_a_scan_must_know_the_range_of_its_shard(void **state)
{
	(void)state;
	struct map_shard *shard = (struct map_shard *)shard_of("a", "scanned/k");
	const uint64_t range_epoch = shard->range_epoch;

	assert_int_equal(read_status(shard, OPERATION_SCAN, "scanned/"), STATUS_OK);
	shard->range_epoch = map()->epoch + 1;
	const enum status stale = read_status(shard, OPERATION_SCAN, "scanned/");
	shard->range_epoch = range_epoch;
	assert_int_equal(stale, STATUS_STALE_MAP);
}

/* A version holds the key's write date, from which its retention counts. */
static void test_a_client_cannot_choose_a_version(void **state)
{
	(void)state;
	const struct map_shard *shard = shard_of("a", "dated/k");
	struct txn_part part = putting("dated/k", "v");
	struct message_request ask = { .operation = OPERATION_TXN, .client = 8, .sequence = 1 };

	ask.value = TXN(part).value;
	assert_int_equal(direct_call(shard, ask)->status, STATUS_OK);
	part.version = 9;
	ask.value = TXN(part).value;
	ask.sequence++;
	assert_int_equal(direct_call(shard, ask)->status, STATUS_INVALID);
	ask.restore_version = 1;
	assert_int_not_equal(direct_call(shard, ask)->status, STATUS_OK);
}

static void test_finished_binding_changes_leave_few_fences(void **state)
{
	(void)state;
	const uint64_t old_epoch = map()->epoch;
	struct command fence;
	char prefix[16];

	put("t0/k", 0);
	for (unsigned i = 0; i < OLD_FENCES_KEPT + 2; i++) {
		snprintf(prefix, sizeof(prefix), "t%u/", i);
		bind_prefix(prefix, "b");
		UNTIL(is_idle());
	}
	struct hosted *source = replica_of("a", "t0/k");
	UNTIL(!driver_fence_at(source->driver, OLD_FENCES_KEPT, &fence));
	assert_false(driver_fenced(source->driver, bytes_text("t0/k"), NULL));
	assert_true(driver_fenced(source->driver, bytes_text(prefix), NULL));
	assert_int_equal(read_status(shard_of("a", "t0/k"), OPERATION_GET, "t0/k"), STATUS_STALE_MAP);
	assert_int_equal(outcome(dom_get(client(), text("t0/k"), NULL)), DOM_OK);

	/* A node that missed the change still sends the key's writes here. */
	const struct command stale = { .kind = COMMAND_PUT, .map_epoch = old_epoch, .key = bytes_text("t0/k") };
	const uint64_t applied = driver_applied(source->driver);
	moves_propose_unread(server->node, source, &stale, 0);
	node_touch(server->node, source);
	UNTIL(driver_applied(source->driver) > applied);
	assert_false(holds("a", "t0/k"));
}

static void test_a_fenced_key_is_not_read(void **state)
{
	(void)state;
	put("unread/k", 0);
	assert_int_equal(read_status(shard_of("a", "unread/k"), OPERATION_GET, "unread/k"), STATUS_OK);
	fence_key("unread/k", UINT32_MAX - 1);
	const struct map_shard *shard = shard_of("a", "unread/k");
	assert_int_equal(read_status(shard, OPERATION_GET, "unread/k"), STATUS_BUSY);
	assert_int_equal(read_status(shard, OPERATION_SCAN, "unread/"), STATUS_BUSY);
}

static void test_a_fenced_write_is_refused_at_once_unless_it_is_a_retry(void **state)
{
	(void)state;
	struct message_request write = {
		.operation = OPERATION_PUT, .client = 9, .sequence = 1, .key = bytes_text("fenced/k")
	};

	fence_key("fenced/k", UINT32_MAX);
	assert_int_equal(ask(shard_of("a", "fenced/k"), write), STATUS_STALE_MAP);
	write.retry = true;
	assert_int_equal(ask(shard_of("a", "fenced/k"), write), NO_ANSWER);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_watch_gets_a_gap_for_keys_that_were_swept_and_came_back),
		cmocka_unit_test(test_a_watch_ignores_the_expiry_of_an_imported_row),
		cmocka_unit_test(test_a_watch_gets_a_gap_for_a_copy_that_expired_before_the_switch),
		cmocka_unit_test(test_a_copy_that_expired_after_the_fence_is_not_reported_as_deleted),
		cmocka_unit_test(test_an_expiry_after_the_switch_is_no_gap_though_a_source_is_ahead),
		cmocka_unit_test(test_an_older_leaders_expiry_is_judged_by_its_version),
		cmocka_unit_test(test_a_write_by_an_old_map_is_no_gap_after_the_switch),
		cmocka_unit_test(test_a_write_after_the_switch_is_no_gap_though_a_source_is_ahead),
		cmocka_unit_test(test_a_watch_gets_a_gap_for_a_write_from_before_its_key_left_and_came_back),
		cmocka_unit_test(test_records_stay_in_their_policy_and_answer_when_the_keys_return),
		cmocka_unit_test(test_a_write_that_its_move_would_miss_is_refused),
		cmocka_unit_test(test_a_scan_must_know_the_range_of_its_shard),
		cmocka_unit_test(test_a_client_cannot_choose_a_version),
		cmocka_unit_test(test_finished_binding_changes_leave_few_fences),
		cmocka_unit_test(test_a_fenced_key_is_not_read),
		cmocka_unit_test(test_a_fenced_write_is_refused_at_once_unless_it_is_a_retry),
		cmocka_unit_test(test_the_answer_to_a_prepare_moves_with_its_keys),
	};
	return cmocka_run_group_tests(tests, set_up_cluster, tear_down_cluster);
}
