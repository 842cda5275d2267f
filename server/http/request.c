/* server/http/request.c: see server/http/request.h. RFC 9110 and 9112. */
#include "server/http/request.h"

#include <string.h>
#include <strings.h>

size_t http_head_size(struct bytes input, size_t from)
{
	const char *data = input.data;

	/* The end may have begun in what was looked at. */
	for (size_t i = from < 3 ? 0 : from - 3; i + 4 <= input.size; i++) {
		if (data[i] == '\r' && memcmp(data + i, "\r\n\r\n", 4) == 0)
			return i + 4;
	}
	return 0;
}

bool http_is_token(struct bytes text)
{
	static const char others[] = "!#$%&'*+-.^_`|~";
	const char *at = text.data;

	for (size_t i = 0; i < text.size; i++) {
		bool letter = (at[i] >= 'a' && at[i] <= 'z') || (at[i] >= 'A' && at[i] <= 'Z');

		if (!letter && !(at[i] >= '0' && at[i] <= '9') && (at[i] == '\0' || strchr(others, at[i]) == NULL))
			return false;
	}
	return text.size > 0;
}

static bool is_printable(struct bytes text, bool spaces)
{
	const uint8_t *at = text.data;

	for (size_t i = 0; i < text.size; i++) {
		if (at[i] < (spaces ? 0x20 : 0x21) && !(spaces && at[i] == '\t'))
			return false;
		if (at[i] == 0x7f || (!spaces && at[i] > 0x7f))
			return false;
	}
	return true;
}

static struct bytes trimmed(struct bytes text)
{
	const char *at = text.data;

	while (text.size > 0 && (at[0] == ' ' || at[0] == '\t')) {
		at++;
		text.size--;
	}
	while (text.size > 0 && (at[text.size - 1] == ' ' || at[text.size - 1] == '\t'))
		text.size--;
	return bytes_of(at, text.size);
}

static bool same_word(struct bytes text, const char *word)
{
	return text.size == strlen(word) && (text.size == 0 || strncasecmp(text.data, word, text.size) == 0);
}

/* The line at *at without its end; *at moves behind it. Every line of a head ends with CR LF. */
static struct bytes line_at(struct bytes head, size_t *at)
{
	const char *data = head.data, *begin = data + *at;
	const char *end = memchr(begin, '\r', head.size - *at);

	*at = (size_t)(end - data) + 2;
	return bytes_of(begin, (size_t)(end - begin));
}

/* Up to the separator, which is taken away too. */
static struct bytes word_of(struct bytes *line, char separator)
{
	const char *end = line->size == 0 ? NULL : memchr(line->data, separator, line->size);
	struct bytes word = end == NULL ? *line : bytes_of(line->data, (size_t)(end - (const char *)line->data));

	*line = end == NULL ? bytes_of(NULL, 0) : bytes_of(end + 1, line->size - word.size - 1);
	return word;
}

bool http_has_prefix(struct bytes text, const char *prefix)
{
	return text.size >= strlen(prefix) && same_word(bytes_of(text.data, strlen(prefix)), prefix);
}

/* Accepts the origin form and the absolute form (RFC 9112, section 3.2). Only the latter sets *authority. */
static bool parse_target(struct bytes target, struct http_request *request, struct bytes *authority)
{
	struct bytes path = word_of(&target, '?');

	request->query = target;
	request->path = path;
	if (!http_has_prefix(path, "http://") && !http_has_prefix(path, "https://"))
		return bytes_starts_with(path, bytes_text("/"));
	word_of(&path, '/');
	const struct bytes root = bytes_of(path.data, 1);
	word_of(&path, '/');
	*authority = word_of(&path, '/');
	request->path = path.data == NULL ? root : bytes_of((const char *)path.data - 1, path.size + 1);
	return authority->size > 0 && memchr(authority->data, '@', authority->size) == NULL;
}

static unsigned first_line(struct bytes line, struct http_request *request, struct bytes *authority, const char **why)
{
	static const struct {
		const char *name;
		enum http_method method;
	} methods[] = { { "GET", HTTP_GET }, { "HEAD", HTTP_HEAD }, { "PUT", HTTP_PUT }, { "DELETE", HTTP_DELETE },
		{ "POST", HTTP_POST } };
	struct bytes method = word_of(&line, ' '), target = word_of(&line, ' ');

	*why = "the request line must have the form METHOD /PATH HTTP/1.1";
	if (!http_is_token(method) || !is_printable(target, false) || !parse_target(target, request, authority))
		return 400;
	if (!bytes_starts_with(line, bytes_text("HTTP/")) || line.size != 8)
		return 400;
	*why = "only HTTP/1.0 and HTTP/1.1 are supported";
	request->keep_alive = bytes_equal(line, bytes_text("HTTP/1.1"));
	if (!request->keep_alive && !bytes_equal(line, bytes_text("HTTP/1.0")))
		return 505;
	request->method = HTTP_OTHER;
	for (size_t i = 0; i < sizeof(methods) / sizeof(methods[0]); i++) {
		if (bytes_equal(method, bytes_text(methods[i].name)))
			request->method = methods[i].method;
	}
	return 0;
}

static unsigned take_field(struct http_request *request, struct bytes line, const char **why)
{
	struct bytes name = word_of(&line, ':');

	*why = "a header field is malformed";
	if (!http_is_token(name) || line.data == NULL || !is_printable(line, true))
		return 400;
	*why = "the request has more than 64 header fields";
	if (request->field_count == HTTP_FIELDS_MAX)
		return 431;
	request->fields[request->field_count].name = name;
	request->fields[request->field_count++].value = trimmed(line);
	return 0;
}

static unsigned count_of(const struct http_request *request, const char *name)
{
	unsigned count = 0;

	for (uint32_t i = 0; i < request->field_count; i++)
		count += same_word(request->fields[i].name, name);
	return count;
}

static bool parse_size_field(struct bytes text, uint64_t *size)
{
	const char *at = text.data;

	*size = 0;
	for (size_t i = 0; i < text.size; i++) {
		if (at[i] < '0' || at[i] > '9')
			return false;
		*size = *size * 10 + (uint64_t)(at[i] - '0');
	}
	return text.size > 0 && text.size < 19; /* so it did not overflow */
}

/* RFC 9112, section 6. Ambiguous framing is rejected, because it enables request smuggling. */
static unsigned parse_transfer_encoding(struct http_request *request, bool http_1_1, const char **why)
{
	unsigned codings = 0, chunked = 0;
	struct bytes field;

	if (count_of(request, "Transfer-Encoding") == 0)
		return 0;
	*why = "Transfer-Encoding requires HTTP/1.1";
	if (!http_1_1)
		return 400;
	*why = "the request has both Transfer-Encoding and Content-Length; send only one";
	if (count_of(request, "Content-Length") > 0)
		return 400;
	for (uint32_t cursor = 0; http_field_next(request, "Transfer-Encoding", &cursor, &field);) {
		while (field.size > 0) {
			struct bytes coding = trimmed(word_of(&field, ','));

			if (coding.size == 0)
				continue;
			request->chunked = same_word(coding, "chunked");
			chunked += request->chunked;
			codings++;
		}
	}
	*why = "Transfer-Encoding must list chunked once, as its last coding";
	if (!request->chunked || chunked > 1)
		return 400;
	*why = "chunked is the only supported transfer coding";
	return codings > 1 ? 501 : 0;
}

/* How the body is delimited, and what comes after the answer. */
static unsigned judge_framing(struct http_request *request, const char **why)
{
	struct bytes length = http_field(request, "Content-Length"), expect = http_field(request, "Expect");
	struct bytes connection = http_field(request, "Connection");
	const bool http_1_1 = request->keep_alive;

	*why = "the request must have exactly one Host field";
	if (count_of(request, "Host") > 1 || (request->keep_alive && count_of(request, "Host") == 0))
		return 400;
	*why = "Content-Length must be one number";
	if (count_of(request, "Content-Length") > 1 ||
		(length.data != NULL && !parse_size_field(length, &request->body_size)))
		return 400;
	*why = "Expect supports only 100-continue";
	request->awaits_continue = same_word(expect, "100-continue");
	if (expect.data != NULL && !request->awaits_continue)
		return 417;
	request->awaits_continue &= http_1_1; /* HTTP/1.0 has no interim responses. */
	request->keep_alive =
		(request->keep_alive || http_lists(connection, "keep-alive")) && !http_lists(connection, "close");
	return parse_transfer_encoding(request, http_1_1, why);
}

unsigned http_request_parse(struct bytes head, struct http_request *request, const char **why)
{
	const char *data = head.data;
	struct bytes authority = { 0 };
	unsigned refused;
	size_t at = 0;

	memset(request, 0, sizeof(*request));
	*why = "a line does not end with CR LF";
	for (size_t i = 0; i < head.size; i++) { /* neither stands alone */
		if ((data[i] == '\r') != (i + 1 < head.size && data[i + 1] == '\n'))
			return 400;
	}
	refused = first_line(line_at(head, &at), request, &authority, why);
	while (refused == 0 && at + 2 < head.size)
		refused = take_field(request, line_at(head, &at), why);
	for (uint32_t i = 0; authority.size > 0 && i < request->field_count; i++) {
		if (same_word(request->fields[i].name, "Host")) /* An absolute target overrides it. */
			request->fields[i].value = authority;
	}
	return refused != 0 ? refused : judge_framing(request, why);
}

bool http_field_next(const struct http_request *request, const char *name, uint32_t *cursor, struct bytes *value)
{
	for (; *cursor < request->field_count; ++*cursor) {
		if (same_word(request->fields[*cursor].name, name)) {
			*value = request->fields[(*cursor)++].value;
			return true;
		}
	}
	return false;
}

struct bytes http_field(const struct http_request *request, const char *name)
{
	struct bytes value;
	uint32_t cursor = 0;

	return http_field_next(request, name, &cursor, &value) ? value : bytes_of(NULL, 0);
}

static bool has_zero_weight(struct bytes parameters)
{
	while (parameters.size > 0) {
		struct bytes value = trimmed(word_of(&parameters, ';'));

		if (same_word(word_of(&value, '='), "q"))
			return value.size > 0 && bytes_starts_with(bytes_text("0.000"), value);
	}
	return false;
}

bool http_lists(struct bytes field, const char *word)
{
	while (field.size > 0) {
		struct bytes entry = word_of(&field, ',');

		if (same_word(trimmed(word_of(&entry, ';')), word) && !has_zero_weight(entry))
			return true;
	}
	return false;
}

int http_hex_digit(char c)
{
	if (c >= '0' && c <= '9')
		return c - '0';
	c |= 0x20;
	return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

bool http_decode(struct bytes text, bool query, uint8_t *out, size_t capacity, size_t *size)
{
	const char *at = text.data;

	*size = 0;
	for (size_t i = 0; i < text.size; i++) {
		if (*size == capacity)
			return false;
		if (at[i] == '%') {
			if (i + 2 >= text.size || http_hex_digit(at[i + 1]) < 0 || http_hex_digit(at[i + 2]) < 0)
				return false;
			out[(*size)++] = (uint8_t)(http_hex_digit(at[i + 1]) * 16 + http_hex_digit(at[i + 2]));
			i += 2;
		} else {
			out[(*size)++] = (uint8_t)(query && at[i] == '+' ? ' ' : at[i]);
		}
	}
	return true;
}

bool http_query_next(struct bytes *query, struct bytes *name, struct bytes *value)
{
	if (query->size == 0)
		return false;
	*value = word_of(query, '&');
	*name = word_of(value, '=');
	return true;
}

bool http_parameter_next(struct bytes *query, const char *name, uint8_t *out, size_t capacity, size_t *size)
{
	struct bytes key, value;

	*size = 0;
	while (http_query_next(query, &key, &value)) {
		if (bytes_equal(key, bytes_text(name)))
			return http_decode(value, true, out, capacity, size);
	}
	return false;
}

bool http_parameter_given(const struct http_request *request, const char *name)
{
	struct bytes query = request->query, key, value;

	while (http_query_next(&query, &key, &value)) {
		if (bytes_equal(key, bytes_text(name)))
			return true;
	}
	return false;
}

bool http_parameter(const struct http_request *request, const char *name, uint8_t *out, size_t capacity, size_t *size)
{
	struct bytes query = request->query;

	return http_parameter_next(&query, name, out, capacity, size);
}

bool http_parameter_flag(const struct http_request *request, const char *name, bool *flag)
{
	uint8_t value[8];
	size_t size = 0;

	if (!http_parameter_given(request, name))
		return true;
	if (!http_parameter(request, name, value, sizeof(value), &size))
		return false;
	*flag = size == 0 || bytes_equal(bytes_of(value, size), bytes_text("true"));
	return *flag || bytes_equal(bytes_of(value, size), bytes_text("false"));
}

bool http_parameter_text(const struct http_request *request, const char *name, char *text, size_t capacity)
{
	size_t size = 0;

	text[0] = '\0';
	if (!http_parameter_given(request, name))
		return true;
	if (!http_parameter(request, name, (uint8_t *)text, capacity - 1, &size))
		return false;
	text[size] = '\0';
	return size > 0 && strlen(text) == size;
}
