/* tests/unit/redis/test_bounds.c: what clients have the gateway keep is counted and has an end, and one who goes too
 * far pays for it, not the others. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>

#include "server/redis/redis_internal.h"
#include "tests/unit/redis/gateway.h"

enum { MIB = 1 << 20, LINE_SIZE = 60000 }; /* a line may have 64 KiB */

static void open_small(uint64_t memory)
{
	redis_close(redis);
	gateway_open((struct redis_options){ .memory_max = memory });
}

static int set_up(void **state)
{
	(void)state;
	store_begin(1);
	base = event_base_new();
	gateway_open((struct redis_options){ 0 });
	return 0;
}

/* While the store answers nothing. */
static void expect_meanwhile(int fd, const char *input, const char *answers)
{
	char heard[4096] = "";
	say(fd, input);
	for (unsigned i = 0; i < 200 && strlen(heard) < strlen(answers); i++) {
		turn();
		hear(fd, heard, sizeof(heard));
	}
	assert_string_equal(heard, answers);
}

static uint64_t info(int fd, const char *section, const char *field)
{
	char command[64], heard[4096] = "";
	const char *found = NULL;
	snprintf(command, sizeof(command), "INFO %s\r\n", section);
	say(fd, command);
	for (unsigned i = 0; i < 200 && !found; i++) {
		turn();
		hear(fd, heard, sizeof(heard));
		found = strstr(heard, field);
	}
	assert_non_null(found);
	return strtoull(found + strlen(field) + 1, NULL, 10);
}

/* SET `key`, to a value as long as a line may be. */
static const char *long_set(const char *key)
{
	static char line[LINE_SIZE + 64];
	int size = snprintf(line, sizeof(line), "SET %s ", key);
	memset(line + size, 'x', LINE_SIZE);
	memcpy(line + size + LINE_SIZE, "\r\n", 3);
	return line;
}

static void row_of(const char *key, size_t size)
{
	static const uint8_t value[MIB];
	assert_true(size <= sizeof(value));
	store.version++;
	store_set(store_row(key, strlen(key)), value, size, 0);
}

/* --- MULTI --------------------------------------------------------------------------------------------------- */

/* A quarter of the memory is for what is queued. */
static void test_queues(void **state)
{
	(void)state;
	static const char aborted[] = "-EXECABORT Transaction discarded because of previous errors.|";
	open_small(MIB);
	int hoarder = dial(), other = dial();
	expect(hoarder, "MULTI\r\n", "+OK|");
	for (unsigned i = 1; i <= 20; i++)
		expect(hoarder, long_set("k"),
			i == 5 ? "-OOM open transactions use too much memory on this node|" : "+QUEUED|");
	assert_true(info(other, "memory", "used_memory") < LINE_SIZE); /* none of it is kept */
	expect(other, "SET a 1\r\nGET a\r\n", "+OK|$1|1|");
	expect(hoarder, "EXEC\r\n", aborted);
	/* Who queues little does not pay for who has queued much. */
	expect(hoarder, "MULTI\r\n", "+OK|");
	for (unsigned i = 0; i < 4; i++)
		expect(hoarder, long_set("k"), "+QUEUED|");
	expect(other, "MULTI\r\n", "+OK|");
	expect(other, long_set("a"), "+QUEUED|");
	expect(other, "STRLEN a\r\nEXEC\r\n", "+QUEUED|*2|+OK|:60000|");
	expect(hoarder, "EXEC\r\n", aborted);
	close(hoarder);
	close(other);
}

/* When memory is short those between MULTI and EXEC go on: they may be who has it. */
static void test_pause(void **state)
{
	(void)state;
	static const char *const keys[] = { "a", "b", "c", "d", "e" };
	open_small(MIB);
	int writer = dial(), queuer = dial(), other = dial();
	char heard[64] = "";
	expect(queuer, "MULTI\r\n", "+OK|");
	for (unsigned i = 0; i < 5; i++) {
		say(writer, long_set(keys[i]));
		while (store.open_count <= i)
			turn();
	}
	expect_meanwhile(queuer, "INCR n\r\nDISCARD\r\n", "+QUEUED|+OK|");
	say(other, "PING\r\n");
	for (unsigned i = 0; i < 20; i++)
		turn();
	hear(other, heard, sizeof(heard));
	assert_string_equal(heard, "");
	expect(writer, "", "+OK|+OK|+OK|+OK|+OK|");
	expect(other, "", "+PONG|");
	close(writer);
	close(queuer);
	close(other);
}

/* --- requests ------------------------------------------------------------------------------------------------ */

/* That there is no room for a request is said when it is its turn. */
static void test_no_room(void **state)
{
	(void)state;
	open_small(LINE_SIZE);
	int fd = dial();
	say(fd, "GET k\r\n");
	while (store.open_count == 0)
		turn();
	say(fd, long_set("k"));
	for (unsigned i = 0; i < 20; i++)
		turn();
	expect(fd, "", "$-1|-OOM this node is receiving too many large requests; retry shortly|");
	close(fd);
}

/* Who is sent away amid a value is so for good: what it sends behind that is no command. */
static void test_amid_a_value(void **state)
{
	(void)state;
	static const char begin[] = "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1500000\r\nxxxx", behind[] = "\r\nSET stolen 1\r\n";
	open_small(6 * MIB);
	int first = dial(), second = dial(), other = dial();
	for (unsigned i = 0; i < 2; i++) {
		say(first, i == 0 ? begin : "xxxx");
		settle();
	}
	say(second, begin);
	expect(other, "PING\r\n", "+PONG|");
	say(second, "xxxx"); /* for whose value there is no room beside the first's */
	say(first, behind);  /* heard in the same turn */
	expect(first, "", "-OOM this node is receiving too many large requests; retry shortly|");
	expect(other, "GET stolen\r\n", "$-1|");
	close(first);
	close(second);
	close(other);
}

/* A request on several keys counts with what it needs for them, and needs no more than that. */
static void test_several_keys(void **state)
{
	(void)state;
	enum { KEYS = 50 };
	char command[1024] = "MSET";
	int fd = dial(), other = dial();
	uint64_t before = info(other, "memory", "used_memory");
	say(fd, "MSET a 1\r\n");
	while (store.open_count == 0)
		turn();
	uint64_t one = info(other, "memory", "used_memory") - before;
	assert_true(one < 2048);
	expect(fd, "", "+OK|");
	for (unsigned i = 0; i < KEYS; i++)
		snprintf(command + strlen(command), 16, " k%u 1", i);
	say(fd, strcat(command, "\r\n"));
	while (store.open_count == 0)
		turn();
	/* A key, its value, the prefix's room, a line's step: of each key. */
	assert_true(info(other, "memory", "used_memory") - before > one + (KEYS - 1) * (REDIS_PREFIX_MAX + 80));
	expect(fd, "", "+OK|");
	close(fd);
	close(other);
}

/* No key is so long; and to try it would take as long as the pattern is. */
static void test_patterns(void **state)
{
	(void)state;
	char command[10000];
	static const char error[] = "-ERR the pattern is too long|";
	redis_close(redis);
	const struct redis_database all = { 0, "" };
	gateway_open((struct redis_options){ .databases = &all, .database_count = 1 });
	int fd = dial();
	expect(fd, "SET k 1\r\n", "+OK|");
	snprintf(command, sizeof(command), "KEYS [%08190d]\r\n", 0);
	expect(fd, command, "*0|");
	snprintf(command, sizeof(command), "KEYS [%08191d]\r\n", 0);
	expect(fd, command, error);
	snprintf(command, sizeof(command), "SCAN 0 MATCH [%08191d]\r\n", 0);
	expect(fd, command, error);
	close(fd);
}

/* --- answers ------------------------------------------------------------------------------------------------- */

/* To GETs of 1 MiB. */
static void take_answers(int fd, unsigned count)
{
	static uint8_t heard[MIB];
	size_t all = count * ((size_t)MIB + 12), size = 0;
	while (size < all) {
		settle();
		ssize_t got = recv(fd, heard, sizeof(heard), MSG_DONTWAIT);
		assert_true(got != 0);
		size += got > 0 ? (size_t)got : 0;
	}
	assert_int_equal(size, all);
}

/* Who does not take its answers is given no more, and misses none when it does. */
static void test_unread(void **state)
{
	(void)state;
	enum { KEYS = 50 };
	char keys[KEYS][8];
	int fd = dial();
	for (unsigned i = 0; i < KEYS; i++) {
		snprintf(keys[i], sizeof(keys[i]), "k%u", i);
		row_of(keys[i], MIB);
	}
	for (unsigned round = 0; round < 2; round++) { /* after the first, answers are known to be large */
		store.gets = 0;
		for (unsigned i = 0; i < (round == 0 ? 1 : KEYS); i++) {
			say(fd, "GET ");
			say(fd, keys[i]);
			say(fd, "\r\n");
		}
		settle();
		assert_true(store.gets < KEYS / 2);
		take_answers(fd, round == 0 ? 1 : KEYS);
	}
	expect(fd, "PING\r\n", "+PONG|");
	close(fd);
}

/* Not even when others want the same: they pass. */
static void test_unread_of_one_key(void **state)
{
	(void)state;
	enum { GETS = 40 };
	int hoarder = dial(), other = dial();
	row_of("k", MIB);
	for (unsigned i = 0; i < GETS; i++)
		say(hoarder, "GET k\r\n");
	settle();
	for (unsigned i = 0; i < GETS; i++) {
		say(other, "GET k\r\n");
		take_answers(other, 1);
	}
	assert_true(info(other, "memory", "used_memory") < 4 * MIB);
	take_answers(hoarder, GETS);
	close(hoarder);
	close(other);
}

/* Also when the store has it at once: between answers the gateway sends what it has. */
static void test_all_want_one(void **state)
{
	(void)state;
	enum { CALLERS = 200 };
	int fds[CALLERS];
	open_small(16 * MIB);
	row_of("k", MIB);
	store.at_once = 1000000;
	for (unsigned i = 0; i < CALLERS; i++) {
		fds[i] = dial();
		say(fds[i], "GET k\r\n");
	}
	for (unsigned i = 0; i < 10 * CALLERS; i++) {
		unsigned before = store.gets;
		assert_true(event_base_loop(base, EVLOOP_ONCE | EVLOOP_NONBLOCK) >= 0);
		assert_true(store.gets <= before + 2);
	}
	for (unsigned i = 0; i < CALLERS; i++)
		take_answers(fds[i], 1);
	for (unsigned i = 0; i < CALLERS; i++)
		close(fds[i]);
}

/* Sends as much of `text` as goes, over and over, and throws the answers away. */
static void pour(int fd, const char *text, size_t size, size_t *at)
{
	static char sink[64 << 10];
	while (recv(fd, sink, sizeof(sink), MSG_DONTWAIT) > 0)
		;
	ssize_t sent = send(fd, text + *at, size - *at, MSG_NOSIGNAL | MSG_DONTWAIT);
	if (sent > 0)
		*at = (*at + (size_t)sent) % size;
}

enum { POURERS_MAX = 64 };

/* Unlike turn(), it returns while requests are still waiting in the sockets. */
static void run_round(void)
{
	assert_true(event_base_loop(base, EVLOOP_ONCE | EVLOOP_NONBLOCK) >= 0);
	while (store_step())
		;
}

static void run_rounds_until_heard(int fd, const char *text, char *heard, size_t capacity)
{
	for (uint64_t until_ns = 0; !strstr(heard, text) && in_time(&until_ns);) {
		run_round();
		hear(fd, heard, capacity);
	}
	assert_non_null(strstr(heard, text));
}

/* The count that INFO gives to a new client, itself included. */
static uint64_t count_clients(void)
{
	static const char field[] = "connected_clients:";
	char heard[4096] = "";
	const int fd = dial();
	say(fd, "INFO clients\r\nPING\r\n");
	run_rounds_until_heard(fd, "+PONG|", heard, sizeof(heard));
	close(fd);
	const char *found = strstr(heard, field);
	assert_non_null(found);
	return strtoull(found + strlen(field), NULL, 10);
}

/* How many rounds of the loop, of so many, somebody waits at most for an answer, beside those who pour. */
static unsigned longest_wait(unsigned pourers, const char *text, size_t size, const char *command, unsigned rounds)
{
	char heard[64] = "";
	int fds[POURERS_MAX], other = dial();
	size_t at[POURERS_MAX] = { 0 };
	unsigned waited = 0, longest = 0;
	assert_true(pourers <= POURERS_MAX);
	store.at_once = 1000000;
	for (unsigned i = 0; i < pourers; i++)
		fds[i] = dial();
	for (unsigned round = 0; round < rounds; round++, waited++) {
		for (unsigned i = 0; i < pourers; i++)
			pour(fds[i], text, size, &at[i]);
		if (round == 0 || heard[0] != '\0') {
			say(other, command);
			heard[0] = '\0';
			waited = 0;
		}
		run_round();
		hear(other, heard, sizeof(heard));
		longest = waited > longest ? waited : longest;
	}
	run_rounds_until_heard(other, "|", heard, sizeof(heard));
	assert_int_equal(count_clients(), pourers + 2); /* nobody was sent away */
	close(other);
	for (unsigned i = 0; i < pourers; i++)
		close(fds[i]);
	return longest;
}

static void fill_with_gets(char *text, size_t size)
{
	for (size_t i = 0; i + 8 <= size; i += 8)
		memcpy(text + i, "GET  k\r\n", 8);
}

/* Who only reads, and is answered at once, keeps nobody from writing; nor does what he has sent pile up here. */
static void test_write_among_reads(void **state)
{
	(void)state;
	static char gets[16 << 10];
	open_small(4 * MIB);
	fill_with_gets(gets, sizeof(gets));
	assert_true(longest_wait(POURERS_MAX, gets, sizeof(gets), "SET a 1\r\n", 100) < 50);
}

/* Nor does he whose buffer has grown for a large argument, and holds a hundred thousand requests behind it. */
static void test_large_buffer(void **state)
{
	(void)state;
	enum { BULK = 4 * MIB, GETS = 8 * MIB };
	static char text[64 + BULK + GETS];
	size_t size = (size_t)snprintf(text, 64, "*2\r\n$4\r\nECHO\r\n$%d\r\n", BULK);
	memset(text + size, 'x', BULK);
	memcpy(text + size + BULK, "\r\n", 2);
	size += BULK + 2;
	fill_with_gets(text + size, GETS);
	assert_true(longest_wait(1, text, size + GETS, "PING\r\n", 500) < 20);
}

/* Together they may leave half of the memory untaken: then who leaves most is cut off. Others notice nothing. */
static void test_cut_off(void **state)
{
	(void)state;
	enum { HOARDERS = 8 };
	int fds[HOARDERS], other = dial();
	close(other);
	open_small(16 * MIB);
	other = dial();
	row_of("k", MIB);
	for (unsigned i = 0; i < HOARDERS; i++) {
		fds[i] = dial();
		for (unsigned j = 0; j < 20; j++)
			say(fds[i], "GET k\r\n");
		settle();
		expect(other, "SET a 1\r\nGET a\r\n", "+OK|$1|1|");
		assert_true(info(other, "memory", "used_memory") <= 16 * MIB);
	}
	assert_true(info(other, "clients", "connected_clients") < 1 + HOARDERS);
	for (unsigned i = 0; i < HOARDERS; i++)
		close(fds[i]);
	close(other);
}

/* Sends commands without reading, until the gateway has stopped accepting them. */
static void flood(int fd)
{
	static char gets[16 << 10];
	size_t total = 0;
	fill_with_gets(gets, sizeof(gets));
	store.at_once = UINT32_MAX;
	for (unsigned refusals = 0; refusals < 20;) {
		const size_t at = total % sizeof(gets);
		const ssize_t sent = send(fd, gets + at, sizeof(gets) - at, MSG_NOSIGNAL | MSG_DONTWAIT);
		total += sent > 0 ? (size_t)sent : 0;
		refusals = sent > 0 ? 0 : refusals + 1;
		settle();
		if (sent <= 0)
			poll(NULL, 0, 10); /* For delayed acknowledgements. */
	}
}

static void pass_seconds(unsigned seconds)
{
	for (unsigned i = 0; i < seconds; i++) {
		read_ahead_tick(redis);
		settle();
	}
}

/* Each client that never reads leaves room for the next, and is closed once its sockets are full. */
static void test_deadlocked_pipelines(void **state)
{
	(void)state;
	open_small(32 * MIB);
	const int first = dial(), second = dial(), other = dial();
	row_of("k", 1000);
	flood(first);
	const uint64_t of_first = redis->read_ahead;
	assert_in_range(of_first, 6 * MIB, 8 * MIB);
	flood(second);
	assert_in_range(redis->read_ahead - of_first, 2 * MIB, 4 * MIB);
	expect(other, "SET a 1\r\nGET a\r\n", "+OK|$1|1|");
	pass_seconds(DEADLOCK_TICKS / 2);
	assert_int_equal(redis->caller_count, 3);
	close(second);
	for (uint64_t until_ns = 0; redis->caller_count > 1 && in_time(&until_ns);)
		pass_seconds(1);
	assert_int_equal(redis->caller_count, 1);
	assert_int_equal(redis->read_ahead, 0);
	expect(other, "PING\r\n", "+PONG|");
	close(first);
	close(other);
}

/* It reads too little to make the socket writable, while more commands wait than the gateway stores. */
static void test_slow_reader_at_the_limit(void **state)
{
	(void)state;
	static char heard[256 << 10];
	open_small(8 * MIB);
	const int fd = dial();
	row_of("k", 1000);
	flood(fd);
	assert_false(read_ahead_is_allowed(LIST_ENTRY(redis->callers.next, struct caller, of_redis)));
	for (unsigned i = 0; i < 4; i++) {
		pass_seconds(DEADLOCK_TICKS / 2);
		assert_int_equal(redis->caller_count, 1);
		assert_true(recv(fd, heard, sizeof(heard), 0) > 0);
	}
	close(fd);
}

/* Nor does who waits for memory wait for ever, when requests have it that nobody takes the answers of. */
static void test_stalled(void **state)
{
	(void)state;
	enum { GETS = 900, KEYS = 10000 };
	static char line[2 * KEYS + 8] = "MGET";
	char heard[64] = "";
	open_small(4 * MIB);
	int hoarder = dial(), other = dial();
	row_of("k", MIB / 10);
	for (unsigned i = 0; i < GETS; i++)
		say(hoarder, "GET k\r\n");
	for (unsigned i = 0; i < KEYS; i++)
		memcpy(line + 4 + 2 * i, " a", 2);
	memcpy(line + 4 + 2 * KEYS, "\r\n", 3);
	say(hoarder, line);
	settle();
	say(other, "PING\r\n");
	settle();
	hear(other, heard, sizeof(heard));
	assert_string_equal(heard, "");
	for (unsigned seconds = 0; seconds < 5 && heard[0] == '\0'; seconds++) {
		event_base_loopexit(base, &(struct timeval){ 1, 0 });
		assert_true(event_base_dispatch(base) >= 0);
		settle();
		hear(other, heard, sizeof(heard));
	}
	assert_string_equal(heard, "+PONG|");
	close(hoarder);
	close(other);
}

/* A pipeline of large atomic MGETs waits for its client, and is not cut off. */
static void test_unread_mgets(void **state)
{
	(void)state;
	enum { MGETS = 50, REPLY_SIZE = 4 + 2 * (MIB / 2 + 11) };
	static char heard[1 << 16];
	size_t size = 0;
	open_small(32 * MIB);
	store.transactions = true;
	const int fd = dial(), other = dial();
	row_of("k", MIB / 2);
	row_of("l", MIB / 2);
	for (unsigned i = 0; i < MGETS; i++)
		say(fd, "MGET k l\r\n");
	settle();
	assert_true(info(other, "memory", "used_memory") <= 8 * MIB);
	for (uint64_t until_ns = 0; size < (size_t)MGETS * REPLY_SIZE && in_time(&until_ns);) {
		settle();
		for (ssize_t got; (got = recv(fd, heard, sizeof(heard), MSG_DONTWAIT)) > 0;)
			size += (size_t)got;
	}
	assert_int_equal(size, MGETS * REPLY_SIZE);
	close(fd);
	close(other);
}

/* What is put together from many values. */
static void test_too_many_values(void **state)
{
	(void)state;
	static const char error[] = "-ERR the reply is too large; request fewer keys|";
	char answers[128] = "+OK|+QUEUED|+QUEUED|";
	open_small(8 * MIB);
	int fd = dial();
	row_of("k", MIB);
	expect(fd, "MGET k k k k k k k k\r\n", error);
	expect(fd, "MULTI\r\nSET a 1\r\nMGET k k k k k k k k\r\nEXEC\r\n", strcat(answers, error));
	expect(fd, "GET a\r\nDEL k\r\nMGET k k\r\n", "$-1|:1|*2|$-1|$-1|");
	close(fd);
}

/* Commands queue for a key whose shard is stalled only while less than half of their memory is in use. */
static void test_queue_for_a_stalled_shard(void **state)
{
	(void)state;
	char heard[4096] = "";
	open_small(2 * MIB);
	int first = dial(), late = dial();
	store.stalled_key = "far";
	for (unsigned i = 0; i < 10; i++) { /* More than all the memory for requests. */
		say(first, long_set("far"));
		for (unsigned j = 0; j < 20; j++)
			turn();
	}
	hear(first, heard, sizeof(heard));
	assert_string_equal(heard, "");
	expect_meanwhile(late, "GET far\r\n", "-CLUSTERDOWN quorum unavailable: " STALL_REFUSAL "|");
	expect_meanwhile(late, "PING\r\n", "+PONG|");
	close(first);
	close(late);
}

static uint64_t wall_now_us;

static uint64_t read_wall_us(void *arg)
{
	(void)arg;
	return wall_now_us;
}

/* No call of the store ends meanwhile. */
static void enqueue(int fd, const char *input)
{
	say(fd, input);
	for (unsigned i = 0; i < 20; i++)
		turn();
}

/* Commands that have waited behind a call that timed out fail with it. One that has just arrived gets its own call. */
static void test_queue_behind_a_timeout(void **state)
{
	(void)state;
#define BEHIND "-CLUSTERDOWN quorum unavailable: timed out behind another command on the key; nothing was changed|"
	static const struct {
		const char *input, *answer;
		enum dom_status status;
	} heads[] = {
		{ "GET k\r\n", "-CLUSTERDOWN quorum unavailable: as the test wants it|", DOM_TIMED_OUT },
		{ "SET k 1\r\n", "-UNCERTAIN as the test wants it|", DOM_UNKNOWN_OUTCOME },
		{ "MULTI\r\nINCR k\r\nEXEC\r\n", "+OK|+QUEUED|-CLUSTERDOWN quorum unavailable: as the test wants it|",
			DOM_QUORUM_UNAVAILABLE },
	};
	wall_now_us = UINT64_C(1800000000000000);
	redis_close(redis);
	gateway_open((struct redis_options){ .wall_us = read_wall_us });
	int first = dial(), reader = dial(), writer = dial(), several = dial(), late = dial();
	for (size_t i = 0; i < sizeof(heads) / sizeof(heads[0]); i++) {
		enqueue(first, heads[i].input);
		enqueue(reader, "GET k\r\n");
		enqueue(writer, "INCR k\r\n");
		enqueue(several, "MSET k 1 k 2\r\n");
		wall_now_us += STALL_MS * 1000;
		enqueue(late, "GET k\r\n");
		assert_int_equal(store.open_count, 1);
		store.outage = heads[i].status;
		assert_true(store_step());
		store.outage = DOM_OK;
		expect(first, "", heads[i].answer);
		expect(reader, "", BEHIND);
		expect(writer, "", BEHIND);
		expect(several, "", BEHIND);
		expect(late, "", "$-1|");
	}
	close(first);
	close(reader);
	close(writer);
	close(several);
	close(late);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
	const struct CMUnitTest tests[] = {
		TEST(test_queues),
		TEST(test_pause),
		TEST(test_no_room),
		TEST(test_amid_a_value),
		TEST(test_several_keys),
		TEST(test_patterns),
		TEST(test_unread),
		TEST(test_unread_of_one_key),
		TEST(test_all_want_one),
		TEST(test_write_among_reads),
		TEST(test_large_buffer),
		TEST(test_cut_off),
		TEST(test_deadlocked_pipelines),
		TEST(test_slow_reader_at_the_limit),
		TEST(test_stalled),
		TEST(test_unread_mgets),
		TEST(test_too_many_values),
		TEST(test_queue_for_a_stalled_shard),
		TEST(test_queue_behind_a_timeout),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
