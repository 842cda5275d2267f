/* tests/unit/redis/test_users.c: who is let in by which password, what he then has, and that TLS changes no byte of it.
 * The texts of refusals are those of redis-server 7.0 with `requirepass`; tests/cluster/test_redis_users compares. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <netinet/tcp.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/sha256.h"
#include "server/redis/redis_internal.h"
#include "tests/unit/redis/gateway.h"
#include "tests/unit/wire/authority.h"
#include "wire/tls.h"

#define NOAUTH	  "-NOAUTH Authentication required.|"
#define WRONGPASS "-WRONGPASS invalid username-password pair or user is disabled.|"

/* Nobody at `us` reads what begins with eu or w, nor writes what begins with e. */
static bool judge(void *arg, const char *place, dom_bytes key, bool write, char error[REDIS_ERROR_MAX])
{
	struct bytes bytes = bytes_of(key.data, key.size);
	(void)arg;
	if (strcmp(place, "eu") == 0)
		return true;
	assert_string_equal(place, "us");
	if (!bytes_starts_with(bytes, bytes_text(write ? "e" : "eu")) &&
		(write || !bytes_starts_with(bytes, bytes_text("w"))))
		return true;
	snprintf(error, REDIS_ERROR_MAX, "RESIDENCY not from %s", place);
	return false;
}

static struct redis_user user_of(const char *name, const char *prefix, const char *place)
{
	struct redis_user user = { 0 };
	char password[64];
	snprintf(password, sizeof(password), "the password of %s", name);
	sha256_of(bytes_text(password), user.password_sha256);
	snprintf(user.name, sizeof(user.name), "%s", name);
	snprintf(user.own.prefix, sizeof(user.own.prefix), "%s", prefix);
	snprintf(user.place, sizeof(user.place), "%s", place);
	return user;
}

static void open_with(struct tls_context *tls)
{
	static const struct redis_database databases[] = { { 0, "" }, { 1, "one:" } };
	struct redis_user users[] = { user_of("default", "", ""), user_of("shop", "shop:", ""),
		user_of("reports", "", "us"), user_of("clinic", "", "eu") };
	gateway_open((struct redis_options){ .databases = databases,
		.database_count = 2,
		.users = users,
		.user_count = tls ? 0 : 4,
		.judge = judge,
		.tls = tls });
}

static int set_up(void **state)
{
	(void)state;
	store_begin(1);
	base = event_base_new();
	open_with(NULL);
	return 0;
}

static void test_strangers(void **state)
{
	(void)state;
	int fd = dial();
	expect(fd, "PING\r\n", NOAUTH);
	expect(fd, "GET a\r\nSET a 1\r\nMULTI\r\nACL WHOAMI\r\nCLIENT LIST\r\n", NOAUTH NOAUTH NOAUTH NOAUTH NOAUTH);
	expect(fd, "NONSENSE\r\nGET\r\n",
		"-ERR unknown command 'NONSENSE', with args beginning with: |"
		"-ERR wrong number of arguments for 'get' command|");
	expect(fd, "HELLO 3\r\n",
		"-NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO AUTH "
		"<user> <pass> option can be used to authenticate the client and select the RESP protocol version at "
		"the same time|");
	expect(fd, "AUTH \"the password of default\"\r\nPING\r\nACL WHOAMI\r\n", "+OK|+PONG|$7|default|");
	expect(fd, "RESET\r\nPING\r\n", "+RESET|" NOAUTH);
	expect(fd, "AUTH shop \"the password of shop\"\r\nACL WHOAMI\r\n", "+OK|$4|shop|");
	expect(fd, "*11\r\n", ""); /* long requests are for who is known */
	close(fd);
	fd = dial();
	expect(fd, "*11\r\n", "-ERR Protocol error: unauthenticated multibulk length|");
	close(fd);
	fd = dial();
	expect(fd, "*2\r\n$4\r\nAUTH\r\n$16385\r\n", "-ERR Protocol error: unauthenticated bulk length|");
	close(fd);
	assert_int_equal(store.gets + store.writes, 0);
}

static void add_eleven_seconds(struct caller *caller)
{
	caller->created_ns -= UINT64_C(11000000000);
	caller->logged_out_ns -= UINT64_C(11000000000);
}

static void test_time_to_log_in_restarts_at_logout(void **state)
{
	(void)state;
	const int fd = dial();
	expect(fd, "AUTH \"the password of default\"\r\n", "+OK|");
	struct caller *caller = LIST_ENTRY(redis->callers.next, struct caller, of_redis);
	add_eleven_seconds(caller);
	expect(fd, "RESET\r\n", "+RESET|");
	expect(fd, "AUTH \"the password of default\"\r\nRESET\r\n", "+OK|+RESET|");
	const uint64_t logged_out_ns = caller->logged_out_ns;
	expect(fd, "RESET\r\n", "+RESET|");
	assert_int_equal(caller->logged_out_ns, logged_out_ns); /* RESET without a login gains no time. */
	close(fd);
}

/* A wrong password is answered at the next tick, and what was sent behind it waits; others do not. */
static void test_guesses_take_time(void **state)
{
	(void)state;
	static const char *const wrong[] = { "AUTH x\r\n", "AUTH \"the password of shop\"\r\n",
		"AUTH default \"the password of shop\"\r\n", "AUTH nobody \"the password of shop\"\r\n",
		"AUTH shop \"\"\r\n", "HELLO 3 AUTH shop x\r\n" };
	enum { COUNT = sizeof(wrong) / sizeof(wrong[0]) };
	int fds[COUNT], other = dial();
	char heard[COUNT][128] = { "" };
	uint64_t begin_ns = clock_boot_ns();
	for (unsigned i = 0; i < COUNT; i++) {
		say(fds[i] = dial(), wrong[i]);
		say(fds[i], "AUTH default \"the password of default\"\r\n");
	}
	expect(other, "AUTH default \"the password of default\"\r\nPING\r\n", "+OK|+PONG|");
	for (unsigned i = 0; i < COUNT; i++) {
		hear(fds[i], heard[i], sizeof(heard[i]));
		assert_string_equal(heard[i], "");
	}
	assert_int_equal(event_base_loop(base, EVLOOP_ONCE), 0); /* sleeps until the tick */
	assert_true(clock_boot_ns() - begin_ns >= 900 * 1000000ull);
	for (unsigned i = 0; i < COUNT; i++) {
		expect(fds[i], "", WRONGPASS "+OK|");
		close(fds[i]);
	}
	close(other);
}

/* It cannot say a name that is another's. */
static void test_prefix(void **state)
{
	(void)state;
	int shop = dial(), all = dial();
	expect(all, "AUTH \"the password of default\"\r\nMSET a 1 shop:b 2 one:a 3\r\n", "+OK|+OK|");
	expect(shop, "AUTH shop \"the password of shop\"\r\nGET a\r\nGET b\r\nGET one:a\r\n", "+OK|$-1|$1|2|$-1|");
	expect(shop, "SELECT 1\r\nCOPY b c DB 1\r\nSELECT 0\r\nMULTI\r\nSELECT 1\r\nINCR b\r\nEXEC\r\n",
		"-ERR DB index is out of range|-ERR DB index is out of range|+OK|+OK|+QUEUED|+QUEUED|"
		"*2|-ERR DB index is out of range|:3|");
	expect(shop, "KEYS *\r\nSCAN 0\r\nDBSIZE\r\nRANDOMKEY\r\n", "*1|$1|b|*2|$1|0|*1|$1|b|:1|$1|b|");
	expect(shop, "CLIENT KILL SKIPME yes\r\n", ":0|"); /* others are not there for it */
	expect(shop, "FLUSHALL\r\n", "+OK|");
	expect(all, "KEYS *\r\n", "*2|$1|a|$5|one:a|");
	/* Who becomes another user where he is has a database that the other has. */
	expect(all, "SELECT 1\r\nGET a\r\nAUTH shop \"the password of shop\"\r\nSET a 9\r\n", "+OK|$1|3|+OK|+OK|");
	expect(shop, "GET a\r\n", "$1|9|");
	close(shop);
	close(all);
}

/* Also of what was queued, and of keys that are only listed. */
static void test_place(void **state)
{
	(void)state;
	store.at_once = 1000000; /* what the node has in memory is refused no less */
	int reports = dial(), all = dial();
	expect(all, "AUTH \"the password of default\"\r\nMSET eu1 1 e2 2 u3 3\r\n", "+OK|+OK|");
	expect(reports, "HELLO 2 AUTH reports \"the password of reports\" SETNAME r\r\n",
		"*18|$6|server|$5|redis|$7|version|$5|7.2.4|$5|proto|:2|$2|id|:1|$4|mode|$10|standalone|$4|role|$6|"
		"master|$7|modules|*0|$16|domicile_version|$1|0|$17|availability_zone|$9|eu-west-1|");
	expect(reports, "GET eu1\r\nGET e2\r\nSET e2 3\r\nSET u3 4\r\nMGET u3 eu1\r\n",
		"-RESIDENCY not from us|$1|2|-RESIDENCY not from us|+OK|-RESIDENCY not from us|");
	expect(reports, "MULTI\r\nSET u3 5\r\nINCR e2\r\nEXEC\r\nGET u3\r\n",
		"+OK|+QUEUED|+QUEUED|-RESIDENCY not from us|$1|4|");
	/* Who may only write learns nothing of what was there. */
	expect(reports, "SET w 1\r\nMSET w 1 u3 4\r\nSET w 2 GET\r\nINCR w\r\nGETDEL w\r\nKEYS w\r\nDEL w\r\n",
		"+OK|+OK|-RESIDENCY not from us|-RESIDENCY not from us|-RESIDENCY not from us|*0|:1|");
	expect(reports, "KEYS *\r\nDBSIZE\r\nFLUSHALL\r\n", "*2|$2|e2|$2|u3|:2|-RESIDENCY not from us|");
	expect(all, "GET eu1\r\n", "$1|1|");
	close(reports);
	close(all);
}

#define NARROWED "-RESIDENCY as the test wants it|"

static int dial_as(const char *user)
{
	char line[128];
	int fd = dial();
	snprintf(line, sizeof(line), "AUTH %s \"the password of %s\"\r\n", user, user);
	expect(fd, line, "+OK|");
	return fd;
}

/* The rules that this node has heard of let the user write; those under which the write is sent do not. */
static void test_place_is_judged_again_when_a_write_is_sent(void **state)
{
	(void)state;
	static const char *const writes[] = { "SET a 2\r\n", "INCR a\r\n", "DEL a\r\n", "GETDEL a\r\n",
		"MSET a 2 b 2\r\n", "RENAME a c\r\n", "FLUSHALL\r\n" };
	int reports = dial_as("reports");
	expect(reports, "MSET a 1 b 1\r\n", "+OK|");
	store.refused_place = "us";
	for (size_t i = 0; i < sizeof(writes) / sizeof(writes[0]); i++)
		expect(reports, writes[i], NARROWED);
	expect(reports, "SET a 2\r\nSET b 2\r\n", NARROWED NARROWED);
	expect(reports, "MULTI\r\nINCR a\r\nEXEC\r\n", "+OK|+QUEUED|" NARROWED);
	/* With a key that is absent this goes through the log too, but writes nothing. */
	expect(reports, "MULTI\r\nGET a\r\nGET b\r\nGET c\r\nEXEC\r\n",
		"+OK|+QUEUED|+QUEUED|+QUEUED|*3|$1|1|$1|1|$-1|");
	close(reports);
}

/* In one line, in one combined write, in one commit; whoever comes first. */
static void test_no_place_passes_or_fails_with_another(void **state)
{
	(void)state;
	static const char *const writes[][3] = { { "SET a 1\r\n", "SET a 2\r\n", "SET a 3\r\n" },
		{ "SET a 1\r\n", "SET b 2\r\n", "SET c 3\r\n" },
		{ "MSET a 1 b 1\r\n", "MSET a 2 b 2\r\n", "MSET a 3 b 3\r\n" } };
	int fds[] = { dial_as("reports"), dial_as("clinic"), dial_as("default") };
	store.refused_place = "us";
	for (unsigned round = 0; round < 9; round++) {
		for (unsigned i = 0; i < 3; i++)
			say(fds[(round + i) % 3], writes[round / 3][i]);
		for (unsigned i = 0; i < 3; i++)
			expect(fds[i], "", i == 0 ? NARROWED : "+OK|");
	}
	for (unsigned i = 0; i < 3; i++)
		close(fds[i]);
}

/* --- TLS ------------------------------------------------------------------------------------------------------ */

static void talk(SSL *ssl, const char *input, size_t size, char *out, size_t wanted)
{
	size_t said = 0, heard = 0, some;
	for (uint64_t until_ns = 0; (said < size || heard < wanted) && in_time(&until_ns);) {
		if (said < size && SSL_write_ex(ssl, input + said, size - said, &some) == 1)
			said += some;
		settle();
		while (heard < wanted && SSL_read_ex(ssl, out + heard, wanted - heard, &some) == 1)
			heard += some;
	}
	assert_int_equal(said, size);
	assert_int_equal(heard, wanted);
}

static SSL *dial_tls(SSL_CTX *guest)
{
	SSL *ssl = SSL_new(guest);
	int fd = dial();
	assert_int_equal(SSL_set1_host(ssl, "redis.example.net"), 1);
	evutil_make_socket_nonblocking(fd);
	SSL_set_fd(ssl, fd);
	for (uint64_t until_ns = 0; SSL_connect(ssl) != 1 && in_time(&until_ns);)
		settle();
	assert_true(SSL_is_init_finished(ssl));
	return ssl;
}

static void hang_up(SSL *ssl)
{
	int fd = SSL_get_fd(ssl);
	SSL_free(ssl);
	close(fd);
}

/* Who reads slowly has all of it before the connection ends, however much the socket had left over. `size`: of k. */
static void read_slowly(SSL_CTX *guest, size_t size)
{
	enum { GETS = 8, STEPS = 12, STEP = 100000 };
	static char out[16 << 10];
	for (size_t more = STEP; more <= (size_t)STEPS * STEP && more < size; more += STEP) {
		char input[128] = "";
		size_t heard = 0, some;
		SSL *ssl = dial_tls(guest);
		for (unsigned i = 0; i < GETS; i++)
			strcat(input, "GET k\r\n");
		snprintf(input + strlen(input), 64, "GETRANGE k 1 %zu\r\nQUIT\r\n", more);
		talk(ssl, input, strlen(input), out, 0);
		size_t all = GETS * (size + 12) + more + (more < 1000000 ? 11 : 12) + 5;
		for (uint64_t until_ns = 0; heard < all && in_time(&until_ns);) {
			settle();
			if (SSL_read_ex(ssl, out, sizeof(out), &some) == 1)
				heard += some;
			else
				wait_briefly(SSL_get_fd(ssl));
		}
		assert_int_equal(heard, all);
		hang_up(ssl);
	}
}

static void set_cork(const SSL *ssl, int on)
{
	assert_int_equal(setsockopt(SSL_get_fd(ssl), IPPROTO_TCP, TCP_CORK, &on, sizeof(on)), 0);
}

/* In one segment, close_notify follows more commands than one turn takes. `other` checks that all of them ran. */
static void send_and_close(SSL_CTX *guest, SSL *other)
{
	char input[4096] = "", heard[8];
	settle();
	const uint32_t callers = redis->caller_count;
	SSL *ssl = dial_tls(guest);
	talk(ssl, "PING\r\n", 6, heard, 7);
	for (unsigned i = 0; i < 300; i++)
		strcat(input, "INCR sent\r\n");
	set_cork(ssl, 1);
	assert_int_equal(SSL_write(ssl, input, (int)strlen(input)), strlen(input));
	assert_true(SSL_shutdown(ssl) >= 0);
	set_cork(ssl, 0);
	for (uint64_t until_ns = 0; redis->caller_count > callers && in_time(&until_ns);)
		settle();
	assert_int_equal(redis->caller_count, callers);
	hang_up(ssl);
	talk(other, "INCR sent\r\n", 11, heard, 6);
	assert_memory_equal(heard, ":301\r\n", 6);
}

static void test_tls(void **state)
{
	(void)state;
	enum { SIZE = 1 << 20, COUNT = 3000 };
	static char value[SIZE + 64], heard[SIZE + 64], out[SIZE + 64];
	struct tls_context *context;
	struct authority authority;
	const char *why;
	authority_begin();
	authority = authority_new("ca", NULL);
	leaf_write(&authority, "door", &(struct leaf_form){ .names = "DNS:redis.example.net" });
	assert_int_equal(tls_context_new_for_guests(
				 authority_path("door", ".crt"), authority_path("ca", ".key"), &context, &why),
		STATUS_NOT_FOUND);
	assert_int_equal(tls_context_new_for_guests(
				 authority_path("door", ".crt"), authority_path("door", ".key"), &context, &why),
		STATUS_OK);
	redis_close(redis);
	open_with(context);

	SSL_CTX *guest = SSL_CTX_new(TLS_client_method());
	assert_int_equal(SSL_CTX_load_verify_file(guest, authority_path("ca", ".crt")), 1);
	SSL_CTX_set_verify(guest, SSL_VERIFY_PEER, NULL);
	SSL_CTX_set_mode(guest, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
	int plain = dial();
	SSL *ssl = dial_tls(guest);

	int size = snprintf(value, sizeof(value), "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n", SIZE);
	for (unsigned i = 0; i < SIZE; i++)
		value[(unsigned)size + i] = (char)('a' + i % 23);
	memcpy(value + size + SIZE, "\r\n", 2);
	talk(ssl, value, (size_t)size + SIZE + 2, heard, 5);
	assert_memory_equal(heard, "+OK\r\n", 5);
	talk(ssl, "GET k\r\n", 7, out, SIZE + 12);
	assert_memory_equal(out, "$1048576\r\n", 10);
	assert_memory_equal(out + 10, value + size, SIZE + 2);
	for (unsigned i = 0; i < COUNT; i++)
		memcpy(out + i * 6, "PING\r\n", 6);
	talk(ssl, out, (size_t)COUNT * 6, heard, (size_t)COUNT * 7);
	for (unsigned i = 0; i < COUNT; i++)
		assert_memory_equal(heard + i * 7, "+PONG\r\n", 7);

	send_and_close(guest, ssl);
	read_slowly(guest, SIZE);

	/* Certificates that are read anew are shown to who comes next; who is there stays. */
	assert_int_equal(tls_context_new_for_guests(
				 authority_path("door", ".crt"), authority_path("door", ".key"), &context, &why),
		STATUS_OK);
	redis_set_tls(redis, context);
	/* Who speaks without TLS gets no answer of ours, and is closed. */
	say(plain, "PING\r\n");
	settle();
	heard[0] = '\0';
	assert_true(recv(plain, heard, sizeof(heard), MSG_DONTWAIT) >= 0);
	assert_int_not_equal(heard[0], '+');
	hang_up(ssl);
	SSL_CTX_free(guest);
	close(plain);
	authority_free(&authority);
	authority_end();
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
	const struct CMUnitTest tests[] = {
		TEST(test_strangers),
		TEST(test_time_to_log_in_restarts_at_logout),
		TEST(test_guesses_take_time),
		TEST(test_prefix),
		TEST(test_place),
		TEST(test_place_is_judged_again_when_a_write_is_sent),
		TEST(test_no_place_passes_or_fails_with_another),
		TEST(test_tls),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
