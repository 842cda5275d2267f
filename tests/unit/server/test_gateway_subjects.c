/* What a home's gateway serves in each state of a subject's marker. The test writes the markers and copied rows itself,
 * as a job would. The SR rules are stated beside the code that enforces them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "policy/map/subject.h"
#include "server/replica/subject/markers.h"
#include "tests/unit/server/direct_requests.h"
#include "tests/unit/server/txn_parts.h"

enum { ID = 5 };

static dom_client *admin;

static const struct cluster_map *map(void)
{
	return node_map(server->node);
}

static const struct map_shard *home(void)
{
	return map_shard_of(map(), map_policy_by_name(map(), "home")->id, bytes_text("any"));
}

static struct hosted *replica(void)
{
	return node_hosted(server->node, home()->id);
}

static uint64_t applied(void)
{
	return driver_applied(replica()->driver);
}

/* Each test has its own binding, so that its scans and watches meet no other test's subjects. */
static int set_up_cluster(void **state)
{
	static struct policy policies[3] = { { .name = "home" }, { .name = "other" }, { .name = "directory" } };
	static const char *const prefixes[] = { "a/", "b/", "c/", "d/", "e/", "f/" };
	static struct change_binding bindings[6];
	const struct change change = {
		.kind = CHANGE_APPLY, .policies = policies, .policy_count = 3, .bindings = bindings, .binding_count = 6
	};

	if (set_up(state) != 0)
		return -1;
	for (unsigned i = 0; i < change.policy_count; i++) {
		policies[i].copies = 1;
		policies[i].shards = 1;
		assert_true(selector_parse("*", &policies[i].store_in.at[policies[i].store_in.count++], NULL));
		policy_complete(&policies[i], FIELD_STORE_IN | FIELD_COPIES);
	}
	for (unsigned i = 0; i < change.binding_count; i++) {
		bindings[i] = (struct change_binding){ .prefix_size = 2,
			.subject = SUBJECT_BY_SEGMENT,
			.among = bytes_text("home,other"),
			.policy = "directory" };
		memcpy(bindings[i].prefix, prefixes[i], 2);
	}
	admin = administrator();
	begin_cluster(admin);
	assert_int_equal(outcome(client_change(admin, &change, 5000)), DOM_OK);
	direct_begin();
	return 0;
}

static int tear_down_cluster(void **state)
{
	direct_end();
	dom_close(admin);
	return tear_down(state);
}

/* Valid until the next call. */
static struct bytes marker_key(const char *key)
{
	static uint8_t bytes[SUBJECT_ROW_KEY_MAX];
	struct subject subject;

	assert_int_equal(subject_of_key(map(), bytes_text(key), &subject), SUBJECT_KEY_USER);
	return subject_row_key(&subject, SUBJECT_ROW_MARKER, bytes);
}

static uint64_t marker_version(const char *key)
{
	struct marker_row row;

	assert_int_equal(driver_marker(replica()->driver, marker_key(key), true, &row), STATUS_OK);
	return row.version;
}

/* Applies a job's step for the key's subject. */
static void take_step(const char *key, enum guard_kind kind, struct command step)
{
	const uint64_t before = applied();

	step.map_epoch = map()->epoch;
	step.guard = (struct command_guard){ .kind = kind, .marker = marker_key(key), .version = marker_version(key) };
	driver_propose(replica()->driver, &step, 0, 0, server->node->time);
	node_touch(server->node, replica());
	node_gathered(server->node, server_time());
	UNTIL(applied() > before);
}

static void set_marker(const char *key, enum guard_kind kind, enum subject_state state, uint32_t generation)
{
	const struct subject_marker marker = { .state = state,
		.id = ID,
		.generation = generation,
		.peer = state == SUBJECT_LEFT || state == SUBJECT_INCOMING ? map_policy_by_name(map(), "other")->id
									   : 0 };
	const uint64_t before = marker_version(key);
	uint8_t value[SUBJECT_MARKER_SIZE];

	take_step(key, kind,
		TXN((struct txn_part){
			.kind = TXN_PUT, .key = marker_key(key), .value = subject_marker_encode(&marker, value) }));
	assert_true(marker_version(key) > before);
}

/* A first write, with a claim for this ID. */
static enum status put(const char *key, uint64_t id)
{
	const struct message_request write = { .operation = OPERATION_PUT,
		.client = 8,
		.sequence = direct.requests + 1,
		.key = bytes_text(key),
		.subject = { id, 1, server->node->time.wall_us + SUBJECT_CLAIM_US } };

	return direct_call(home(), write)->status;
}

static enum status get(const char *key)
{
	const struct message_request read = {
		.operation = OPERATION_GET, .level = READ_STRONG, .key = bytes_text(key), .subject = { ID, 1, 0 }
	};

	return direct_call(home(), read)->status;
}

static const struct direct_reply *scan(const char *prefix)
{
	return direct_call(home(),
		(struct message_request){
			.operation = OPERATION_SCAN, .level = READ_STRONG, .key = bytes_text(prefix), .limit = 9 });
}

static const struct direct_reply *watch_from(const char *prefix, uint64_t index)
{
	return direct_call(
		home(), (struct message_request){
				.operation = OPERATION_CHANGES, .key = bytes_text(prefix), .session_index = index });
}

/* SR2 */
static void test_a_claim_replaces_only_an_older_tombstone(void **state)
{
	(void)state;
	set_marker("a/1", GUARD_SILENT, SUBJECT_TOMBSTONE, 3);
	assert_int_equal(put("a/1/k", ID), STATUS_NOT_HOME);
	assert_int_equal(put("a/1/k", ID + 1), STATUS_OK);
}

/* SR5. The row and the marker are in memory, so the read could be answered at once. */
static void test_a_subject_that_has_left_is_not_read(void **state)
{
	(void)state;
	assert_int_equal(put("b/1/k", ID), STATUS_OK);
	assert_int_equal(get("b/1/k"), STATUS_OK);
	set_marker("b/1", GUARD_LEAVES, SUBJECT_LEFT, 3);
	assert_int_equal(get("b/1/k"), STATUS_NOT_HOME);
}

/* SR8 */
static void test_a_scan_returns_no_copy_or_leftover(void **state)
{
	(void)state;
	assert_int_equal(put("c/1/k", ID), STATUS_OK);
	set_marker("c/2", GUARD_SILENT, SUBJECT_INCOMING, 3);
	take_step("c/2", GUARD_SILENT, TXN(putting("c/2/k", "copy")));
	assert_int_equal(scan("c/")->row_count, 1);
	set_marker("c/2", GUARD_ARRIVES, SUBJECT_OPEN, 3);
	assert_int_equal(scan("c/")->row_count, 2);
	set_marker("c/1", GUARD_LEAVES, SUBJECT_LEFT, 3);
	assert_int_equal(scan("c/")->status, STATUS_BUSY);
}

/* SR8 */
static void test_a_scan_reports_the_latest_arrival(void **state)
{
	(void)state;
	set_marker("d/1", GUARD_SILENT, SUBJECT_INCOMING, 3);
	const uint64_t before = applied();

	assert_true(scan("d/")->version <= before);
	set_marker("d/1", GUARD_ARRIVES, SUBJECT_OPEN, 3);
	assert_true(scan("d/")->version > before);
}

/* SR9 */
static void test_a_watch_has_a_gap_where_a_subject_leaves(void **state)
{
	(void)state;
	assert_int_equal(put("e/1/k", ID), STATUS_OK);
	const uint64_t index = applied();

	set_marker("e/1", GUARD_LEAVES, SUBJECT_LEFT, 3);
	assert_int_equal(put("e/2/k", ID), STATUS_OK); /* So that the watch has no reason to wait. */
	assert_int_equal(watch_from("e/", index)->status, STATUS_END);
}

static bool holds(const char *key)
{
	struct buffer *row = NULL;
	const enum status status =
		engine_get(driver_engine(replica()->driver), ENGINE_SPACE_KEYS, bytes_text(key), &row);

	buffer_unref(row);
	return status == STATUS_OK;
}

/* SR9 */
static void test_a_watch_ignores_the_expiry_of_a_copy(void **state)
{
	(void)state;
	set_marker("f/1", GUARD_SILENT, SUBJECT_INCOMING, 3);
	const uint64_t index = applied();
	struct command copy = TXN(putting("f/1/k", "copy"));

	copy.life_us = 1;
	take_step("f/1", GUARD_SILENT, copy);
	UNTIL(!holds("f/1/k"));
	assert_true(applied() >= index + 2);
	assert_int_equal(put("f/2/k", ID), STATUS_OK);
	const struct direct_reply *changes = watch_from("f/", index);
	assert_int_equal(changes->status, STATUS_OK);
	assert_int_equal(changes->row_count, 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_claim_replaces_only_an_older_tombstone),
		cmocka_unit_test(test_a_subject_that_has_left_is_not_read),
		cmocka_unit_test(test_a_scan_returns_no_copy_or_leftover),
		cmocka_unit_test(test_a_scan_reports_the_latest_arrival),
		cmocka_unit_test(test_a_watch_has_a_gap_where_a_subject_leaves),
		cmocka_unit_test(test_a_watch_ignores_the_expiry_of_a_copy),
	};
	return cmocka_run_group_tests(tests, set_up_cluster, tear_down_cluster);
}
