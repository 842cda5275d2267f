/* /v1/subjects/NAME: shows, sets, moves and erases a subject's home through the client library. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/embed.h"
#include "client/erasure/state.h"
#include "client/subject/subject.h"
#include "client/view/json.h"
#include "client/view/subjects.h"
#include "server/http/http_internal.h"

enum { JOB_TIMEOUT_MS = 5 * 60 * 1000 };

enum subject_action { ACTION_SHOW, ACTION_SET, ACTION_MOVE, ACTION_ERASE };

struct subject_request {
	struct http *http;
	struct visit *visit; /* NULL once the client has disconnected. A queued job runs regardless. */
	enum subject_action action;
	bool wait, receipt; /* What to do after the job is queued; both are false once that has started. */
	bool erasure;	    /* The answer is to include the state of an erasure. */
	dom_call *lookup;   /* That has ended, while the nodes are asked for that state. */
	char policy[POLICY_NAME_MAX];
	struct place place; /* From the client's certificate; empty without one. */
	size_t name_size;
	uint8_t name[KEY_SIZE_MAX];
};

static void on_done(dom_call *call, void *arg);

static void on_disconnect(void *arg)
{
	((struct subject_request *)arg)->visit = NULL;
}

static dom_call *first_call(const struct subject_request *asked, dom_bytes name, const dom_options *options)
{
	dom_client *client = asked->http->client;

	if (asked->action == ACTION_SET)
		return dom_subject_set(client, name, asked->policy, options);
	if (asked->action == ACTION_MOVE)
		return dom_subject_move(client, name, asked->policy, options);
	return asked->action == ACTION_ERASE ? dom_subject_erase(client, name, options)
					     : dom_subject_get(client, name, options);
}

/* Frees the request if there is no call. */
static void start(struct subject_request *asked, bool queued)
{
	const dom_bytes name = { asked->name, asked->name_size };
	dom_options options = DOM_OPTIONS;
	dom_call *call;

	options.actor = &visit_visitor(asked->visit)->actor;
	options.timeout_ms = queued ? JOB_TIMEOUT_MS : 0;
	const char *place = asked->place.text[0] != '\0' ? asked->place.text : NULL;
	if (queued ? asked->receipt : asked->action != ACTION_SHOW)
		options.written_for = place;
	else
		options.read_for = place;
	if (!queued)
		call = first_call(asked, name, &options);
	else if (asked->receipt)
		call = dom_subject_receipt(
			asked->http->client, name, asked->action == ACTION_MOVE ? asked->policy : NULL, &options);
	else if (asked->action == ACTION_ERASE)
		call = client_wait_erasing(asked->http->client, name, &options);
	else
		call = dom_subject_wait(asked->http->client, name, &options);
	if (call == NULL) {
		http_refuse(asked->http, asked->visit, 503, "DOM-Q004", "the node is busy", "it is out of memory",
			"try again");
		free(asked);
		return;
	}
	if (queued)
		asked->wait = asked->receipt = false;
	visit_on_left(asked->visit, on_disconnect, asked);
	dom_call_on_done(call, on_done, asked);
}

/* Takes over `erasure`, which may be NULL. */
static void answer_subject(const struct subject_request *asked, const dom_call *call, json_t *erasure)
{
	const struct cluster_map *map = client_embed_known(asked->http->client);
	const enum dom_subject_state state = dom_call_subject_state(call);
	const bool pending =
		asked->action != ACTION_SHOW && (state == DOM_SUBJECT_MOVING || state == DOM_SUBJECT_ERASING);
	const struct subject_view view = { .name = bytes_of(asked->name, asked->name_size),
		.form = FORM_ESCAPE,
		.home = dom_call_home(call, 0),
		.state = dom_subject_state_name(state),
		.destination = dom_call_destination(call) };
	json_t *items = json_array(), *item = subject_item(map, &view);

	if (erasure != NULL)
		set(item, "erasure", erasure);
	json_array_append_new(items, item);
	http_answer_json(asked->http, asked->visit, pending ? 202 : 200, json_envelope("Subject", map->name, items));
}

static void answer(const struct subject_request *asked, const dom_call *call, bool succeeded)
{
	const dom_bytes receipt = dom_call_receipt(call);
	const enum dom_status status = dom_call_status(call);

	if (receipt.size > 0) {
		struct buffer *body = buffer_copy(bytes_of(receipt.data, receipt.size));
		const unsigned confirmed = status == DOM_OK ? 200 : 504;

		http_answer(asked->http, asked->visit, body == NULL ? 503 : confirmed, "application/json", body);
	} else if (succeeded) {
		answer_subject(asked, call, NULL);
	} else if (status == DOM_NOT_FOUND) {
		http_refuse(asked->http, asked->visit, 404, "DOM-K001", "no such subject", "it has no home",
			"give it one with PUT " HTTP_SUBJECTS_PATH "NAME?home=POLICY");
	} else if (status == DOM_CONFLICT) {
		http_refuse(asked->http, asked->visit, 409, "DOM-P005", "the subject was not changed",
			dom_call_message(call), "GET shows its home and state; ?move=POLICY changes the home");
	} else {
		kv_refuse(asked->http, asked->visit, call, bytes_of(asked->name, asked->name_size),
			asked->action != ACTION_SHOW);
	}
}

static void on_erasure_state(dom_call *call, void *arg)
{
	struct subject_request *asked = arg;
	const bool erasing = dom_call_subject_state(asked->lookup) == DOM_SUBJECT_ERASING;
	const dom_bytes state = dom_call_value(call, 0);

	if (asked->visit != NULL)
		answer_subject(asked, asked->lookup,
			dom_call_status(call) == DOM_OK
				? subject_erasure_json(bytes_of(state.data, state.size), erasing)
				: subject_erasure_unknown(dom_call_message(call)));
	dom_call_free(asked->lookup);
	dom_call_free(call);
	free(asked);
}

/* True if it has taken over the request and the lookup. */
static bool ask_for_erasure(struct subject_request *asked, dom_call *lookup)
{
	if (!asked->erasure || asked->visit == NULL ||
		(dom_call_status(lookup) != DOM_NOT_FOUND && dom_call_subject_state(lookup) != DOM_SUBJECT_ERASING))
		return false;
	dom_call *call = client_erasure_state(asked->http->client, (dom_bytes){ asked->name, asked->name_size });

	if (call == NULL)
		return false;
	asked->lookup = lookup;
	dom_call_on_done(call, on_erasure_state, asked);
	return true;
}

static void on_done(dom_call *call, void *arg)
{
	struct subject_request *asked = arg;
	const enum dom_status status = dom_call_status(call);
	const bool succeeded = status == DOM_OK || (status == DOM_NOT_FOUND && asked->action == ACTION_ERASE);

	if (ask_for_erasure(asked, call))
		return;
	if (asked->visit != NULL && succeeded && (asked->wait || asked->receipt)) {
		start(asked, true);
	} else {
		if (asked->visit != NULL)
			answer(asked, call, succeeded);
		free(asked);
	}
	dom_call_free(call);
}

/* Returns what is wrong with the parameters, or NULL. */
static const char *read_action(const struct http_request *request, struct subject_request *asked)
{
	const bool set = http_parameter_given(request, "home"), move = http_parameter_given(request, "move");
	size_t size = 0;

	if (!http_parameter_flag(request, "wait", &asked->wait) ||
		!http_parameter_flag(request, "receipt", &asked->receipt))
		return "`wait` and `receipt` must be true or false";
	if (!http_parameter_flag(request, "erasure", &asked->erasure) ||
		(asked->erasure && (request->method == HTTP_PUT || request->method == HTTP_DELETE)))
		return "`erasure` must be true or false, and needs the method GET";
	if (request->method != HTTP_PUT) {
		asked->action = request->method == HTTP_DELETE ? ACTION_ERASE : ACTION_SHOW;
		if (set || move)
			return "`home` and `move` need the method PUT";
	} else {
		asked->action = move ? ACTION_MOVE : ACTION_SET;
		if (set == move)
			return "PUT needs either ?home=POLICY or ?move=POLICY";
		if (!http_parameter(request, move ? "move" : "home", (uint8_t *)asked->policy,
			    sizeof(asked->policy) - 1, &size) ||
			strlen(asked->policy) != size)
			return "the policy's name is malformed or too long";
	}
	if ((asked->wait || asked->receipt) && asked->action != ACTION_MOVE && asked->action != ACTION_ERASE)
		return "`wait` and `receipt` apply only to a move or an erasure";
	return NULL;
}

/* False: the request was refused. */
static bool read_name(
	struct http *http, struct visit *visit, const struct http_request *request, struct subject_request *asked)
{
	const size_t begin = strlen(HTTP_SUBJECTS_PATH);
	const struct bytes path = bytes_of((const char *)request->path.data + begin, request->path.size - begin);
	const bool decoded = http_decode(path, false, asked->name, sizeof(asked->name), &asked->name_size);
	const struct bytes name = bytes_of(asked->name, asked->name_size);
	const uint8_t erase = asked->action == ACTION_ERASE ? access_erasure_right(front_table(&http->access)) : 0;
	const char *why = "it is a key of a subject, not the subject's name";

	if (!decoded || name.size == 0)
		why = kv_key_error(path, name.size);
	else if (asked->action == ACTION_SHOW)
		return auth_allows_describing(http, visit, name);
	else if (!auth_allows_key(http, visit, ACCESS_HOME | erase, name))
		return false;
	else if (client_embed_subject(http->client, name, NULL) != CLIENT_SUBJECT_KEY)
		return true; /* Otherwise a DELETE that was meant for one key would erase them all. */
	http_refuse(http, visit, 400, "DOM-K004", "invalid subject", why, "see docs/guides/subjects.md");
	return false;
}

void subjects_serve(struct http *http, struct visit *visit, const struct http_request *request)
{
	struct subject_request *asked = calloc(1, sizeof(*asked));

	if (asked == NULL) {
		http_refuse(http, visit, 503, "DOM-Q004", "the node is busy", "it is out of memory", "try again");
		return;
	}
	const char *why = read_action(request, asked);
	if (why != NULL)
		http_refuse(http, visit, 400, "DOM-H002", "invalid request", why, "see docs/guides/subjects.md");
	if (why != NULL || !read_name(http, visit, request, asked)) {
		free(asked);
		return;
	}
	asked->http = http;
	asked->visit = visit;
	if (visitor_has_place(visit_visitor(visit)))
		asked->place = visit_visitor(visit)->place;
	start(asked, false);
}
