/* Copying from Redis, against a model of the server that takes the place of the connection. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

/* tools/ has no archive to link. NOLINTBEGIN(bugprone-suspicious-include) */
#include "tools/transfer/key_row.c"
#include "tools/transfer/redis_memory.c"
#include "tools/transfer/redis_source.c"
/* NOLINTEND(bugprone-suspicious-include) */

enum { QUEUE_MAX = 4096, USED_BYTES = 100 << 20 };

/* Key N is named N, and byte i of its value is N + i % 251. */
static struct server {
	size_t key_count, value_size;
	size_t free_bytes;     /* Unread replies beyond this cause evictions. */
	const char *forbidden; /* A command that is refused, or NULL. */
	const char *evicts_at; /* A command at which another client causes an eviction, or NULL. */
	bool has_writer;       /* Another client rewrites every key all the time. */
	unsigned evicted, scans;
	size_t unread_bytes;
	redisReply *queue[QUEUE_MAX];
	size_t sent, received;
} server;

static redisReply *reply_of(int type, long long integer, const char *text, size_t size)
{
	redisReply *reply = calloc(1, sizeof(*reply));

	assert_non_null(reply);
	*reply = (redisReply){ .type = type, .integer = integer, .len = size, .str = calloc(1, size + 1) };
	if (text != NULL)
		memcpy(reply->str, text, size);
	return reply;
}

static redisReply *text_reply(int type, const char *text)
{
	return reply_of(type, 0, text, strlen(text));
}

static redisReply *array_reply(size_t count)
{
	redisReply *reply = reply_of(REDIS_REPLY_ARRAY, 0, NULL, 0);

	reply->element = calloc(count + 1, sizeof(redisReply *));
	reply->elements = count;
	return reply;
}

static size_t number_of(struct bytes word)
{
	/* NOLINTNEXTLINE(clang-analyzer-core.CallAndMessage): it cannot tell which command has how many words. */
	return strtoul(word.data, NULL, 10);
}

static redisReply *number_reply(size_t number)
{
	char text[24];

	snprintf(text, sizeof(text), "%zu", number);
	return text_reply(REDIS_REPLY_STRING, text);
}

static redisReply *scan_reply(size_t cursor, size_t count)
{
	redisReply *page = array_reply(2);

	count = count < server.key_count - cursor ? count : server.key_count - cursor;
	page->element[0] = number_reply((cursor + count) % server.key_count);
	page->element[1] = array_reply(count);
	for (size_t i = 0; i < count; i++)
		page->element[1]->element[i] = number_reply(cursor + i);
	server.scans++;
	return page;
}

static redisReply *range_reply(size_t key, size_t first, size_t last)
{
	redisReply *reply = reply_of(REDIS_REPLY_STRING, 0, NULL, last + 1 - first);

	for (size_t i = first; i <= last; i++)
		reply->str[i - first] = (char)(key + i % 251);
	return reply;
}

static bool is_command(const struct bytes words[], const char *name)
{
	return name != NULL && bytes_equal(words[0], bytes_text(name));
}

static redisReply *execute(const struct bytes words[])
{
	char info[256];

	server.evicted += is_command(words, server.evicts_at);
	if (is_command(words, server.forbidden))
		return text_reply(REDIS_REPLY_ERROR, "NOPERM User access has no permissions to run the command");
	if (is_command(words, "SCAN"))
		return scan_reply(number_of(words[1]), number_of(words[5]));
	if (is_command(words, "STRLEN") || is_command(words, "PTTL"))
		return reply_of(
			REDIS_REPLY_INTEGER, is_command(words, "PTTL") ? 7000 : (long long)server.value_size, NULL, 0);
	if (is_command(words, "GET"))
		return range_reply(number_of(words[1]), 0, server.value_size - 1);
	if (is_command(words, "GETRANGE"))
		return range_reply(number_of(words[1]), number_of(words[2]), number_of(words[3]));
	if (is_command(words, "EXEC") || is_command(words, "HELLO"))
		return server.has_writer ? reply_of(REDIS_REPLY_NIL, 0, NULL, 0) : array_reply(0);
	if (!is_command(words, "INFO"))
		return text_reply(REDIS_REPLY_STATUS, "OK");
	snprintf(info, sizeof(info), "#\r\nused_memory:%d\r\nmaxmemory:%zu\r\nevicted_keys:%u\r\n", USED_BYTES,
		USED_BYTES + server.free_bytes, 40 + server.evicted);
	return text_reply(REDIS_REPLY_STRING, info);
}

void freeReplyObject(void *reply) /* NOLINT(misc-no-recursion) */
{
	redisReply *owned = reply;

	if (owned == NULL)
		return;
	for (size_t i = 0; i < owned->elements; i++)
		freeReplyObject(owned->element[i]);
	free(owned->element);
	free(owned->str);
	free(owned);
}

void redis_link_open(struct redis_link *link, const struct redis_link_options *options)
{
	(void)options;
	*link = (struct redis_link){ 0 };
}

void redis_link_send(struct redis_link *link, const struct bytes words[], size_t count)
{
	assert_true(count > 0 && server.sent - server.received < QUEUE_MAX);
	if (redis_link_failed(link))
		return;
	redisReply *reply = execute(words);
	server.queue[server.sent++ % QUEUE_MAX] = reply;
	server.unread_bytes += reply->len;
	server.evicted += server.unread_bytes > server.free_bytes;
}

redisReply *redis_link_receive(struct redis_link *link)
{
	if (redis_link_failed(link))
		return NULL;
	assert_true(server.received < server.sent);
	redisReply *reply = server.queue[server.received++ % QUEUE_MAX];
	server.unread_bytes -= reply->len;
	return reply;
}

void redis_link_fail(struct redis_link *link, const char *fix, const char *format, ...)
{
	if (!redis_link_failed(link))
		snprintf(link->error, sizeof(link->error), "%s", format);
	link->fix = fix;
}

void redis_link_close(struct redis_link *link)
{
	(void)link;
	while (server.received < server.sent)
		freeReplyObject(server.queue[server.received++ % QUEUE_MAX]);
}

/* Copies from `server`. `error` is a part of the last error of a row or the link, or NULL if there must be none. */
static void assert_copy(size_t good_rows, const char *error)
{
	static const struct redis_url url;
	struct redis_source source = { .match = "*" };
	char last_error[KEY_ROW_ERROR_MAX] = "";
	struct key_row row;
	size_t good = 0;

	redis_source_open(&source, &(struct redis_link_options){ .url = &url });
	for (size_t key = 0; redis_source_next(&source, &row); key++) {
		assert_int_equal(server.sent, server.received);
		if (row.error[0] != '\0') {
			memcpy(last_error, row.error, sizeof(last_error));
			continue;
		}
		redisReply *value = range_reply(key, 0, server.value_size - 1);
		assert_true(bytes_equal(row.value, bytes_of_reply(value)));
		assert_int_equal(row.ttl_ms, 7000);
		freeReplyObject(value);
		good++;
	}
	const char *found = redis_link_failed(&source.link) ? source.link.error : last_error;
	if (error == NULL || strstr(found, error) == NULL)
		assert_string_equal(found, error ? error : "");
	assert_int_equal(good, good_rows);
	redis_source_close(&source);
}

static void test_replies_fit_the_free_memory(void **state)
{
	(void)state;
	server = (struct server){ .key_count = 300, .value_size = 10000, .free_bytes = 400000 };
	assert_copy(300, NULL);
	server = (struct server){ .key_count = 3, .value_size = 2100000, .free_bytes = 400000 };
	assert_copy(3, NULL);
	server = (struct server){ .key_count = 5000, .value_size = 1, .free_bytes = 1 << 30 };
	assert_copy(5000, NULL);
	assert_in_range(server.scans, 5, 10);
}

static void test_a_full_server_is_not_read(void **state)
{
	(void)state;
	server = (struct server){ .key_count = 1, .value_size = 1, .free_bytes = 100000 };
	assert_copy(0, "below its maxmemory");
	assert_int_equal(server.scans, 0);
}

static void test_an_eviction_fails_the_import(void **state)
{
	(void)state;
	server = (struct server){ .key_count = 100, .value_size = 1, .free_bytes = 1 << 30, .evicts_at = "SCAN" };
	assert_copy(0, "evicted");
	server = (struct server){ .key_count = 1, .value_size = 1, .free_bytes = 1 << 30, .evicts_at = "PTTL" };
	assert_copy(1, "evicted");
}

static void test_pieces_are_of_one_version(void **state)
{
	static const char *const needed[] = { "WATCH", "GETRANGE", "EXEC" };
	const struct server large = { .key_count = 2, .value_size = 1100000, .free_bytes = 1 << 30 };

	(void)state;
	server = large;
	server.has_writer = true;
	assert_copy(0, "changed while it was being copied");
	for (size_t i = 0; i < sizeof(needed) / sizeof(needed[0]); i++) {
		server = large;
		server.forbidden = needed[i];
		assert_copy(0, "allow this Redis user");
	}
}

static void test_info_and_strlen_are_optional(void **state)
{
	(void)state;
	server = (struct server){ .key_count = 200, .value_size = 10000, .free_bytes = 300000, .forbidden = "STRLEN" };
	assert_copy(200, NULL);
	server = (struct server){ .key_count = 200, .value_size = 10000, .free_bytes = 300000, .forbidden = "INFO" };
	assert_copy(200, NULL);
	assert_int_equal(server.evicted, 0);
}

static void test_info(void **state)
{
#define FULL "#\r\nused_memory:5000000\r\nmaxmemory:5000000\r\n"
	static const char *const roomy[] = { "", "#\r\nused_memory:9\r\nmaxmemory:0\r\n", FULL "role:slave\r\n",
		FULL "maxmemory_policy:noeviction\r\n", FULL "mem_not_counted_for_evict:4000000\r\n" };
	struct redis_memory memory = { 0 };

	(void)state;
	for (size_t i = 0; i < sizeof(roomy) / sizeof(roomy[0]); i++) {
		redis_memory_update(&memory, roomy[i]);
		assert_int_equal(memory.reply_bytes, REDIS_REPLY_BYTES_MAX);
	}
	assert_false(memory.counts_evictions);
	redis_memory_update(&memory, FULL "evicted_keys:9\r\n");
	assert_true(memory.reply_bytes == 0 && memory.evicted == 0);
	redis_memory_update(&memory, FULL "evicted_keys:2\r\n");
	assert_int_equal(memory.evicted, 2);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_replies_fit_the_free_memory),
		cmocka_unit_test(test_a_full_server_is_not_read),
		cmocka_unit_test(test_an_eviction_fails_the_import),
		cmocka_unit_test(test_pieces_are_of_one_version),
		cmocka_unit_test(test_info_and_strlen_are_optional),
		cmocka_unit_test(test_info),
	};

	unsetenv("REDISCLI_AUTH");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
