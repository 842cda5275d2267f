/* POST /v1/add/KEY: adds to a counter, through the embedded client. The response's body is the sum. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/number.h"
#include "client/embed.h"
#include "server/http/http_internal.h"

struct add_request {
	struct http *http;
	struct visit *visit;		  /* NULL once the client has disconnected. The addition goes on regardless. */
	int64_t amount, min, max, ttl_ms; /* A TTL of -1 was not given. */
	size_t key_size;
	uint8_t key[KEY_SIZE_MAX];
};

json_t *counters_out_of_bounds(const dom_call *call)
{
	const dom_bytes value = dom_call_value(call, 0);
	json_t *error = http_error(
		"DOM-K008", "out of bounds", dom_call_message(call), "add a smaller amount, or change the bounds");

	json_object_set_new(error, "value", json_stringn(value.data, value.size));
	return error;
}

static void answer(const struct add_request *asked, const dom_call *call)
{
	const enum dom_status status = dom_call_status(call);
	const dom_bytes value = dom_call_value(call, 0);

	kv_describe_result(asked->visit, call, true);
	if (status == DOM_OK) {
		struct buffer *body = buffer_copy(bytes_of(value.data, value.size));

		http_answer(asked->http, asked->visit, body != NULL ? 200 : 504, "text/plain", body);
	} else if (status == DOM_OUT_OF_BOUNDS) {
		http_answer_json(asked->http, asked->visit, 409, counters_out_of_bounds(call));
	} else {
		kv_refuse(asked->http, asked->visit, call, bytes_of(asked->key, asked->key_size), true);
	}
}

static void on_done(dom_call *call, void *arg)
{
	struct add_request *asked = arg;

	if (asked->visit != NULL)
		answer(asked, call);
	free(asked);
	dom_call_free(call);
}

static void on_disconnect(void *arg)
{
	((struct add_request *)arg)->visit = NULL;
}

/* Leaves *number alone if the parameter is not given. */
static bool read_number(const struct http_request *request, const char *name, int64_t *number)
{
	char text[NUMBER_SIZE_MAX + 1];

	return http_parameter_text(request, name, text, sizeof(text)) &&
	       (text[0] == '\0' || number_parse(bytes_text(text), number));
}

/* Returns what is wrong with the request, or NULL. */
static const char *parse(const struct http_request *request, struct add_request *asked)
{
	const size_t begin = strlen(HTTP_ADD_PATH);
	const struct bytes path = bytes_of((const char *)request->path.data + begin, request->path.size - begin);

	if (path.size == 0 || !http_decode(path, false, asked->key, sizeof(asked->key), &asked->key_size))
		return "the key must be percent-encoded, and have 1 to 4,096 bytes";
	if (!http_parameter_given(request, "amount") || request->body.size > 0)
		return "give the amount as ?amount=N, and no body";
	if (!read_number(request, "amount", &asked->amount) || !read_number(request, "min", &asked->min) ||
		!read_number(request, "max", &asked->max))
		return "amount, min and max must be 64-bit decimal integers";
	if (!read_number(request, "ttl_ms", &asked->ttl_ms) ||
		(asked->ttl_ms < 0 && http_parameter_given(request, "ttl_ms")))
		return "ttl_ms must be a whole number of milliseconds, or 0 for no expiry";
	return NULL;
}

static dom_call *start_call(const struct add_request *asked, const struct http_request *request)
{
	const struct visitor *visitor = visit_visitor(asked->visit);
	dom_options options = DOM_OPTIONS;
	struct home_fields home;

	options.actor = &visitor->actor;
	options.written_for = visitor_has_place(visitor) ? visitor->place.text : NULL;
	if (asked->ttl_ms >= 0)
		options.ttl_ms = asked->ttl_ms > 0 ? (uint64_t)asked->ttl_ms : DOM_TTL_NONE;
	kv_read_home(request, &home, &options);
	return dom_add(asked->http->client, (dom_bytes){ asked->key, asked->key_size }, asked->amount, asked->min,
		asked->max, &options);
}

void counters_serve(struct http *http, struct visit *visit, const struct http_request *request)
{
	struct add_request parsed = { .http = http, .visit = visit, .min = INT64_MIN, .max = INT64_MAX, .ttl_ms = -1 };
	const char *why = parse(request, &parsed);

	if (why != NULL) {
		http_refuse(http, visit, 400, "DOM-H002", "invalid request", why, "see docs/guides/counters.md");
		return;
	}
	if (!auth_allows_key(http, visit, ACCESS_READ | ACCESS_WRITE, bytes_of(parsed.key, parsed.key_size)))
		return;
	struct add_request *asked = malloc(sizeof(*asked));
	dom_call *call = asked != NULL ? start_call(&parsed, request) : NULL;
	if (call == NULL) {
		free(asked);
		http_refuse(http, visit, 503, "DOM-Q004", "the node is busy", "it is out of memory", "try again");
		return;
	}
	*asked = parsed;
	visit_on_left(visit, on_disconnect, asked);
	dom_call_on_done(call, on_done, asked);
}
