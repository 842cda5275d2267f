/* Finds the parts of a request that its route does not act on. They get a warning and not a refusal, because released
 * callers may send them. Pure. */
#ifndef DOMICILE_SERVER_HTTP_IGNORED_H
#define DOMICILE_SERVER_HTTP_IGNORED_H

#include "server/http/request.h"

enum { IGNORED_TEXT_MAX = 576 };

/* What a route reads. Each list is comma-separated, and may be NULL. */
struct route_inputs {
	const char *parameters; /* Only the first occurrence of each counts. */
	const char *repeatable; /* Parameters of which every occurrence counts. */
	const char *fields;	/* Of the header fields that ask for a behaviour: Dom-* and preconditions. */
};

/* Writes the value of a Dom-Warning field, such as "ignored: ?ttl, Dom-Read". Names are percent-encoded and values are
 * left out, so the text is printable ASCII with no separator of the caller's. False: nothing is ignored. */
bool ignored_describe(
	const struct http_request *request, const struct route_inputs *inputs, char out[IGNORED_TEXT_MAX]) MUST;

#endif
