/* The encryption service: startup, locking, rotation, rewriting and the retirement of keys. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "policy/ledger/encryption.h"
#include "storage/encryption/envelope.h"
#include "storage/ledger/ledger.h"
#include "tests/unit/server/encrypting_node.h"

#define CANARY "canary-4f1d9b7e"

/* Runs a shell command in the data directory. */
static bool shell(const char *command)
{
	char line[600];

	snprintf(line, sizeof(line), "cd %s && %s", data, command);
	return system(line) == 0; /* NOLINT(cert-env33-c): the tests write every command. */
}

static bool canary_is_on_disk(void)
{
	return shell("grep -rq " CANARY " .");
}

static void write_both(void)
{
	assert_int_equal(ask(OPERATION_PUT, "shared", CANARY), STATUS_OK);
	assert_int_equal(ask(OPERATION_PUT, "owned", CANARY), STATUS_OK);
}

static bool serves(const char *policy)
{
	return ask(OPERATION_GET, policy, "") == STATUS_OK && strcmp(answer.value, CANARY) == 0;
}

static uint32_t key_of(const char *policy)
{
	return data_keys_for_writing(node_data_keys(node), policy != NULL ? policy_id(policy) : NODE_POLICY);
}

static const struct root *root_of(const char *policy)
{
	return known_root(node, known_key(node, key_of(policy))->root);
}

static bool in_memory(uint32_t key)
{
	struct data_key found;

	return data_keys_find(node_data_keys(node), key, &found) && found.unlocked;
}

static bool retired(uint32_t key)
{
	return data_keys_retired(node_data_keys(node), key);
}

static bool has_replica(const char *policy)
{
	return node_hosted(node, map_shard_of(node_map(node), policy_id(policy), bytes_text(policy))->id) != NULL;
}

static json_int_t number(const json_t *object, const char *name)
{
	assert_true(json_is_integer(json_object_get(object, name)));
	return json_integer_value(json_object_get(object, name));
}

static const char *string(const json_t *object, const char *name)
{
	return json_string_value(json_object_get(object, name));
}

static json_int_t bytes_due(void)
{
	const json_t *object = status();

	return number(object, "older_bytes") + number(object, "plain_bytes");
}

static const json_t *status_item(const char *list, const char *field, const char *value)
{
	const json_t *items = json_object_get(status(), list);

	for (size_t i = 0; i < json_array_size(items); i++) {
		const char *found = string(json_array_get(items, i), field);

		if (found != NULL && strcmp(found, value) == 0)
			return json_array_get(items, i);
	}
	fail_msg("no %s in %s", value, answer.detail);
	return NULL;
}

static unsigned events[ENCRYPTION_EVENTS];

static bool count_event(
	void *arg, const struct ledger_record *record, struct bytes encoded, const struct ledger_position *behind)
{
	struct ledger_encryption entry;

	(void)encoded;
	(void)behind;
	if (ledger_encryption_decode(record, &entry) && entry.policy == *(const uint64_t *)arg)
		events[entry.event]++;
	return true;
}

/* Stops the node, and counts the ledger's events of one policy. */
static void read_ledger(uint64_t policy)
{
	const struct ledger_options options = {
		.dir = data, .incarnation = node_identity(node)->incarnation, .place = node_options(node)->place
	};
	struct ledger *ledger;

	pass(2);
	stop();
	memset(events, 0, sizeof(events));
	assert_int_equal(ledger_open(&options, count_event, &policy, &ledger, &why), STATUS_OK);
	ledger_close(ledger);
}

static void create_plain_cluster(void)
{
	const struct encryption_settings wanted = settings;

	settings = (struct encryption_settings){ 0 };
	create_cluster();
	write_both();
	assert_string_equal(string(status(), "state"), "off");
	assert_int_equal(number(last_status, "plain_bytes"), number(last_status, "bytes"));
	assert_int_equal(rotate(ROTATE_DATA, 0), STATUS_CONFLICT);
	stop();
	assert_true(canary_is_on_disk());
	assert_false(shell("test -e DATA_KEYS"));
	settings = wanted;
}

static void test_a_new_cluster_never_writes_plain_text(void **state)
{
	(void)state;
	create_cluster();
	write_both();
	assert_string_equal(string(status(), "state"), "on");
	assert_true(number(last_status, "bytes") > 0);
	assert_int_equal(bytes_due(), 0);
	assert_string_equal(string(status_item("replicas", "policy", "shared"), "outer_key"), "node");
	assert_string_equal(string(status_item("replicas", "policy", "owned"), "outer_key"), "own");
	assert_false(node_condition_active(node, CONDITION_KEY_UNUSED));
	assert_false(canary_is_on_disk());
	read_ledger(NODE_POLICY);
	assert_int_equal(events[ENCRYPTION_KEY_ACTIVE], 1);
	assert_int_equal(events[ENCRYPTION_REWRITTEN], 0);
}

static void test_a_start_without_the_keys_changes_nothing(void **state)
{
	(void)state;
	create_cluster();
	write_both();
	stop();
	assert_true(shell("cp -a . ../before"));
	NODE_KEY->mode = KEY_DOWN;
	assert_int_equal(try_start(), STATUS_KEY_UNAVAILABLE);
	assert_non_null(strstr(why, "node is unavailable: no answer"));
	*NODE_KEY = (struct model_key){ .name = "node", .material = 0x11 };
	assert_int_equal(try_start(), STATUS_KEY_UNAVAILABLE);
	NODE_KEY->material = 0x10;
	settings.key = NULL;
	assert_int_equal(try_start(), STATUS_CONFLICT);
	assert_non_null(strstr(why, "`encryption.key` is not set"));
	settings.key = "node";
	assert_true(shell("diff -r . ../before && rm DATA_KEYS"));
	assert_int_equal(try_start(), STATUS_CONFLICT);
	assert_non_null(strstr(why, "not in DATA_KEYS"));
	assert_true(shell("test ! -e DATA_KEYS && cp ../before/DATA_KEYS ."));
	start();
	assert_true(serves("shared") && serves("owned"));
}

/* Meta's replica opens with it, so only the policy's files show the loss. */
static void test_an_older_copy_of_data_keys_is_refused(void **state)
{
	(void)state;
	create_cluster();
	assert_true(shell("cp DATA_KEYS ../older"));
	assert_int_equal(rotate(ROTATE_DATA, policy_id("owned")), STATUS_OK);
	write_both();
	stop();
	assert_true(shell("cp DATA_KEYS ../newer && cp ../older DATA_KEYS"));
	assert_int_equal(try_start(), STATUS_CONFLICT);
	assert_true(shell("cmp DATA_KEYS ../older && cp ../newer DATA_KEYS"));
	start();
	assert_true(serves("owned"));
}

static void test_an_outage_locks_after_the_grace_period(void **state)
{
	(void)state;
	create_cluster();
	write_both();
	OWN_KEY->mode = KEY_DOWN;
	WITHIN(CHECK_S + 1, node_condition_active(node, CONDITION_KEY_UNREACHABLE));
	assert_true(number(status_item("outer_keys", "name", "own"), "locks_at") > (json_int_t)now().wall_us);
	pass(GRACE_S - 5);
	assert_true(serves("owned"));
	WITHIN(10, !in_memory(key_of("owned")));
	assert_true(serves("shared"));
	OWN_KEY->mode = KEY_WORKS;
	WITHIN(CHECK_S + 5, serves("owned"));
	assert_false(node_condition_active(node, CONDITION_KEY_LOCKED));
}

static void test_a_call_that_hangs_is_an_outage(void **state)
{
	(void)state;
	create_cluster();
	write_both();
	key_calls_hang = true;
	WITHIN(CHECK_S + 31, node_condition_active(node, CONDITION_KEY_UNREACHABLE));
	assert_true(serves("owned"));
	WITHIN(GRACE_S + CHECK_S, !in_memory(key_of("owned")) && !in_memory(key_of("shared")));
	assert_true(in_memory(key_of(NULL)));
	key_calls_hang = false;
	WITHIN(5, serves("owned") && serves("shared"));
}

static void test_a_refusal_that_is_not_repeated_locks_nothing(void **state)
{
	(void)state;
	create_cluster();
	write_both();
	for (int round = 0; round < 2; round++) {
		const unsigned calls = OWN_KEY->calls;

		OWN_KEY->mode = KEY_REVOKED;
		WITHIN(CHECK_S + 1, OWN_KEY->calls > calls);
		OWN_KEY->mode = KEY_WORKS;
		WITHIN(2, OWN_KEY->calls > calls + 1);
		assert_true(has_replica("owned"));
		assert_true(serves("owned"));
	}
}

static void test_a_refusal_locks_at_once_and_survives_a_restart(void **state)
{
	(void)state;
	create_cluster();
	write_both();
	OWN_KEY->mode = KEY_REVOKED;
	WITHIN(CHECK_S + 3, !in_memory(key_of("owned")));
	assert_false(has_replica("owned"));
	assert_true(node_condition_active(node, CONDITION_KEY_LOCKED));
	assert_string_equal(string(status_item("replicas", "policy", "owned"), "state"), "locked");
	assert_string_equal(string(status_item("outer_keys", "name", "own"), "error"), "permission denied");
	assert_int_equal(rotate(ROTATE_DATA, 0), STATUS_KEY_UNAVAILABLE);
	assert_int_equal(rotate(ROTATE_OUTER, policy_id("shared")), STATUS_OK);
	stop();
	start();
	assert_true(serves("shared"));
	assert_false(serves("owned"));
	OWN_KEY->mode = KEY_WORKS;
	WITHIN(CHECK_S + 5, serves("owned"));
	read_ledger(policy_id("owned"));
	assert_int_equal(events[ENCRYPTION_KEY_LOCKED], 2);
	assert_int_equal(events[ENCRYPTION_KEY_UNLOCKED], 1);
}

static void test_a_policy_waits_for_its_own_key(void **state)
{
	(void)state;
	OWN_KEY->mode = KEY_DOWN;
	create_cluster();
	pass(2 * CHECK_S);
	assert_true(has_replica("shared"));
	assert_false(has_replica("owned"));
	assert_true(node_condition_active(node, CONDITION_KEY_LOCKED));
	OWN_KEY->mode = KEY_WORKS;
	WITHIN(CHECK_S + 3, has_replica("owned"));
	assert_string_equal(root_of("owned")->key.outer_key, "own");
	assert_false(node_condition_active(node, CONDITION_KEY_LOCKED));
}

static void test_plain_data_is_rewritten_once_every_policy_has_its_key(void **state)
{
	(void)state;
	create_plain_cluster();
	OWN_KEY->mode = KEY_DOWN;
	start();
	pass(CHECK_S);
	assert_false(node_encrypts(node));
	assert_string_equal(string(status(), "state"), "waiting");
	OWN_KEY->mode = KEY_WORKS;
	WITHIN(CHECK_S + 3, node_encrypts(node));
	assert_true(number(status(), "plain_bytes") > 0);
	WITHIN(30, bytes_due() == 0);
	assert_true(json_is_null(json_object_get(last_status, "rewrite_deadline")));
	assert_false(canary_is_on_disk());
	assert_true(serves("shared") && serves("owned"));
	read_ledger(policy_id("owned"));
	assert_int_equal(events[ENCRYPTION_REWRITTEN], 1);
}

static void test_a_policy_that_starts_locked_is_not_rewritten_under_the_node_key(void **state)
{
	const struct encryption_settings wanted = settings;

	(void)state;
	settings = (struct encryption_settings){ 0 };
	create_cluster();
	assert_int_equal(ask(OPERATION_PUT, "owned", CANARY), STATUS_OK);
	stop();
	settings = wanted;
	assert_int_equal(try_start(), STATUS_OK);
	WITHIN(CHECK_S, node_encrypts(node));
	stop();
	assert_true(shell("grep -rq " CANARY " journal"));
	OWN_KEY->mode = KEY_REVOKED;
	start();
	pass(REWRITE_WITHIN_S);
	assert_true(shell("grep -rq " CANARY " journal"));
	OWN_KEY->mode = KEY_WORKS;
	WITHIN(120, bytes_due() == 0);
	assert_false(canary_is_on_disk());
	assert_true(serves("owned"));
}

static void test_an_outer_rotation_keeps_the_data_keys(void **state)
{
	(void)state;
	create_cluster();
	write_both();
	const uint32_t key = key_of("owned"), root = root_of("owned")->key.id, node_root = root_of(NULL)->key.id;
	OWN_KEY->mode = KEY_WRAPS_WRONGLY;
	assert_int_equal(rotate(ROTATE_OUTER, policy_id("owned")), STATUS_KEY_UNAVAILABLE);
	assert_int_equal(root_of("owned")->key.id, root);
	OWN_KEY->mode = KEY_WORKS;
	assert_int_equal(rotate(ROTATE_OUTER, 0), STATUS_OK);
	assert_int_not_equal(root_of("owned")->key.id, root);
	assert_int_not_equal(root_of(NULL)->key.id, node_root);
	assert_int_equal(key_of("owned"), key);
	assert_int_equal(bytes_due(), 0);
	assert_int_equal(rotate(ROTATE_OUTER, 12345), STATUS_NOT_FOUND);
	assert_int_equal(admin("encryption.rotate", bytes_text("x")), STATUS_INVALID);
	read_ledger(policy_id("owned"));
	assert_int_equal(events[ENCRYPTION_KEY_REWRAPPED], 1);
	start();
	assert_true(serves("owned"));
}

static void test_an_outer_rotation_refuses_a_wrong_key_that_no_check_has_seen(void **state)
{
	static const char *const previous = "other"; /* It has never wrapped a root, so it vouches for no new key. */

	(void)state;
	settings.previous_keys = &previous;
	settings.previous_key_count = 1;
	create_cluster();
	write_both();
	for (unsigned silent = 0; silent < 2; silent++) {
		OWN_KEY->material++;
		OWN_KEY->mode = silent ? KEY_UNAUTHENTICATED : KEY_WORKS;
		assert_int_equal(rotate(ROTATE_OUTER, policy_id("owned")), STATUS_KEY_UNAVAILABLE);
		OWN_KEY->material--;
		stop();
		start();
		assert_true(serves("owned"));
	}
}

static void test_a_changed_setting_needs_the_previous_key_once(void **state)
{
	static const char *const previous = "node";

	(void)state;
	create_cluster();
	write_both();
	const uint32_t key = key_of("shared");
	stop();
	settings.key = "other";
	NODE_KEY->calls = 0;
	assert_int_equal(try_start(), STATUS_KEY_UNAVAILABLE);
	assert_non_null(strstr(why, "previous_keys"));
	assert_int_equal(NODE_KEY->calls, 0);
	settings.previous_keys = &previous;
	settings.previous_key_count = 1;
	start();
	assert_string_equal(root_of("shared")->key.outer_key, "other");
	assert_int_equal(key_of("shared"), key);
	stop();
	settings.previous_key_count = 0;
	NODE_KEY->mode = KEY_REVOKED;
	start();
	assert_true(serves("shared"));
}

static void test_a_key_replaced_under_its_name_falls_back_to_the_previous_one(void **state)
{
	static const char *const previous = "other";

	(void)state;
	settings.previous_keys = &previous;
	settings.previous_key_count = 1;
	create_cluster();
	write_both();
	const uint32_t root = root_of("owned")->key.id;
	OTHER_KEY->material = OWN_KEY->material++;
	WITHIN(CHECK_S + 3, root_of("owned")->key.id != root);
	OTHER_KEY->material = OWN_KEY->material++;
	assert_int_equal(rotate(ROTATE_OUTER, policy_id("owned")), STATUS_OK);
	OTHER_KEY->mode = KEY_REVOKED;
	pass(2 * CHECK_S);
	assert_true(serves("owned"));
}

static void test_moving_a_policy_between_keys_rewrites_it(void **state)
{
	static const struct policy_key moved[] = { { "shared", "other" }, { "misspelled", "other" } };
	static const char *const previous = "own";

	(void)state;
	create_cluster();
	write_both();
	const uint32_t shared = key_of("shared"), owned = key_of("owned");
	stop();
	settings.policy_keys = moved;
	settings.policy_key_count = 2;
	settings.previous_keys = &previous;
	settings.previous_key_count = 1;
	OTHER_KEY->mode = KEY_DOWN;
	start();
	assert_false(has_replica("shared"));
	assert_true(node_condition_active(node, CONDITION_KEY_UNUSED));
	OTHER_KEY->mode = KEY_WORKS;
	WITHIN(300, retired(shared) && retired(owned) && known_root_named(node, "own") == NULL);
	assert_string_equal(root_of("shared")->key.outer_key, "other");
	assert_string_equal(root_of("owned")->key.outer_key, "node");
	assert_true(serves("shared") && serves("owned"));
}

static void test_a_data_rotation_resumes_after_a_restart(void **state)
{
	(void)state;
	create_cluster();
	write_both();
	const uint32_t keys[] = { key_of(NULL), key_of("shared"), key_of("owned") };
	assert_int_equal(rotate(ROTATE_DATA, 0), STATUS_OK);
	assert_true(bytes_due() > 0);
	const json_int_t deadline = number(last_status, "rewrite_deadline");
	stop();
	assert_int_equal(try_start(), STATUS_OK);
	assert_int_equal(number(status(), "rewrite_deadline"), deadline);
	WITHIN(30, bytes_due() == 0);
	WITHIN(120, retired(keys[0]) && retired(keys[1]) && retired(keys[2]));
	read_ledger(policy_id("owned"));
	assert_int_equal(events[ENCRYPTION_KEY_RETIRED], 1);
	start();
	assert_true(serves("shared") && serves("owned"));
}

static void test_a_retirement_that_a_crash_kept_from_the_ledger_is_recorded_once(void **state)
{
	(void)state;
	create_cluster();
	const uint64_t policy = policy_id("owned");
	const uint32_t key = key_of("owned");
	assert_int_equal(rotate(ROTATE_DATA, policy), STATUS_OK);
	WITHIN(120, encryption_state(node)->retiring.searches == 1);
	struct data_keys *keys = data_keys_ref(node_data_keys(node));
	stop();
	assert_int_equal(data_keys_retire(keys, &key, 1), STATUS_OK);
	data_keys_close(keys);
	for (unsigned i = 0; i < 2; i++) {
		start();
		read_ledger(policy);
		assert_int_equal(events[ENCRYPTION_KEY_RETIRED], 1);
	}
}

static void test_a_locked_replica_keeps_its_old_key_and_misses_the_deadline(void **state)
{
	(void)state;
	settings.check_us = 1000000;
	create_cluster();
	write_both();
	const uint32_t key = key_of("owned");
	assert_int_equal(rotate(ROTATE_DATA, policy_id("owned")), STATUS_OK);
	stop();
	OWN_KEY->mode = KEY_REVOKED;
	start();
	WITHIN(REWRITE_WITHIN_S + 5, node_condition_active(node, CONDITION_REWRITE_OVERDUE));
	assert_false(retired(key));
	OWN_KEY->mode = KEY_WORKS;
	WITHIN(120, retired(key));
	assert_false(node_condition_active(node, CONDITION_REWRITE_OVERDUE));
	assert_true(serves("owned"));
}

/* As a writer would that chose the key before the rotation, in a place that no store reports. */
static void test_a_file_that_appears_after_the_first_search_keeps_its_key(void **state)
{
	uint8_t header[ENCRYPTED_FILE_HEADER_SIZE];
	struct cipher_secret file_key;
	char path[300];

	(void)state;
	create_cluster();
	const uint32_t key = key_of("owned");
	assert_int_equal(rotate(ROTATE_DATA, policy_id("owned")), STATUS_OK);
	WITHIN(120, encryption_state(node)->retiring.searches == 1);
	pass(20);
	assert_int_equal(encrypted_file_create(node_data_keys(node), key, header, &file_key), STATUS_OK);
	snprintf(path, sizeof(path), "%s/late", data);
	FILE *file = fopen(path, "w");
	assert_int_equal(fwrite(header, sizeof(header), 1, file), 1);
	assert_int_equal(fclose(file), 0);
	pass(200);
	assert_false(retired(key));
	assert_true(shell("rm late"));
	WITHIN(200, retired(key));
}

/* A search cannot see what a store has not written yet. */
static void test_a_key_is_searched_for_only_after_its_stores_are_rewritten(void **state)
{
	(void)state;
	create_cluster();
	write_both();
	assert_int_equal(rotate(ROTATE_DATA, policy_id("owned")), STATUS_OK);
	WITHIN(120, encryption_state(node)->retiring.step_ns > 0);
	assert_int_equal(bytes_due(), 0);
}

static void test_a_new_replica_is_measured_soon(void **state)
{
	(void)state;
	create_cluster();
	pass(10);
	const uint64_t before_ns = encryption_state(node)->usage.began_ns;
	encryption_service.replica_open(node, node_meta(node));
	WITHIN(5, encryption_state(node)->usage.began_ns > before_ns);
}

static void test_a_new_replica_restarts_the_searches(void **state)
{
	(void)state;
	create_cluster();
	const uint32_t key = key_of("owned");
	assert_int_equal(rotate(ROTATE_DATA, policy_id("owned")), STATUS_OK);
	WITHIN(120, encryption_state(node)->retiring.searches == 1);
	pass(10);
	add_policy("third", true);
	pass(29); /* The first pause has ended, and the new one has not. */
	assert_false(retired(key));
	WITHIN(10, retired(key)); /* It began at once, or a node that often opens replicas would retire nothing. */
}

static void test_no_key_is_chosen_by_a_measurement_that_lacks_a_replica(void **state)
{
	(void)state;
	create_cluster();
	const uint32_t key = key_of("owned");
	assert_int_equal(rotate(ROTATE_DATA, policy_id("owned")), STATUS_OK);
	for (const uint64_t end_ns = now_ns + 120 * SECOND_NS; now_ns < end_ns; step()) {
		if (encryption_state(node)->usage.running != NULL)
			encryption_service.replica_open(node, node_meta(node));
		assert_int_equal(encryption_state(node)->retiring.count, 0);
	}
	assert_int_equal(encryption_state(node)->usage.total.older, 0);
	WITHIN(120, retired(key));
}

static void test_no_key_is_chosen_by_a_measurement_from_before_its_rotation(void **state)
{
	(void)state;
	create_cluster();
	pass(10);
	usage_want(node, 0);
	WITHIN(5, encryption_state(node)->usage.running != NULL);
	assert_int_equal(job_count, 1);
	const struct queued_job measurement = jobs[--job_count];
	measurement.run(measurement.arg);
	assert_int_equal(rotate(ROTATE_DATA, policy_id("owned")), STATUS_OK);
	const uint32_t key = key_of("owned");
	assert_int_equal(rotate(ROTATE_DATA, policy_id("owned")), STATUS_OK);
	measurement.done(measurement.arg);
	WITHIN(5, encryption_state(node)->usage.running == NULL);
	assert_int_equal(encryption_state(node)->retiring.count, 0);
	WITHIN(300, retired(key));
}

static void test_only_a_deleted_policy_loses_its_active_key(void **state)
{
	static struct change change = { .kind = CHANGE_POLICY_DELETE, .deleted_policy = "unbound" };

	(void)state;
	create_cluster();
	add_policy("unbound", false);
	pass(200);
	const uint32_t key = key_of("unbound");
	assert_int_not_equal(key, key_of(NULL));
	change_map("change", &change);
	WITHIN(300, retired(key));
	assert_int_equal(encryption_state(node)->key_count, 3);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
	const struct CMUnitTest tests[] = {
		TEST(test_a_new_cluster_never_writes_plain_text),
		TEST(test_a_start_without_the_keys_changes_nothing),
		TEST(test_an_older_copy_of_data_keys_is_refused),
		TEST(test_an_outage_locks_after_the_grace_period),
		TEST(test_a_call_that_hangs_is_an_outage),
		TEST(test_a_refusal_that_is_not_repeated_locks_nothing),
		TEST(test_a_refusal_locks_at_once_and_survives_a_restart),
		TEST(test_a_policy_waits_for_its_own_key),
		TEST(test_plain_data_is_rewritten_once_every_policy_has_its_key),
		TEST(test_a_policy_that_starts_locked_is_not_rewritten_under_the_node_key),
		TEST(test_an_outer_rotation_keeps_the_data_keys),
		TEST(test_an_outer_rotation_refuses_a_wrong_key_that_no_check_has_seen),
		TEST(test_a_changed_setting_needs_the_previous_key_once),
		TEST(test_a_key_replaced_under_its_name_falls_back_to_the_previous_one),
		TEST(test_moving_a_policy_between_keys_rewrites_it),
		TEST(test_a_data_rotation_resumes_after_a_restart),
		TEST(test_a_retirement_that_a_crash_kept_from_the_ledger_is_recorded_once),
		TEST(test_a_locked_replica_keeps_its_old_key_and_misses_the_deadline),
		TEST(test_a_file_that_appears_after_the_first_search_keeps_its_key),
		TEST(test_a_key_is_searched_for_only_after_its_stores_are_rewritten),
		TEST(test_a_new_replica_is_measured_soon),
		TEST(test_a_new_replica_restarts_the_searches),
		TEST(test_no_key_is_chosen_by_a_measurement_that_lacks_a_replica),
		TEST(test_no_key_is_chosen_by_a_measurement_from_before_its_rotation),
		TEST(test_only_a_deleted_policy_loses_its_active_key),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
