/* tests/unit/redis/test_writer.c: both protocols to the byte; numbers and patterns as Redis has them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/redis/glob.h"
#include "server/redis/resp/number.h"
#include "server/redis/resp/writer.h"

static void write_all(struct writer *writer)
{
	write_state(writer, "OK");
	write_error(writer, "ERR no");
	write_number(writer, INT64_MIN);
	write_bulk(writer, bytes_of("a\r\n", 3));
	write_verbatim(writer, bytes_text("hi"));
	write_null(writer);
	write_null_array(writer);
	write_array(writer, 2);
	write_map(writer, 3);
	write_set(writer, 4);
}

static void test_protocols(void **state)
{
	(void)state;
	static const char *const expected[] = {
		[RESP2] = "+OK\r\n-ERR no\r\n:-9223372036854775808\r\n$3\r\na\r\n\r\n$2\r\nhi\r\n"
			  "$-1\r\n*-1\r\n*2\r\n*6\r\n*4\r\n",
		[RESP3] = "+OK\r\n-ERR no\r\n:-9223372036854775808\r\n$3\r\na\r\n\r\n=6\r\ntxt:hi\r\n"
			  "_\r\n_\r\n*2\r\n%3\r\n~4\r\n"
	};
	for (uint8_t protocol = RESP2; protocol <= RESP3; protocol++) {
		struct writer writer;
		writer_init(&writer, protocol);
		write_all(&writer);
		assert_true(bytes_equal(writer_bytes(&writer), bytes_text(expected[protocol])));
		writer_free(&writer);
	}
}

/* Words are shown, bytes that may be a key are not. */
static void test_words_in_errors(void **state)
{
	(void)state;
	static const char *const cases[][2] = { { "FOO", "-ERR 'FOO'.\r\n" }, { "lib-name", "-ERR 'lib-name'.\r\n" },
		{ "pat/eu/4711", "-ERR ''.\r\n" }, { "a\r\nb", "-ERR ''.\r\n" }, { "k1", "-ERR ''.\r\n" },
		{ "abcdefghijklmnopqrstuvwxyz", "-ERR ''.\r\n" } };
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct writer writer;
		writer_init(&writer, RESP2);
		write_error_about(&writer, "ERR '", bytes_text(cases[i][0]), "'.");
		assert_true(bytes_equal(writer_bytes(&writer), bytes_text(cases[i][1])));
		writer_free(&writer);
	}
}

static void test_growth(void **state)
{
	(void)state;
	struct writer writer;
	writer_init(&writer, RESP2);
	for (unsigned i = 0; i < 10000; i++)
		write_raw(&writer, bytes_of(&(uint8_t){ (uint8_t)i }, 1));
	assert_int_equal(writer_bytes(&writer).size, 10000);
	for (unsigned i = 0; i < 10000; i++)
		assert_int_equal(((const uint8_t *)writer_bytes(&writer).data)[i], (uint8_t)i);
	assert_false(writer.failed);
	writer_free(&writer);
}

/* What is sent leaves from the front, small or large, and takes its memory with it. */
static void test_skipped(void **state)
{
	(void)state;
	static uint8_t value[3 << 20];
	struct writer writer;
	writer_init(&writer, RESP2);
	write_state(&writer, "OK");
	writer_skip(&writer, 1);
	assert_true(bytes_equal(writer_bytes(&writer), bytes_text("OK\r\n")));
	write_bulk(&writer, bytes_of(value, sizeof(value)));
	write_state(&writer, "END");
	writer_skip(&writer, writer.size - 5);
	assert_true(writer.capacity < sizeof(value) / 2);
	write_state(&writer, "MORE");
	assert_true(bytes_equal(writer_bytes(&writer), bytes_text("END\r\n+MORE\r\n")));
	writer_free(&writer);
}

static void test_numbers(void **state)
{
	(void)state;
	static const struct {
		const char *text;
		int64_t value;
	} good[] = { { "0", 0 }, { "-1", -1 }, { "10", 10 }, { "9223372036854775807", INT64_MAX },
		{ "-9223372036854775808", INT64_MIN } };
	static const char *const bad[] = { "", "-", "+1", "01", "-0", " 1", "1 ", "1.0", "0x1", "9223372036854775808",
		"-9223372036854775809", "99999999999999999999", "123456789012345678901234567890" };
	int64_t value;
	char text[NUMBER_SIZE_MAX];
	for (size_t i = 0; i < sizeof(good) / sizeof(good[0]); i++) {
		assert_true(number_parse(bytes_text(good[i].text), &value));
		assert_int_equal(value, good[i].value);
		assert_true(bytes_equal(bytes_of(text, number_write(text, value)), bytes_text(good[i].text)));
	}
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
		assert_false(number_parse(bytes_text(bad[i]), &value));
}

static void test_patterns(void **state)
{
	(void)state;
	static const struct {
		const char *pattern, *text;
		bool matches;
	} cases[] = { { "*", "", true }, { "*", "abc", true }, { "", "", true }, { "", "a", false },
		{ "a?c", "abc", true }, { "a?c", "ac", false }, { "a*c", "abcbc", true }, { "a*c", "abcb", false },
		{ "*a*b*", "xxaxxbxx", true }, { "h[ae]llo", "hello", true }, { "h[^e]llo", "hello", false },
		{ "h[^e]llo", "hallo", true }, { "h[a-c]llo", "hbllo", true }, { "h[c-a]llo", "hbllo", true },
		{ "h[a-c]llo", "hdllo", false }, { "a\\*c", "a*c", true }, { "a\\*c", "abc", false },
		{ "[\\]]", "]", true }, { "a[", "a", false }, { "ABC", "abc", false }, { "a**b", "ab", true } };
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
		if (glob_matches(bytes_text(cases[i].pattern), bytes_text(cases[i].text), false) != cases[i].matches)
			fail_msg("%s against %s", cases[i].pattern, cases[i].text);
	assert_true(glob_matches(bytes_text("MaX*"), bytes_text("maxmemory"), true));
	assert_int_equal(glob_prefix(bytes_text("user:*")), 5);
	assert_int_equal(glob_prefix(bytes_text("user:")), 5);
	assert_int_equal(glob_prefix(bytes_text("a\\*")), 1);
}

/* A pattern made to be slow: its time is bounded by text times pattern. */
static void test_patterns_end(void **state)
{
	(void)state;
	static char pattern[2001], text[20001];
	for (size_t i = 0; i < 2000; i += 2)
		memcpy(pattern + i, "*a", 2);
	memset(text, 'a', 20000);
	text[19999] = 'b';
	assert_false(glob_matches(bytes_text(pattern), bytes_text(text), false));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_protocols),
		cmocka_unit_test(test_words_in_errors),
		cmocka_unit_test(test_growth),
		cmocka_unit_test(test_skipped),
		cmocka_unit_test(test_numbers),
		cmocka_unit_test(test_patterns),
		cmocka_unit_test(test_patterns_end),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
