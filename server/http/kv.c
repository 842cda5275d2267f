/* server/http/kv.c: /v1/kv/KEY: a key by GET, PUT and DELETE, through the client library: routing, residency,
 * exactly-once and the nearest copy are its business. That judges this node's place; the place in a visitor's
 * certificate goes along with a write, and is judged here for a read. A refusal by a rule names the rule, as domctl
 * does; keys and values are in no text of ours. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/units.h"
#include "server/http/http_internal.h"
#include "client/embed.h"
#include "client/view/judge.h"
#include "wire/message.h"

struct asked {
	struct http *http;
	struct visit *visit; /* NULL: it has left, and what it asked for happens all the same */
	dom_call *call;
	struct buffer *key;
	bool write;
};

static void asked_free(struct asked *asked)
{
	dom_call_free(asked->call);
	buffer_unref(asked->key);
	free(asked);
}

static void on_left(void *arg)
{
	struct asked *asked = arg;

	asked->visit = NULL;
}

/* --- the visitor's own place ----------------------------------------------------------------------------- */

/* The client may have heard of newer rules from other nodes than this one has. */
static const struct cluster_map *newest_map(const struct http *http)
{
	const struct cluster_map *ours = http->sources.map(http->sources.arg),
				 *heard = client_embed_known(http->client);

	return heard->epoch > ours->epoch ? heard : ours;
}

void kv_refuse_by_rule(struct http *http, struct visit *visit, const struct judgement *judgement)
{
	http_refuse(http, visit, 403, judgement->code, "a rule about places refuses it", judgement->reason,
		"/v1/explain?key=KEY&from=PLACE has the rule");
}

/* False: refused. */
static bool place_may(struct http *http, struct visit *visit, struct bytes key, bool write)
{
	const struct visitor *visitor = visit_visitor(visit);
	static struct judgement judgement;

	if (!visitor->certified)
		return true;
	judge(newest_map(http), key, &visitor->place, write, &judgement);
	if (judgement.code != NULL)
		kv_refuse_by_rule(http, visit, &judgement);
	return judgement.code == NULL;
}

const struct judgement *kv_prefix_barred(struct http *http, struct visit *visit, struct bytes prefix)
{
	const struct visitor *visitor = visit_visitor(visit);
	static struct judgement judgement;

	if (!visitor->certified)
		return NULL;
	judge_prefix(newest_map(http), prefix, &visitor->place, &judgement);
	return judgement.code != NULL ? &judgement : NULL;
}

/* --- the answer ------------------------------------------------------------------------------------------ */

static const struct outcome {
	enum dom_status status;
	unsigned http;
	const char *code, *what, *cure;
} outcomes[] = {
	{ DOM_NOT_FOUND, 404, "DOM-K001", "no such key", "" },
	{ DOM_RESIDENCY_REFUSED, 403, "DOM-R005", "a rule about places refuses it",
		"/v1/explain?key=KEY has the rule" },
	{ DOM_QUORUM_UNAVAILABLE, 503, "DOM-Q001", "no quorum; nothing happened", "try again" },
	{ DOM_UNKNOWN_OUTCOME, 504, "DOM-Q002", "the outcome is unknown: it may have been applied, or may yet be",
		"read the key before you repeat it" },
	{ DOM_TIMED_OUT, 504, "DOM-Q003", "timed out; nothing happened", "try again" },
	{ DOM_BUSY, 503, "DOM-Q004", "busy; nothing happened", "try again shortly" },
	{ DOM_TOO_LARGE, 413, "DOM-K002", "too large", "keys hold up to 4 KiB, values up to 1 MiB" },
	{ DOM_CONFLICT, 412, "DOM-K003", "the version differs",
		"Dom-Version has the current one: read, decide, repeat" },
	{ DOM_CLOSED, 503, "DOM-C003", "the node is being stopped", "ask another one" },
	{ DOM_INVALID, 400, "DOM-K004", "invalid", "" },
	{ DOM_CANNOT_CONNECT, 503, "DOM-C001", "no copy of the key is reached; nothing happened", "try again" },
	{ DOM_NO_MEMORY, 503, "DOM-Q004", "busy; nothing happened", "try again shortly" },
	{ DOM_OK, 500, "DOM-X001", "this should not happen", "please report it" }, /* any other */
};

void kv_refuse(struct http *http, struct visit *visit, const dom_call *call, struct bytes key, bool write)
{
	const struct cluster_map *map = http->sources.map(http->sources.arg);
	const enum dom_status status = dom_call_status(call);
	const struct outcome *outcome = &outcomes[0];
	static struct judgement judgement;

	while (outcome->status != status && outcome->status != DOM_OK)
		outcome++;
	if (status == DOM_RESIDENCY_REFUSED) {
		judge(map, key, &http->place, write, &judgement);
		if (judgement.code != NULL) {
			kv_refuse_by_rule(http, visit, &judgement);
			return;
		}
	}
	http_refuse(http, visit, outcome->http, outcome->code, outcome->what, dom_call_message(call), outcome->cure);
}

static void tell(const struct asked *asked)
{
	char text[32];

	if (dom_call_version(asked->call, 0) != 0) {
		snprintf(text, sizeof(text), "%llu", (unsigned long long)dom_call_version(asked->call, 0));
		visit_field(asked->visit, "Dom-Version", text);
	}
	if (dom_call_served_by(asked->call)[0] != '\0')
		visit_field(asked->visit, "Dom-Served-By", dom_call_served_by(asked->call));
	if (!asked->write) {
		snprintf(text, sizeof(text), "%u", dom_call_staleness_ms(asked->call));
		visit_field(asked->visit, "Dom-Staleness-Ms", text);
	} else if (dom_call_degraded(asked->call)) {
		visit_field(asked->visit, "Dom-Degraded", "true");
	}
}

static void on_done(dom_call *call, void *arg)
{
	struct asked *asked = arg;
	enum dom_status status = dom_call_status(call);
	dom_bytes value = dom_call_rows(call) > 0 ? dom_call_value(call, 0) : (dom_bytes){ 0 };

	/* The rules may have changed while it was read. A write that the library refused gets the rule's name. */
	bool to_judge = !asked->write || status == DOM_RESIDENCY_REFUSED;
	if (asked->visit == NULL ||
		(to_judge && !place_may(asked->http, asked->visit, buffer_bytes(asked->key), asked->write))) {
		asked_free(asked);
		return;
	}
	tell(asked);
	if (status != DOM_OK) {
		kv_refuse(asked->http, asked->visit, call, buffer_bytes(asked->key), asked->write);
	} else if (asked->write) {
		http_answer(asked->http, asked->visit, 204, NULL, NULL);
	} else {
		struct buffer *body = buffer_copy(bytes_of(value.data, value.size));

		visit_field(asked->visit, "Cache-Control", "no-store");
		http_answer(asked->http, asked->visit, body == NULL ? 503 : 200, "application/octet-stream", body);
	}
	asked_free(asked);
}

/* --- the question ---------------------------------------------------------------------------------------- */

/* strong, nearest, bounded=MS. */
static bool read_level(struct bytes field, dom_options *options)
{
	static const char bounded[] = "bounded=";
	char text[16];
	uint64_t ms;

	if (field.data == NULL || bytes_equal(field, bytes_text("strong")))
		return true;
	options->read = DOM_NEAREST;
	if (bytes_equal(field, bytes_text("nearest")))
		return true;
	options->read = DOM_BOUNDED;
	if (!bytes_starts_with(field, bytes_text(bounded)) || field.size - strlen(bounded) >= sizeof(text))
		return false;
	snprintf(text, sizeof(text), "%.*s", (int)(field.size - strlen(bounded)),
		(const char *)field.data + strlen(bounded));
	options->staleness_max_ms = parse_u64(text, &ms) && ms >= 1 && ms <= UINT32_MAX ? (uint32_t)ms : 0;
	return options->staleness_max_ms != 0;
}

/* A version, in the quotes of an entity tag or without. */
static bool read_version(struct bytes field, uint64_t *version)
{
	const char *at = field.data;
	char text[24];

	if (field.size >= 2 && at[0] == '"' && at[field.size - 1] == '"')
		field = bytes_of(at + 1, field.size - 2);
	if (field.size == 0 || field.size >= sizeof(text))
		return false;
	snprintf(text, sizeof(text), "%.*s", (int)field.size, (const char *)field.data);
	return parse_u64(text, version) && *version != 0;
}

static dom_call *delete_version(struct http *http, dom_bytes key, uint64_t version, const dom_options *options)
{
	dom_txn *txn = dom_txn_new(http->client);

	if (txn == NULL)
		return NULL;
	dom_txn_expect(txn, key, version);
	dom_txn_delete(txn, key);
	return dom_txn_commit(txn, options);
}

static bool writes(const struct http_request *request)
{
	return request->method == HTTP_PUT || request->method == HTTP_DELETE;
}

/* NULL: refused. */
static dom_call *ask(struct http *http, struct visit *visit, const struct http_request *request, struct bytes key)
{
	struct bytes match = http_field(request, "If-Match"), absent = http_field(request, "If-None-Match");
	dom_bytes name = { key.data, key.size }, value = { request->body.data, request->body.size };
	dom_options options = DOM_OPTIONS;
	dom_call *call = NULL;
	uint64_t version = 0;
	const char *why = NULL;
	struct bytes traceparent = http_field(request, "traceparent");
	struct trace_context trace;
	char parent[64];

	/* One that makes no sense is as none: so the standard has it. */
	snprintf(parent, sizeof(parent), "%.*s", (int)traceparent.size,
		traceparent.data == NULL ? "" : (const char *)traceparent.data);
	if (traceparent.data != NULL && trace_parse(bytes_text(parent), &trace))
		options.traceparent = parent;
	if (writes(request) && visit_visitor(visit)->certified)
		options.written_for = visit_visitor(visit)->place.text;

	if (request->method == HTTP_GET || request->method == HTTP_HEAD) {
		if (!read_level(http_field(request, "Dom-Read"), &options))
			why = "Dom-Read is strong, nearest, or bounded=MS";
		else
			call = dom_get(http->client, name, &options);
	} else if (match.data != NULL && !read_version(match, &version)) {
		why = "If-Match has one version, as Dom-Version told it";
	} else if (absent.data != NULL && (!bytes_equal(absent, bytes_text("*")) || match.data != NULL)) {
		why = "If-None-Match is * and stands alone: only if there is no such key";
	} else if (request->method == HTTP_DELETE) {
		if (absent.data != NULL)
			why = "who deletes a key does not want it to be absent";
		else if (match.data != NULL)
			call = delete_version(http, name, version, &options);
		else
			call = dom_delete(http->client, name, &options);
	} else if (match.data != NULL || absent.data != NULL) {
		call = dom_cas(http->client, name, version, value, &options);
	} else {
		call = dom_put(http->client, name, value, &options);
	}
	if (why != NULL)
		http_refuse(http, visit, 400, "DOM-K004", "the request makes no sense as it stands", why,
			"docs/guides/http.md");
	else if (call == NULL)
		http_refuse(http, visit, 503, "DOM-Q004", "the node is busy", "it is out of memory", "try again");
	return call;
}

void kv_serve(struct http *http, struct visit *visit, const struct http_request *request)
{
	const size_t begin = strlen(HTTP_KV_PATH);
	struct bytes path = bytes_of((const char *)request->path.data + begin, request->path.size - begin);
	const bool write = writes(request);
	uint8_t key[KEY_SIZE_MAX];
	size_t size;
	struct asked *asked;

	if (!http_decode(path, false, key, sizeof(key), &size) || size == 0) {
		http_refuse(http, visit, 400, "DOM-K004", "this is no key",
			"it is empty, longer than 4 KiB, or malformed",
			"write its bytes behind " HTTP_KV_PATH ", others than letters and digits as %NN");
		return;
	}
	if (!write && !place_may(http, visit, bytes_of(key, size), false))
		return;
	asked = calloc(1, sizeof(*asked));
	if (asked != NULL)
		asked->key = buffer_copy(bytes_of(key, size));
	if (asked == NULL || asked->key == NULL) {
		free(asked);
		http_refuse(http, visit, 503, "DOM-Q004", "the node is busy", "it is out of memory", "try again");
		return;
	}
	asked->http = http;
	asked->visit = visit;
	asked->write = write;
	asked->call = ask(http, visit, request, bytes_of(key, size));
	if (asked->call == NULL) {
		asked_free(asked);
		return;
	}
	visit_on_left(visit, on_left, asked);
	dom_call_on_done(asked->call, on_done, asked);
}
