/* tests/unit/redis/test_reader.c: requests come out the same however their bytes are cut, and what is malformed or too
 * large ends with the answer that clients know. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>

#include "base/prng.h"
#include "server/redis/resp/reader.h"
#include "server/redis/resp/writer.h"

/* Feeds at most `piece` bytes at a time, and writes down each request as an array of bulks, an error as one. */
static void read_all(struct bytes input, size_t piece, struct writer *out)
{
	struct reader reader;
	size_t fed = 0;
	reader_init(&reader);
	for (;;) {
		enum reader_result result = reader_next(&reader, false);
		if (result == READER_ERROR) {
			write_error(out, reader.error);
			break;
		}
		if (result == READER_REQUEST) {
			write_array(out, reader.count);
			for (uint32_t i = 0; i < reader.count; i++)
				write_bulk(out, reader.arguments[i]);
			reader_done(&reader);
			continue;
		}
		if (fed == input.size)
			break;
		size_t room, size = input.size - fed < piece ? input.size - fed : piece;
		uint8_t *to = reader_room(&reader, &room);
		assert_non_null(to);
		size = size < room ? size : room;
		memcpy(to, (const uint8_t *)input.data + fed, size);
		reader_filled(&reader, size);
		fed += size;
	}
	reader_free(&reader);
}

static void expect(const char *input, const char *output)
{
	for (size_t piece = 1; piece <= strlen(input) + 1; piece++) {
		struct writer out;
		writer_init(&out, RESP2);
		read_all(bytes_text(input), piece, &out);
		write_raw(&out, bytes_of("", 1));
		assert_string_equal((const char *)writer_bytes(&out).data, output);
		writer_free(&out);
	}
}

static void test_arrays(void **state)
{
	(void)state;
	expect("*1\r\n$4\r\nPING\r\n", "*1\r\n$4\r\nPING\r\n");
	expect("*2\r\n$3\r\nGET\r\n$0\r\n\r\n*1\r\n$1\r\nx\r\n", "*2\r\n$3\r\nGET\r\n$0\r\n\r\n*1\r\n$1\r\nx\r\n");
	expect("*2\r\n$3\r\nGET\r\n$4\r\n\r\n\r\n\r\n", "*2\r\n$3\r\nGET\r\n$4\r\n\r\n\r\n\r\n");
	expect("*0\r\n*-1\r\n\r\n*1\r\n$1\r\nx\r\n", "*1\r\n$1\r\nx\r\n");
	expect("*2\r\n$3\r\nGET\r\n$1\r\n", "");
}

static void test_lines(void **state)
{
	(void)state;
	expect("PING\r\n", "*1\r\n$4\r\nPING\r\n");
	expect("  SET  k\tv \n\n*1\r\n$1\r\nx\r\n", "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n*1\r\n$1\r\nx\r\n");
	expect("SET \"a b\" 'c\\'d'\r\n", "*3\r\n$3\r\nSET\r\n$3\r\na b\r\n$3\r\nc'd\r\n");
	expect("\"\\x41\\n\\\"\\q\\xg\" \"\"\r\n", "*2\r\n$6\r\nA\n\"qxg\r\n$0\r\n\r\n");
	expect("a\"b\" 'c\r\n", "-ERR Protocol error: unbalanced quotes in request\r\n");
	expect("\"a\"b\r\n", "-ERR Protocol error: unbalanced quotes in request\r\n");
}

static void test_errors(void **state)
{
	(void)state;
	expect("*x\r\n", "-ERR Protocol error: invalid multibulk length\r\n");
	expect("*1048577\r\n", "-ERR Protocol error: invalid multibulk length\r\n");
	expect("*1\r\n:1\r\n", "-ERR Protocol error: expected '$', got ':'\r\n");
	expect("*1\r\n\r\n", "-ERR Protocol error: expected '$', got '.'\r\n");
	expect("*1\r\n$-1\r\n", "-ERR Protocol error: invalid bulk length\r\n");
	expect("*1\r\n$16777217\r\n", "-ERR Protocol error: invalid bulk length\r\n");
	expect("*2\r\n$1\r\na\r\n$x\r\n", "-ERR Protocol error: invalid bulk length\r\n");
}

static void expect_error_after(size_t size, const char *begin, const char *error)
{
	struct writer out;
	char *input = malloc(size);
	assert_non_null(input);
	memset(input, '1', size);
	memcpy(input, begin, strlen(begin));
	writer_init(&out, RESP2);
	read_all(bytes_of(input, size), 4096, &out);
	write_raw(&out, bytes_of("", 1));
	assert_string_equal((const char *)writer_bytes(&out).data, error);
	writer_free(&out);
	free(input);
}

static void test_endless_lines(void **state)
{
	(void)state;
	expect_error_after(READER_LINE_MAX + 8192, "x", "-ERR Protocol error: too big inline request\r\n");
	expect_error_after(READER_LINE_MAX + 8192, "*", "-ERR Protocol error: too big mbulk count string\r\n");
	expect_error_after(READER_LINE_MAX + 8192, "*1\r\n$", "-ERR Protocol error: too big bulk count string\r\n");
	expect_error_after(READER_LINE_MAX / 2, "x", "");
}

/* A request stands while more comes in behind it, and memory for long ones is given back. */
static void test_memory(void **state)
{
	(void)state;
	static const char head[] = "*2\r\n$3\r\nGET\r\n$100000\r\n", next[] = "*1\r\n$4\r\nPING\r\n";
	struct reader reader;
	size_t room, left = 100000;
	reader_init(&reader);
	uint8_t *to = reader_room(&reader, &room);
	assert_non_null(to);
	memcpy(to, head, sizeof(head) - 1);
	reader_filled(&reader, sizeof(head) - 1);
	assert_int_equal(reader_next(&reader, false), READER_MORE);
	to = reader_room(&reader, &room);
	assert_non_null(to);
	assert_true(room >= left + 2); /* one copy, by the kernel */
	memset(to, 'k', left);
	memcpy(to + left, "\r\n", 2);
	reader_filled(&reader, left + 2);
	assert_int_equal(reader_next(&reader, false), READER_REQUEST);
	for (unsigned i = 0; i < 3000; i++) {
		to = reader_room(&reader, &room);
		assert_non_null(to);
		memcpy(to, next, sizeof(next) - 1);
		reader_filled(&reader, sizeof(next) - 1);
		assert_int_equal(reader_next(&reader, false), READER_REQUEST);
		assert_true(bytes_equal(reader.arguments[0], bytes_text("GET")));
	}
	assert_int_equal(reader.arguments[1].size, 100000);
	assert_int_equal(((const char *)reader.arguments[1].data)[99999], 'k');
	reader_done(&reader);
	for (unsigned i = 0; i < 3000; i++) {
		assert_int_equal(reader_next(&reader, false), READER_REQUEST);
		reader_done(&reader);
	}
	assert_true(reader_is_empty(&reader));
	assert_non_null(reader_room(&reader, &room));
	assert_int_equal(reader.capacity, READER_ROOM_MIN);
	reader_free(&reader);
}

/* Random requests in random pieces: what went in comes out. */
static void test_random(void **state)
{
	(void)state;
	struct prng prng;
	prng_seed(&prng, 7);
	for (unsigned run = 0; run < 200; run++) {
		struct writer input, out;
		writer_init(&input, RESP2);
		writer_init(&out, RESP2);
		for (uint64_t requests = prng_below(&prng, 8); requests > 0; requests--) {
			uint64_t count = 1 + prng_below(&prng, 5);
			write_array(&input, count);
			for (; count > 0; count--) {
				uint8_t bytes[300];
				size_t size = prng_below(&prng, sizeof(bytes));
				for (size_t i = 0; i < size; i++)
					bytes[i] = (uint8_t)prng_below(&prng, 256);
				write_bulk(&input, bytes_of(bytes, size));
			}
		}
		read_all(writer_bytes(&input), 1 + prng_below(&prng, 500), &out);
		assert_true(bytes_equal(writer_bytes(&input), writer_bytes(&out)));
		writer_free(&input);
		writer_free(&out);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_arrays),
		cmocka_unit_test(test_lines),
		cmocka_unit_test(test_errors),
		cmocka_unit_test(test_endless_lines),
		cmocka_unit_test(test_memory),
		cmocka_unit_test(test_random),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
