/* Bulk work on a node's event loop. The server runs on this thread, so a test can look between any two iterations. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/daemon/own_client.h"
#include "server/node/admission/internal.h"
#include "server/node/slices/slices.h"
#include "tests/unit/server/direct_requests.h"
#include "wire/txn.h"

enum { ENTRIES = 40, KEYS = TXN_KEYS_MAX, KEY_SIZE = 32, SCANS = 40, LOOPS_MAX = 100000 };

static dom_client *admin;

static int set_up_cluster(void **state)
{
	static struct policy policy = { .name = "p", .copies = 1, .shards = 1 };
	struct change_binding binding = { .policy = "p" };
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
	UNTIL(outcome(dom_put(own_client_handle(server->own_client), text("k"), text("v"), NULL)) == DOM_OK);
	UNTIL(outcome(dom_get(own_client_handle(server->own_client), text("k"), NULL)) == DOM_OK);
	direct_begin();
	return 0;
}

static int tear_down_cluster(void **state)
{
	direct_end();
	dom_close(admin);
	return tear_down(state);
}

static int forget_replies(void **state)
{
	(void)state;
	direct.requests = 0;
	memset(direct.replies, 0, sizeof(direct.replies));
	return 0;
}

static const struct map_shard *shard(void)
{
	const struct cluster_map *map = node_map(server->node);

	return map_shard_of(map, map_policy_by_name(map, "p")->id, bytes_text("k"));
}

static struct driver *driver(void)
{
	return node_hosted(server->node, shard()->id)->driver;
}

static struct bytes key_of(char key[KEY_SIZE], const char *prefix, unsigned entry, unsigned number)
{
	snprintf(key, KEY_SIZE, "%s/%02u/%03u", prefix, entry, number);
	return bytes_text(key);
}

/* Proposes ENTRIES transactions, and returns the reply to the last. */
static const struct direct_reply *send_transactions(const char *prefix)
{
	static uint8_t parts[KEYS * (TXN_PART_HEAD_MAX + KEY_SIZE)];
	const struct direct_reply *reply = NULL;
	struct packer packer;
	char key[KEY_SIZE];
	struct flow_window *window = &node_hosted(server->node, shard()->id)->admission->policy->window;

	window->bytes = window->limits.max; /* On a slow machine, admission would hold most of them back. */
	for (unsigned entry = 0; entry < ENTRIES; entry++) {
		pack_init(&packer, parts, sizeof(parts));
		for (unsigned i = 0; i < KEYS; i++)
			txn_part_pack(
				&(struct txn_part){ .kind = TXN_PUT, .key = key_of(key, prefix, entry, i) }, &packer);
		reply = direct_send(
			shard(), (struct message_request){ .operation = OPERATION_TXN, .value = pack_result(&packer) });
	}
	node_gathered(server->node, server_time());
	server_after(server);
	return reply;
}

/* What the engine shows, as any reader would find it. */
static unsigned stored_keys(const char *prefix, unsigned entry)
{
	unsigned count = 0;
	char key[KEY_SIZE];

	for (unsigned i = 0; i < KEYS; i++) {
		struct buffer *row = NULL;

		count += engine_get(driver_engine(driver()), ENGINE_SPACE_KEYS, key_of(key, prefix, entry, i), &row) ==
			 STATUS_OK;
		buffer_unref(row);
	}
	return count;
}

static void test_an_iteration_applies_few_entries_and_each_whole(void **state)
{
	const uint64_t first = driver_applied(driver());
	const struct direct_reply *last = send_transactions("whole");
	unsigned iterations = 0;

	(void)state;
	for (unsigned loops = 0; !last->arrived; loops++) {
		const uint64_t before = driver_applied(driver());

		assert_true(loops < LOOPS_MAX);
		event_base_loop(server->base, EVLOOP_ONCE);
		const uint64_t applied = driver_applied(driver());

		if (applied == before)
			continue;
		iterations++;
		assert_true((applied - before) * KEYS <= (uint64_t)(SLICES_MAX + 1) * SLICE_ROWS);
		for (unsigned entry = 0; entry < ENTRIES; entry++)
			assert_int_equal(stored_keys("whole", entry), first + entry < applied ? KEYS : 0);
	}
	assert_int_equal(last->status, STATUS_OK);
	assert_true(iterations > ENTRIES / (SLICES_MAX + 1));
}

static void test_only_reads_of_its_keys_wait_for_a_transaction(void **state)
{
	const struct direct_reply *last = send_transactions("held");
	struct message_request get = { .operation = OPERATION_GET, .level = READ_STRONG };
	char key[KEY_SIZE];

	(void)state;
	for (unsigned i = 0; i < 10; i++) {
		get.key = key_of(key, "other", 0, i);
		const struct direct_reply *other = direct_send(shard(), get);

		assert_true(other->arrived);
		assert_int_equal(other->status, STATUS_NOT_FOUND);
	}
	get.key = key_of(key, "held", ENTRIES - 1, KEYS - 1);
	const struct direct_reply *held = direct_send(shard(), get);

	assert_false(held->arrived);
	UNTIL(held->arrived);
	assert_int_equal(held->status, STATUS_OK);
	assert_true(last->arrived);
}

static const struct direct_reply *scan_as(const char *name, uint32_t limit)
{
	direct.name = name;
	const struct direct_reply *reply = direct_send(shard(), (struct message_request){ .operation = OPERATION_SCAN,
									.level = READ_STRONG,
									.key = bytes_text("scanned/"),
									.limit = limit });

	direct.name = NULL;
	return reply;
}

static unsigned count_arrived(const struct direct_reply *const *replies)
{
	unsigned count = 0;

	for (unsigned i = 0; i < SCANS; i++)
		count += replies[i]->arrived;
	return count;
}

static void test_principals_take_turns_to_scan(void **state)
{
	const struct direct_reply *last = send_transactions("scanned"), *bulk[SCANS];

	UNTIL(last->arrived);
	forget_replies(state);
	for (unsigned i = 0; i < SCANS; i++)
		bulk[i] = scan_as("exporter", SLICE_ROWS);
	assert_true(count_arrived(bulk) <= 1);
	assert_true(scan_as("shop", BULK_ROWS_MIN - 1)->arrived);
	const struct direct_reply *other = scan_as("shop", SLICE_ROWS);

	server_after(server);
	UNTIL(other->arrived);
	assert_int_equal(other->row_count, SLICE_ROWS);
	assert_true(count_arrived(bulk) <= 2 + SLICES_MAX);
	UNTIL(count_arrived(bulk) == SCANS);
	for (unsigned i = 0; i < SCANS; i++)
		assert_int_equal(bulk[i]->row_count, SLICE_ROWS);
}

static unsigned verbs_served;

static void serve_verb(struct node *node, const struct verb_call *call)
{
	(void)node;
	assert_int_equal(call->request, verbs_served++);
	assert_string_equal(call->who->name, "eraser");
	assert_true(bytes_equal(call->body, bytes_text("body")));
}

static void test_a_burst_of_costly_verbs_is_served_in_order_from_copies(void **state)
{
	enum { CALLS = 400, ROWS = SLICE_ROWS / 4 };

	(void)state;
	for (unsigned i = 0; i < CALLS; i++) {
		struct peer_identity who = { .role = PEER_ADMIN, .name = "eraser" };
		char body[] = "body";

		slices_serve_verb(server->node, &(struct verb_call){ DIRECT_CONNECTION, i, &who, bytes_text(body) },
			serve_verb, ROWS);
		who.name[0] = body[0] = '\0';
	}
	assert_true(verbs_served * ROWS <= SLICE_ROWS);
	server_after(server);
	for (unsigned loops = 0; verbs_served < CALLS; loops++) {
		const unsigned before = verbs_served;

		assert_true(loops < LOOPS_MAX);
		event_base_loop(server->base, EVLOOP_ONCE);
		assert_true((verbs_served - before) * ROWS <= SLICES_MAX * SLICE_ROWS);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(test_an_iteration_applies_few_entries_and_each_whole, forget_replies),
		cmocka_unit_test_setup(test_only_reads_of_its_keys_wait_for_a_transaction, forget_replies),
		cmocka_unit_test_setup(test_principals_take_turns_to_scan, forget_replies),
		cmocka_unit_test(test_a_burst_of_costly_verbs_is_served_in_order_from_copies),
	};

	return cmocka_run_group_tests(tests, set_up_cluster, tear_down_cluster);
}
