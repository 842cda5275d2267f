/* POST /v1/txn and POST /v1/read: transactions, multi-key reads and scans through the embedded client. Rights are
 * checked here for every key before anything is sent. The client checks residency, for this node's place and the
 * caller's.
 *
 * Parsing or printing 16 MiB of JSON takes some 100 ms, so large documents go to another thread. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/embed.h"
#include "client/subject/alias.h"
#include "client/txn/scan.h"
#include "client/txn/txn.h"
#include "client/txn/written.h"
#include "client/view/json.h"
#include "client/view/txn_document.h"
#include "server/http/http_internal.h"

enum {
	INLINE_MAX = 64 << 10,	  /* Bytes of JSON that the event loop handles itself. */
	OFFLOADED_MAX = 40 << 20, /* Bytes, of all requests. */
	ITEM_SIZE = 100,	  /* Of a result, without its key and value. */
};

/* An offloaded job owns all fields but the first three. */
struct txn_request {
	struct http *http;
	struct visit
		*visit;	  /* NULL once the client has disconnected. A transaction that has begun goes on regardless. */
	size_t offloaded; /* Its share of http->offloaded. */
	bool write;
	struct bytes text;   /* The request's body, until it is parsed. */
	struct buffer *copy; /* Holds `text` for another thread, or NULL. */
	enum status parsed;
	struct txn_document document;
	dom_txn *txn; /* Of a write, until it is committed, or a scan. NULL without memory. */
	dom_call *deleted[TXN_DOCUMENT_RANGES_MAX]; /* The finished scans of the ranges that a write deletes. */
	uint32_t deleted_count;
	dom_call *call; /* Once it has finished. */
	char cluster[CLUSTER_NAME_MAX];
	struct buffer *result; /* The response body; NULL without memory. */
};

static void request_free(struct txn_request *asked)
{
	txn_document_free(&asked->document);
	dom_txn_free(asked->txn);
	dom_call_free(asked->call);
	for (uint32_t i = 0; i < asked->deleted_count; i++)
		dom_call_free(asked->deleted[i]);
	free(asked);
}

static struct bytes row_key(const dom_call *call, size_t row)
{
	const dom_bytes key = dom_call_key(call, row);

	return bytes_of(key.data, key.size);
}

/* The range that is being scanned, or NULL if the request's call is no scan. */
static const struct txn_range_query *current_range(const struct txn_request *asked)
{
	return asked->deleted_count < asked->document.range_count ? &asked->document.ranges[asked->deleted_count]
								  : NULL;
}

static void on_disconnect(void *arg)
{
	((struct txn_request *)arg)->visit = NULL;
}

static void refuse_no_memory(struct http *http, struct visit *visit)
{
	http_refuse(http, visit, 503, "DOM-Q004", "the node is busy", "it is out of memory", "try again");
}

static bool may_offload(const struct txn_request *asked, size_t size)
{
	return size <= INLINE_MAX || asked->http->offloaded == 0 || asked->http->offloaded + size <= OFFLOADED_MAX;
}

static void refuse_busy(struct txn_request *asked)
{
	http_refuse(asked->http, asked->visit, 503, "DOM-Q004", "the node is busy",
		"it is already processing 40 MiB of JSON", "try again");
	request_free(asked);
}

/* Runs `job` on `size` bytes of JSON, and then `done` on the event loop. */
static void run_job(struct txn_request *asked, size_t size, void (*job)(void *), void (*done)(void *))
{
	struct http *http = asked->http;

	if (size <= INLINE_MAX || !http->sources.offload) {
		job(asked);
		done(asked);
		return;
	}
	asked->offloaded = size;
	http->offloaded += size;
	http->sources.offload(http->sources.arg, job, done, asked);
}

static void end_job(struct txn_request *asked)
{
	asked->http->offloaded -= asked->offloaded;
	asked->offloaded = 0;
}

static void refuse_too_large(struct http *http, struct visit *visit, const char *why)
{
	http_refuse(http, visit, 413, "DOM-K002", "too large", why,
		"keep a request within 10,000 keys and 16 MiB, keys within 4 KiB and values within 1 MiB");
}

/* Text is returned as it is, and anything else as NAME_b64. JSON would take six bytes for a control character. */
static void set_data(json_t *item, const char *name, const char *name_b64, struct bytes data)
{
	const uint8_t *at = data.size > 0 ? data.data : (const uint8_t *)"";
	bool binary = false;

	for (size_t i = 0; i < data.size && !binary; i++)
		binary = at[i] < 0x20 && at[i] != '\t' && at[i] != '\n' && at[i] != '\r';
	json_t *text = binary ? NULL : json_stringn((const char *)at, data.size);
	set(item, text ? name : name_b64, text ? text : json_bytes_base64(at, data.size));
}

static json_t *new_item(struct bytes key, const dom_call *call, size_t row)
{
	json_t *item = json_object();

	set_data(item, "key", "key_b64", key);
	set(item, "version", json_id(dom_call_version(call, row)));
	set(item, "written_at", json_time_us((uint64_t)dom_call_written_us(call, row)));
	return item;
}

static void print_scan(void *arg)
{
	struct txn_request *asked = arg;
	const dom_call *call = asked->call;
	const dom_bytes condition = dom_call_condition(call);
	json_t *items = json_array();

	for (size_t i = 0; i < dom_call_rows(call); i++) {
		const dom_bytes value = dom_call_value(call, i);
		json_t *item = new_item(row_key(call, i), call, i);

		if (dom_call_is_large(call, i))
			set(item, "size", json_integer((json_int_t)dom_call_size(call, i)));
		else if (!current_range(asked)->keys_only)
			set_data(item, "value", "value_b64", bytes_of(value.data, value.size));
		set(item, "expires_at", json_time_us((uint64_t)dom_call_expires_ms(call, i) * 1000));
		json_array_append_new(items, item);
	}
	json_t *result = json_envelope("KeySet", asked->cluster, items);
	set(result, "condition",
		condition.size > 0 ? json_bytes_base64(condition.data, condition.size)
				   : json_string(TXN_DOCUMENT_NO_CONDITION));
	asked->result = http_json(result);
}

static void print_written(void *arg)
{
	struct txn_request *asked = arg;
	const struct txn_writes writes = { asked->deleted, asked->deleted_count, asked->document.parts,
		asked->document.count };
	size_t count;
	struct bytes *keys = txn_written_keys(&writes, &count);

	if (keys == NULL)
		return;
	json_t *items = json_array();
	for (size_t i = 0; i < count; i++)
		json_array_append_new(items, new_item(keys[i], asked->call, 0));
	free(keys);
	asked->result = http_json(json_envelope("KeySet", asked->cluster, items));
}

static void print_read(void *arg)
{
	struct txn_request *asked = arg;
	const dom_call *call = asked->call;
	json_t *items = json_array();

	for (uint32_t i = 0; i < asked->document.count; i++) {
		json_t *item = new_item(asked->document.parts[i].key, call, i);
		if (dom_call_version(call, i) != 0) {
			const dom_bytes value = dom_call_value(call, i);
			set_data(item, "value", "value_b64", bytes_of(value.data, value.size));
			set(item, "expires_at", json_time_us((uint64_t)dom_call_expires_ms(call, i) * 1000));
		}
		json_array_append_new(items, item);
	}
	asked->result = http_json(json_envelope("KeySet", asked->cluster, items));
}

static void on_printed(void *arg)
{
	struct txn_request *asked = arg;
	char version[24];

	end_job(asked);
	if (asked->visit) {
		snprintf(version, sizeof(version), "%llu", (unsigned long long)dom_call_version(asked->call, 0));
		if (asked->write)
			visit_field(asked->visit, "Dom-Version", version);
		if (dom_call_degraded(asked->call))
			visit_field(asked->visit, "Dom-Degraded", "true");
		visit_field(asked->visit, "Cache-Control", "no-store");
		http_answer(asked->http, asked->visit, asked->result ? 200 : 503, "application/json", asked->result);
	} else {
		buffer_unref(asked->result);
	}
	request_free(asked);
}

static size_t size_of_rows(const dom_call *scan)
{
	size_t size = 0;

	for (size_t i = 0; i < dom_call_rows(scan); i++)
		size += ITEM_SIZE + dom_call_key(scan, i).size + dom_call_value(scan, i).size;
	return size;
}

/* A commit is never answered as busy, because it has taken effect. */
static void answer_items(struct txn_request *asked)
{
	const bool scans = current_range(asked) != NULL;
	size_t size = scans ? size_of_rows(asked->call) : 0;

	for (uint32_t i = 0; i < asked->deleted_count; i++)
		size += size_of_rows(asked->deleted[i]);
	for (uint32_t i = 0; !scans && i < asked->document.count; i++)
		size += ITEM_SIZE + asked->document.parts[i].key.size +
			(asked->write ? 0 : dom_call_value(asked->call, i).size);
	snprintf(asked->cluster, sizeof(asked->cluster), "%s", client_embed_known(asked->http->client)->name);
	if (asked->write)
		run_job(asked, size, print_written, on_printed);
	else if (may_offload(asked, size))
		run_job(asked, size, scans ? print_scan : print_read, on_printed);
	else
		refuse_busy(asked);
}

static void answer_conflict(const struct txn_request *asked, const dom_call *call, struct bytes key)
{
	const bool of_range = txn_document_has_range(&asked->document, key);
	json_t *error = http_error("DOM-K003", "the transaction was not applied",
		of_range ? "a key has entered, left or changed in a range" : "a key does not have the expected version",
		"read the keys again and retry with their current versions");

	set_data(error, "key", "key_b64", key);
	set(error, "version", json_id(dom_call_version(call, 0)));
	http_answer_json(asked->http, asked->visit, 409, error);
}

static void answer_out_of_bounds(const struct txn_request *asked, const dom_call *call, struct bytes key)
{
	json_t *error = counters_out_of_bounds(call);

	set_data(error, "key", "key_b64", key);
	http_answer_json(asked->http, asked->visit, 409, error);
}

static void answer_invalid_key(const struct txn_request *asked, const dom_call *call)
{
	json_t *error =
		http_error("DOM-K004", "invalid request", dom_call_message(call), "see docs/guides/transactions.md");

	set_data(error, "key", "key_b64", row_key(call, 0));
	http_answer_json(asked->http, asked->visit, 400, error);
}

/* The key or prefix that a failure is about. */
static struct bytes blamed_key(const struct txn_request *asked, const dom_call *call)
{
	const struct txn_document *document = &asked->document;
	const struct txn_range_query *range = current_range(asked);

	if (range == NULL && row_key(call, 0).size > 0)
		return row_key(call, 0);
	if (range == NULL && document->count + document->alias_count > 0)
		return document->parts[0].key;
	range = range != NULL ? range : document->ranges;
	return range != NULL ? range->prefix : bytes_of(NULL, 0);
}

static void charge_keys(const struct txn_request *asked, uint32_t count)
{
	if (count > 0)
		front_admit(&asked->http->access,
			&(struct rate_request){ .principal = visit_visitor(asked->visit)->actor.principal,
				.port = RATE_PORT_HTTP,
				.cost = count,
				.admitted = true });
}

static void add_parts(struct txn_request *asked)
{
	for (uint32_t i = 0; asked->txn && i < asked->document.count; i++)
		client_txn_add(asked->txn, &asked->document.parts[i]);
}

static void start_next_call(struct txn_request *asked);

/* Deletes the rows of a scan. The document's own writes follow the last, so that a put replaces a deletion. */
static void delete_scanned(struct txn_request *asked, dom_call *scan)
{
	asked->deleted[asked->deleted_count++] = scan;
	for (size_t i = 0; i < dom_call_rows(scan); i++) {
		if (!auth_allows_key(asked->http, asked->visit, ACCESS_WRITE, row_key(scan, i))) {
			request_free(asked);
			return;
		}
	}
	charge_keys(asked, (uint32_t)dom_call_rows(scan));
	dom_txn_delete_scanned(asked->txn, scan);
	if (current_range(asked) == NULL)
		add_parts(asked);
	start_next_call(asked);
}

static void on_done(dom_call *call, void *arg)
{
	struct txn_request *asked = arg;
	const enum dom_status status = dom_call_status(call);
	const struct bytes key = blamed_key(asked, call);

	if (asked->visit && status == DOM_OK && asked->write && current_range(asked) != NULL) {
		delete_scanned(asked, call);
		return;
	}
	asked->call = call;
	if (asked->visit && status == DOM_OK) {
		answer_items(asked);
		return;
	}
	if (asked->visit && status == DOM_CONFLICT && txn_document_sets_alias(&asked->document, key))
		aliases_refuse_taken(asked->http, asked->visit, key);
	else if (asked->visit && status == DOM_CONFLICT)
		answer_conflict(asked, call, key);
	else if (asked->visit && status == DOM_OUT_OF_BOUNDS)
		answer_out_of_bounds(asked, call, key);
	else if (asked->visit && status == DOM_INVALID && row_key(call, 0).size > 0)
		answer_invalid_key(asked, call);
	else if (asked->visit && status == DOM_TOO_LARGE)
		refuse_too_large(asked->http, asked->visit, dom_call_message(call));
	else if (asked->visit && current_range(asked) != NULL)
		kv_refuse_prefix(asked->http, asked->visit, call, key, "");
	else if (asked->visit)
		kv_refuse(asked->http, asked->visit, call, key, asked->write);
	request_free(asked);
}

/* Such a transaction is checked instead of committed, because a reader may have no right to write. */
static bool only_expects_ranges(const struct txn_document *document)
{
	return document->alias_count + document->range_count == 0 && document->parts[0].is_range &&
	       document->parts[document->count - 1].kind == TXN_EXPECT;
}

static dom_call *commit(struct txn_request *asked, const dom_options *options)
{
	dom_txn *txn = asked->txn;

	for (uint32_t i = 0; txn && i < asked->document.alias_count; i++)
		client_txn_add_alias(txn, &asked->document.parts[asked->document.count + i]);
	asked->txn = NULL;
	return txn ? (only_expects_ranges(&asked->document) ? dom_txn_check : dom_txn_commit)(txn, options) : NULL;
}

static dom_call *read_keys(const struct txn_request *asked, const dom_options *options)
{
	const struct txn_document *document = &asked->document;
	dom_bytes *keys = calloc(document->count + 1, sizeof(*keys));

	for (uint32_t i = 0; keys && i < document->count; i++)
		keys[i] = (dom_bytes){ document->parts[i].key.data, document->parts[i].key.size };
	dom_call *call = keys ? dom_get_many(asked->http->client, keys, document->count, options) : NULL;
	free(keys);
	return call;
}

static dom_call *start_call(struct txn_request *asked, const struct http_request *request)
{
	const struct visitor *visitor = visit_visitor(asked->visit);
	const char *place = visitor_has_place(visitor) ? visitor->place.text : NULL;
	struct home_fields home;
	char parent[64];
	dom_options options = DOM_OPTIONS;
	struct trace_context trace;

	options.actor = &visitor->actor;
	if (kv_field_text(request, "traceparent", parent, sizeof(parent)) && trace_parse(bytes_text(parent), &trace))
		options.traceparent = parent;
	if (current_range(asked) != NULL) {
		options.read_for = place;
		return asked->txn ? client_txn_scan(asked->txn, current_range(asked), &options) : NULL;
	}
	if (!asked->write || only_expects_ranges(&asked->document)) {
		options.read_for = place;
		return asked->write ? commit(asked, &options) : read_keys(asked, &options);
	}
	options.written_for = place;
	kv_read_home(request, &home, &options);
	options.ttl_ms = asked->document.ttl_ms;
	return commit(asked, &options);
}

/* A range whose bounds exclude every key has no condition, so a transaction of such ranges has nothing to send. */
static bool has_nothing_to_commit(const struct txn_request *asked)
{
	for (uint32_t i = 0; i < asked->deleted_count; i++)
		if (dom_call_condition(asked->deleted[i]).size > 0)
			return false;
	return asked->write && current_range(asked) == NULL && asked->document.count + asked->document.alias_count == 0;
}

static void start_next_call(struct txn_request *asked)
{
	struct http_request request;

	if (has_nothing_to_commit(asked)) {
		http_answer_json(asked->http, asked->visit, 200,
			json_envelope("KeySet", client_embed_known(asked->http->client)->name, json_array()));
		request_free(asked);
		return;
	}
	dom_call *call = visit_request(asked->visit, &request) ? start_call(asked, &request) : NULL;

	if (!call) {
		refuse_no_memory(asked->http, asked->visit);
		request_free(asked);
		return;
	}
	dom_call_on_done(call, on_done, asked);
}

static bool allows_part(const struct txn_request *asked, const struct txn_part *part)
{
	const uint8_t rights = part->kind == TXN_ADD	  ? ACCESS_READ | ACCESS_WRITE
			       : part->kind == TXN_EXPECT ? ACCESS_READ
							  : ACCESS_WRITE;

	/* A condition on a key needs either right, which the key's node checks. */
	if (asked->write && part->kind == TXN_EXPECT && !part->is_range)
		return auth_allows_describing(asked->http, asked->visit, part->key);
	return auth_allows_key(asked->http, asked->visit, rights, part->key);
}

/* False: the request has been refused. */
static bool admit(struct txn_request *asked)
{
	const struct txn_document *document = &asked->document;
	const enum status status = asked->parsed;

	if (status == STATUS_NO_MEMORY)
		refuse_no_memory(asked->http, asked->visit);
	else if (status == STATUS_TOO_LARGE)
		refuse_too_large(asked->http, asked->visit, document->why);
	else if (status != STATUS_OK)
		http_refuse(asked->http, asked->visit, 400, "DOM-K004", "invalid request body", document->why,
			"see docs/guides/transactions.md");
	if (status != STATUS_OK)
		return false;
	for (uint32_t i = 0; i < document->range_count; i++)
		if (!auth_allows_key(asked->http, asked->visit, ACCESS_READ, document->ranges[i].prefix))
			return false;
	if (!asked->write && document->range_count > 0)
		return true; /* A scan's pending writes are sent nowhere. */
	uint32_t cost = document->range_count;
	for (uint32_t i = 0; i < document->count + document->alias_count; i++) {
		if (!allows_part(asked, &document->parts[i]))
			return false;
		cost += document->parts[i].kind != TXN_EXPECT || !asked->write;
	}
	charge_keys(asked, cost > 0 ? cost - 1 : 0); /* auth_admit() has charged for one key. */
	return true;
}

static void parse(void *arg)
{
	struct txn_request *asked = arg;

	asked->parsed = (asked->write ? txn_document_parse : txn_document_parse_read)(asked->text, &asked->document);
	if (asked->parsed == STATUS_OK && (asked->write || asked->document.range_count > 0))
		asked->txn = dom_txn_new(asked->http->client);
	if (!asked->write || asked->document.range_count == 0)
		add_parts(asked);
}

static void on_parsed(void *arg)
{
	struct txn_request *asked = arg;

	buffer_unref(asked->copy);
	end_job(asked);
	if (asked->visit && admit(asked))
		start_next_call(asked);
	else
		request_free(asked);
}

void txn_serve(struct http *http, struct visit *visit, const struct http_request *request)
{
	struct txn_request *asked = calloc(1, sizeof(*asked));

	if (!asked) {
		refuse_no_memory(http, visit);
		return;
	}
	asked->http = http;
	asked->visit = visit;
	asked->write = bytes_equal(request->path, bytes_text(HTTP_TXN_PATH));
	asked->text = request->body;
	if (!may_offload(asked, asked->text.size)) {
		refuse_busy(asked);
		return;
	}
	if (asked->text.size > INLINE_MAX) { /* The connection may close, and free the body, while it is parsed. */
		asked->copy = buffer_copy(request->body);
		if (!asked->copy) {
			refuse_no_memory(http, visit);
			request_free(asked);
			return;
		}
		asked->text = buffer_bytes(asked->copy);
	}
	visit_on_left(visit, on_disconnect, asked);
	run_job(asked, asked->text.size, parse, on_parsed);
}
