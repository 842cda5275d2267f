/* server/http/http.c: see server/http/http.h. Responses and routing. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "server/http/http_internal.h"
#include "server/http/ignored.h"
#include "server/http/kv_stream.h"
#include "client/embed.h"
#include "client/view/json.h"
#include "policy/map/resolve.h"
#include "wire/message.h"

struct route {
	const char *path; /* what ends with a slash is a beginning */
	enum route_rule rule;
	uint8_t methods; /* GET includes HEAD */
	void (*show)(struct http *http, struct visit *visit, const struct http_request *request);
	struct route_inputs inputs;
};
#define HOMES	      "Dom-Home,Dom-Require-Home"
#define PRECONDITIONS "If-Match,If-None-Match"

/* --- answers --------------------------------------------------------------------------------------------- */

void http_answer(struct http *http, struct visit *visit, unsigned status, const char *type, struct buffer *body)
{
	if (status < 400)
		http->answers.good++;
	else if (status < 500)
		http->answers.refused++;
	else
		http->answers.failed++;
	visit_answer(visit, status, type, body);
	buffer_unref(body);
}

struct buffer *http_json(json_t *json)
{
	char *text = json_dumps(json, JSON_COMPACT | JSON_REAL_PRECISION(9));
	struct buffer *buffer = text == NULL ? NULL : buffer_copy(bytes_text(text));

	json_decref(json);
	free(text);
	return buffer;
}

void http_answer_json(struct http *http, struct visit *visit, unsigned status, json_t *json)
{
	struct buffer *body = http_json(json);

	visit_field(visit, "Cache-Control", "no-store");
	http_answer(http, visit, body == NULL ? 503 : status, "application/json", body);
}

json_t *http_error(const char *code, const char *what, const char *why, const char *cure)
{
	json_t *error = json_object();

	set(error, "kind", json_string("Error"));
	set(error, "v", json_integer(1));
	set(error, "code", json_string(code));
	set(error, "what", json_string(what));
	set(error, "why", json_string(why));
	set(error, "do", json_string(cure));
	return error;
}

void http_refuse(struct http *http, struct visit *visit, unsigned status, const char *code, const char *what,
	const char *why, const char *cure)
{
	http_answer_json(http, visit, status, http_error(code, what, why, cure));
}

/* --- what goes where ------------------------------------------------------------------------------------- */

static void show_metrics(struct http *http, struct visit *visit, const struct http_request *request)
{
	bool open = http_lists(http_field(request, "Accept"), "application/openmetrics-text");
	struct buffer *body = http->sources.metrics(http->sources.arg, open);

	http_answer(http, visit, body == NULL ? 503 : 200,
		open ? "application/openmetrics-text; version=1.0.0; charset=utf-8"
		     : "text/plain; version=0.0.4; charset=utf-8",
		body);
}

static const struct route routes[] = {
	{ "/metrics", ROUTE_PUBLIC, HTTP_GET, show_metrics, { 0 } },
	{ "/livez", ROUTE_PUBLIC, HTTP_GET, health_live, { .parameters = "verbose", .repeatable = "exclude" } },
	{ "/readyz", ROUTE_PUBLIC, HTTP_GET, health_ready,
		{ .parameters = "verbose,policy,caught_up", .repeatable = "exclude" } },
	{ "/healthz", ROUTE_PUBLIC, HTTP_GET, health_live, { .parameters = "verbose", .repeatable = "exclude" } },
	{ "/v1/explain", ROUTE_EXPLAIN, HTTP_GET, pages_explain, { .parameters = "key,op,from" } },
	{ "/v1/backup-periods", ROUTE_VIEWER, HTTP_GET, backup_periods_serve, { 0 } },
	{ "/v1/feed-status", ROUTE_VIEWER, HTTP_GET, pages_feeds, { 0 } },
	{ "/v1/watch", ROUTE_VIEWER, HTTP_GET, watch_begin, { 0 } },
	{ HTTP_CHANGES_PATH, ROUTE_DATA, HTTP_GET, changes_begin, { .parameters = "home" } },
	{ HTTP_KEYS_PATH, ROUTE_DATA, HTTP_GET, listing_serve,
		{ .parameters = "start,end,reverse,keys_only,home,index,limit,cursor", .fields = "Dom-Read" } },
	{ HTTP_SUBJECT_LIST_PATH, ROUTE_DATA, HTTP_GET, listing_serve,
		{ .parameters = "start,end,home,limit,cursor" } },
	{ HTTP_SUBJECT_EXPORT_PATH, ROUTE_DATA, HTTP_GET, listing_serve, { .parameters = "cursor" } },
	{ HTTP_KV_PATH, ROUTE_DATA, HTTP_GET | HTTP_PUT | HTTP_DELETE, kv_serve, { .fields = PRECONDITIONS } },
	{ HTTP_ADD_PATH, ROUTE_DATA, HTTP_POST, counters_serve,
		{ .parameters = "amount,min,max,ttl_ms", .fields = HOMES } },
	{ HTTP_SUBJECTS_PATH, ROUTE_DATA, HTTP_GET | HTTP_PUT | HTTP_DELETE, subjects_serve,
		{ .parameters = "home,move,wait,receipt,erasure" } },
	{ HTTP_ALIASES_PATH, ROUTE_DATA, HTTP_GET | HTTP_PUT | HTTP_DELETE, aliases_serve,
		{ .parameters = "subject", .fields = HOMES ",Dom-Read" } },
	{ HTTP_ALIAS_LIST_PATH, ROUTE_DATA, HTTP_GET, aliases_serve, { .fields = "Dom-Read" } },
	{ HTTP_HOLDS_PATH, ROUTE_DATA, HTTP_GET | HTTP_PUT | HTTP_DELETE, holds_serve,
		{ .parameters = "reason,preserve,until_ms,id" } },
	{ HTTP_SUBJECT_ACCESS_PATH, ROUTE_AUDIT, HTTP_GET, subject_access_serve, { .parameters = "days" } },
	{ "/v1/receipt-check", ROUTE_VIEWER, HTTP_POST, receipt_serve, { .parameters = "name" } },
	{ "/v1/security", ROUTE_VIEWER, HTTP_GET, security_serve, { 0 } },
	{ HTTP_TXN_PATH, ROUTE_DATA, HTTP_POST, txn_serve, { .fields = HOMES } },
	{ HTTP_READ_PATH, ROUTE_DATA, HTTP_POST, txn_serve, { 0 } },
	{ HTTP_FEEDS_PATH, ROUTE_DATA, HTTP_GET, feeds_serve, { 0 } },
	{ HTTP_FEEDS_PATH "/", ROUTE_DATA, HTTP_PUT | HTTP_DELETE | HTTP_POST, feeds_serve,
		{ .parameters = "prefix,home,with_existing,max_size,wait,batch,generation" } },
	{ "/v1/", ROUTE_VIEWER, HTTP_GET, pages_show, { 0 } },
	{ "/", ROUTE_PUBLIC, HTTP_GET, files_show, { .fields = PRECONDITIONS } },
};

const char *http_route_path(size_t index)
{
	return index < sizeof(routes) / sizeof(routes[0]) ? routes[index].path : NULL;
}

static const struct route *route_of(struct bytes path)
{
	for (size_t i = 0; i < sizeof(routes) / sizeof(routes[0]); i++) {
		struct bytes known = bytes_text(routes[i].path);
		bool beginning = routes[i].path[known.size - 1] == '/';

		if (beginning ? bytes_starts_with(path, known) : bytes_equal(path, known))
			return &routes[i];
	}
	return NULL; /* not reached: every path begins with a slash */
}

static const char *allowed_methods(const struct route *route)
{
	if (route->methods == HTTP_POST)
		return "POST";
	if (route->methods & HTTP_POST)
		return "PUT, DELETE, POST";
	return (route->methods & HTTP_PUT) ? "GET, HEAD, PUT, DELETE" : "GET, HEAD";
}

static void warn_of_ignored(struct visit *visit, const struct http_request *request, const struct route *route)
{
	struct route_inputs inputs = route->inputs;
	char warning[IGNORED_TEXT_MAX], fields[128];

	if (route->show == kv_serve && request->method != HTTP_DELETE)
		inputs.fields = request->method == HTTP_PUT ? PRECONDITIONS "," HOMES : PRECONDITIONS ",Dom-Read";
	if (route->rule == ROUTE_DATA) {
		snprintf(fields, sizeof(fields), "Dom-For,%s", inputs.fields != NULL ? inputs.fields : "");
		inputs.fields = fields;
	}
	if (ignored_describe(request, &inputs, warning))
		visit_field(visit, "Dom-Warning", warning);
}

/* Takes the place that a data request is made for from Dom-For. False: the request has been refused. */
static bool read_place(
	struct http *http, struct visit *visit, const struct http_request *request, const struct route *route)
{
	struct visitor *visitor = visit_visitor(visit);
	char text[sizeof(visitor->place.text) + 1]; /* A place that is cut short is still too long. */
	const char *why = "a client certificate already names the caller's place";
	struct site site;

	visitor->names_place = false;
	if (route->rule != ROUTE_DATA || kv_field_text(request, "Dom-For", text, sizeof(text)) == NULL)
		return true;
	if (!visitor->certified && place_parse(text, &visitor->place, &why)) {
		why = "the place is in no registered region"; /* As for a certificate or a Redis login. */
		visitor->names_place = map_resolve_site(client_embed_known(http->client), &visitor->place, &site);
	}
	if (!visitor->names_place)
		http_refuse(http, visit, 400, "DOM-H002", "invalid Dom-For", why,
			"give a region's place, such as eu/ie/eu-west-1, and authenticate with a token");
	return visitor->names_place;
}

static void on_begun(void *arg, struct visit *visit, const struct http_request *request, size_t *body_max)
{
	struct http *http = arg;
	const struct route *route = route_of(request->path);
	unsigned method = request->method == HTTP_HEAD ? HTTP_GET : request->method;

	*body_max = 0;
	if ((route->methods & method) == 0) {
		visit_field(visit, "Allow", allowed_methods(route));
		http_refuse(http, visit, 405, "DOM-H002", "method not allowed",
			"the Allow field lists the methods for this path", "docs/guides/http.md");
		return;
	}
	if (route->rule != ROUTE_PUBLIC && !visit_admit(visit)) {
		http_refuse(http, visit, 503, "DOM-Q004", "the node is busy",
			"requests in progress hold all of its HTTP connections",
			"try again shortly, or use another node");
		return;
	}
	if (!auth_admit(http, visit, request, route->rule) || !read_place(http, visit, request, route))
		return;
	warn_of_ignored(visit, request, route);
	if (request->method == HTTP_POST)
		*body_max = route->show == receipt_serve ? HTTP_RECEIPT_MAX : DOM_TXN_BYTES_MAX;
	if (request->method != HTTP_PUT)
		return;
	*body_max = VALUE_SIZE_MAX;
	if (route->show == kv_serve)
		visit_allow_streamed_body(visit, DOM_VALUE_SIZE_MAX);
	if (http_field(request, "Content-Range").data != NULL) /* RFC 9110, section 14.5 */
		http_refuse(http, visit, 400, "DOM-H002", "partial PUT is not supported",
			"the request has a Content-Range field", "send the whole value without Content-Range");
}

static void on_come(void *arg, struct visit *visit, const struct http_request *request)
{
	struct http *http = arg;

	route_of(request->path)->show(http, visit, request);
}

static void on_malformed(void *arg, struct visit *visit, unsigned status, const char *why)
{
	if (status == 413 && visit_method(visit) == HTTP_PUT)
		http_refuse(arg, visit, 413, "DOM-K002", "too large",
			"the body exceeds 5 GiB for a key, or 1 MiB elsewhere", "split it across several keys");
	else if (status == 413 && visit_method(visit) == HTTP_POST)
		http_refuse(arg, visit, 413, "DOM-K002", "too large", "the body exceeds 16 MiB, or 1 MiB for a receipt",
			"use several smaller requests");
	else
		http_refuse(arg, visit, status, "DOM-H002", "the request was rejected", why,
			"see docs/guides/http.md for the supported requests and limits");
}

static struct tls *on_tls_new(void *arg)
{
	struct http *http = arg;

	return http->sources.tls_new(http->sources.arg);
}

struct http *http_open(const struct http_options *options)
{
	struct http *http = calloc(1, sizeof(*http));
	const struct visit_events events = { .arg = http,
		.begun = on_begun,
		.come = on_come,
		.malformed = on_malformed,
		.tls_new = options->sources.tls_new != NULL ? on_tls_new : NULL };

	if (http == NULL) {
		close(options->fd);
		return NULL;
	}
	http->base = options->base;
	http->client = options->client;
	http->sources = options->sources;
	http->access = options->access;
	http->place = options->place;
	http->local = options->local;
	snprintf(http->token, sizeof(http->token), "%s", options->token);
	snprintf(http->host, sizeof(http->host), "%s", options->host);
	list_init(&http->feed_readers);
	http->visits = visits_open(options->base, options->fd, &events, &visit_times);
	http->pages = pages_new(http);
	http->watch = watch_new(http);
	if (http->visits != NULL && http->pages != NULL && http->watch != NULL)
		return http;
	http_close(http);
	return NULL;
}

void http_close(struct http *http)
{
	if (http == NULL)
		return;
	visits_close(http->visits); /* first: who leaves is forgotten by the others */
	feeds_close(http);
	security_free(http->security);
	watch_free(http->watch);
	pages_free(http->pages);
	backup_periods_free(http->periods);
	free(http);
}

void http_resume_logins(struct http *http)
{
	visits_resume(http->visits);
}

void http_told(struct http *http)
{
	pages_told(http->pages);
	watch_told(http->watch);
}

struct port_usage http_limit_connections(struct http *http, uint32_t limit)
{
	return visits_limit(http->visits, limit);
}

bool http_is_crowded(const struct http *http)
{
	return visits_crowded(http->visits) || http->streams > KV_STREAMS_MAX / 2;
}

uint32_t http_connections(const struct http *http)
{
	return visits_count(http->visits);
}

uint32_t http_connections_by(const struct http *http, const uint8_t issuer_spki_sha256[32])
{
	return visits_count_by(http->visits, issuer_spki_sha256);
}

struct http_answers http_answers(const struct http *http)
{
	return http->answers;
}
