/* Only a pool job creates and deletes a replica's files, and the node keeps serving however long that job takes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <unistd.h>

#include <cmocka.h>

#include "server/node/encryption/locking.h"
#include "server/node/erasure/erasure.h"
#include "server/node/node_internal.h"
#include "tests/unit/server/encrypting_node.h"

static struct queued_job held;

static void hold_batch(void *arg, void (*run)(void *), void (*done)(void *), void *job)
{
	if (job == &node->replica_batch.job)
		held = (struct queued_job){ run, done, job, false };
	else
		queue_job(arg, run, done, job);
}

static void end_batch(bool runs)
{
	node->io.block = queue_job;
	if (runs)
		held.run(held.arg);
	held.done(held.arg);
}

static struct stored_replica replica_of_extra(void)
{
	const struct map_shard *shard = map_shard_of(node_map(node), policy_id("extra"), bytes_text("key"));

	return (struct stored_replica){ .group = shard->id, .replica = shard->replicas[0].replica };
}

static bool has_files(struct stored_replica stored)
{
	char path[300];

	snprintf(path, sizeof(path), "%s/shards/%016llx", data, (unsigned long long)stored.replica);
	return access(path, F_OK) == 0;
}

static bool has_log(struct stored_replica stored)
{
	struct journal_state state;

	return journal_read_state(node->journal, stored.group, &state) == STATUS_OK;
}

static void delete_extra(void)
{
	static const struct change change = { .kind = CHANGE_POLICY_DELETE, .deleted_policy = "extra" };

	change_map("change", &change);
}

static void serve_while_held(struct stored_replica stored)
{
	WITHIN(60, replica_batch_has(node, stored.group));
	pass(10);
	assert_int_equal(ask(OPERATION_PUT, "shared", "value"), STATUS_OK);
	assert_null(node_hosted(node, stored.group));
}

static struct stored_replica hold_creation(void)
{
	create_cluster();
	node->io.block = hold_batch;
	add_policy("extra", false);
	const struct stored_replica stored = replica_of_extra();

	serve_while_held(stored);
	assert_false(has_files(stored));
	return stored;
}

static struct stored_replica begin_removal(void)
{
	create_cluster();
	add_policy("extra", false);
	pass(5);
	const struct stored_replica stored = replica_of_extra();

	node->io.block = hold_batch;
	delete_extra();
	return stored;
}

static struct stored_replica hold_removal(void)
{
	const struct stored_replica stored = begin_removal();

	serve_while_held(stored);
	assert_true(has_files(stored));
	assert_true(has_log(stored));
	assert_true(erasure_owed(node));
	return stored;
}

static void expect_purged(struct stored_replica stored)
{
	WITHIN(60, erasure_state(node)->finished == 1);
	assert_false(has_files(stored));
	assert_false(has_log(stored));
	assert_false(erasure_owed(node));
}

static void test_a_replica_is_hosted_after_its_job(void **state)
{
	const struct stored_replica stored = hold_creation();

	(void)state;
	end_batch(true);
	step();
	assert_true(has_files(stored));
	assert_non_null(node_hosted(node, stored.group));
}

static void test_a_purge_waits_for_the_job(void **state)
{
	const struct stored_replica stored = hold_removal();

	(void)state;
	end_batch(true);
	expect_purged(stored);
}

/* No other job runs in between, so the batch itself must write ERASURES. */
static void test_the_job_records_a_removal(void **state)
{
	const struct stored_replica stored = begin_removal();
	struct erasures on_disk = { 0 };

	(void)state;
	WITHIN(60, replica_batch_has(node, stored.group));
	end_batch(true);
	assert_int_equal(erasures_load(data, &on_disk), STATUS_OK);
	const struct erasure *record = erasures_find(&on_disk, stored.replica);

	assert_true(record != NULL && record->left);
	erasures_deinit(&on_disk);
}

static void test_a_refused_job_is_started_again(void **state)
{
	const struct stored_replica stored = hold_removal();

	(void)state;
	end_batch(false);
	expect_purged(stored);
}

static void test_a_restart_finishes_a_removal(void **state)
{
	const struct stored_replica stored = hold_removal();

	(void)state;
	end_batch(false);
	stop();
	assert_true(has_files(stored));
	start();
	expect_purged(stored);
}

static void test_a_restart_keeps_a_written_replica(void **state)
{
	const struct stored_replica stored = hold_creation();

	(void)state;
	end_batch(true);
	stop();
	assert_true(has_files(stored));
	start();
	assert_non_null(node_hosted(node, stored.group));
}

static void test_a_creation_waits_for_a_purge_of_its_id(void **state)
{
	struct erasure *stale;

	(void)state;
	create_cluster();
	node->replica_batch.retry_ns = UINT64_MAX;
	add_policy("extra", false);
	pass(1);
	const struct stored_replica stored = replica_of_extra();

	assert_int_equal(erasures_get(&erasure_state(node)->owed, stored.replica, &stale), STATUS_OK);
	*stale = (struct erasure){ .replica = stored.replica, .group = stored.group, .left = true };
	node->replica_batch.retry_ns = node->reconcile_ns = 0;
	erasure_wake(node);
	WITHIN(60, has_files(stored));
	assert_int_equal(erasure_state(node)->finished, 1);
	WITHIN(5, node_hosted(node, stored.group) != NULL);
}

static void test_a_creation_waits_for_the_record_of_purges(void **state)
{
	const struct stored_replica stored = hold_creation();
	struct erasures_writer *writer = &erasure_state(node)->writer;
	const char *directory = writer->dir;

	(void)state;
	assert_int_equal(erasures_post(writer, &erasure_state(node)->owed), STATUS_OK);
	writer->dir = "/dev/null";
	end_batch(true);
	writer->dir = directory;
	assert_false(has_files(stored));
	WITHIN(5, node_hosted(node, stored.group) != NULL);
}

static void test_a_lock_waits_for_the_job(void **state)
{
	const struct stored_replica stored = hold_creation();

	(void)state;
	end_batch(true);
	node_lock_policy(node, policy_id("extra"));
	assert_false(locking_closed(node, policy_id("extra")));
	WITHIN(5, locking_closed(node, policy_id("extra")));
	assert_non_null(node_closed(node, stored.group));
}

static void test_a_job_that_outlasts_its_key(void **state)
{
	static const struct policy_key own = { "extra", "own" };

	(void)state;
	settings.policy_keys = &own;
	const struct stored_replica stored = hold_creation();

	held.run(held.arg);
	OWN_KEY->mode = KEY_REVOKED;
	pass(CHECK_S + 60);
	assert_true(node_policy_locked(node, policy_id("extra")));
	end_batch(false);
	WITHIN(5, locking_closed(node, policy_id("extra")));
	assert_null(node_hosted(node, stored.group));
	OWN_KEY->mode = KEY_WORKS;
	WITHIN(CHECK_S + 60, node_hosted(node, stored.group) != NULL);
	WITHIN(10, driver_leads(node_hosted(node, stored.group)->driver));
}

static void test_files_count_as_used_until_they_are_deleted(void **state)
{
	const struct stored_replica stored = hold_removal();
	const struct usage *usage = &encryption_state(node)->usage;

	(void)state;
	usage_want(node, 0);
	pass(5);
	end_batch(true);
	assert_int_equal(usage->replicas[usage->replica_count - 1].replica, stored.replica);
	assert_true(usage->replicas[usage->replica_count - 1].bytes.all > 0);
}

static void test_no_key_is_retired_during_the_job(void **state)
{
	(void)state;
	hold_creation();
	const uint32_t key = oldest_data_key(node, policy_id("shared"))->id;

	assert_int_equal(rotate(ROTATE_DATA, policy_id("shared")), STATUS_OK);
	pass(2 * REWRITE_WITHIN_S);
	assert_false(data_keys_retired(node_data_keys(node), key));
	end_batch(true);
	WITHIN(120, data_keys_retired(node_data_keys(node), key));
}

static uint64_t replica_limit;

static uint64_t on_replicas_max(void *arg)
{
	(void)arg;
	return replica_limit;
}

static void test_a_batch_stays_within_the_replica_limit(void **state)
{
	(void)state;
	create_cluster();
	node->replica_batch.retry_ns = UINT64_MAX; /* So that both replicas are ready for the same batch. */
	add_policy("first", false);
	add_policy("second", false);
	pass(5);
	replica_limit = node->hosted_count + 1;
	node->io.replicas_max = on_replicas_max;
	node->replica_batch.retry_ns = node->reconcile_ns = 0;
	pass(5);
	assert_int_equal(node->hosted_count, replica_limit);
	assert_int_equal(node->postponed_count, 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_a_replica_is_hosted_after_its_job, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_a_purge_waits_for_the_job, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_the_job_records_a_removal, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_a_refused_job_is_started_again, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_a_restart_finishes_a_removal, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_a_restart_keeps_a_written_replica, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_a_creation_waits_for_a_purge_of_its_id, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_a_creation_waits_for_the_record_of_purges, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_a_lock_waits_for_the_job, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_a_job_that_outlasts_its_key, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_files_count_as_used_until_they_are_deleted, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_no_key_is_retired_during_the_job, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_a_batch_stays_within_the_replica_limit, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
