/* How a shard applies SWEEP commands, and which steps a leader may propose. */
#include "policy/map/subject.h"
#include "server/node/placement/sweep_plan.h"
#include "server/replica/placement/sweep.h"
#include "tests/unit/server/driver_cluster.h"

enum { OPERATION = 40, EPOCH = 7, ONE_ROW = 1 /* As a budget. */ };

static struct cluster cluster;

static int setup(void **state)
{
	*state = &cluster;
	cluster_open(&cluster);
	cluster_of_three(&cluster, SLOT_SHARD);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	cluster_close(&cluster);
	return 0;
}

static struct driver *driver_of(uint64_t node)
{
	return cluster.nodes[node].drivers[SLOT_SHARD];
}

static struct sweep_step step_under(const char *prefix, uint32_t budget)
{
	return (struct sweep_step){
		.phase_epoch = EPOCH, .budget = budget, .hash_last = UINT64_MAX, .prefix = bytes_text(prefix)
	};
}

static struct command command_of(struct sweep_step step)
{
	static uint8_t payload[SWEEP_STEP_SIZE_MAX];
	struct packer packer;

	pack_init(&packer, payload, sizeof(payload));
	sweep_step_encode(&step, &packer);
	assert_false(packer.overflow);
	return (struct command){ .kind = COMMAND_SWEEP,
		.operation = OPERATION,
		.map_epoch = step.phase_epoch,
		.value = pack_result(&packer) };
}

static void apply(struct command command)
{
	assert_int_equal(commit(&cluster, &command).status, STATUS_OK);
}

/* Each letter is a key, which expires in an hour. */
static void put_keys(const char *prefix, const char *letters)
{
	for (; *letters != '\0'; letters++) {
		char key[16];

		snprintf(key, sizeof(key), "%s%c", prefix, *letters);
		struct command command = put(key, "value");
		command.life_us = 3600000000;
		apply(command);
	}
}

static bool add_last_letter(void *arg, struct bytes key, struct bytes value)
{
	char *letters = arg;

	(void)value;
	letters[strlen(letters)] = ((const char *)key.data)[key.size - 1];
	return true;
}

/* Checks the last letters of the rows on every replica. */
static void assert_rows(enum engine_space space, const char *prefix, const char *expected)
{
	assert_converged(&cluster, SLOT_SHARD);
	for (uint64_t node = 1; node <= 3; node++) {
		char letters[32] = "";
		bool more;

		assert_int_equal(engine_scan(driver_engine(driver_of(node)), space, bytes_text(prefix),
					 bytes_of(NULL, 0), sizeof(letters) - 1, 0, add_last_letter, letters, &more),
			STATUS_OK);
		assert_string_equal(letters, expected);
	}
}

static void test_steps_delete_the_selected_rows_and_their_expiry(void **state)
{
	(void)state;
	struct sweep_step step = step_under("p/", ONE_ROW);

	put_keys("o/", "a");
	put_keys("p/", "bcd");
	put_keys("p/kept/", "e");
	put_keys("q/", "f");
	step.kept_prefixes[step.kept_prefix_count++] = bytes_text("p/kept/");
	step.kept_keys[step.kept_key_count++] =
		hash_keyed(bytes_text("p/c"), node_options_of(&cluster.nodes[1], 0, 0).hash_secret);
	apply(command_of(step));
	assert_rows(ENGINE_SPACE_KEYS, "", "acdef");
	for (unsigned i = 0; i < 3; i++) {
		assert_false(driver_swept(driver_of(1), OPERATION, EPOCH));
		apply(command_of(step));
	}
	assert_rows(ENGINE_SPACE_KEYS, "", "acef");
	assert_true(driver_swept(driver_of(1), OPERATION, EPOCH));
	step = step_under("", SWEEP_BUDGET_MAX);
	step.phase_epoch++;
	apply(command_of(step));
	assert_rows(ENGINE_SPACE_ENDS, "", "");
}

static void test_a_step_deletes_only_its_hash_range(void **state)
{
	(void)state;
	struct sweep_step step = step_under("", SWEEP_BUDGET_MAX);

	put_keys("", "abc");
	step.hash_first = step.hash_last = hash_key(bytes_text("b"));
	apply(command_of(step));
	assert_rows(ENGINE_SPACE_KEYS, "", "ac");
	assert_int_equal(driver_last_deletion(driver_of(1)), driver_applied(driver_of(1)));
}

static void test_a_replica_that_replays_the_log_deletes_the_same_rows(void **state)
{
	(void)state;
	const uint64_t follower = cluster_leader(&cluster, SLOT_SHARD) % 3 + 1;

	node_stop(&cluster.nodes[follower], true);
	put_keys("", "abcd");
	apply(command_of(step_under("", ONE_ROW)));
	apply(command_of(step_under("", ONE_ROW)));
	node_start(&cluster.nodes[follower]);
	assert_rows(ENGINE_SPACE_KEYS, "", "cd");
}

static void test_the_cursor_survives_a_restart(void **state)
{
	(void)state;
	struct sweep_step step = step_under("", ONE_ROW);

	step.kept_prefixes[step.kept_prefix_count++] = bytes_text("a");
	put_keys("", "abc");
	apply(command_of(step));
	assert_rows(ENGINE_SPACE_MARKS, "sweep/", "b");
	node_stop(&cluster.nodes[1], true);
	node_start(&cluster.nodes[1]);
	apply(command_of(step));
	assert_rows(ENGINE_SPACE_KEYS, "", "ac");
}

static void test_the_cursor_never_names_a_deleted_key(void **state)
{
	(void)state;
	put_keys("", "abc");
	apply(command_of(step_under("", ONE_ROW)));
	assert_rows(ENGINE_SPACE_MARKS, "sweep/", "b");
	apply((struct command){ .kind = COMMAND_DELETE, .key = bytes_text("b") });
	assert_rows(ENGINE_SPACE_MARKS, "sweep/", ""); /* A mark without a cursor ends in a zero byte. */
	apply(command_of(step_under("", ONE_ROW)));
	assert_rows(ENGINE_SPACE_KEYS, "", "");
}

static void test_a_late_step_spares_keys_that_came_back(void **state)
{
	(void)state;
	struct command late = command_of(step_under("p/", SWEEP_BUDGET_MAX));

	apply(late);
	put_keys("p/", "a");
	apply(late);
	assert_rows(ENGINE_SPACE_KEYS, "", "a");

	struct sweep_step other = step_under("q/", SWEEP_BUDGET_MAX);
	other.phase_epoch++;
	struct command later = command_of(other);
	later.operation = later.operation_floor = OPERATION + 1;
	apply(later);
	assert_converged(&cluster, SLOT_SHARD);
	assert_false(driver_swept(driver_of(1), OPERATION, EPOCH));
	late = command_of(step_under("p/", SWEEP_BUDGET_MAX));
	assert_int_equal(commit(&cluster, &late).status, STATUS_STALE_MAP);
	assert_rows(ENGINE_SPACE_KEYS, "", "a");
}

static void test_a_malformed_step_is_not_a_command(void **state)
{
	(void)state;
	struct sweep_step steps[] = { step_under("p/", 0), step_under("p/", SWEEP_BUDGET_MAX + 1), step_under("p/", 1),
		step_under("p/", 1) };
	struct sweep_step decoded;

	steps[2].phase_epoch = 0;
	steps[3].hash_first = 1;
	steps[3].hash_last = 0;
	for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++)
		assert_false(sweep_step_decode(command_of(steps[i]).value, &decoded));

	struct sweep_step largest = step_under("", 1);
	static const char long_prefix[SWEEP_PREFIX_MAX];
	largest.prefix = bytes_of(long_prefix, sizeof(long_prefix));
	largest.kept_prefix_count = largest.kept_key_count = SWEEP_KEPT_MAX;
	for (unsigned i = 0; i < SWEEP_KEPT_MAX; i++)
		largest.kept_prefixes[i] = largest.prefix;
	largest.subject_binding_count = SWEEP_SUBJECT_BINDINGS_MAX;
	for (unsigned i = 0; i < SWEEP_SUBJECT_BINDINGS_MAX; i++)
		largest.subject_bindings[i] = (struct sweep_subject_binding){ largest.prefix, SUBJECT_BY_KEY };
	const struct bytes whole = command_of(largest).value;
	for (size_t size = 0; size <= whole.size; size++)
		assert_int_equal(sweep_step_decode(bytes_of(whole.data, size), &decoded), size == whole.size);
}

/* --- planning ----------------------------------------------------------------------------------------------- */

enum { SOURCE = 1, TARGET = 2 };

static struct map_binding binding_of(const char *prefix, uint64_t policy)
{
	struct map_binding binding = { .policy = policy, .prefix_size = (uint16_t)strlen(prefix) };

	memcpy(binding.prefix, prefix, binding.prefix_size);
	return binding;
}

static void test_a_plan_never_selects_keys_that_live_in_the_shard(void **state)
{
	(void)state;
	enum { EXACT = SWEEP_KEPT_MAX + 1 };
	static struct map_binding bindings[EXACT + 3];
	static struct cluster_map map = { .bindings = bindings + 1, .binding_count = EXACT + 2 };
	static const struct map_operation rebind = { .kind = OPERATION_BINDING, .prefix = "p/", .prefix_size = 2 };
	const struct map_shard shard = { .policy = SOURCE, .hash_last = UINT64_MAX };
	struct sweep_step step;

	for (unsigned i = 0; i < EXACT; i++)
		bindings[i] = (struct map_binding){ .policy = SOURCE, .exact = true, .hash = { i, i } };
	bindings[EXACT] = binding_of("p/kept/", SOURCE);
	bindings[EXACT + 1] = binding_of("p/", TARGET);
	bindings[EXACT + 2] = binding_of("", SOURCE);
	assert_true(sweep_plan(&map, &rebind, &shard, &step));
	assert_true(sweep_selects(&step, bytes_text("p/a"), map.hash_secret));
	assert_false(sweep_selects(&step, bytes_text("p/kept/a"), map.hash_secret));
	assert_false(sweep_selects(&step, bytes_text("q"), map.hash_secret));
	assert_true(sweep_step_keeps_key(&step, bindings[1].hash));

	bindings[EXACT + 1].policy = SOURCE; /* The keys came back, or the move was aborted. */
	assert_false(sweep_spares_shard(&map, &shard, &step));
	assert_false(sweep_plan(&map, &rebind, &shard, &step));

	bindings[EXACT + 1].policy = TARGET;
	map.bindings = bindings; /* One exact binding more than a step can keep. */
	map.binding_count++;
	assert_false(sweep_plan(&map, &rebind, &shard, &step));
}

static void test_a_batch_leaves_nothing_under_a_kept_prefix(void **state)
{
	(void)state;
	static struct map_binding bindings[4];
	static struct cluster_map map = { .bindings = bindings, .binding_count = 4 };
	static const struct map_operation batch = {
		.kind = OPERATION_BINDING, .prefix = "p/", .prefix_size = 2, .batch_size = 2
	};
	const struct map_shard shard = { .policy = SOURCE, .hash_last = UINT64_MAX };
	struct sweep_step step;

	bindings[0] = binding_of("p/kept/moved/", TARGET);
	bindings[1] = binding_of("p/moved/", TARGET);
	bindings[2] = binding_of("p/kept/", SOURCE);
	bindings[3] = binding_of("", TARGET);
	assert_false(sweep_plan(&map, &batch, &shard, &step));
	bindings[2].policy = TARGET;
	assert_true(sweep_plan(&map, &batch, &shard, &step));
	assert_true(sweep_selects(&step, bytes_text("p/kept/moved/a"), map.hash_secret));
}

static void test_a_range_sweep_hashes_subjects_as_the_map_does(void **state)
{
	(void)state;
	enum { SUBJECT_BINDINGS = SWEEP_SUBJECT_BINDINGS_MAX + 1 };
	static struct map_binding bindings[1 + SUBJECT_BINDINGS];
	static struct cluster_map map = {
		.bindings = bindings, .binding_count = 1 + SUBJECT_BINDINGS, .hash_secret = "secret"
	};
	static const struct map_operation merge = {
		.kind = OPERATION_MERGE, .hash_first = UINT64_MAX / 2, .hash_last = UINT64_MAX
	};
	struct map_shard shard = { .policy = SOURCE, .hash_last = UINT64_MAX / 2 - 1 };
	struct sweep_step step;
	char key[32];

	bindings[SUBJECT_BINDINGS] = binding_of("", SOURCE); /* The map has longer prefixes first. */
	for (unsigned i = 0; i < SUBJECT_BINDINGS; i++) {
		snprintf(key, sizeof(key), "%02u/", i);
		bindings[i] = binding_of(key, 0);
		bindings[i].subject = (uint8_t)(SUBJECT_BY_SEGMENT + i % SUBJECT_BY_KEY);
		bindings[i].directory = SOURCE;
	}
	assert_false(sweep_plan(&map, &merge, &shard, &step));
	bindings[SUBJECT_BINDINGS - 1].directory = TARGET;
	assert_true(sweep_plan(&map, &merge, &shard, &step));
	step.phase_epoch = step.budget = 1;
	assert_true(sweep_step_decode(command_of(step).value, &step));
	for (unsigned i = 0; i < 400; i++) {
		snprintf(key, sizeof(key), i % 4 == 3 ? "%u-%u" : "%02u/{%u}/order", i % 4, i);
		assert_int_equal(sweep_selects(&step, bytes_text(key), map.hash_secret),
			!map_lives_in(&map, &shard, bytes_text(key)));
	}
	shard.hash_last++;
	assert_false(sweep_plan(&map, &merge, &shard, &step));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_steps_delete_the_selected_rows_and_their_expiry, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_step_deletes_only_its_hash_range, setup, teardown),
		cmocka_unit_test_setup_teardown(
			test_a_replica_that_replays_the_log_deletes_the_same_rows, setup, teardown),
		cmocka_unit_test_setup_teardown(test_the_cursor_survives_a_restart, setup, teardown),
		cmocka_unit_test_setup_teardown(test_the_cursor_never_names_a_deleted_key, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_late_step_spares_keys_that_came_back, setup, teardown),
		cmocka_unit_test(test_a_malformed_step_is_not_a_command),
		cmocka_unit_test(test_a_plan_never_selects_keys_that_live_in_the_shard),
		cmocka_unit_test(test_a_batch_leaves_nothing_under_a_kept_prefix),
		cmocka_unit_test(test_a_range_sweep_hashes_subjects_as_the_map_does),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
