/* /v1/subject-holds/NAME: lists, places and releases a subject's legal holds through the client library. Each request
 * is answered with the list. */
#include <stdlib.h>
#include <string.h>

#include "base/units.h"
#include "client/embed.h"
#include "client/view/form.h"
#include "client/view/json.h"
#include "server/http/http_internal.h"
#include "wire/hold.h"

struct hold_request {
	struct http *http;
	struct visit *visit; /* NULL once the client has disconnected. */
	unsigned method;     /* HTTP_GET once the change has succeeded. */
	bool preserve;
	uint64_t id, until_ms;
	char reason[HOLD_REASON_MAX + 1];
	size_t name_size;
	uint8_t name[KEY_SIZE_MAX];
};

static void on_done(dom_call *call, void *arg);

static void on_disconnect(void *arg)
{
	((struct hold_request *)arg)->visit = NULL;
}

static dom_call *new_call(const struct hold_request *asked)
{
	const struct visitor *visitor = visit_visitor(asked->visit);
	const char *place = visitor_has_place(visitor) ? visitor->place.text : NULL;
	const dom_bytes name = { asked->name, asked->name_size };
	dom_client *client = asked->http->client;
	dom_options options = DOM_OPTIONS;

	options.actor = &visitor->actor;
	if (asked->method == HTTP_GET) {
		options.read_for = place;
		return dom_subject_holds(client, name, &options);
	}
	options.written_for = place;
	if (asked->method == HTTP_DELETE)
		return dom_subject_release(client, name, asked->id, &options);
	return dom_subject_hold(client, name, asked->reason, asked->preserve ? DOM_HOLD_PRESERVE : 0,
		(int64_t)asked->until_ms, &options);
}

/* Frees the request if there is no call. */
static void start(struct hold_request *asked)
{
	dom_call *call = new_call(asked);

	if (call == NULL) {
		http_refuse(asked->http, asked->visit, 503, "DOM-Q004", "the node is busy", "it is out of memory",
			"try again");
		free(asked);
		return;
	}
	visit_on_left(asked->visit, on_disconnect, asked);
	dom_call_on_done(call, on_done, asked);
}

static void answer(const struct hold_request *asked, const dom_call *call)
{
	const struct bytes name = bytes_of(asked->name, asked->name_size);
	const dom_bytes document = dom_call_value(call, 0);
	json_t *item = dom_call_status(call) == DOM_OK ? json_loadb(document.data, document.size, 0, NULL) : NULL;

	if (item != NULL) {
		set_bytes(item, "subject", FORM_ESCAPE, name);
		http_answer_json(asked->http, asked->visit, 200,
			json_envelope(
				"SubjectHolds", client_embed_known(asked->http->client)->name, json_pack("[o]", item)));
	} else if (dom_call_status(call) == DOM_NOT_FOUND) {
		http_refuse(asked->http, asked->visit, 404, "DOM-K001", "no such subject or hold",
			dom_call_message(call), "GET lists the subject's holds");
	} else if (dom_call_status(call) == DOM_CONFLICT) {
		http_refuse(asked->http, asked->visit, 409, "DOM-P005", "the hold was not placed",
			dom_call_message(call), "");
	} else {
		kv_refuse(asked->http, asked->visit, call, name, asked->method != HTTP_GET);
	}
}

static void on_done(dom_call *call, void *arg)
{
	struct hold_request *asked = arg;

	if (asked->visit != NULL && asked->method != HTTP_GET && dom_call_status(call) == DOM_OK) {
		asked->method = HTTP_GET;
		start(asked);
	} else {
		if (asked->visit != NULL)
			answer(asked, call);
		free(asked);
	}
	dom_call_free(call);
}

/* An absent parameter leaves *number alone. */
static bool read_number(const struct http_request *request, const char *name, uint64_t *number)
{
	char text[UNITS_TEXT_MAX] = "";
	size_t size = 0;

	return !http_parameter_given(request, name) ||
	       (http_parameter(request, name, (uint8_t *)text, sizeof(text) - 1, &size) && strlen(text) == size &&
		       parse_u64(text, number) && *number != 0 && *number <= INT64_MAX);
}

/* Returns what is wrong with the request, or NULL. */
static const char *read_request(const struct http_request *request, struct hold_request *asked)
{
	const size_t begin = strlen(HTTP_HOLDS_PATH);
	const struct bytes path = bytes_of((const char *)request->path.data + begin, request->path.size - begin);
	size_t size = 0;

	asked->method = request->method == HTTP_PUT || request->method == HTTP_DELETE ? request->method : HTTP_GET;
	if (path.size == 0 || !http_decode(path, false, asked->name, sizeof(asked->name), &asked->name_size))
		return kv_key_error(path, asked->name_size);
	if (!read_number(request, "id", &asked->id) || (asked->id != 0) != (asked->method == HTTP_DELETE))
		return "DELETE needs ?id=ID, and no other method takes it";
	if (asked->method != HTTP_PUT)
		return http_parameter_given(request, "reason") || http_parameter_given(request, "preserve") ||
				       http_parameter_given(request, "until_ms")
			       ? "`reason`, `preserve` and `until_ms` need the method PUT"
			       : NULL;
	if (!http_parameter(request, "reason", (uint8_t *)asked->reason, HOLD_REASON_MAX, &size) ||
		!hold_reason_is_valid(bytes_of(asked->reason, size)))
		return "PUT needs ?reason=TEXT: one percent-encoded line of at most 512 bytes";
	if (!http_parameter_flag(request, "preserve", &asked->preserve))
		return "`preserve` must be true or false";
	return read_number(request, "until_ms", &asked->until_ms) ? NULL
								  : "`until_ms` must be a Unix time in milliseconds";
}

/* False: the request was refused. */
static bool admit(const struct http_request *request, struct hold_request *asked)
{
	const char *why = read_request(request, asked);
	const struct bytes name = bytes_of(asked->name, asked->name_size);

	if (why == NULL) {
		if (asked->method == HTTP_GET ? !auth_allows_describing(asked->http, asked->visit, name)
					      : !auth_allows_key(asked->http, asked->visit, ACCESS_HOLD, name))
			return false;
		if (client_embed_subject(asked->http->client, name, NULL) != CLIENT_SUBJECT_KEY)
			return true;
		why = "it names a key of a subject, not the subject";
	}
	http_refuse(asked->http, asked->visit, 400, "DOM-H002", "invalid request", why, "see docs/guides/holds.md");
	return false;
}

void holds_serve(struct http *http, struct visit *visit, const struct http_request *request)
{
	struct hold_request *asked = calloc(1, sizeof(*asked));

	if (asked == NULL) {
		http_refuse(http, visit, 503, "DOM-Q004", "the node is busy", "it is out of memory", "try again");
		return;
	}
	asked->http = http;
	asked->visit = visit;
	if (admit(request, asked))
		start(asked);
	else
		free(asked);
}
