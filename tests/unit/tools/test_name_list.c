/* Lists of subjects to erase, as people save them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

/* tools/ has no archive to link. NOLINTBEGIN(bugprone-suspicious-include) */
#include "tools/erasure/name_list.c"
#include "tools/keys/csv_row.c"
#include "tools/keys/line_reader.c"
#include "tools/keys/table_csv.c"
#include "tools/keys/table_dialect.c"
#include "tools/keys/table_json.c"
#include "tools/keys/table_reader.c"
/* NOLINTEND(bugprone-suspicious-include) */

#define FILE_OF(text) ((struct bytes){ text, sizeof(text) - 1 })

/* The names, each followed by a bar, or the first problem. */
static const char *read_as(struct bytes content, const char *column)
{
	static char out[512];
	static struct name_list list;
	FILE *file = fmemopen((void *)content.data, content.size, "r");
	struct text text;

	name_list_read(file, column, &list);
	(void)fclose(file);
	text_init(&text, out, sizeof(out));
	for (uint32_t i = 0; i < list.count; i++) {
		text_add(&text, list.names[i].text);
		text_add(&text, "|");
	}
	if (list.problem_count > 0)
		snprintf(out, sizeof(out), "line %d: %s", (int)list.problems[0].line, list.problems[0].text);
	name_list_free(&list);
	return out;
}

static void test_every_way_of_saving_gives_the_same_names(void **state)
{
	const struct bytes files[] = {
		FILE_OF("c/1\nc/2\n"),
		FILE_OF("c/1\r\nc/2"),
		FILE_OF("c/1\rc/2\r"),
		FILE_OF("\ufeffc/1\r\n\ufeffc/2\r\n"),
		FILE_OF("\xff\xfe"
			"c\0/\0001\0\r\0\n\0c\0/\0002\0\r\0\n\0"),
		FILE_OF("\n  c/1 \t\n \n\nc/2\nc/1\n"),
		FILE_OF("\"Subject\"\r\n\"c/1\"\r\n\"\"\r\n\"c/2\"\r\n"),
		FILE_OF("c/1,,\n,,\nc/2,,\n"),
		FILE_OF("Requests of 3/2027\n\nsubject\nc/1\nc/2\n"),
		FILE_OF("Requests: March;;\nReceived;Subject;Note\n1.3.2027;c/1;\"by mail;\nurgent\"\n2.3.2027;c/2;\n"),
		FILE_OF("sep=;\nsubject;note\nc/1;a,b\nc/2;c,d\n"),
		FILE_OF("c/1\nsubject,note\nc/2,joined files\n"),
		FILE_OF("{\"subject\": \"c/1\"}\n{\"subject\": \"c/2\", \"note\": 1}\n"),
	};

	(void)state;
	for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++)
		assert_string_equal(read_as(files[i], NULL), "c/1|c/2|");
	assert_string_equal(read_as(FILE_OF("Name\tCustomer ID\nAda\tc/1\nBo\tc/2\n"), "Customer ID"), "c/1|c/2|");
}

static void test_unusual_names_are_kept(void **state)
{
	static const char *const names[] = { "c/007", "c/{42}", "c/Zo\u00eb M\u00fcller", "c/o'brien", "c/\u9867\u5ba2",
		"c/12e45", "c/550e8400-e29b-41d4-a716-44665544000e", "c/1e-4f", "c/a+b@example.com", "c/1.5", "c/<b>" };
	char expected[64];

	(void)state;
	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
		snprintf(expected, sizeof(expected), "%s|", names[i]);
		assert_string_equal(read_as(bytes_text(names[i]), NULL), expected);
	}
}

static void test_an_altered_name_is_refused_with_its_line(void **state)
{
	static const char *const rows[][2] = { { "c/1.23457E+11", "scientific" }, { "\"c/1,23E+11\"", "scientific" },
		{ "c/1E+15", "scientific" }, { "c/42.0", "formatted" }, { "\"c/1,234\"", "formatted" },
		{ "#N/A", "error" }, { "c/NULL", "missing value" }, { "'c/1", "quotes" }, { "=A1", "formula" },
		{ "\u201cc/1\u201d", "quotes" }, { "\"c/1 \"", "space" }, { "c/ 1", "space" }, { "c/1\u20132", "dash" },
		{ "c/M\u00c3\u00bcller", "encoding" }, { "c/M\xfcller", "not UTF-8" }, { "c/*", "wildcard" },
		{ "c/1\u00a0", "invisible" }, { "c/\u200b1", "invisible" }, { "c/1\u200d", "invisible" },
		{ "c/1\u202f", "invisible" }, { "c/1\u3000", "invisible" }, { "c/1\ufe0f", "invisible" },
		{ "c/1\x1a", "invisible" }, { "\"c/1\nc/2\"", "invisible" }, { "c/1,c/2", "more than 1 column" } };
	char file[128];

	(void)state;
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		snprintf(file, sizeof(file), "c/0\n%s\n", rows[i][0]);
		const char *problem = read_as(bytes_text(file), NULL);

		if (strncmp(problem, "line 2: ", 8) != 0 || strstr(problem, rows[i][1]) == NULL)
			fail_msg("%s gives: %s", rows[i][0], problem);
	}
	assert_non_null(strstr(read_as(FILE_OF("subject,note\n,forgotten\n"), NULL), "line 2: the row has no name"));
	assert_non_null(strstr(read_as(FILE_OF("March\nsubject\nc/1\n"), NULL), "above the header"));
	assert_non_null(strstr(read_as(FILE_OF("c/1\nc/2\n"), "customer"), "not the title of a column"));
	assert_non_null(strstr(read_as(FILE_OF("c\0/\0001\0\n\0"), NULL), "NUL byte"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_every_way_of_saving_gives_the_same_names),
		cmocka_unit_test(test_unusual_names_are_kept),
		cmocka_unit_test(test_an_altered_name_is_refused_with_its_line),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
