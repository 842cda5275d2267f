/* Which connection carries bulk messages. A real server talks to a mock peer on its own event loop. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/daemon/bulk_link.h"
#include "server/daemon/peers.h"
#include "tests/unit/server/impostor.h"

enum { MAIN, BULK, MARK = 4242 };

static dom_client *admin;
static struct evconnlistener *listener;
static unsigned chunks[2], acks[2]; /* Received by the mock, per connection. */

static enum status count_received(struct connection *connection, void *arg, const struct message *message)
{
	const ptrdiff_t link = (struct guest *)arg - impostors;
	chunks[link] += message->kind == MESSAGE_SNAPSHOT_CHUNK && message->group == MARK;
	acks[link] += message->kind == MESSAGE_SNAPSHOT_ACK && message->group == MARK;
	return on_received(connection, arg, message);
}

static const struct connection_events counting_events = { on_established, count_received, on_closed };

static void say_hello(struct guest *guest, uint64_t node, uint64_t request)
{
	struct message hello = { .kind = MESSAGE_HELLO, .request = request };
	hello.hello.features = feature_range_own;
	hello.hello.node = node;
	assert_int_equal(connection_send(guest->connection, &hello), STATUS_OK);
}

static void await_dial(unsigned link)
{
	UNTIL(impostors[link].hello);
	connection_set_events(impostors[link].connection, &counting_events, &impostors[link]);
}

static bool peer_connected(void)
{
	static struct traffic traffic;
	traffic.count = 0;
	peers_traffic(server->peers, &traffic);
	return traffic.count == 1 && traffic.at[0].connected == 1;
}

static void connect_peer(uint64_t request)
{
	await_dial(MAIN);
	say_hello(&impostors[MAIN], impostors_id(), request);
	UNTIL(peer_connected());
}

/* Sends a chunk and then an ordinary message, and waits for the latter. */
static void send_both(void)
{
	struct message message = { .kind = MESSAGE_SNAPSHOT_CHUNK, .group = MARK, .from = 1, .to = 2 };
	const unsigned before = acks[MAIN];
	message.chunk.sequence = 1;
	message.chunk.data = bytes_text("rows");
	peers_send(server->peers, impostors_id(), &message);
	message = (struct message){ .kind = MESSAGE_SNAPSHOT_ACK, .group = MARK, .from = 1, .to = 2 };
	peers_send(server->peers, impostors_id(), &message);
	UNTIL(acks[MAIN] > before);
}

static int setup(void **state)
{
	char where[64];
	set_up(state);
	dialled = 0;
	for (unsigned link = MAIN; link <= BULK; link++) {
		impostors[link] = (struct guest){ .quiet = true };
		chunks[link] = acks[link] = 0;
	}
	admin = administrator();
	begin_cluster(admin);
	add_region(admin);
	listener = listen_as("us-n1", where);
	join_by("us-n1", where);
	return 0;
}

static int teardown(void **state)
{
	dom_close(admin);
	evconnlistener_free(listener);
	guest_end(&impostors[MAIN]);
	guest_end(&impostors[BULK]);
	return tear_down(state);
}

static void chunks_use_their_own_connection(void **state)
{
	(void)state;
	connect_peer(HELLO_BULK);
	assert_int_equal(dialled, 1);
	send_both();
	await_dial(BULK);
	say_hello(&impostors[BULK], impostors_id(), HELLO_BULK);
	UNTIL(chunks[BULK] == 1);
	send_both();
	UNTIL(chunks[BULK] == 2);
	assert_int_equal(chunks[MAIN] + acks[BULK], 0);
	connection_close(impostors[MAIN].connection, "test");
	UNTIL(impostors[BULK].closed);
}

/* The first release would close the main connection when a second one arrives. */
static void an_older_peer_gets_one_connection(void **state)
{
	(void)state;
	connect_peer(0);
	send_both();
	assert_int_equal(chunks[MAIN], 1);
	assert_int_equal(dialled, 1);
}

static void another_node_at_the_address_gets_no_chunks(void **state)
{
	(void)state;
	connect_peer(HELLO_BULK);
	send_both();
	await_dial(BULK);
	say_hello(&impostors[BULK], impostors_id() + 1, HELLO_BULK);
	UNTIL(impostors[BULK].closed || chunks[BULK] > 0);
	assert_int_equal(chunks[BULK], 0);
	UNTIL(chunks[MAIN] == 1);
	send_both();
	assert_int_equal(chunks[MAIN], 2);
}

static void dial_server(struct guest *guest, uint64_t request)
{
	*guest = (struct guest){ .quiet = true };
	guest_begin(guest, "us-n1", TLS_ALPN_PEER);
	UNTIL(guest->hello);
	say_hello(guest, impostors_id(), request);
}

static void a_bulk_connection_replaces_only_its_own_kind(void **state)
{
	(void)state;
	static struct guest first_main, first_bulk, second_bulk, second_main;
	dial_server(&first_main, 0);
	dial_server(&first_bulk, HELLO_BULK);
	dial_server(&second_bulk, HELLO_BULK);
	UNTIL(first_bulk.closed);
	assert_false(first_main.closed);
	dial_server(&second_main, 0);
	UNTIL(first_main.closed && second_bulk.closed);
	guest_end(&first_main);
	guest_end(&first_bulk);
	guest_end(&second_bulk);
	guest_end(&second_main);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(chunks_use_their_own_connection, setup, teardown),
		cmocka_unit_test_setup_teardown(an_older_peer_gets_one_connection, setup, teardown),
		cmocka_unit_test_setup_teardown(another_node_at_the_address_gets_no_chunks, setup, teardown),
		cmocka_unit_test_setup_teardown(a_bulk_connection_replaces_only_its_own_kind, setup, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
