/* server/http/kv.c: /v1/kv/KEY: a key by GET, PUT and DELETE, through the client library: routing, residency,
 * exactly-once and the nearest copy are its business. That judges this node's place; the place in a visitor's
 * certificate goes along with a write, and is judged here for a read. A refusal by a rule names the rule, as domctl
 * does; keys and values are in no text of ours. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/units.h"
#include "server/http/http_internal.h"
#include "server/http/kv_stream.h"
#include "server/http/preconditions.h"
#include "client/embed.h"
#include "client/large/upload.h"
#include "client/view/judge.h"
#include "wire/message.h"

enum { ETAG_SIZE = 24, CONDITIONAL_WRITE_MS = 10000 };
#define VERSION_PROBE UINT64_MAX /* No value has this version, so expecting it only reports the current one. */

struct asked {
	struct http *http;
	struct visit *visit; /* NULL: it has left, and what it asked for happens all the same */
	dom_call *call;
	struct buffer *key;
	bool write;
	bool conditional;	  /* The request has If-Match or If-None-Match. */
	uint64_t expected;	  /* The version that the running conditional write expects; 0: no such key. */
	uint64_t deadline_ns;	  /* A conditional write is not retried after this time. */
	bool streams;		  /* A read of a range or of a large value. */
	dom_download *download;	  /* Of such a read, until it is answered. */
	struct kv_upload *upload; /* NULL unless a streamed body is being stored. */
};

static void submit(struct asked *asked, const struct http_request *request);

static void asked_free(struct asked *asked)
{
	dom_call_free(asked->call);
	dom_download_free(asked->download);
	buffer_unref(asked->key);
	free(asked);
}

static void on_left(void *arg)
{
	struct asked *asked = arg;

	asked->visit = NULL;
	if (asked->upload != NULL)
		kv_upload_cancel(asked->upload);
}

/* --- the visitor's own place ----------------------------------------------------------------------------- */

/* The client may have heard of newer rules from other nodes than this one has. */
static const struct cluster_map *newest_map(const struct http *http)
{
	const struct cluster_map *ours = http->sources.map(http->sources.arg),
				 *heard = client_embed_known(http->client);

	return heard->epoch > ours->epoch ? heard : ours;
}

void kv_count_refusal(struct http *http, const dom_call *call)
{
	bool by_call = call != NULL && dom_call_status(call) == DOM_RESIDENCY_REFUSED;

	client_embed_count_refusal(http->client, by_call ? client_embed_refusal(call) : CLIENT_REFUSAL_READ);
}

void kv_refuse_by_rule(struct http *http, struct visit *visit, const struct judgement *judgement)
{
	http_refuse(http, visit, 403, judgement->code, "refused by a residency rule", judgement->reason,
		"see /v1/explain?key=KEY&from=PLACE for the rule");
}

/* Only the library knows a subject's home, so it checks the places for such a key: written_for and read_for. */
static bool has_subject(const struct http *http, struct bytes key)
{
	return client_embed_subject(http->client, key, NULL) != CLIENT_SUBJECT_NONE;
}

/* Reports a residency refusal to the access log, unless the serving node made it and has logged it. */
static void log_refusal(struct http *http, struct visit *visit, const dom_call *call, struct bytes key, bool write)
{
	const struct front_refusal refusal = { .actor = &visit_visitor(visit)->actor, .key = key, .write = write };

	if (call == NULL || dom_call_status(call) != DOM_RESIDENCY_REFUSED ||
		client_embed_refusal(call) != CLIENT_REFUSAL_NONE)
		front_refused(&http->access, &refusal);
}

/* False: refused. */
static bool place_may(struct http *http, struct visit *visit, const dom_call *call, struct bytes key, bool write)
{
	const struct visitor *visitor = visit_visitor(visit);
	struct judgement judgement;

	if (!visitor_has_place(visitor) || has_subject(http, key))
		return true;
	judge(newest_map(http), key, &visitor->place, write, &judgement);
	if (judgement.code != NULL) {
		kv_count_refusal(http, call);
		log_refusal(http, visit, call, key, write);
		kv_refuse_by_rule(http, visit, &judgement);
	}
	return judgement.code == NULL;
}

bool kv_place_may_read(struct http *http, struct visit *visit, struct bytes key)
{
	const struct visitor *visitor = visit_visitor(visit);
	struct judgement judgement;

	if (!visitor_has_place(visitor) || has_subject(http, key))
		return true;
	judge(newest_map(http), key, &visitor->place, false, &judgement);
	return judgement.code == NULL;
}

const struct judgement *kv_prefix_barred(
	struct http *http, struct visit *visit, struct bytes prefix, const char *home, struct judgement *judgement)
{
	const struct visitor *visitor = visit_visitor(visit);

	if (!visitor_has_place(visitor))
		return NULL;
	judge_prefix(newest_map(http), prefix, home, &visitor->place, judgement);
	return judgement->code != NULL ? judgement : NULL;
}

/* --- the answer ------------------------------------------------------------------------------------------ */

static const struct outcome {
	enum dom_status status;
	unsigned http;
	const char *code, *what, *cure;
} outcomes[] = {
	{ DOM_NOT_FOUND, 404, "DOM-K001", "no such key", "" },
	{ DOM_RESIDENCY_REFUSED, 403, "DOM-R005", "refused by a residency rule",
		"see /v1/explain?key=KEY for the rule" },
	{ DOM_POLICY_MISMATCH, 409, "DOM-P005", "the subject has another home", "name that home, or none" },
	{ DOM_ACCESS_DENIED, 403, HTTP_DENIED_CODE, "access denied", HTTP_DENIED_FIX },
	{ DOM_HELD, 423, "DOM-K009", "under a legal hold or retention",
		"see the subject's holds and the policy's retain" },
	{ DOM_QUORUM_UNAVAILABLE, 503, "DOM-Q001", "no quorum; nothing was changed", "try again" },
	{ DOM_UNKNOWN_OUTCOME, 504, "DOM-Q002",
		"the outcome is unknown: the write may have been applied, or may be later",
		"read the key before you retry" },
	{ DOM_TIMED_OUT, 504, "DOM-Q003", "timed out; nothing was changed", "try again" },
	{ DOM_BUSY, 503, "DOM-Q004", "busy; nothing was changed", "try again shortly" },
	{ DOM_TOO_LARGE, 413, "DOM-K002", "too large", "keep keys within 4 KiB and values within 5 GiB" },
	{ DOM_CANCELLED, 409, "DOM-K004", "the upload was discarded; nothing was changed", "send the value again" },
	{ DOM_CONFLICT, 412, "DOM-K003", "precondition failed", "read the key again and retry with its current ETag" },
	{ DOM_CLOSED, 503, "DOM-C003", "the node is shutting down", "use another node" },
	{ DOM_INVALID, 400, "DOM-K004", "invalid request", "see docs/guides/http.md" },
	{ DOM_CANNOT_CONNECT, 503, "DOM-C001", "no replica of the key is reachable; nothing was changed", "try again" },
	{ DOM_NO_MEMORY, 503, "DOM-Q004", "busy; nothing was changed", "try again shortly" },
	{ DOM_OK, 500, "DOM-X001", "internal error", "please report it" }, /* any other */
};

static void refuse_with(struct http *http, struct visit *visit, enum dom_status status, const char *why)
{
	const struct outcome *outcome = &outcomes[0];

	while (outcome->status != status && outcome->status != DOM_OK)
		outcome++;
	http_refuse(http, visit, outcome->http, outcome->code, outcome->what, why, outcome->cure);
}

static void refuse_for_residency(struct http *http, struct visit *visit, const dom_call *call, struct bytes key,
	bool write, const struct judgement *judgement)
{
	kv_count_refusal(http, call);
	log_refusal(http, visit, call, key, write);
	if (judgement->code != NULL && !has_subject(http, key))
		kv_refuse_by_rule(http, visit, judgement);
	else if (client_embed_refusal(call) == CLIENT_REFUSAL_TRANSIT) /* /v1/explain does not cover transit. */
		http_refuse(http, visit, 403, "DOM-R005", "refused by a residency rule", dom_call_message(call),
			"use a node that may store the keys, or set `transit: any` in the policy");
	else
		refuse_with(http, visit, DOM_RESIDENCY_REFUSED, dom_call_message(call));
}

void kv_refuse(struct http *http, struct visit *visit, const dom_call *call, struct bytes key, bool write)
{
	struct judgement judgement;

	if (dom_call_status(call) != DOM_RESIDENCY_REFUSED) {
		refuse_with(http, visit, dom_call_status(call), dom_call_message(call));
		return;
	}
	judge(http->sources.map(http->sources.arg), key, &http->place, write, &judgement);
	refuse_for_residency(http, visit, call, key, write, &judgement);
}

void kv_refuse_prefix(
	struct http *http, struct visit *visit, const dom_call *call, struct bytes prefix, const char *home)
{
	const struct cluster_map *map = http->sources.map(http->sources.arg);
	struct judgement judgement;
	uint64_t policies[MAP_POLICIES_MAX];

	/* A prefix that no binding covers is refused like such a key. */
	if (dom_call_status(call) != DOM_RESIDENCY_REFUSED ||
		map_policies_under(map, prefix, policies, MAP_POLICIES_MAX) == 0) {
		kv_refuse(http, visit, call, prefix, false);
		return;
	}
	judge_prefix(map, prefix, home, &http->place, &judgement);
	refuse_for_residency(http, visit, call, prefix, false, &judgement);
}

/* NULL for version 0, which means that the key does not exist. */
static const char *etag_of(uint64_t version, char etag[ETAG_SIZE])
{
	snprintf(etag, ETAG_SIZE, "\"%llu\"", (unsigned long long)version);
	return version == 0 ? NULL : etag;
}

static unsigned check_version(const struct http_request *request, uint64_t version)
{
	char etag[ETAG_SIZE];

	return preconditions_evaluate(request, etag_of(version, etag));
}

void kv_describe_result(struct visit *visit, const dom_call *call, bool write)
{
	char text[32];

	if (dom_call_version(call, 0) != 0) {
		snprintf(text, sizeof(text), "%llu", (unsigned long long)dom_call_version(call, 0));
		visit_field(visit, "Dom-Version", text);
		if (dom_call_status(call) == DOM_CONFLICT ||
			(dom_call_status(call) == DOM_OK && visit_method(visit) != HTTP_DELETE))
			visit_field(visit, "ETag", etag_of(dom_call_version(call, 0), text));
	}
	if (dom_call_served_by(call)[0] != '\0')
		visit_field(visit, "Dom-Served-By", dom_call_served_by(call));
	if (!write) {
		snprintf(text, sizeof(text), "%u", dom_call_staleness_ms(call));
		visit_field(visit, "Dom-Staleness-Ms", text);
	} else if (dom_call_degraded(call)) {
		visit_field(visit, "Dom-Degraded", "true");
	}
}

/* Sends an error and frees `asked`. */
static void fail(struct asked *asked, enum dom_status status, const char *why)
{
	refuse_with(asked->http, asked->visit, status, why);
	asked_free(asked);
}

/* Sends the call's result and frees `asked`. `unmet` is the result of preconditions_evaluate(). */
static void respond(struct asked *asked, unsigned unmet)
{
	kv_describe_result(asked->visit, asked->call, asked->write);
	if (unmet == 412) {
		refuse_with(asked->http, asked->visit, DOM_CONFLICT,
			dom_call_version(asked->call, 0) == 0
				? "If-Match was given, but the key does not exist"
				: "the key's current version does not satisfy the precondition");
	} else if (dom_call_status(asked->call) != DOM_OK) {
		kv_refuse(asked->http, asked->visit, asked->call, buffer_bytes(asked->key), asked->write);
	} else if (asked->write) {
		http_answer(asked->http, asked->visit, 204, NULL, NULL);
	} else if (unmet == 304) {
		visit_field(asked->visit, "Cache-Control", "no-store");
		http_answer(asked->http, asked->visit, 304, NULL, NULL);
	} else if (asked->download != NULL) {
		char etag[ETAG_SIZE];

		visit_field(asked->visit, "Accept-Ranges", "bytes");
		kv_download_answer(asked->http, asked->visit, asked->key, asked->download, asked->call,
			etag_of(dom_call_version(asked->call, 0), etag));
		asked->download = NULL;
	} else {
		dom_bytes value = dom_call_value(asked->call, 0);
		struct buffer *body = buffer_copy(bytes_of(value.data, value.size));

		visit_field(asked->visit, "Cache-Control", "no-store");
		visit_field(asked->visit, "Accept-Ranges", "bytes");
		http_answer(asked->http, asked->visit, body == NULL ? 503 : 200, "application/octet-stream", body);
	}
	asked_free(asked);
}

/* The call has reported the key's current version. If that satisfies a write's preconditions, the compare-and-set is
 * repeated against it. Check and write are therefore atomic, and the client needs no permission to read. */
static void apply_preconditions(struct asked *asked)
{
	const uint64_t current = dom_call_version(asked->call, 0);
	struct http_request request;

	if (!visit_request(asked->visit, &request)) {
		fail(asked, DOM_NO_MEMORY, "the node is out of memory");
		return;
	}
	const unsigned unmet = check_version(&request, current);
	if (unmet != 0 || !asked->write) {
		respond(asked, unmet);
	} else if (clock_boot_ns() >= asked->deadline_ns) {
		fail(asked, DOM_BUSY, "other clients kept changing the key for 10 s");
	} else {
		dom_call_free(asked->call);
		asked->call = NULL;
		asked->expected = current;
		submit(asked, &request);
	}
}

static void read_again_as_stream(struct asked *asked)
{
	struct http_request request;

	if (!visit_request(asked->visit, &request)) {
		fail(asked, DOM_NO_MEMORY, "the node is out of memory");
		return;
	}
	dom_call_free(asked->call);
	asked->call = NULL;
	asked->streams = true;
	submit(asked, &request);
}

static void on_done(dom_call *call, void *arg)
{
	struct asked *asked = arg;
	enum dom_status status = dom_call_status(call);

	/* The rules may have changed while it was read. A write that the library refused gets the rule's name. */
	bool to_judge = !asked->write || status == DOM_RESIDENCY_REFUSED;
	if (asked->visit == NULL ||
		(to_judge && !place_may(asked->http, asked->visit, call, buffer_bytes(asked->key), asked->write))) {
		asked_free(asked);
		return;
	}
	if (status == DOM_TOO_LARGE && dom_call_is_large(call, 0))
		read_again_as_stream(asked);
	else if (status == DOM_CONFLICT && visit_body_is_streamed(asked->visit))
		respond(asked, 412);
	else if (asked->conditional && status == (asked->write ? DOM_CONFLICT : DOM_OK))
		apply_preconditions(asked);
	else if (asked->conditional && status == DOM_OK && asked->expected == 0 &&
		 visit_method(asked->visit) == HTTP_DELETE)
		fail(asked, DOM_NOT_FOUND, "the key does not exist");
	else
		respond(asked, 0);
}

/* --- the question ---------------------------------------------------------------------------------------- */

/* strong, nearest, bounded=MS. */
bool kv_read_level(struct bytes field, dom_options *options)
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

static bool accepts_version(void *arg, uint64_t version)
{
	struct asked *asked = arg;
	struct http_request request;

	return asked->visit != NULL && visit_request(asked->visit, &request) && check_version(&request, version) == 0;
}

static void on_uploaded(void *arg, dom_call *call)
{
	struct asked *asked = arg;

	asked->upload = NULL;
	asked->call = call;
	if (call != NULL)
		on_done(call, asked);
	else if (asked->visit != NULL)
		fail(asked, DOM_NO_MEMORY, "the node is out of memory");
	else
		asked_free(asked);
}

static void start_upload(struct asked *asked, const dom_options *options)
{
	if (!kv_stream_admit(asked->http, asked->visit)) {
		asked_free(asked);
		return;
	}
	dom_upload *upload =
		dom_upload_new(asked->http->client, (dom_bytes){ asked->key->data, asked->key->size }, options);
	if (upload != NULL && asked->conditional) {
		dom_upload_expect(upload, asked->expected);
		upload_set_condition(upload, accepts_version, asked);
	}
	if (upload != NULL)
		asked->upload = kv_upload_start(asked->http, asked->visit, upload, on_uploaded, asked);
	if (asked->upload != NULL)
		visit_on_left(asked->visit, on_left, asked);
	else
		fail(asked, DOM_NO_MEMORY, "the node is out of memory");
}

static dom_call *start_call(struct asked *asked, const struct http_request *request, const dom_options *options)
{
	dom_client *client = asked->http->client;
	dom_bytes key = { asked->key->data, asked->key->size }, value = { request->body.data, request->body.size };

	if (asked->streams) {
		asked->download = dom_download_new(client, key, options);
		return asked->download != NULL ? dom_download_read(asked->download, 0, 0) : NULL;
	}
	if (!asked->write)
		return dom_get(client, key, options);
	if (request->method == HTTP_DELETE)
		return asked->conditional ? delete_version(asked->http, key, asked->expected, options)
					  : dom_delete(client, key, options);
	if (!asked->conditional)
		return dom_put(client, key, value, options);
	return dom_cas(
		client, key, asked->expected, asked->expected == VERSION_PROBE ? (dom_bytes){ 0 } : value, options);
}

/* Starts the call, or sends an error and frees `asked`. */
const char *kv_field_text(const struct http_request *request, const char *name, char *out, size_t capacity)
{
	const struct bytes field = http_field(request, name);

	if (!field.data)
		return NULL;
	snprintf(out, capacity, "%.*s", (int)field.size, (const char *)field.data);
	return out;
}

void kv_read_home(const struct http_request *request, struct home_fields *fields, dom_options *options)
{
	options->home = kv_field_text(request, "Dom-Home", fields->home, sizeof(fields->home));
	options->require_home = kv_field_text(request, "Dom-Require-Home", fields->required, sizeof(fields->required));
}

static void submit(struct asked *asked, const struct http_request *request)
{
	struct visit *visit = asked->visit;
	dom_options options = DOM_OPTIONS;
	const char *why = NULL;
	struct bytes traceparent = http_field(request, "traceparent");
	struct trace_context trace;
	struct home_fields home;
	char parent[64];

	options.actor = &visit_visitor(visit)->actor;
	/* One that makes no sense is as none: so the standard has it. */
	snprintf(parent, sizeof(parent), "%.*s", (int)traceparent.size,
		traceparent.data == NULL ? "" : (const char *)traceparent.data);
	if (traceparent.data != NULL && trace_parse(bytes_text(parent), &trace))
		options.traceparent = parent;
	if (writes(request) && visitor_has_place(visit_visitor(visit)))
		options.written_for = visit_visitor(visit)->place.text;
	else if (visitor_has_place(visit_visitor(visit)) && has_subject(asked->http, buffer_bytes(asked->key)))
		options.read_for = visit_visitor(visit)->place.text;
	if (request->method == HTTP_PUT)
		kv_read_home(request, &home, &options);

	if (asked->write)
		why = preconditions_syntax_error(request);
	else if (!kv_read_level(http_field(request, "Dom-Read"), &options))
		why = "Dom-Read must be strong, nearest or bounded=MS";
	if (why != NULL) {
		fail(asked, DOM_INVALID, why);
		return;
	}
	if (visit_body_is_streamed(visit)) {
		start_upload(asked, &options);
		return;
	}
	asked->call = start_call(asked, request, &options);
	if (asked->call == NULL) {
		fail(asked, DOM_NO_MEMORY, "the node is out of memory");
		return;
	}
	visit_on_left(visit, on_left, asked);
	dom_call_on_done(asked->call, on_done, asked);
}

const char *kv_key_error(struct bytes encoded, size_t decoded_size)
{
	if (encoded.size == 0)
		return "it is empty";
	return decoded_size == KEY_SIZE_MAX ? "it exceeds 4 KiB" : "it has a % without two hexadecimal digits";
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
		http_refuse(http, visit, 400, "DOM-K004", "invalid key", kv_key_error(path, size),
			"append it to " HTTP_KV_PATH ", percent-encoded (%NN)");
		return;
	}
	if (!auth_allows_key(http, visit, write ? ACCESS_WRITE : ACCESS_READ, bytes_of(key, size)))
		return;
	if (!write && !place_may(http, visit, NULL, bytes_of(key, size), false))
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
	asked->streams = !write && http_field(request, "Range").data != NULL;
	asked->conditional = preconditions_present(request);
	if (asked->conditional && write) {
		const uint64_t guess = preconditions_first_version(request);

		asked->expected = check_version(request, guess) == 0 ? guess : VERSION_PROBE;
		asked->deadline_ns = clock_boot_ns() + (uint64_t)CONDITIONAL_WRITE_MS * 1000000;
	}
	submit(asked, request);
}
