/* /v1/aliases/ALIAS and /v1/subject-aliases/SUBJECT, through the embedded client. An alias does not show its binding,
 * so the rights on that are checked by the nodes that answer. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/embed.h"
#include "client/view/json.h"
#include "client/view/subjects.h"
#include "server/http/http_internal.h"

struct alias_request {
	struct http *http;
	struct visit *visit; /* NULL once the client has disconnected. A write goes on regardless. */
	enum { ALIAS_GET, ALIAS_SET, ALIAS_DELETE, ALIAS_LIST } action;
	size_t alias_size, subject_size;
	uint8_t alias[DOM_ALIAS_SIZE_MAX], subject[KEY_SIZE_MAX];
};

json_t *aliases_listed(const dom_call *list, struct bytes subject)
{
	const struct subject_view view = { .name = subject, .form = FORM_UTF8 };
	json_t *items = json_array();

	for (size_t row = 0; row < dom_call_rows(list); row++)
		json_array_append_new(
			items, alias_item(bytes_of(dom_call_key(list, row).data, dom_call_key(list, row).size), &view));
	return items;
}

void aliases_refuse_taken(struct http *http, struct visit *visit, struct bytes alias)
{
	json_t *error = http_error(
		"DOM-K003", "nothing was written", "the alias belongs to another subject", "choose another alias");

	set_bytes(error, "alias", FORM_UTF8, alias);
	http_answer_json(http, visit, 409, error);
}

static json_t *items_of(const struct alias_request *asked, const dom_call *call)
{
	struct subject_view view = { .name = bytes_of(asked->subject, asked->subject_size), .form = FORM_UTF8 };

	if (asked->action == ALIAS_LIST)
		return aliases_listed(call, view.name);
	if (asked->action == ALIAS_GET) {
		view.name = bytes_of(dom_call_value(call, 0).data, dom_call_value(call, 0).size);
		view.home = dom_call_home(call, 0);
	}
	return json_pack("[o]", alias_item(bytes_of(asked->alias, asked->alias_size), &view));
}

static void answer(const struct alias_request *asked, const dom_call *call)
{
	const enum dom_status status = dom_call_status(call);
	struct http *http = asked->http;

	if (status == DOM_OK && asked->action == ALIAS_DELETE) {
		http_answer(http, asked->visit, 204, NULL, NULL);
	} else if (status == DOM_OK) {
		http_answer_json(http, asked->visit, 200,
			json_envelope("Alias", client_embed_known(http->client)->name, items_of(asked, call)));
	} else if (status == DOM_CONFLICT) {
		aliases_refuse_taken(http, asked->visit, bytes_of(asked->alias, asked->alias_size));
	} else if (status == DOM_NOT_FOUND) {
		http_refuse(http, asked->visit, 404, "DOM-K001", "no such alias", dom_call_message(call),
			"check its spelling; aliases are compared byte for byte");
	} else if (status == DOM_RESIDENCY_REFUSED && asked->subject_size == 0) {
		kv_count_refusal(http, call);
		http_refuse(http, asked->visit, 403, "DOM-R002", "refused by a residency rule", dom_call_message(call),
			"use a client and a node in an allowed region");
	} else {
		kv_refuse(http, asked->visit, call, bytes_of(asked->subject, asked->subject_size),
			asked->action == ALIAS_SET);
	}
}

static void on_done(dom_call *call, void *arg)
{
	struct alias_request *asked = arg;

	if (asked->visit != NULL)
		answer(asked, call);
	free(asked);
	dom_call_free(call);
}

static void on_disconnect(void *arg)
{
	((struct alias_request *)arg)->visit = NULL;
}

/* Returns what is wrong with the request, or NULL. */
static const char *read_names(const struct http_request *request, struct alias_request *asked)
{
	const bool lists = bytes_starts_with(request->path, bytes_text(HTTP_ALIAS_LIST_PATH));
	const size_t begin = strlen(lists ? HTTP_ALIAS_LIST_PATH : HTTP_ALIASES_PATH);
	const struct bytes path = bytes_of((const char *)request->path.data + begin, request->path.size - begin);

	if (lists) {
		asked->action = ALIAS_LIST;
		return path.size > 0 && http_decode(path, false, asked->subject, KEY_SIZE_MAX, &asked->subject_size)
			       ? NULL
			       : kv_key_error(path, asked->subject_size);
	}
	if (path.size == 0 || !http_decode(path, false, asked->alias, sizeof(asked->alias), &asked->alias_size))
		return "the alias must be percent-encoded, and have 1 to 512 bytes";
	if (request->method != HTTP_PUT) {
		asked->action = request->method == HTTP_DELETE ? ALIAS_DELETE : ALIAS_GET;
		return http_parameter_given(request, "subject") ? "`subject` needs the method PUT" : NULL;
	}
	asked->action = ALIAS_SET;
	return http_parameter(request, "subject", asked->subject, KEY_SIZE_MAX, &asked->subject_size) &&
			       asked->subject_size > 0
		       ? NULL
		       : "PUT needs ?subject=NAME, percent-encoded";
}

/* False: the request was refused. */
static bool admit(const struct http_request *request, struct alias_request *asked, dom_options *options)
{
	const char *why = read_names(request, asked);
	const struct bytes subject = bytes_of(asked->subject, asked->subject_size);
	const bool reads = asked->action == ALIAS_GET || asked->action == ALIAS_LIST;

	if (why == NULL && reads && !kv_read_level(http_field(request, "Dom-Read"), options))
		why = "Dom-Read must be strong, nearest or bounded=MS";
	if (why == NULL && subject.size == 0)
		return auth_allows_prefix(asked->http, asked->visit, subject);
	if (why == NULL) {
		if (reads ? !auth_allows_reading_subject(asked->http, asked->visit, subject)
			  : !auth_allows_key(asked->http, asked->visit, ACCESS_WRITE, subject))
			return false;
		if (client_embed_subject(asked->http->client, subject, NULL) != CLIENT_SUBJECT_KEY)
			return true;
		why = "it names a key of a subject, not the subject";
	}
	http_refuse(asked->http, asked->visit, 400, "DOM-H002", "invalid request", why, "see docs/guides/aliases.md");
	return false;
}

static dom_call *start_call(const struct alias_request *asked, const struct http_request *request, dom_options options)
{
	const dom_bytes alias = { asked->alias, asked->alias_size }, subject = { asked->subject, asked->subject_size };
	const struct visitor *visitor = visit_visitor(asked->visit);
	const char *place = visitor_has_place(visitor) ? visitor->place.text : NULL;
	dom_client *client = asked->http->client;
	struct home_fields home;

	options.actor = &visitor->actor;
	if (asked->action == ALIAS_GET || asked->action == ALIAS_LIST) {
		options.read_for = place;
		return asked->action == ALIAS_GET ? dom_alias_get(client, alias, &options)
						  : dom_alias_list(client, subject, &options);
	}
	options.written_for = place;
	if (asked->action == ALIAS_DELETE)
		return dom_alias_delete(client, alias, &options);
	kv_read_home(request, &home, &options);
	return dom_alias_set(client, alias, subject, &options);
}

void aliases_serve(struct http *http, struct visit *visit, const struct http_request *request)
{
	struct alias_request parsed = { .http = http, .visit = visit };
	dom_options options = DOM_OPTIONS;

	if (!admit(request, &parsed, &options))
		return;
	struct alias_request *asked = malloc(sizeof(*asked));
	dom_call *call = asked != NULL ? start_call(&parsed, request, options) : NULL;
	if (call == NULL) {
		free(asked);
		http_refuse(http, visit, 503, "DOM-Q004", "the node is busy", "it is out of memory", "try again");
		return;
	}
	*asked = parsed;
	visit_on_left(visit, on_disconnect, asked);
	dom_call_on_done(call, on_done, asked);
}
