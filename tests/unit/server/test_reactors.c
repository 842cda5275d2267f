/* A node with two reactors. Its main loop and its clients run on this thread. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/server/birth.h"

#include "base/buffer.h"
#include "base/clock.h"
#include "config/access_file.h"
#include "server/daemon/own_client.h"
#include "server/daemon/reactor_internal.h"
#include "server/node/node_internal.h"

enum { POLICIES = 3, REQUESTS_MAX = 4096 };

static uint64_t requests, replies;
static struct heard {
	uint32_t status;
	uint64_t version;
} heard[REQUESTS_MAX];

static const struct cluster_map *map(void)
{
	return node_map(server->node);
}

static enum dom_status put(const char *key, dom_bytes value)
{
	return outcome(dom_put(own_client_handle(server->own_client), text(key), value, NULL));
}

/* Nobody here may read under "far/". Reads under "logged/" are recorded. */
static int set_up_cluster(void **state)
{
	static struct policy policies[POLICIES] = { { .name = "all", .copies = 1, .shards = 1 },
		{ .name = "far", .copies = 1, .shards = 1 },
		{ .name = "logged", .copies = 1, .shards = 1, .access_log_keep_s = 86400, .access_log_mib = 64 } };
	struct change_binding bindings[] = { { .policy = "all" },
		{ .policy = "all",
			.prefix = "cust/",
			.prefix_size = 5,
			.subject = SUBJECT_BY_SEGMENT,
			.among = { "all,logged", 10 },
			.default_home = 1 },
		{ .policy = "far", .prefix = "far/", .prefix_size = 4 },
		{ .policy = "logged", .prefix = "logged/", .prefix_size = 7 } };
	const struct change change = { .kind = CHANGE_APPLY,
		.policies = policies,
		.policy_count = POLICIES,
		.bindings = bindings,
		.binding_count = sizeof(bindings) / sizeof(bindings[0]) };

	if (set_up(state) != 0)
		return -1;
	server->reactors = reactors_new(server->base, server->node, 2);
	assert_non_null(server->reactors);
	assert_true(selector_parse("us", &policies[1].read_from.at[policies[1].read_from.count++], NULL));
	for (unsigned i = 0; i < POLICIES; i++) {
		assert_true(selector_parse("*", &policies[i].store_in.at[policies[i].store_in.count++], NULL));
		policy_complete(&policies[i], FIELD_STORE_IN | FIELD_COPIES | (i == 1 ? FIELD_READ_FROM : 0));
	}
	assert_int_equal(own_client_new(server, &server->own_client), STATUS_OK);
	dom_client *admin = administrator();
	begin_cluster(admin);
	assert_int_equal(outcome(client_change(admin, &change, 5000)), DOM_OK);
	dom_close(admin);
	UNTIL(put("k", text("v")) == DOM_OK);
	UNTIL(put("far/k", text("v")) == DOM_OK);
	UNTIL(put("logged/k", text("v")) == DOM_OK);
	return 0;
}

static struct message request_of(uint8_t operation, const char *key)
{
	const struct map_binding *binding = map_binding_of(map(), bytes_text(key));
	struct message message = { .kind = MESSAGE_REQUEST, .request = ++requests };

	assert_true(requests < REQUESTS_MAX);
	message.ask = (struct message_request){ .operation = operation,
		.level = operation == OPERATION_GET ? READ_STRONG : 0,
		.map_epoch = map()->epoch,
		.policy = binding->policy,
		.shard = map_shard_of(map(), binding->policy, bytes_text(key))->id,
		.client = 8,
		.sequence = operation == OPERATION_GET ? 0 : requests,
		.low_water = operation == OPERATION_GET ? 0 : requests - 1,
		.key = bytes_text(key) };
	return message;
}

static enum status hear(struct connection *connection, void *arg, const struct message *message)
{
	if (message->kind == MESSAGE_REPLY) {
		heard[message->request] = (struct heard){ message->reply.status, message->reply.version };
		replies++;
	}
	return on_received(connection, arg, message);
}

static void connect_client(struct guest *guest)
{
	static const struct connection_events events = { on_established, hear, on_closed };

	*guest = (struct guest){ 0 };
	guest_begin(guest, "app", TLS_ALPN_CLIENT);
	connection_set_events(guest->connection, &events, guest);
	UNTIL(guest->hello);
}

static uint64_t send_request(struct guest *guest, struct message message)
{
	assert_int_equal(connection_send(guest->connection, &message), STATUS_OK);
	return message.request;
}

static struct heard ask(struct guest *guest, struct message message)
{
	const uint64_t before = replies;

	send_request(guest, message);
	UNTIL(replies > before);
	return heard[message.request];
}

static uint64_t answered_by_reactors(void)
{
	return server->reactors->at[0].reads + server->reactors->at[1].reads;
}

static bool is_shared(const struct peer_identity *who, struct message message)
{
	struct shared_read read;

	if (!node_read_shared(server->node, who, &message, clock_boot_ns(), &read))
		return false;
	buffer_unref(read.owner);
	return true;
}

/* As the replica's first read on the main loop does. */
static void track_keys(const struct message *get)
{
	UNTIL(driver_key_settled(node_hosted(server_node(server), get->ask.shard)->driver, 0));
}

static void reads_that_need_the_main_loop_are_left_to_it(void **state)
{
	static const char *const keys[] = { "k", "far/k", "logged/k" };
	struct peer_identity who = { .role = PEER_CLIENT, .place = server->node->options.place };

	(void)state;
	for (unsigned i = 0; i < POLICIES; i++) {
		const struct message first = request_of(OPERATION_GET, keys[i]);

		assert_false(is_shared(&who, first));
		assert_false(driver_tracks_keys(node_hosted(server->node, first.ask.shard)->driver));
		track_keys(&first);
	}
	struct message get = request_of(OPERATION_GET, "k");
	UNTIL(is_shared(&who, get));
	assert_false(is_shared(&who, request_of(OPERATION_GET, "far/k")));
	assert_false(is_shared(&who, request_of(OPERATION_GET, "logged/k")));

	struct message other = get;
	other.ask.key = bytes_text("far/k"); /* Under the wrong policy. */
	assert_false(is_shared(&who, other));
	other = get;
	other.ask.policy_epoch = map()->epoch + 1;
	assert_false(is_shared(&who, other));
	other = get;
	other.ask.principal = bytes_text("admin:ops");
	assert_false(is_shared(&who, other));
	assert_false(is_shared(&(struct peer_identity){ .role = PEER_CLIENT }, get));
}

static void a_subject_is_read_only_with_its_current_marker(void **state)
{
	const struct peer_identity who = { .role = PEER_CLIENT, .place = server->node->options.place };
	uint8_t bytes[SUBJECT_ROW_KEY_MAX];
	struct subject subject;
	struct marker_row row;

	(void)state;
	UNTIL(put("cust/1/name", text("v")) == DOM_OK);
	struct message get = request_of(OPERATION_GET, "k"); /* The subject's home is the same shard. */
	track_keys(&get);
	get.ask.key = bytes_text("cust/1/name");
	assert_int_equal(subject_of_key(map(), get.ask.key, &subject), SUBJECT_KEY_USER);
	assert_int_equal(driver_marker(node_hosted(server->node, get.ask.shard)->driver,
				 subject_row_key(&subject, SUBJECT_ROW_MARKER, bytes), true, &row),
		STATUS_OK);
	get.ask.subject = (struct request_subject){ .id = row.marker.id, .generation = row.marker.generation };
	UNTIL(is_shared(&who, get));
	get.ask.subject.generation++;
	assert_false(is_shared(&who, get));
	get.ask.subject = (struct request_subject){ 0 };
	assert_false(is_shared(&who, get));
}

static void writes_keep_their_order_and_reactors_see_them(void **state)
{
	struct guest guest;

	(void)state;
	connect_client(&guest);
	const uint64_t before = answered_by_reactors();
	UNTIL(ask(&guest, request_of(OPERATION_GET, "k")).status == STATUS_OK && answered_by_reactors() > before);
	for (unsigned i = 0; i < 10; i++) {
		const uint64_t expected = replies + 2;
		const uint64_t first = send_request(&guest, request_of(OPERATION_PUT, "k"));
		const uint64_t second = send_request(&guest, request_of(OPERATION_PUT, "k"));

		UNTIL(replies == expected);
		assert_int_equal(heard[first].status, STATUS_OK);
		assert_true(heard[second].version > heard[first].version);
		assert_int_equal(ask(&guest, request_of(OPERATION_GET, "k")).version, heard[second].version);
	}
	guest_end(&guest);
}

/* More requests than a connection may have in flight, and more bytes than a reactor may queue. */
static void a_flood_is_answered_in_full(void **state)
{
	enum { PINGS = 4 * INFLIGHT_MAX };
	static const uint8_t padding[8 << 10];
	struct guest guest;

	(void)state;
	connect_client(&guest);
	const uint64_t expected = replies + PINGS;
	for (unsigned i = 0; i < PINGS; i++) {
		struct message ping = ping_of(0);

		ping.ask.value = bytes_of(padding, sizeof(padding));
		send_request(&guest, ping);
	}
	UNTIL(replies == expected);
	assert_int_equal(guest.status, STATUS_OK);
	assert_int_equal(listener_inflight(server->listener), 0);
	guest_end(&guest);
}

/* The access log sends these to the main loop, which could answer all of them before the client has read any. */
static void pipelined_large_reads_wait_for_the_client(void **state)
{
	enum { VALUE_SIZE = 256 << 10, READS = 48 };
	static const uint8_t value[VALUE_SIZE];
	struct guest guest;

	(void)state;
	assert_true(READS * VALUE_SIZE > 2 * server->limits.client_output);
	UNTIL(put("logged/large", (dom_bytes){ value, sizeof(value) }) == DOM_OK);
	connect_client(&guest);
	UNTIL(ask(&guest, request_of(OPERATION_GET, "logged/large")).status == STATUS_OK);
	const uint64_t first = requests + 1, expected = replies + READS;
	for (unsigned i = 0; i < READS; i++)
		send_request(&guest, request_of(OPERATION_GET, "logged/large"));
	UNTIL(replies == expected);
	for (unsigned i = 0; i < READS; i++)
		assert_int_equal(heard[first + i].status, STATUS_OK);

	for (unsigned i = 0; i < READS; i++) /* It leaves while some are parked. */
		send_request(&guest, request_of(OPERATION_GET, "logged/large"));
	connection_pause_reading(guest.connection, true);
	UNTIL(!list_empty(&server->reactors->parked));
	guest_end(&guest);
	UNTIL(list_empty(&server->reactors->parked));
}

static void closed_connections_return_their_memory(void **state)
{
	struct guest guest;

	(void)state;
	connect_client(&guest);
	assert_int_equal(ask(&guest, ping_of(0)).status, STATUS_OK);
	assert_true(listener_load(server->listener).clients > 0);
	send_request(&guest, (struct message){ .kind = MESSAGE_HELLO, .hello.features = feature_range_own });
	UNTIL(guest.closed); /* A second HELLO is refused by the main loop. */
	guest_end(&guest);
	UNTIL(listener_load(server->listener).connections == 0 && listener_load(server->listener).clients == 0);
	assert_int_equal(server->reactors->at[0].connections + server->reactors->at[1].connections, 0);
}

static void rights_and_rate_limits_apply(void **state)
{
	static const char rights[] = "enabled: true\n"
				     "principals:\n"
				     "  \"admin:ops\": { role: admin }\n"
				     "  \"client:free\": { grants: { k: [read] } }\n"
				     "  \"client:limited\": { grants: { k: [read] }, rate: 1000 }\n";
	static struct config_errors errors;
	static struct change change = { .kind = CHANGE_ACCESS };
	struct peer_identity who = { .role = PEER_CLIENT, .place = server->node->options.place, .name = "free" };
	struct access_file file;
	dom_client *admin = administrator();

	(void)state;
	assert_true(access_file_parse("rights", bytes_text(rights), &file, &errors));
	struct buffer *records = access_draft_encode(&file.draft);
	change.access = access_change_to(&map()->access, file.draft.settings, buffer_bytes(records));
	assert_int_equal(outcome(client_change(admin, &change, 5000)), DOM_OK);
	buffer_unref(records);
	access_draft_free(&file.draft);
	dom_close(admin);

	const struct message get = request_of(OPERATION_GET, "k");
	track_keys(&get);
	UNTIL(map()->access.settings.enabled && is_shared(&who, get));
	strcpy(who.name, "limited");
	assert_false(is_shared(&who, get));
	strcpy(who.name, "stranger");
	assert_false(is_shared(&who, get));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(reads_that_need_the_main_loop_are_left_to_it),
		cmocka_unit_test(a_subject_is_read_only_with_its_current_marker),
		cmocka_unit_test(writes_keep_their_order_and_reactors_see_them),
		cmocka_unit_test(a_flood_is_answered_in_full),
		cmocka_unit_test(pipelined_large_reads_wait_for_the_client),
		cmocka_unit_test(closed_connections_return_their_memory),
		cmocka_unit_test(rights_and_rate_limits_apply),
	};

	return cmocka_run_group_tests(tests, set_up_cluster, tear_down);
}
