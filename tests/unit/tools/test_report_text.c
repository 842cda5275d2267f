/* How a report shows users' text and names places. */
#define _GNU_SOURCE
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

/* tools/ has no archive to link. NOLINTBEGIN(bugprone-suspicious-include) */
#include "tools/report/country.c"
#include "tools/report/html.c"
#include "tools/transfer/timestamp.c"
/* NOLINTEND(bugprone-suspicious-include) */

static void test_text_stays_text(void **state)
{
	static const char *const cases[][2] = {
		{ "</td><a href=\"x\">&amp;", "&lt;/td&gt;&lt;a href=&quot;x&quot;&gt;&amp;amp;" },
		{ "two\r\nlines\tüשלום😀", "two\r\nlines\tüשלום😀" },
		{ "\r\x7f", "<span class=\"control\">U+000D</span><span class=\"control\">U+007F</span>" },
		{ "\xc2\x85", "<span class=\"control\">U+0085</span>" },
		{ "\xef\xbb\xbf", "<span class=\"control\">U+FEFF</span>" },
	};

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		char *html;
		size_t size;
		FILE *out = open_memstream(&html, &size);

		html_text(out, cases[i][0]);
		assert_int_equal(fclose(out), 0);
		assert_string_equal(html, cases[i][1]);
		free(html);
	}
}

static void test_a_time_is_shown_in_utc(void **state)
{
	json_t *when = json_string("2027-12-05T08:03:09.999999Z");
	char *html;
	size_t size;
	FILE *out = open_memstream(&html, &size);

	(void)state;
	html_time(out, when);
	assert_int_equal(fclose(out), 0);
	assert_string_equal(html, "<time><span>5 Dec 2027</span> <span>08:03:09</span></time>");
	free(html);
	json_decref(when);
}

static void test_a_country_is_named_only_if_it_is_clear(void **state)
{
	(void)state;
	assert_string_equal(country_of("eu/de/fra/a/n1"), "Germany");
	assert_string_equal(country_of("eu/fra/de/n1"), "European Union");
	assert_string_equal(country_of("us/ca"), "United States");
	assert_string_equal(country_of("sa/br/gru"), "Brazil");
	assert_string_equal(country_of("apac/sg"), "Singapore");
	assert_null(country_of("sa/sa-east-1"));
	assert_null(country_of("dev/local"));
	assert_null(country_of(""));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_text_stays_text),
		cmocka_unit_test(test_a_time_is_shown_in_utc),
		cmocka_unit_test(test_a_country_is_named_only_if_it_is_clear),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
