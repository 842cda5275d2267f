/* server/http/request.h: the head of a request of HTTP/1.0 or 1.1, read as strictly as the standard allows: what two
 * readers could understand differently (a length twice, a folded line, a space before a colon) is refused. Borrows all
 * from the bytes that were read. Pure: no sockets, no memory. */
#ifndef DOMICILE_SERVER_HTTP_REQUEST_H
#define DOMICILE_SERVER_HTTP_REQUEST_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/bytes.h"
#include "base/status.h"

/* A head has room for a percent-encoded key (12 KiB), a Last-Event-ID (7 KiB) and 8 KiB of other fields. */
enum { HTTP_HEAD_MAX = 32 << 10, HTTP_FIELDS_MAX = 64 };

enum http_method { /* bits, so that a route can name several */
	HTTP_GET = 1,
	HTTP_HEAD = 2,
	HTTP_PUT = 4,
	HTTP_DELETE = 8,
	HTTP_OTHER = 16,
	HTTP_POST = 32,
};
struct http_request {
	enum http_method method;
	bool keep_alive, awaits_continue;
	bool chunked;		  /* The body has the chunked transfer coding; body_size is then 0. */
	struct bytes path, query; /* as they came: percent signs stand; query without its '?' */
	uint64_t body_size;
	struct bytes body; /* once it is there */
	uint32_t field_count;
	struct {
		struct bytes name, value;
	} fields[HTTP_FIELDS_MAX];
};

/* The size of the head with the empty line that ends it; 0: it is not whole yet. `from`: that much was looked at. */
size_t http_head_size(struct bytes input, size_t from);
/* 0, or the HTTP status to refuse it with; *why then says what is wrong with it. */
unsigned http_request_parse(struct bytes head, struct http_request *request, const char **why) MUST;

/* Of the field; no data when it is not there. Names differ in no case. */
struct bytes http_field(const struct http_request *request, const char *name);
/* Iterates over the lines of a repeated field. *cursor starts at 0. */
bool http_field_next(const struct http_request *request, const char *name, uint32_t *cursor, struct bytes *value);
bool http_is_token(struct bytes text);
bool http_has_prefix(struct bytes text, const char *prefix); /* Ignores case. */
int http_hex_digit(char c);				     /* -1 if it is not one. */
/* Whether a list field contains the word. Parameters are ignored, except that q=0 excludes it. */
bool http_lists(struct bytes field, const char *word);
/* Percent signs and, in a query, plus signs, read. False: malformed, or longer than capacity. */
bool http_decode(struct bytes text, bool query, uint8_t *out, size_t capacity, size_t *size) MUST;
/* Removes the first parameter from `query`. Its name and value are not decoded. False: the query is empty. */
bool http_query_next(struct bytes *query, struct bytes *name, struct bytes *value) MUST;
/* The next parameter of this name in a query, of which the rest stays; one without a value is empty. False: there is
 * none, or it does not decode. */
bool http_parameter_next(struct bytes *query, const char *name, uint8_t *out, size_t capacity, size_t *size) MUST;
bool http_parameter_given(const struct http_request *request, const char *name); /* well-formed or not */
/* The first one of the request. */
bool http_parameter(
	const struct http_request *request, const char *name, uint8_t *out, size_t capacity, size_t *size) MUST;
/* A flag is true as `?wait`, `?wait=` or `?wait=true`. False: it has another value than these or `false`. */
bool http_parameter_flag(const struct http_request *request, const char *name, bool *flag) MUST;
/* "" if it is not given. False: it is empty, malformed or too long, or has a NUL. */
bool http_parameter_text(const struct http_request *request, const char *name, char *text, size_t capacity) MUST;

#endif
