/* The Redis port of a node with two reactors. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/server/reactors_fixture.h"
#include "tests/unit/server/redis_guest.h"

#include "base/hash.h"
#include "base/prng.h"
#include "server/daemon/front/redis_door.h"
#include "server/daemon/front/redis_reactors.h"
#include "server/redis/redis_internal.h"
#include "server/redis/relay_internal.h"

static int set_up_port(void **state)
{
	if (set_up_cluster(state) != 0)
		return -1;
	strcpy(server->config.redis_listen, "127.0.0.1:0");
	strcpy(server->config.redis_databases[0].prefix, "one:");
	server->config.redis_databases[0].number = server->config.redis_database_count = 1;
	assert_true(redis_door_open(server, &(struct server_failure){ 0 }));
	return 0;
}

static uint64_t forwarded_by_reactors(void)
{
	return server->reactors->at[0].forwarded + server->reactors->at[1].forwarded;
}

/* Checks the replies, and says whether a reactor gave all of them. */
static bool reactor_answers(int fd, const char *script, const char *expected)
{
	const uint64_t before = forwarded_by_reactors();

	redis_expect(fd, script, expected);
	return forwarded_by_reactors() == before;
}

static void reactors_answer_plain_redis_reads(void **state)
{
	const int fd = redis_dial();

	(void)state;
	redis_expect(fd, "SET a abc;SET t x PXAT 4000000000000;SET cust/7/name n", "+OK|+OK|+OK|");
	UNTIL(reactor_answers(fd, "GET a;GET none;STRLEN a;TTL a;PEXPIRETIME t", "$3|abc|$-1|:3|:-1|:4000000000000|"));
	UNTIL(reactor_answers(fd, "MGET a none t;EXISTS a none a;GET cust/7/name", "*3|$3|abc|$-1|$1|x|:2|$1|n|"));
	redis_expect(fd, "SET day x EX 86400", "+OK|");
	UNTIL(reactor_answers(fd, "TTL day", ":86???|"));

	redis_expect(fd, "SELECT 1;SET a 1", "+OK|+OK|");
	UNTIL(reactor_answers(fd, "GET a", "$1|1|"));
	redis_expect(fd, "CLIENT REPLY SKIP;GET a;GET none", "$-1|");
	redis_expect(fd, "MULTI", "+OK|");
	redis_expect(fd, "GET a", "+QUEUED|");
	redis_expect(fd, "EXEC", "*1|$1|1|");

	const uint64_t errors = redis_errors(server->redis)->errors[0];
	redis_expect(fd, "GETBIT a x", "-ERR bit offset is not an integer or out of range|");
	assert_int_equal(redis_errors(server->redis)->errors[0], errors + 1);
	close(fd);
}

static void redis_reads_that_need_the_main_loop_are_left_to_it(void **state)
{
	const int fd = redis_dial();

	(void)state;
	redis_expect(fd, "SET k v", "+OK|");
	UNTIL(reactor_answers(fd, "GET k", "$1|v|"));
	assert_false(reactor_answers(fd, "GET logged/k", "$1|v|"));
	assert_false(reactor_answers(fd, "MGET k logged/k", "*2|$1|v|$1|v|"));
	redis_expect(fd, "DOM.READ NEAREST", "+OK|");
	assert_false(reactor_answers(fd, "GET k", "$1|v|"));
	close(fd);
}

static uint64_t session_hash(void)
{
	return hash64(own_bytes(dom_session_token(server->redis->session)));
}

static bool reactor_reads_a_new_value(int fd, uint64_t *session_before)
{
	*session_before = session_hash();
	return put("seen", text("v")) == DOM_OK && reactor_answers(fd, "GET seen", "$1|v|");
}

static void a_reactors_read_advances_the_session(void **state)
{
	const int fd = redis_dial();
	uint64_t before;

	(void)state;
	UNTIL(reactor_reads_a_new_value(fd, &before));
	assert_int_not_equal(session_hash(), before);
	close(fd);
}

/* Writes a random command for the model's keys, and the reply that it must get. */
static void add_random_command(
	struct prng *prng, unsigned (*values)[4], unsigned *database, FILE *script, FILE *expected)
{
	const unsigned key = (unsigned)prng_below(prng, 4), choice = (unsigned)prng_below(prng, 40);
	unsigned *value = &values[*database][key];

	if (choice < 6) {
		fprintf(script, "INCR n%u;", key);
		fprintf(expected, ":%u|", ++*value);
	} else if (choice == 6) {
		fprintf(script, "SELECT %u;", *database ^= 1);
		fprintf(expected, "+OK|");
	} else if (choice == 7) {
		fprintf(script, "MULTI;INCR n%u;STRLEN n%u;EXEC;", key, key);
		fprintf(expected, "+OK|+QUEUED|+QUEUED|*2|:%u|:4|", ++*value);
	} else if (choice == 8) {
		fprintf(script, "PING;");
		fprintf(expected, "+PONG|");
	} else if (choice < 12) {
		fprintf(script, "MGET n0 n%u;", key);
		fprintf(expected, "*2|$4|%u|$4|%u|", values[*database][0], *value);
	} else {
		fprintf(script, "GET n%u;", key);
		fprintf(expected, "$4|%u|", *value);
	}
}

/* The client sends in pieces of any size and does not wait for replies. */
static void redis_pipelines_keep_their_order(void **state)
{
	unsigned values[2][4] = { { 1000, 1000, 1000, 1000 }, { 5000, 5000, 5000, 5000 } }, database = 0;
	const uint64_t answered = answered_by_reactors();
	const int fd = redis_dial();
	struct prng prng;

	(void)state;
	prng_seed(&prng, 1);
	redis_expect(
		fd, "MSET n0 1000 n1 1000 n2 1000 n3 1000 one:n0 5000 one:n1 5000 one:n2 5000 one:n3 5000", "+OK|");
	for (unsigned round = 0; round < 60; round++) {
		char *script, *expected;
		size_t script_size, expected_size;
		FILE *to_send = open_memstream(&script, &script_size),
		     *to_expect = open_memstream(&expected, &expected_size);

		for (unsigned i = 0; i < 24; i++)
			add_random_command(&prng, values, &database, to_send, to_expect);
		fclose(to_send);
		fclose(to_expect);
		struct writer encoded = redis_encode(script);
		for (size_t sent = 0; sent < encoded.size;) {
			const size_t size = 1 + prng_below(&prng, encoded.size - sent);

			redis_send_bytes(fd, output_unsent(&encoded, sent).data, size);
			sent += size;
			event_base_loop(server->base, EVLOOP_NONBLOCK);
		}
		redis_expect(fd, "", expected);
		writer_free(&encoded);
		free(script);
		free(expected);
	}
	UNTIL(answered_by_reactors() > answered);
	close(fd);
}

/* Returns when the reactor is reading the command, without running the main loop. */
static void send_to_reactor_only(int fd, const struct redis_relay *relay, const char *script)
{
	const uint64_t active_ns = relay->active_ns;

	redis_send(fd, script);
	while (relay->active_ns == active_ns)
		sched_yield();
}

/* A reply that says the connection is idle crosses a MULTI on its way to the main loop. */
static void an_outdated_idle_state_is_ignored(void **state)
{
	const int fd = redis_dial();

	(void)state;
	UNTIL(reactor_answers(fd, "GET k", "$1|v|") && server->redis->caller_count == 1);
	struct caller *caller = LIST_ENTRY(server->redis->callers.next, struct caller, of_redis);
	send_to_reactor_only(fd, caller->relay, "MULTI");
	write_state(&caller->output, "late");
	assert_true(relay_flush(caller->relay));
	mailbox_flush(server->reactors->at[caller->relay->worker->number].redis_to_reactor);
	assert_int_equal(poll(&(struct pollfd){ .fd = fd, .events = POLLIN }, 1, 20000), 1);
	send_to_reactor_only(fd, caller->relay, "GET k");
	redis_expect(fd, "", "+late|+OK|+QUEUED|");
	close(fd);
}

/* It sends a large value, then asks for far more than any buffer holds, and closes its side before it reads. */
static void a_slow_redis_client_gets_every_reply(void **state)
{
	enum { LARGE = 300000, SMALL = 30000, ROUNDS = 100 };
	static char line[LARGE + 16], reply[LARGE + 16];
	const int fd = redis_dial();

	(void)state;
	snprintf(line, sizeof(line), "SET large %0*d", LARGE, 1);
	redis_expect(fd, line, "+OK|");
	snprintf(line, sizeof(line), "SET small %0*d", SMALL, 2);
	redis_expect(fd, line, "+OK|");
	for (unsigned i = 0; i < ROUNDS; i++)
		redis_send(fd, "GET small;GET large;GET small");
	shutdown(fd, SHUT_WR);
	UNTIL(server->redis->buffers >= OUTPUT_HELD_MAX);
	for (unsigned i = 0; i < 3 * ROUNDS; i++) {
		const int size = i % 3 == 1 ? LARGE : SMALL,
			  length = snprintf(line, sizeof(line), "$%d\r\n", size) + size + 2;

		assert_true(server->redis->buffers + server->redis->memory < server->limits.clients);
		redis_receive(fd, reply, (size_t)length);
		assert_memory_equal(reply, line, strlen(line));
		assert_memory_equal(reply + length - 3, size == LARGE ? "1\r\n" : "2\r\n", 3);
	}
	redis_expect_end(fd);
	close(fd);
	UNTIL(server->redis->caller_count == 0);
	assert_int_equal(server->redis->buffers + server->redis->memory, 0);
}

static void client_list_and_kill_cover_reactors(void **state)
{
	const uint64_t before = redis_commands(server->redis);
	const int fd = redis_dial(), other = redis_dial();
	uint64_t sent = 0;

	(void)state;
	UNTIL((sent++, reactor_answers(fd, "TYPE k", "+string|")));
	UNTIL(server->redis->caller_count == 2);
	const struct client_activity activity =
		caller_activity(LIST_ENTRY(server->redis->callers.next, struct caller, of_redis));
	assert_int_equal(activity.commands, sent);
	assert_string_equal(activity.last->name, "type");
	assert_int_equal(redis_commands(server->redis), before + sent);
	redis_expect(other, "CLIENT KILL TYPE normal", ":1|");
	redis_expect_end(fd);
	redis_send_bytes(other, "*1\r\n!", 5);
	redis_expect(other, "", "-ERR Protocol error: expected '$', got '!'|");
	redis_expect_end(other);
	close(fd);
	close(other);
}

/* Opens the only connection, and returns when its reactor answers reads. */
static struct caller *dial_alone(int *fd)
{
	UNTIL(server->redis->caller_count == 0);
	*fd = redis_dial();
	UNTIL(reactor_answers(*fd, "GET k", "$1|v|"));
	return LIST_ENTRY(server->redis->callers.next, struct caller, of_redis);
}

static void a_reactors_buffer_counts_after_a_protocol_error(void **state)
{
	int fd;
	struct caller *caller = dial_alone(&fd);

	(void)state;
	caller->relay->main.held = OUTPUT_WINDOW;
	caller->reader.error = "ERR Protocol error";
	caller_received(caller, false);
	assert_int_equal(server->redis->buffers, OUTPUT_WINDOW);
	close(fd);
}

static void replies_behind_a_stalled_command_are_bounded(void **state)
{
	static char replies[OUTPUT_HELD_MAX];
	int fd;
	struct caller *caller = dial_alone(&fd);
	const struct bytes ping = bytes_text("ping");
	struct request *stalled = request_new(caller, command_find(ping), &ping, 1, 0);
	const uint64_t taken = caller->commands;

	(void)state;
	list_push_back(&caller->requests, &stalled->of_caller);
	caller->request_count++;
	caller_add_replies(caller, bytes_of(replies, sizeof(replies)));
	redis_send(fd, "ECHO x");
	UNTIL(relay_has_input(caller->relay) || caller->commands > taken);
	caller_turn(caller);
	const uint64_t taken_while_stalled = caller->commands - taken;
	request_finish(stalled);
	redis_receive(fd, replies, sizeof(replies));
	redis_expect(fd, "", "$1|x|");
	close(fd);
	assert_int_equal(taken_while_stalled, 0);
}

static uint64_t previous_epoch(void *arg)
{
	(void)arg;
	return map()->epoch - 1;
}

/* The embedded client knows a newer map than the one that logins were checked against. */
static void reactors_read_only_under_the_checked_map(void **state)
{
	int fd;
	struct relay_host *host = (struct relay_host *)dial_alone(&fd)->relay->worker->host;

	(void)state;
	host->applied_epoch = previous_epoch;
	redis_expect(fd, "PING", "+PONG|");
	const bool answered = reactor_answers(fd, "GET k", "$1|v|");
	host->applied_epoch = redis_reactors(server).applied_epoch;
	UNTIL(reactor_answers(fd, "GET k", "$1|v|"));
	close(fd);
	assert_false(answered);
}

static void client_kill_stops_reads_before_it_replies(void **state)
{
	int fd;
	struct caller *caller = dial_alone(&fd);
	const struct bytes kill[] = { bytes_text("client"), bytes_text("kill"), bytes_text(caller->address) };

	(void)state;
	command_find(kill[0])->answer(caller, kill, 3, &caller->output);
	const bool stopped = caller->relay->ending;
	redis_expect(fd, "", "+OK|");
	redis_expect_end(fd);
	close(fd);
	assert_true(stopped);
}

static bool has_all_input(const struct redis_relay *relay)
{
	return relay_has_input(relay) && LIST_ENTRY(relay->main.input.prev, struct input_letter, head.link)->ended;
}

static void commands_received_before_a_disconnect_run(void **state)
{
	struct writer encoded;
	int fd;
	struct caller *caller = dial_alone(&fd);

	(void)state;
	writer_init(&encoded, RESP2);
	for (unsigned i = 0; i < 300; i++)
		write_raw(&encoded, bytes_text("INCR sent\r\n"));
	write_raw(&encoded, bytes_text("INCR se"));
	caller->busy = true;
	redis_send_bytes(fd, writer_bytes(&encoded).data, encoded.size);
	writer_free(&encoded);
	close(fd);
	UNTIL(has_all_input(caller->relay));
	caller->busy = false;
	caller->relay->main.gone = true;
	redis_dirty(caller);
	dial_alone(&fd);
	redis_expect(fd, "INCR sent", ":301|");
	close(fd);
}

static void rights_apply_to_an_open_connection(void **state)
{
	const int fd = redis_dial();

	(void)state;
	apply_access("principals: { \"admin:ops\": { role: admin } }"); /* Access control is still off. */
	const uint64_t answered = answered_by_reactors();
	UNTIL(reactor_answers(fd, "MGET k k", "*2|$1|v|$1|v|"));
	UNTIL(answered_by_reactors() >= answered + 2);
	apply_access("enabled: true\nprincipals: { \"admin:ops\": { role: admin }, \"redis:default\": { grants: { k: "
		     "[read, write] } } }");
	UNTIL(reactor_answers(fd, "GET k", "$1|v|"));
	redis_expect(fd, "GET a", "-NOPERM redis:default has no read right on this key; see `domctl access grant`|");
	close(fd);
}

/* The group's teardown then stops the node with a write and its reply on their way. */
static void a_busy_connection_is_left_open(void **state)
{
	const int fd = redis_dial();

	(void)state;
	UNTIL(reactor_answers(fd, "GET k", "$1|v|"));
	redis_send(fd, "SET k2 1;GET k");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(reactors_answer_plain_redis_reads),
		cmocka_unit_test(redis_reads_that_need_the_main_loop_are_left_to_it),
		cmocka_unit_test(a_reactors_read_advances_the_session),
		cmocka_unit_test(redis_pipelines_keep_their_order),
		cmocka_unit_test(an_outdated_idle_state_is_ignored),
		cmocka_unit_test(a_slow_redis_client_gets_every_reply),
		cmocka_unit_test(client_list_and_kill_cover_reactors),
		cmocka_unit_test(a_reactors_buffer_counts_after_a_protocol_error),
		cmocka_unit_test(replies_behind_a_stalled_command_are_bounded),
		cmocka_unit_test(reactors_read_only_under_the_checked_map),
		cmocka_unit_test(client_kill_stops_reads_before_it_replies),
		cmocka_unit_test(commands_received_before_a_disconnect_run),
		cmocka_unit_test(rights_apply_to_an_open_connection),
		cmocka_unit_test(a_busy_connection_is_left_open),
	};

	return cmocka_run_group_tests(tests, set_up_port, tear_down);
}
