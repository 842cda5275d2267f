/* CSV and JSON Lines as spreadsheets and scripts write them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

/* tools/ has no archive to link. NOLINTBEGIN(bugprone-suspicious-include) */
#include "tools/keys/csv_row.c"
#include "tools/keys/line_reader.c"
#include "tools/keys/table_csv.c"
#include "tools/keys/table_dialect.c"
#include "tools/keys/table_json.c"
#include "tools/keys/table_reader.c"
/* NOLINTEND(bugprone-suspicious-include) */

/* Each row as "LINE:SUBJECT=POLICY " or "LINE:!ERROR ", then the ignored columns. */
static const char *rows_of(const char *text, size_t size)
{
	static const struct table_layout layout = {
		.column_count = 2,
		.columns = { { .name = "subject" }, { .name = "policy", .alias = "home" } },
		.row_size_max = 64,
		.holds_names = true,
	};
	static char out[4096], copy[4096];
	FILE *file = fmemopen(memcpy(copy, text, size), size, "r"), *rows = fmemopen(out, sizeof(out), "w");
	struct table_reader *reader = table_open(file, &layout);
	struct table_row row;

	out[0] = '\0';
	while (table_next(reader, &row))
		if (row.error != NULL)
			fprintf(rows, "%d:!%.22s ", (int)row.line, row.error);
		else
			fprintf(rows, "%d:%s=%s ", (int)row.line, row.values[0] ? row.values[0] : "-",
				row.values[1] ? row.values[1] : "-");
	char *ignored = json_dumps(table_ignored_columns(reader), JSON_COMPACT);
	fputs(strcmp(ignored, "{}") == 0 ? "" : ignored, rows);
	free(ignored);
	table_close(reader);
	fclose(file);
	fclose(rows);
	return out;
}
#define assert_rows(text, rows) assert_string_equal(rows_of(text, sizeof(text) - 1), rows)

static void test_line_ends_and_encodings(void **state)
{
	(void)state;
	assert_rows("", "");
	assert_rows("a,de\nb,us", "1:a=de 2:b=us ");
	assert_rows("\xef\xbb\xbf\"a\",de\r\n\r\nb,us\r\n", "1:a=de 3:b=us ");
	assert_rows("a,de\rb,us\r", "1:a=de 2:b=us ");
	assert_rows("\xff\xfe\xfc\0\x3d\xd8\0\xde\t\0d\0\r\0\n\0", "1:ü😀=d ");
	assert_rows("\xfe\xff\x20\xac\0,\0d", "1:€=d ");
}

static void test_delimiters_and_quotes(void **state)
{
	(void)state;
	assert_rows("a,1;de\nb;us\n", "1:a,1=de 2:b=us ");
	assert_rows("a\tde\n", "1:a=de ");
	assert_rows("sep=;\na,1;de\n", "2:a,1=de ");
	assert_rows(" a , de ,,\n,,\n\"b,\"\"1\"\"\", us\n", "1:a=de 3:b,\"1\"=us ");
	assert_rows("{42},de\n", "1:{42}=de ");
}

static void test_a_header_names_the_columns(void **state)
{
	(void)state;
	assert_rows("Note;Policy;SUBJECT\n\"x\ny\";de;a\n\xfc;us;b\n", "2:a=de 4:b=us {\"Note\":1}");
	assert_rows("Customers, May\n\nsubject;home\na;de\nsubject;home\nb;us\n", "4:a=de 6:b=us ");
	assert_rows("home,subject,policy\nBerlin,a,de\n", "2:a=de {\"home\":1}");
	assert_rows("a,de\npolicy,subject\nus,b\n", "1:a=de 3:b=us ");
}

static void test_json_lines(void **state)
{
	(void)state;
	assert_rows("\n{\"policy\":\"de\",\"subject\":\"a\",\"n\":99999999999999999999}\r\n{\"subject\":1}\n{\n[]\n",
		"2:a=de 3:1=- 4:!invalid JSON at column 5:-=- {\"n\":2}");
	assert_rows("# May\n{\"subject\":\"a\",\"home\":\"de\"}\n", "1:!invalid JSON at column 2:a=de ");
	assert_rows("[\n{\"subject\":\"a\"}\n]\n", "1:!the file is JSON, not  ");
}

static void test_a_bad_row_does_not_affect_the_next(void **state)
{
	(void)state;
	assert_rows("a\nb,de,x\n\"c\"c,de\n\xfc,de\nd\0,de\ne,us\n",
		"1:!the policy column is m 2:!the row has more than  3:!a quote is out of plac "
		"4:!the subject is not UTF 5:!the subject has a NUL  6:e=us ");
	assert_rows("a,deeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeee\nb,us\n",
		"1:!the row is longer than 2:b=us ");
	assert_rows("\"a,de\n\"b\",us\nc,us\n", "1:!a quote is not closed, 3:c=us ");
	assert_rows("a,de\n\"b,us\nc,us\n", "1:a=de 2:!a quote is never close ");
}

static void test_every_ignored_column_is_named(void **state)
{
	(void)state;
	assert_rows("subject,,policy,a\ns,,de,\nt,x,de,\nb,subject,policy,a\n,u,de,\n",
		"2:s=de 3:t=de 5:u=de {\"a\":1,\"column 2\":3,\"b\":4}");
	assert_rows("{\"subject\":\"s\",\"a\":1}\n{\"a\":1,\"home\":\"x\",\"policy\":\"de\",\"b\":2}\n",
		"1:s=- 2:-=de {\"a\":1,\"home\":2,\"b\":2}");
	assert_rows("subject,policy,Policy\na,de,us\n", "1:!the header has two pol ");
	assert_rows("{\"policy\":\"de\",\"Policy\":\"us\"}\n", "1:!the object has \"policy {\"Policy\":1}");
}

static void test_rows_after_the_sample(void **state)
{
	(void)state;
	assert_rows("a,de\n\n\n\n\n\n\n\n\n\n\n\n\n\n\n\n\n\n\n\"b\n\",us\nc,br", "1:a=de 20:b\n=us 22:c=br ");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_line_ends_and_encodings),
		cmocka_unit_test(test_delimiters_and_quotes),
		cmocka_unit_test(test_a_header_names_the_columns),
		cmocka_unit_test(test_json_lines),
		cmocka_unit_test(test_a_bad_row_does_not_affect_the_next),
		cmocka_unit_test(test_every_ignored_column_is_named),
		cmocka_unit_test(test_rows_after_the_sample),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
