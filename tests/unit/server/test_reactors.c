/* A node with two reactors. Its main loop and its clients run on this thread. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/server/reactors_fixture.h"

#include "base/clock.h"
#include "policy/map/subject.h"
#include "server/node/access/gate.h"
#include "server/node/node_internal.h"
#include "server/replica/subject/markers.h"

enum { REQUESTS_MAX = 4096 };

static uint64_t requests, replies;
static struct heard {
	uint32_t status;
	uint64_t version;
} heard[REQUESTS_MAX];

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

static bool is_key_shared(const char *principal, const char *key, uint64_t map_epoch)
{
	static struct front_read_cache cache;
	struct dom_actor actor = { 0 };
	struct shared_read_cost cost;
	struct row_read read;

	snprintf(actor.principal, sizeof(actor.principal), "%s", principal);
	if (!node_read_key_shared(server->node, &cache, &actor, bytes_text(key), map_epoch, &read, &cost))
		return false;
	buffer_unref(read.owner);
	return true;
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

	UNTIL(is_key_shared("redis:default", "k", map()->epoch));
	assert_false(is_key_shared("redis:default", "far/k", map()->epoch));
	assert_false(is_key_shared("redis:default", "k", map()->epoch - 1)); /* The user may have been removed. */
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
	static const uint8_t padding[8 << 10]; /* A small message would leave no buffer behind. */
	struct message ping = ping_of(0);
	struct guest guest;

	(void)state;
	connect_client(&guest);
	ping.ask.value = bytes_of(padding, sizeof(padding));
	assert_int_equal(ask(&guest, ping).status, STATUS_OK);
	assert_true(listener_load(server->listener).clients > 0);
	send_request(&guest, (struct message){ .kind = MESSAGE_HELLO, .hello.features = feature_range_own });
	UNTIL(guest.closed); /* A second HELLO is refused by the main loop. */
	guest_end(&guest);
	UNTIL(listener_load(server->listener).connections == 0 && listener_load(server->listener).clients == 0);
	assert_int_equal(server->reactors->at[0].connections + server->reactors->at[1].connections, 0);
}

static void missing_rights_are_counted_while_access_control_is_off(void **state)
{
	struct guest guest;

	(void)state;
	apply_access("principals: { \"admin:ops\": { role: admin } }");
	connect_client(&guest);
	const uint64_t answered = answered_by_reactors(), first = requests;
	UNTIL(ask(&guest, request_of(OPERATION_GET, "k")).status == STATUS_OK && answered_by_reactors() > answered);
	UNTIL(server->node->access->refused[false][0] == requests - first);
	assert_non_null(strstr(server->node->access->refusals.at[0].principal, "client:"));
	guest_end(&guest);

	struct front_read_cache cache = { 0 };
	struct shared_read_cost cost;
	struct row_read read;
	UNTIL(node_read_key_shared(server->node, &cache, &(struct dom_actor){ .principal = "redis:a" }, bytes_text("k"),
		map()->epoch, &read, &cost));
	buffer_unref(read.owner);
	node_count_shared_key_read(server_node(server), "redis:a", cost);
	assert_string_equal(server->node->access->refusals.at[1].principal, "redis:a");
}

static void rights_and_rate_limits_apply(void **state)
{
	static const char rights[] = "enabled: true\n"
				     "principals:\n"
				     "  \"admin:ops\": { role: admin }\n"
				     "  \"redis:free\": { grants: { k: [read] } }\n"
				     "  \"redis:limited\": { grants: { k: [read] }, rate: 1000 }\n"
				     "  \"client:free\": { grants: { k: [read] } }\n"
				     "  \"client:limited\": { grants: { k: [read] }, rate: 1000 }\n";
	struct peer_identity who = { .role = PEER_CLIENT, .place = server->node->options.place, .name = "free" };

	(void)state;
	apply_access(rights);
	const struct message get = request_of(OPERATION_GET, "k");
	track_keys(&get);
	UNTIL(map()->access.settings.enabled && is_shared(&who, get));
	strcpy(who.name, "limited");
	assert_false(is_shared(&who, get));
	strcpy(who.name, "stranger");
	assert_false(is_shared(&who, get));

	UNTIL(is_key_shared("redis:free", "k", map()->epoch));
	assert_false(is_key_shared("redis:free", "a", map()->epoch));
	assert_false(is_key_shared("redis:limited", "k", map()->epoch));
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
		cmocka_unit_test(missing_rights_are_counted_while_access_control_is_off),
		cmocka_unit_test(rights_and_rate_limits_apply),
	};

	return cmocka_run_group_tests(tests, set_up_cluster, tear_down);
}
