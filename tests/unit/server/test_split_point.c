/* The replicas' part of an in-place split, with real engines: the split point, and the child's first state. */
#include "server/replica/placement/split_point.h"

#include "tests/unit/server/driver_cluster.h"

enum { CHILD_GROUP = 8, CHILD_REPLICA = 88, OPERATION = 40 };
static const uint64_t MIDDLE = UINT64_C(1) << 63;

static struct cluster cluster;

static int setup(void **state)
{
	*state = &cluster;
	cluster_open(&cluster);
	cluster.recovery_enabled = true;
	cluster_of_three(&cluster, SLOT_SHARD);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	cluster_close(&cluster);
	return 0;
}

static struct command split_fence(uint64_t map_epoch)
{
	return (struct command){ .kind = COMMAND_FENCE,
		.range = true,
		.split = true,
		.operation = OPERATION,
		.map_epoch = map_epoch,
		.hash_first = MIDDLE,
		.hash_last = UINT64_MAX };
}

static const char *key_in_half(char text[16], bool upper)
{
	for (unsigned i = 0;; i++) {
		snprintf(text, 16, "k%u", i);
		if ((hash_key(bytes_text(text)) >= MIDDLE) == upper)
			return text;
	}
}

static struct driver *parent_at(uint64_t node)
{
	return cluster.nodes[node].drivers[SLOT_SHARD];
}

static bool has_checkpoint(uint64_t node)
{
	char path[400];
	snprintf(path, sizeof(path), "%s/shards/%016llx.checkpoint", cluster.nodes[node].dir,
		(unsigned long long)replica_of(node, SLOT_SHARD));
	return access(path, F_OK) == 0;
}

static uint64_t version_in(struct driver *driver, const char *key)
{
	struct buffer *row = NULL;
	struct stored_value stored;
	assert_int_equal(engine_get(driver_engine(driver), ENGINE_SPACE_KEYS, bytes_text(key), &row), STATUS_OK);
	assert_int_equal(stored_value_decode(buffer_bytes(row), &stored), STATUS_OK);
	buffer_unref(row);
	return stored.version;
}

/* The child is outside the harness: it gets no messages or timers, and the caller closes it. */
static struct driver *seeded_child(uint64_t node)
{
	struct driver_options options = node_options_of(&cluster.nodes[node], CHILD_GROUP, CHILD_REPLICA);
	const struct membership members = { .count = 1,
		.at = { { .replica = CHILD_REPLICA, .node = node, .role_new = ROLE_VOTER } } };
	struct driver *child;
	options.map = NULL;
	assert_int_equal(driver_create(&options, NULL, cluster.time, &child), STATUS_OK);
	assert_true(driver_is_empty(child));
	assert_int_equal(driver_split_stage(parent_at(node), OPERATION), SPLIT_LINKED);
	driver_split_prepare(parent_at(node), child, &members);
	assert_int_equal(driver_split_stage(parent_at(node), OPERATION), SPLIT_READY);
	driver_split_seed(parent_at(node), child, cluster.time);
	assert_false(driver_is_empty(child));
	assert_false(has_checkpoint(node));
	driver_check(child);
	return child;
}

static void test_children_get_the_state_at_the_fence(void **state)
{
	(void)state;
	char low[16], high[16];
	struct command lower = by(put(key_in_half(low, false), "before"), 5, 1, false);
	struct command upper = by(put(key_in_half(high, true), "before"), 5, 2, false);
	const struct command fence = split_fence(7), later = by(put(low, "after"), 5, 3, false);
	const uint64_t lower_version = commit(&cluster, &lower).version,
		       upper_version = commit(&cluster, &upper).version;
	/* Both entries commit in one round, so only the fence keeps them out of one batch. */
	const uint64_t leader = cluster_leader(&cluster, SLOT_SHARD);
	const uint64_t fence_token = propose(&cluster, leader, &fence), later_token = propose(&cluster, leader, &later);
	const uint64_t index = await(&cluster, fence_token)->outcome.index;
	const uint64_t later_version = await(&cluster, later_token)->outcome.version;
	assert_converged(&cluster, SLOT_SHARD);
	uint64_t digest = 0;
	for (uint64_t node = 1; node <= 3; node++) {
		struct driver *child = seeded_child(node);
		assert_int_equal(driver_applied(child), index);
		assert_int_equal(version_in(child, low), lower_version);
		assert_int_equal(version_in(child, high), upper_version);
		assert_int_equal(version_in(parent_at(node), low), later_version);
		assert_true(driver_version_max(child) > upper_version);
		assert_true(node == 1 || driver_digest(child) == digest);
		digest = driver_digest(child);
		driver_close(child);
	}
}

static void test_a_parent_flushes_ahead_of_the_fence(void **state)
{
	(void)state;
	const struct command write = put("k", "v");
	const uint64_t index = commit(&cluster, &write).index;
	assert_converged(&cluster, SLOT_SHARD);
	assert_true(engine_flushed(driver_engine(parent_at(1))) < index);
	driver_split_expect(parent_at(1));
	assert_int_equal(commit(&cluster, &write).status, STATUS_OK);
	cluster_run(&cluster, 100);
	assert_true(engine_flushed(driver_engine(parent_at(1))) >= index);
}

static void test_each_shard_fences_the_other_half(void **state)
{
	(void)state;
	char low[16], high[16];
	const struct command fence = split_fence(7);
	assert_int_equal(commit(&cluster, &fence).status, STATUS_OK);
	cluster_run(&cluster, 100);
	struct driver *child = seeded_child(1);
	assert_true(driver_fenced(child, bytes_text(key_in_half(low, false)), NULL));
	assert_false(driver_fenced(child, bytes_text(key_in_half(high, true)), NULL));
	assert_false(driver_fenced(parent_at(1), bytes_text(low), NULL));
	assert_true(driver_fenced(parent_at(1), bytes_text(high), NULL));
	driver_close(child);
}

static void test_the_child_starts_its_own_history(void **state)
{
	(void)state;
	const struct command fence = split_fence(7);
	struct buffer *row = NULL;
	assert_int_equal(commit(&cluster, &fence).status, STATUS_OK);
	cluster_run(&cluster, 100);
	assert_int_equal(
		engine_get(driver_engine(parent_at(1)), ENGINE_SPACE_MARKS, bytes_text("terms"), &row), STATUS_OK);
	buffer_unref(row);
	struct driver *child = seeded_child(1);
	assert_int_equal(
		engine_get(driver_engine(child), ENGINE_SPACE_MARKS, bytes_text("terms"), &row), STATUS_NOT_FOUND);
	assert_int_equal(group_last_position(driver_group(child)).term, 1);
	driver_abandon(child);
	/* At a restart the engine alone says which group it belongs to. */
	struct driver_options options = node_options_of(&cluster.nodes[1], 0, CHILD_REPLICA);
	assert_int_equal(driver_open(&options, &child), STATUS_OK);
	assert_int_equal(driver_group_id(child), CHILD_GROUP);
	driver_abandon(child);
}

static void test_an_operation_has_one_split_point(void **state)
{
	(void)state;
	const struct command first = split_fence(7), repeated = split_fence(8);
	const struct command lift = { .kind = COMMAND_UNFENCE, .operation = OPERATION, .map_epoch = 9 };
	const uint64_t index = commit(&cluster, &first).index;
	assert_int_equal(commit(&cluster, &repeated).status, STATUS_CONFLICT);
	assert_converged(&cluster, SLOT_SHARD);
	struct driver *child = seeded_child(2);
	assert_int_equal(driver_applied(child), index);
	driver_close(child);
	assert_int_equal(commit(&cluster, &lift).status, STATUS_OK);
	assert_int_equal(commit(&cluster, &repeated).status, STATUS_STALE_MAP);
	assert_converged(&cluster, SLOT_SHARD);
	assert_int_equal(driver_split_stage(parent_at(2), OPERATION), SPLIT_NONE);
}

static void test_an_unclaimed_checkpoint_is_deleted(void **state)
{
	(void)state;
	const struct command fence = split_fence(7);
	assert_int_equal(commit(&cluster, &fence).status, STATUS_OK);
	cluster_run(&cluster, 100);
	assert_true(has_checkpoint(1) && has_checkpoint(2));
	assert_int_equal(driver_destroy(parent_at(2)), STATUS_OK);
	cluster.nodes[2].drivers[SLOT_SHARD] = NULL;
	assert_false(has_checkpoint(2));
	cluster_run(&cluster, 11000);
	assert_false(has_checkpoint(1));
	assert_int_equal(driver_split_stage(parent_at(1), 0), SPLIT_NONE);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_children_get_the_state_at_the_fence, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_parent_flushes_ahead_of_the_fence, setup, teardown),
		cmocka_unit_test_setup_teardown(test_each_shard_fences_the_other_half, setup, teardown),
		cmocka_unit_test_setup_teardown(test_the_child_starts_its_own_history, setup, teardown),
		cmocka_unit_test_setup_teardown(test_an_operation_has_one_split_point, setup, teardown),
		cmocka_unit_test_setup_teardown(test_an_unclaimed_checkpoint_is_deleted, setup, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
