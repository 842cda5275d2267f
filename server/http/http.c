/* server/http/http.c: see server/http/http.h. Who may, and what goes where. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/log.h"
#include "base/text.h"
#include "server/http/http_internal.h"
#include "client/view/json.h"
#include "wire/message.h"
#include "wire/tls.h"

enum access { ACCESS_OPEN = 1, ACCESS_RULES /* as LOOK, and for clients too */, ACCESS_LOOK, ACCESS_KEYS };
struct route {
	const char *path; /* what ends with a slash is a beginning */
	enum access access;
	uint8_t methods; /* GET includes HEAD */
	void (*show)(struct http *http, struct visit *visit, const struct http_request *request);
};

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

void http_refuse(struct http *http, struct visit *visit, unsigned status, const char *code, const char *what,
	const char *why, const char *cure)
{
	json_t *error = json_object();

	set(error, "kind", json_string("Error"));
	set(error, "v", json_integer(1));
	set(error, "code", json_string(code));
	set(error, "what", json_string(what));
	set(error, "why", json_string(why));
	set(error, "do", json_string(cure));
	http_answer_json(http, visit, status, error);
}

/* --- who may --------------------------------------------------------------------------------------------- */

/* Takes as long for a wrong token as for the right one. */
static bool token_equal(const struct http *http, struct bytes given)
{
	size_t size = strlen(http->token);
	const uint8_t *at = given.data;
	uint8_t different = given.size != size;

	for (size_t i = 0; i < size; i++)
		different |= (uint8_t)(http->token[i] ^ (i < given.size ? at[i] : 0));
	return size > 0 && different == 0;
}

/* "Bearer TOKEN", or what a browser makes of any user's name with the token as its password. */
static bool shows_token(const struct http *http, const struct http_request *request)
{
	struct bytes given = http_field(request, "Authorization");
	const char *text = given.data;
	char pair[HTTP_TOKEN_MAX + 256];
	const char *colon;
	size_t size;

	if (http_has_prefix(given, "Bearer "))
		return token_equal(http, bytes_of(text + 7, given.size - 7));
	if (!http_has_prefix(given, "Basic ") ||
		!base64_decode(pair, sizeof(pair), bytes_of(text + 6, given.size - 6), &size))
		return false;
	colon = memchr(pair, ':', size);
	return colon != NULL && token_equal(http, bytes_of(colon + 1, size - (size_t)(colon + 1 - pair)));
}

/* The name without its port. */
static bool host_is(struct bytes host, const char *name)
{
	size_t size = strlen(name);
	const char *text = host.data;

	return size > 0 && bytes_starts_with(host, bytes_text(name)) && (host.size == size || text[size] == ':');
}

/* A browser sends the name that its page was got from. Who made that name point here, to read what only this machine
 * may see, is known by it: an address is nobody's to point, nor is localhost. */
static bool host_ours(const struct http *http, struct bytes host)
{
	const char *text = host.data;
	size_t digits = 0;

	while (digits < host.size && (text[digits] == '.' || (text[digits] >= '0' && text[digits] <= '9')))
		digits++;
	if (digits > 0 && (digits == host.size || text[digits] == ':'))
		return true;
	return bytes_starts_with(host, bytes_text("[")) || host_is(host, "localhost") || host_is(host, http->host);
}

/* A browser shows a certificate or a password by itself, whichever page makes it ask. It also says whose page that is,
 * in fields that no page can set; other programs send neither. */
static bool from_elsewhere(const struct http_request *request)
{
	struct bytes site = http_field(request, "Sec-Fetch-Site"), origin = http_field(request, "Origin");
	size_t scheme = strlen(bytes_starts_with(origin, bytes_text("https://")) ? "https://" : "http://");

	if (site.data != NULL)
		return !bytes_equal(site, bytes_text("same-origin")) && !bytes_equal(site, bytes_text("none"));
	if (origin.size <= scheme) /* as "null" is */
		return origin.data != NULL;
	return !bytes_equal(
		bytes_of((const char *)origin.data + scheme, origin.size - scheme), http_field(request, "Host"));
}

/* NULL: the role has that access. */
static const char *role_lacks(enum certificate_role role, enum access access)
{
	if (role == CERTIFICATE_ADMIN)
		return access == ACCESS_KEYS ? "an admin certificate has no place and cannot access keys" : NULL;
	if (role == CERTIFICATE_CLIENT)
		return access == ACCESS_LOOK ? "only an administrator can view the cluster" : NULL;
	return "a node certificate cannot be used for this request";
}

static bool let_in_by_certificate(struct http *http, struct visit *visit, enum access access)
{
	struct visitor visitor;
	const char *why;

	if (http->sources.identify(http->sources.arg, visit_tls(visit), &visitor, &why)) {
		*visit_visitor(visit) = visitor;
		why = role_lacks(visitor.role, access);
		if (why == NULL)
			return true;
	}
	http_refuse(http, visit, 403, "DOM-H003", "the certificate is not authorized for this request", why,
		"use a client certificate of this cluster for keys, and an admin certificate for other routes");
	return false;
}

static bool still_counts(void *arg, struct visit *visit)
{
	struct http *http = arg;
	struct visitor visitor;
	const char *why;

	if (http->sources.identify(http->sources.arg, visit_tls(visit), &visitor, &why))
		return true;
	log_warn("closing HTTP connection: certificate no longer accepted",
		LOG_S("place", visit_visitor(visit)->place.text), LOG_S("why", why));
	return false;
}

void http_judge_anew(struct http *http)
{
	visits_sift(http->visits, still_counts, http);
}

/* False: refused. */
static bool let_in(struct http *http, struct visit *visit, const struct http_request *request, enum access access)
{
	if (access == ACCESS_OPEN)
		return true;
	if (from_elsewhere(request)) {
		http_refuse(http, visit, 403, "DOM-H003", "cross-site request refused",
			"Sec-Fetch-Site or Origin names another site",
			"use this node's console, or enter the URL directly");
		return false;
	}
	if (visit_tls(visit) != NULL && tls_peer_certificate(visit_tls(visit)) != NULL)
		return let_in_by_certificate(http, visit, access);
	if (shows_token(http, request))
		return true;
	if (http->token[0] == '\0' && (access == ACCESS_KEYS || !http->local)) {
		http_refuse(http, visit, 403, "DOM-H003", "a certificate or token is required",
			"no certificate was presented, and this node has no http.token",
			"present a certificate of the cluster (requires http.tls), or configure http.token");
		return false;
	}
	if (!http->local || access == ACCESS_KEYS) {
		visit_field(visit, "WWW-Authenticate", "Basic realm=\"domicile\", charset=\"UTF-8\"");
		http_refuse(http, visit, 401, "DOM-H003", "the token is missing or wrong",
			"this route requires authentication",
			"send `Authorization: Bearer TOKEN` with the contents of the node's http.token file");
		return false;
	}
	if (host_ours(http, http_field(request, "Host")))
		return true;
	http_refuse(http, visit, 421, "DOM-H003", "unknown host name",
		"the Host field does not name this node, which may indicate DNS rebinding",
		"use an IP address or localhost, or send the token");
	return false;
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
	{ "/metrics", ACCESS_OPEN, HTTP_GET, show_metrics },
	{ "/livez", ACCESS_OPEN, HTTP_GET, health_live },
	{ "/readyz", ACCESS_OPEN, HTTP_GET, health_ready },
	{ "/healthz", ACCESS_OPEN, HTTP_GET, health_live },
	{ "/v1/explain", ACCESS_RULES, HTTP_GET, pages_explain },
	{ "/v1/watch", ACCESS_LOOK, HTTP_GET, watch_begin },
	{ HTTP_CHANGES_PATH, ACCESS_KEYS, HTTP_GET, changes_begin },
	{ HTTP_KV_PATH, ACCESS_KEYS, HTTP_GET | HTTP_PUT | HTTP_DELETE, kv_serve },
	{ HTTP_SUBJECTS_PATH, ACCESS_KEYS, HTTP_GET | HTTP_PUT | HTTP_DELETE, subjects_serve },
	{ "/v1/", ACCESS_LOOK, HTTP_GET, pages_show },
	{ "/", ACCESS_OPEN, HTTP_GET, files_show },
};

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

static void on_begun(void *arg, struct visit *visit, const struct http_request *request, size_t *body_max)
{
	struct http *http = arg;
	const struct route *route = route_of(request->path);
	unsigned method = request->method == HTTP_HEAD ? HTTP_GET : request->method;

	*body_max = 0;
	if ((route->methods & method) == 0) {
		visit_field(visit, "Allow", (route->methods & HTTP_PUT) ? "GET, HEAD, PUT, DELETE" : "GET, HEAD");
		http_refuse(http, visit, 405, "DOM-H002", "method not allowed",
			"the Allow field lists the methods for this path", "docs/guides/http.md");
		return;
	}
	if (!let_in(http, visit, request, route->access) || request->method != HTTP_PUT)
		return;
	*body_max = VALUE_SIZE_MAX;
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
		http_refuse(arg, visit, 413, "DOM-K002", "too large", "the value exceeds 1 MiB",
			"split it across several keys");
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
	http->place = options->place;
	http->local = options->local;
	snprintf(http->token, sizeof(http->token), "%s", options->token);
	snprintf(http->host, sizeof(http->host), "%s", options->host);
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
	watch_free(http->watch);
	pages_free(http->pages);
	free(http);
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
