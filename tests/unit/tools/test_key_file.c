/* The formats of `key export` and `key import`, and Redis URLs. */
#include <assert.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

/* tools/ has no archive to link. NOLINTBEGIN(bugprone-suspicious-include) */
#include "tools/keys/csv_cell.c"
#include "tools/keys/csv_row.c"
#include "tools/keys/line_reader.c"
#include "tools/keys/table_csv.c"
#include "tools/keys/table_dialect.c"
#include "tools/keys/table_json.c"
#include "tools/keys/table_reader.c"
#include "tools/transfer/key_reader.c"
#include "tools/transfer/key_row.c"
#include "tools/transfer/key_writer.c"
#include "tools/transfer/redis_url.c"
#include "tools/transfer/timestamp.c"
/* NOLINTEND(bugprone-suspicious-include) */

#define LITERAL(text)                                                                                                  \
	{                                                                                                              \
		text, sizeof(text) - 1                                                                                 \
	}
#define CSV_HEADER "key,value,expires_at,home,key_b64,value_b64,escaped\n"

static void describe_row(FILE *out, const struct key_row *row)
{
	char key[KEY_ROW_SHOWN_MAX], value[KEY_ROW_SHOWN_MAX];

	if (row->error[0] != '\0') {
		fprintf(out, "%d:!%.20s|", (int)row->line, row->error);
		return;
	}
	fprintf(out, "%d:%s%s%s", (int)row->line, key_row_show(row->key, key), row->is_alias ? " is " : "=",
		key_row_show(row->value, value));
	if (row->ttl_ms == DOM_TTL_NONE)
		fputs(" never", out);
	else if (row->ttl_ms != 0)
		fprintf(out, " ttl %llu", (unsigned long long)row->ttl_ms);
	if (row->expires_at_ms != 0)
		fprintf(out, " at %lld", (long long)row->expires_at_ms);
	fprintf(out, "%s%s|", row->home ? " in " : "", row->home ? row->home : "");
}

static void assert_rows_as(enum table_format format, const char *text, const char *expected)
{
	static char described[4096];
	char *copy = strdup(text);
	FILE *file = fmemopen(copy, strlen(copy), "r"), *out = fmemopen(described, sizeof(described), "w");
	struct key_reader reader;
	struct key_row row;

	described[0] = '\0';
	key_reader_open(&reader, file, format);
	while (key_reader_next(&reader, &row))
		describe_row(out, &row);
	key_reader_close(&reader);
	fclose(file);
	fclose(out);
	free(copy);
	assert_string_equal(described, expected);
}

#define assert_rows(text, expected) assert_rows_as(TABLE_DETECT, text, expected)

static void assert_written(enum table_format format, const char *key, const char *value, const char *expected)
{
	char text[256];
	FILE *file = fmemopen(text, sizeof(text), "w");

	key_write_row(file, format, false, &(struct key_row){ .key = bytes_text(key), .value = bytes_text(value) });
	fclose(file);
	assert_string_equal(text, expected);
}

static void assert_every_pair_survives(enum table_format format)
{
	static const struct bytes samples[] = { LITERAL("key"), LITERAL("value"), LITERAL(" "), LITERAL("a\0b"),
		LITERAL("a\r\nb\rc\nd\r"), LITERAL("007"), LITERAL("=1+1"), LITERAL("+1"), LITERAL("-"), LITERAL("@a"),
		LITERAL("\ta"), LITERAL("\ra"), LITERAL("'a"), LITERAL("\"a\", b "), LITERAL("\xfb\xff"),
		LITERAL("a;=b"), LITERAL("\xef\xbb\xbfü😀"), LITERAL("\\x41"), LITERAL("\nkey;value\n"), LITERAL("") };
	const size_t count = sizeof(samples) / sizeof(samples[0]), pairs = (count - 1) * count;
	FILE *file = tmpfile();
	struct key_reader reader;
	struct key_row row;

	assert(file != NULL);
	key_write_header(file, format, false);
	for (size_t i = 0; i < pairs; i++)
		key_write_row(file, format, false,
			&(struct key_row){ .key = samples[i / count],
				.value = samples[i % count],
				.expires_at_ms = (int64_t)(i % 2 * 1936776600123),
				.home = i % 3 == 2 ? "de" : NULL });
	assert_int_equal(fseek(file, 0, SEEK_SET), 0);
	key_reader_open(&reader, file, TABLE_DETECT);
	for (size_t i = 0; i < pairs; i++) {
		assert_true(key_reader_next(&reader, &row));
		assert_string_equal(row.error, "");
		assert_true(bytes_equal(row.key, samples[i / count]));
		assert_true(bytes_equal(row.value, samples[i % count]));
		assert_int_equal(row.expires_at_ms, i % 2 * 1936776600123);
		assert_int_equal(row.ttl_ms, i % 2 ? 0 : DOM_TTL_NONE);
		assert_string_equal(row.home ? row.home : "", i % 3 == 2 ? "de" : "");
	}
	assert_false(key_reader_next(&reader, &row));
	key_reader_close(&reader);
	fclose(file);
}

static void test_round_trip(void **state)
{
	(void)state;
	assert_every_pair_survives(TABLE_CSV);
	assert_every_pair_survives(TABLE_JSON_LINES);
}

static void test_text_is_readable_and_no_formula(void **state)
{
	(void)state;
	assert_written(TABLE_CSV, "ü", "a, b", "ü,\"a, b\",,,,,,\n");
	assert_written(TABLE_CSV, "@k", "=1", "'@k,'=1,,,,,both,\n");
	assert_written(TABLE_CSV, "k", "\xfb", "k,,,,,'+w==,,\n");
	assert_written(TABLE_CSV, "k", "a;=1", "k,,,,,YTs9MQ==,,\n");
	assert_written(
		TABLE_JSON_LINES, "\xff", "=ü\n", "{\"key_b64\":\"/w==\",\"value\":\"=ü\\n\",\"expires_at\":null}\n");
}

static void test_csv_as_people_write_it(void **state)
{
	(void)state;
	assert_rows("a,1\nb,\nc, '=x \n  \n", "1:a=1|2:b=|3:c= '=x |");
	assert_rows("key, value\na , \"1, 2\"\n", "2:a=1, 2|");
	assert_rows("Stock\r\nNote;VALUE ;Expires At;Key\r\nx;\"1\r\n2\";;a\r\n;;;\r\n", "3:a=1\\x0d\\x0a2 never|");
	assert_rows("key,value,ttl,home\na,1,90s, DE\nb,2,0\nc,3\n", "2:a=1 ttl 90000 in de|3:b=2 never|4:c=3|");
	assert_rows("nail,5\" nail\n\"a\"\"\",b\"\n", "1:nail=5\" nail|2:a\"=b\"|");
	assert_rows("k\t{\"a\":1,\"b\":2}\n", "1:k={\"a\":1,\"b\":2}|");
	assert_rows("key,value,expires_at,ttl,home\na,NULL,NULL,\\N,NULL\nb,1,null,1H30M,null\nc,1,infinity,,\n",
		"2:a=NULL never|3:b=1 ttl 5400000 in null|4:c=1 never|");
}

static void test_months_are_not_minutes(void **state)
{
	(void)state;
	assert_rows("key,value,ttl\na,1,6M\nb,1,6m\nc,1,6 MIN\n",
		"2:!ttl '6M' is not a du|3:b=1 ttl 360000|4:c=1 ttl 360000|");
}

static void test_a_later_header_must_be_unmistakable(void **state)
{
	(void)state;
	assert_rows("key,value\na,1\nvalue,key\n2,b\n", "2:a=1|3:!this row could be da|");
	assert_rows("key,value\na,1\n\xef\xbb\xbfkey,value\nb,2\n", "2:a=1|3:!this row could be da|4:b=2|");
	assert_rows("a,1\nvalue,key\nb,2\n", "1:!the row is above the|2:!this row could be da|");
	assert_rows("key,value,ttl\nvalue,key,\nttl,value,key\n0,1,a\n", "2:value=key|4:a=1 never|");
	assert_rows("key,value,note\na,1,x\nkey,value,note\nb,2,y\n", "2:a=1|4:b=2|");
}

static void test_the_delimiter_is_not_guessed(void **state)
{
	static const char names[] = "u/1\tSmith, John\nu/2\tDoe, Jane\n", refused[] = "1:!the delimiter could |";

	(void)state;
	assert_rows(names, refused);
	assert_rows("p/1;1,50\np/2;2,75\n", refused);
	assert_rows("Prices, May\np/1;1,50\np/2;2,75\n", refused);
	assert_rows("u/1\tSmith, John\t30\n", refused);
	assert_rows_as(key_file_format(NULL, "names.tsv"), names, "1:u/1=Smith, John|2:u/2=Doe, Jane|");
	assert_rows("key;value\np/1;1,50\n", "2:p/1=1,50|");
	assert_rows("p/1;1,50\np/2;2\n", "1:p/1=1,50|2:p/2=2|");
	assert_rows("a,\"x;y\"\n", "1:a=x;y|");
	assert_rows("\"a;b\",x\n", "1:a;b=x|");
	assert_rows("a,x;\nb,y;\n", "1:a=x;|2:b=y;|");
	assert_rows("a,\"x;1\ny;2\nz;3\"\n", "1:a=x;1\\x0ay;2\\x0az;3|");
	assert_rows("a,x;y\nb,z\n", "1:a=x;y|2:b=z|");
}

static void test_spaces_are_dropped_only_as_layout(void **state)
{
	(void)state;
	assert_rows("\"Smith, John\",x\npin,  12 \n", "1:Smith, John=x|2:pin=  12 |");
	assert_rows("a, 1\nb, \"2 \"\nc,\n", "1:a=1|2:b=2 |3:c=|");
	assert_rows("pin,  12 \nb,x\n", "1:!the spaces after del|");
	assert_rows("pin,  12 \n", "1:!the spaces after del|");
	assert_rows("key,value\na, \"x\"\n", "2:!the value has spaces|");
}

static void test_doubtful_csv_is_refused(void **state)
{
	(void)state;
	assert_rows("value,id\n1,a\n", "1:!this looks like a he|");
	assert_rows("Stock, May\nkey,value\na,1\n", "1:!the row is above the|3:a=1|");
	assert_rows("key,value,Value\na,1,2\n", "1:!the header has two v|");
	assert_rows("a,1\nb,2,3\n", "1:a=1|2:!the row has more tha|");
	assert_rows(CSV_HEADER "a,cut of", "2:!the file seems to be|");
	assert_rows(CSV_HEADER "a,,,,,A,\nb,x,,,,YQ==,\nc,x,,,,,yes\n",
		"2:!value_b64 is not bas|3:!value and value_b64 |4:!escaped is 'yes'; wr|");
	assert_rows("key,value,ttl,expires_at\na,1,60,\nb,1,,2031-05-17\nc,1,1s,never\n",
		"2:!ttl '60' is not a du|3:!expires_at '2031-05-|4:!the row has both exp|");
}

static void test_json_lines(void **state)
{
	(void)state;
	assert_rows(
		"{\"key\":\"a\",\"value\":\"\\u0000\",\"expires_at\":\"1970-01-01T00:00:00Z\"}\n", "1:a=\\x00 at 1|");
	assert_rows("{\"key\":\"a\"}\n{\"key\":\"a\",\"value\":1}\n{\"key\":\"a\",\"value\":null}\n[]\n",
		"1:!the line needs an ob|2:a=1|3:!\"value\" is null; wri|4:!the line needs an ob|");
	assert_rows("{\"x\":[\":\\\",\",{}],\"key\":42,\"value\": 19.90 ,\"ttl\":0}\n"
		    "\xef\xbb\xbf{\"key\":\"a\",\"value\":{\"n\": [12345678901234567890123, \"}\"]} }\n",
		"1:42=19.90 never|2:a={\"n\": [12345678901234567890123, \"}\"]}|");
	assert_rows("{\"key\":{},\"value\":true}\n{\"key\":\"a\",\"value_b64\":null}\n",
		"1:!\"key\" is not a strin|2:!the line needs an ob|");
	/* As `key scan -o jsonl` writes it. */
	assert_rows("{\"key\":\"\\\\xff\",\"key_b64\":\"/w==\",\"value\":\"\",\"value_b64\":\"\",\"version\":\"7\"}\n",
		"1:\\xff=|");
}

static void test_a_header_may_name_only_base64_columns(void **state)
{
	(void)state;
	assert_rows("key_b64,value_b64\nYQ==,Yg==\n", "2:a=b|");
	assert_rows("key,value_b64\na,Yg==\n", "2:a=b|");
	assert_rows("Value;Key B64\nb;YQ==\n", "2:a=b|");
	assert_rows("key_b64,note\nYQ==,b\n", "1:!this looks like a he|");
}

static void test_aliases(void **state)
{
	(void)state;
	assert_rows("{\"alias\":\"a@b\",\"subject\":\"c/1\",\"home\":\"de\"}\n{\"alias\":\"a@b\"}\n",
		"1:c/1 is a@b in de|2:!the alias has no sub|");
	assert_rows("key,value,subject\nk,v,Hello\n,a@b,c/1\n", "2:k=v|3:c/1 is a@b|");
	assert_rows("key,value,alias_b64,subject_b64\n,,/w==,Yy8x\n", "2:c/1 is \\xff|");
	assert_rows("key,value,subject,ttl\n,a@b,c/1,1h\n", "2:!an alias cannot have|");
	assert_rows("key,value,subject,expires_at\n,a@b,c/1,1970-01-01T00:00:01Z\n", "2:c/1 is a@b at 1000|");
}

static uint64_t line_with_escapes(enum table_format format, const char *text)
{
	char *copy = strdup(text);
	FILE *file = fmemopen(copy, strlen(copy), "r");
	struct key_reader reader;
	struct key_row row;

	key_reader_open(&reader, file, format);
	while (key_reader_next(&reader, &row))
		continue;
	const uint64_t line = table_line_with_escapes(reader.table);

	key_reader_close(&reader);
	fclose(file);
	free(copy);
	return line;
}

static void test_the_text_format_of_postgres(void **state)
{
	(void)state;
	assert_rows_as(TABLE_POSTGRES,
		"key\tvalue\tttl\na\\tb\t\"1\\n\\\\N\t\\N\nb\t\\N\t\\N\nc\t \\101\\x42\\z,\t1s\n\\.\n",
		"2:a\\x09b=\"1\\x0a\\\\N|3:!the value is NULL; l|4:c= ABz, ttl 1000|");
	assert_rows_as(TABLE_POSTGRES, "a\t\nb\tx\\\n", "1:a=|2:!the line ends with a|");
	assert_int_equal(line_with_escapes(TABLE_DETECT, "a\t1\nb\t2\\n3\n"), 2);
	assert_int_equal(line_with_escapes(TABLE_TSV, "a\t\\N\n"), 1);
	assert_int_equal(line_with_escapes(TABLE_DETECT, "a\tC:\\new\\Users\n"), 0);
	assert_int_equal(line_with_escapes(TABLE_CSV, "a\t2\\n3\n"), 0);
	assert_int_equal(line_with_escapes(TABLE_POSTGRES, "a\t2\\\\n3\n"), 0);
}

static void test_times(void **state)
{
	static const char *const same[] = { "2031-05-17T09:30:00Z", "2031-05-17 11:30+02",
		"2031-05-17t04:00:00.0009-0530", "2031-05-17 09:30:00 UTC" };
	static const char *const invalid[] = { "", "2031-05-17T09:30:00", "2031-02-30T00:00Z", "2031-05-17T24:00Z",
		"17.05.2031 09:30Z", "2031-05-17T09:30+2", "2031-05-17T09:30Zx" };
	int64_t ms = 0;

	(void)state;
	for (size_t i = 0; i < sizeof(same) / sizeof(same[0]); i++) {
		assert_true(timestamp_parse(same[i], &ms));
		assert_int_equal(ms, 1936776600000);
	}
	for (size_t i = 0; i < sizeof(invalid) / sizeof(invalid[0]); i++)
		assert_false(timestamp_parse(invalid[i], &ms));
}

static void test_redis_urls(void **state)
{
	static const char *const invalid[] = { "host:6379", "redis://", "redis://h:0", "redis://h:65536", "redis://h/x",
		"redis://u:secret", "redis://:%zz@h", "redis://[::1", "redis://h/0?password=x" };
	struct redis_url url;

	(void)state;
	assert_null(redis_url_parse("rediss://me:p@ss/%25:@[::1]:7000/3", &url));
	assert_string_equal(url.shown, "rediss://[::1]:7000/3");
	assert_string_equal(url.user, "me");
	assert_string_equal(url.password, "p@ss/%:");
	assert_null(redis_url_parse("redis://secret@cache/", &url));
	assert_string_equal(url.shown, "redis://cache:6379/0");
	assert_string_equal(url.password, "secret");
	assert_true(url.lone_word);
	for (size_t i = 0; i < sizeof(invalid) / sizeof(invalid[0]); i++)
		assert_non_null(redis_url_parse(invalid[i], &url));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_round_trip),
		cmocka_unit_test(test_text_is_readable_and_no_formula),
		cmocka_unit_test(test_csv_as_people_write_it),
		cmocka_unit_test(test_months_are_not_minutes),
		cmocka_unit_test(test_a_later_header_must_be_unmistakable),
		cmocka_unit_test(test_the_delimiter_is_not_guessed),
		cmocka_unit_test(test_spaces_are_dropped_only_as_layout),
		cmocka_unit_test(test_doubtful_csv_is_refused),
		cmocka_unit_test(test_json_lines),
		cmocka_unit_test(test_a_header_may_name_only_base64_columns),
		cmocka_unit_test(test_aliases),
		cmocka_unit_test(test_the_text_format_of_postgres),
		cmocka_unit_test(test_times),
		cmocka_unit_test(test_redis_urls),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
