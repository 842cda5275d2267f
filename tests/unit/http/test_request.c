/* Heads of requests: what is read from them, and what is refused because two readers could understand it differently.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "server/http/ignored.h"
#include "server/http/request.h"

static unsigned parse(const char *head, struct http_request *request)
{
	const char *why;

	return http_request_parse(bytes_text(head), request, &why);
}

static void a_request_is_read(void **state)
{
	struct http_request request;

	(void)state;
	assert_int_equal(parse("PUT /v1/kv/a%2Fb?x=1&y=%20+z&flag HTTP/1.1\r\nHost: n1:7471\r\nContent-Length: 12\r\n"
			       "X-Empty:\r\nexpect: 100-Continue\r\nACCEPT: text/html;q=0.5 , Application/JSON\r\n\r\n",
				 &request),
		0);
	assert_int_equal(request.method, HTTP_PUT);
	assert_true(request.keep_alive);
	assert_true(request.awaits_continue);
	assert_int_equal(request.body_size, 12);
	assert_true(bytes_equal(request.path, bytes_text("/v1/kv/a%2Fb")));
	assert_true(bytes_equal(http_field(&request, "HOST"), bytes_text("n1:7471")));
	assert_non_null(http_field(&request, "x-empty").data);
	assert_int_equal(http_field(&request, "x-empty").size, 0);
	assert_null(http_field(&request, "x-none").data);
	assert_true(http_lists(http_field(&request, "Accept"), "text/html"));
	assert_true(http_lists(http_field(&request, "Accept"), "application/json"));
	assert_false(http_lists(http_field(&request, "Accept"), "text"));

	uint8_t value[8];
	size_t size;
	assert_true(http_parameter(&request, "y", value, sizeof(value), &size));
	assert_true(bytes_equal(bytes_of(value, size), bytes_text("  z")));
	assert_true(http_parameter(&request, "flag", value, sizeof(value), &size));
	assert_int_equal(size, 0);
	assert_false(http_parameter(&request, "z", value, sizeof(value), &size));
}

static void connections_are_kept_as_the_versions_say(void **state)
{
	static const struct {
		const char *head;
		bool keep_alive;
	} cases[] = {
		{ "GET / HTTP/1.1\r\nHost: a\r\n\r\n", true },
		{ "GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n", false },
		{ "GET / HTTP/1.1\r\nHost: a\r\nConnection: x, Close\r\n\r\n", false },
		{ "GET / HTTP/1.0\r\n\r\n", false },
		{ "GET / HTTP/1.0\r\nConnection: keep-alive\r\n\r\n", true },
	};
	struct http_request request;

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		assert_int_equal(parse(cases[i].head, &request), 0);
		assert_int_equal(request.keep_alive, cases[i].keep_alive);
	}
}

static void what_is_doubtful_is_refused(void **state)
{
	static const struct {
		const char *head;
		unsigned status;
	} cases[] = {
		{ "\r\n\r\n", 400 },
		{ "GET /\r\n\r\n", 400 },
		{ "GET / HTTP/1.1\r\n\r\n", 400 }, /* no Host */
		{ "GET / HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n", 400 },
		{ "GET  / HTTP/1.1\r\nHost: a\r\n\r\n", 400 },
		{ "GET / HTTP/1.1 \r\nHost: a\r\n\r\n", 400 },
		{ "GET http://user@a/ HTTP/1.1\r\nHost: a\r\n\r\n", 400 },
		{ "GET /\x01 HTTP/1.1\r\nHost: a\r\n\r\n", 400 },
		{ "GET / HTTP/2.0\r\nHost: a\r\n\r\n", 505 },
		{ "GET / HTTP/1.1\r\nHost : a\r\n\r\n", 400 },
		{ "GET / HTTP/1.1\r\nHost: a\r\n folded\r\n\r\n", 400 },
		{ "GET / HTTP/1.1\r\nHost: a\nX: y\r\n\r\n", 400 },
		{ "GET / HTTP/1.1\r\nHost: a\rX: y\r\n\r\n", 400 },
		{ "GET / HTTP/1.1\r\nHost: a\r\nno colon\r\n\r\n", 400 },
		{ "PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: gzip, chunked\r\n\r\n", 501 },
		{ "PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked, gzip\r\n\r\n", 400 },
		{ "PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n\r\n",
			400 },
		{ "PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\nContent-Length: 1\r\n\r\n", 400 },
		{ "PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding:\r\n\r\n", 400 },
		{ "PUT / HTTP/1.0\r\nConnection: keep-alive\r\nTransfer-Encoding: chunked\r\n\r\n", 400 },
		{ "PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\nContent-Length: 1\r\n\r\n", 400 },
		{ "PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: +1\r\n\r\n", 400 },
		{ "PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: \r\n\r\n", 400 },
		{ "PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 18446744073709551617\r\n\r\n", 400 },
		{ "PUT / HTTP/1.1\r\nHost: a\r\nExpect: a miracle\r\n\r\n", 417 },
	};
	struct http_request request;

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		unsigned status = parse(cases[i].head, &request);

		if (status != cases[i].status)
			fail_msg("%u instead of %u: %s", status, cases[i].status, cases[i].head);
	}
}

static void too_many_fields_are_refused(void **state)
{
	char head[HTTP_HEAD_MAX];
	struct http_request request;
	size_t size = (size_t)snprintf(head, sizeof(head), "GET / HTTP/1.1\r\nHost: a\r\n");

	(void)state;
	for (unsigned i = 1; i < HTTP_FIELDS_MAX; i++)
		size += (size_t)snprintf(head + size, sizeof(head) - size, "X: y\r\n");
	snprintf(head + size, sizeof(head) - size, "\r\n");
	assert_int_equal(parse(head, &request), 0);
	snprintf(head + size, sizeof(head) - size, "X: y\r\n\r\n");
	assert_int_equal(parse(head, &request), 431);
}

static void check_warning(const char *query, const char *expected)
{
	const struct route_inputs inputs = { .parameters = "key,op", .repeatable = "exclude" };
	const struct http_request request = { .query = bytes_text(query) };
	char warning[IGNORED_TEXT_MAX];

	assert_int_equal(ignored_describe(&request, &inputs, warning), *expected != '\0');
	assert_string_equal(warning, expected);
}

static void ignored_parameters_are_named_as_plain_text(void **state)
{
	(void)state;
	check_warning("key=a&&op&exclude=a&exclude=b&", "");
	check_warning("ttl=secret&Key&ke&op&op&=a", "ignored: ?ttl, ?Key, ?ke, ?op, ?");
	check_warning("a%0d%0aX:y&<b>,\"\r", "ignored: ?a%0d%0aX%3Ay, ?%3Cb%3E%2C%22%0D");
	check_warning("a&b&c&d&e&f&g&h&i&j", "ignored: ?a, ?b, ?c, ?d, ?e, ?f, ?g, ?h, ...");
	check_warning(";;;;;;;;;;;;;;;;;", "ignored: ?%3B%3B%3B%3B%3B%3B%3B%3B%3B%3B%3B%3B%3B%3B%3B%3B...");
}

/* However it is cut on its way. */
static void the_end_of_a_head_is_found_once(void **state)
{
	static const char text[] = "GET / HTTP/1.1\r\nHost: a\r\n\r\nGET /";
	const size_t end = sizeof("GET / HTTP/1.1\r\nHost: a\r\n\r\n") - 1;

	(void)state;
	for (size_t first = 0; first < sizeof(text); first++) {
		size_t found = http_head_size(bytes_of(text, first), 0);

		assert_int_equal(found, first < end ? 0 : end);
		if (found == 0)
			assert_int_equal(http_head_size(bytes_text(text), first), end);
	}
}

static void bytes_are_decoded_or_refused(void **state)
{
	uint8_t out[4];
	size_t size;

	(void)state;
	assert_true(http_decode(bytes_text("%00a%fF+"), false, out, sizeof(out), &size));
	assert_true(bytes_equal(bytes_of(out, size), bytes_of("\0a\xff+", 4)));
	assert_false(http_decode(bytes_text("abcde"), false, out, sizeof(out), &size));
	assert_false(http_decode(bytes_text("%0"), false, out, sizeof(out), &size));
	assert_false(http_decode(bytes_text("%"), false, out, sizeof(out), &size));
	assert_false(http_decode(bytes_text("%0g"), false, out, sizeof(out), &size));
	assert_true(http_decode(bytes_text(""), false, out, sizeof(out), &size));
	assert_int_equal(size, 0);
}

static void absolute_target_overrides_host(void **state)
{
	struct http_request request;

	(void)state;
	assert_int_equal(parse("GET HTTP://n1:80/a/b?c HTTP/1.1\r\nHost: other\r\n\r\n", &request), 0);
	assert_true(bytes_equal(request.path, bytes_text("/a/b")));
	assert_true(bytes_equal(http_field(&request, "Host"), bytes_text("n1:80")));
	assert_int_equal(parse("GET https://n1?c HTTP/1.1\r\nHost: n1\r\n\r\n", &request), 0);
	assert_true(bytes_equal(request.path, bytes_text("/")));
}

static void zero_weight_excludes(void **state)
{
	(void)state;
	assert_false(http_lists(bytes_text("br, gzip; q=0.0"), "gzip"));
	assert_true(http_lists(bytes_text("br;q=0, gzip;q=0.001"), "gzip"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_request_is_read),
		cmocka_unit_test(absolute_target_overrides_host),
		cmocka_unit_test(zero_weight_excludes),
		cmocka_unit_test(connections_are_kept_as_the_versions_say),
		cmocka_unit_test(what_is_doubtful_is_refused),
		cmocka_unit_test(too_many_fields_are_refused),
		cmocka_unit_test(ignored_parameters_are_named_as_plain_text),
		cmocka_unit_test(the_end_of_a_head_is_found_once),
		cmocka_unit_test(bytes_are_decoded_or_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
