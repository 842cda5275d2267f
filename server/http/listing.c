/* /v1/keys/PREFIX, /v1/subject-list/PREFIX and /v1/subject-export/NAME: one page per request, through the embedded
 * client. That checks this node's place, and with `read_for` the place in the visitor's certificate. */
#include <stdlib.h>
#include <string.h>

#include "base/units.h"
#include "client/scan/cursor.h"
#include "client/embed.h"
#include "client/view/form.h"
#include "client/view/json.h"
#include "server/http/http_internal.h"

enum page_kind { PAGE_OF_KEYS, PAGE_OF_SUBJECTS, PAGE_OF_EXPORT };

static const struct {
	const char *path, *json_kind;
} page_kinds[] = {
	[PAGE_OF_KEYS] = { HTTP_KEYS_PATH, "KeyList" },
	[PAGE_OF_SUBJECTS] = { HTTP_SUBJECT_LIST_PATH, "SubjectList" },
	[PAGE_OF_EXPORT] = { HTTP_SUBJECT_EXPORT_PATH, "KeyList" },
};

struct page_request {
	struct http *http;
	struct visit *visit;
	dom_call *call;
	dom_call *aliases; /* With the first page of an export; otherwise NULL. */
	enum page_kind kind;
	dom_range range; /* Points into the arrays below. */
	char home[POLICY_NAME_MAX];
	uint8_t prefix[KEY_SIZE_MAX], start[KEY_SIZE_MAX], end[KEY_SIZE_MAX], cursor[2 * CURSOR_SIZE_MAX];
};

static void request_free(void *arg)
{
	struct page_request *asked = arg;

	dom_call_free(asked->call);
	dom_call_free(asked->aliases);
	free(asked);
}

static json_t *row_item(const struct page_request *asked, size_t index)
{
	json_t *item = json_object();
	dom_row row;

	dom_call_read_rows(asked->call, index, &row, 1);
	const struct bytes key = bytes_of(row.key.data, row.key.size);
	if (asked->kind == PAGE_OF_SUBJECTS) {
		set_bytes(item, "subject", FORM_UTF8, key);
		set(item, "home", json_stringn(row.value.data, row.value.size));
		return item;
	}
	set_bytes(item, "key", FORM_UTF8, key);
	if ((row.flags & DOM_ROW_LARGE) != 0)
		set(item, "size", json_integer((json_int_t)row.size));
	else if ((asked->range.flags & DOM_RANGE_KEYS_ONLY) == 0)
		set_bytes(item, "value", FORM_UTF8, bytes_of(row.value.data, row.value.size));
	set(item, "version", json_id(row.version));
	set(item, "written_at", json_time_us((uint64_t)row.written_us));
	set(item, "expires_at", json_time_us((uint64_t)row.expires_ms * 1000));
	return item;
}

static void answer_page(const struct page_request *asked)
{
	const dom_bytes cursor = dom_call_cursor(asked->call);
	json_t *items = json_array();

	for (size_t row = 0; row < dom_call_rows(asked->call); row++)
		json_array_append_new(items, row_item(asked, row));
	const bool names_only = asked->kind == PAGE_OF_KEYS && (asked->range.flags & DOM_RANGE_KEYS_ONLY) != 0;
	json_t *page = json_envelope(names_only ? "KeyNameList" : page_kinds[asked->kind].json_kind,
		client_embed_known(asked->http->client)->name, items);
	set(page, "cursor", cursor.size > 0 ? json_stringn(cursor.data, cursor.size) : json_null());
	if (asked->aliases != NULL)
		set(page, "aliases", aliases_listed(asked->aliases, bytes_of(asked->prefix, asked->range.prefix.size)));
	http_answer_json(asked->http, asked->visit, 200, page);
}

static void on_done(dom_call *call, void *arg)
{
	struct page_request *asked = arg;
	const struct bytes prefix = bytes_of(asked->prefix, asked->range.prefix.size);

	if (dom_call_status(call) == DOM_OK && asked->aliases != NULL && call != asked->aliases) {
		dom_call_on_done(asked->aliases, on_done, asked);
		return;
	}
	if (dom_call_status(call) == DOM_OK)
		answer_page(asked);
	else if (dom_call_status(call) == DOM_CONFLICT)
		http_refuse(asked->http, asked->visit, 409, "DOM-P005", "the export cannot continue",
			dom_call_message(call), "repeat the request without `cursor`");
	else if (asked->kind == PAGE_OF_EXPORT)
		kv_refuse(asked->http, asked->visit, call, prefix, false);
	else
		kv_refuse_prefix(asked->http, asked->visit, call, prefix, asked->home);
	request_free(asked);
}

static bool read_bytes(
	const struct http_request *request, const char *name, uint8_t *memory, size_t capacity, dom_bytes *bytes)
{
	bytes->data = memory;
	return !http_parameter_given(request, name) || http_parameter(request, name, memory, capacity, &bytes->size);
}

/* Returns what is wrong with the parameters, or NULL. */
static const char *read_range(const struct http_request *request, struct page_request *asked)
{
	dom_range *range = &asked->range;
	bool reverse = false, keys_only = false, index = false;
	char limit_text[8] = "";
	uint64_t limit = SCAN_ROWS_MAX;

	if (!read_bytes(request, "cursor", asked->cursor, sizeof(asked->cursor), &range->cursor))
		return "`cursor` is malformed or too long";
	if (asked->kind == PAGE_OF_EXPORT)
		return NULL;
	if (!read_bytes(request, "start", asked->start, sizeof(asked->start), &range->start) ||
		!read_bytes(request, "end", asked->end, sizeof(asked->end), &range->end))
		return "`start` and `end` must be percent-encoded keys of at most 4 KiB";
	if (!http_parameter_flag(request, "reverse", &reverse) ||
		!http_parameter_flag(request, "keys_only", &keys_only) ||
		(asked->kind == PAGE_OF_KEYS && !http_parameter_flag(request, "index", &index)))
		return "`reverse`, `keys_only` and `index` must be true or false";
	if (!http_parameter_text(request, "home", asked->home, sizeof(asked->home)))
		return "`home` must be a policy's name";
	if (!http_parameter_text(request, "limit", limit_text, sizeof(limit_text)) ||
		(limit_text[0] != '\0' && !parse_u64(limit_text, &limit)) || limit < 1 || limit > SCAN_ROWS_MAX)
		return "`limit` must be between 1 and 1000";
	range->home = asked->home;
	range->limit = (uint32_t)limit;
	range->flags = (reverse ? DOM_RANGE_REVERSE : 0) | (keys_only ? DOM_RANGE_KEYS_ONLY : 0) |
		       (index ? DOM_RANGE_INDEX : 0);
	return NULL;
}

/* False: the request was refused. */
static bool read_request(const struct http_request *request, struct page_request *asked, dom_options *options)
{
	const size_t begin = strlen(page_kinds[asked->kind].path);
	const struct bytes path = bytes_of((const char *)request->path.data + begin, request->path.size - begin);
	size_t size;

	if (!http_decode(path, false, asked->prefix, sizeof(asked->prefix), &size)) {
		http_refuse(asked->http, asked->visit, 400, "DOM-K004", "invalid prefix or subject",
			kv_key_error(path, size), "append it to the path, percent-encoded (%NN)");
		return false;
	}
	asked->range = (dom_range){ .size = sizeof(dom_range), .prefix = { asked->prefix, size } };
	const char *why = read_range(request, asked);
	if (why == NULL && asked->kind == PAGE_OF_KEYS && !kv_read_level(http_field(request, "Dom-Read"), options))
		why = "Dom-Read must be strong, nearest or bounded=MS";
	if (why == NULL)
		return auth_allows_prefix(asked->http, asked->visit, bytes_of(asked->prefix, size));
	http_refuse(asked->http, asked->visit, 400, "DOM-H002", "invalid request", why, "see docs/guides/listing.md");
	return false;
}

static dom_call *start_call(struct page_request *asked, dom_options *options)
{
	const struct visitor *visitor = visit_visitor(asked->visit);
	dom_client *client = asked->http->client;

	options->actor = &visitor->actor;
	options->read_for = visitor_has_place(visitor) ? visitor->place.text : NULL;
	if (asked->kind == PAGE_OF_EXPORT && asked->range.cursor.size == 0) {
		asked->aliases = dom_alias_list(client, asked->range.prefix, options);
		if (asked->aliases == NULL)
			return NULL;
	}
	if (asked->kind == PAGE_OF_EXPORT)
		return dom_subject_export(client, asked->range.prefix, asked->range.cursor, options);
	return (asked->kind == PAGE_OF_KEYS ? dom_scan_range : dom_subject_list)(client, &asked->range, options);
}

void listing_serve(struct http *http, struct visit *visit, const struct http_request *request)
{
	struct page_request *asked = calloc(1, sizeof(*asked));
	dom_options options = DOM_OPTIONS;

	if (asked != NULL) {
		asked->http = http;
		asked->visit = visit;
		while (asked->kind != PAGE_OF_EXPORT &&
			!bytes_starts_with(request->path, bytes_text(page_kinds[asked->kind].path)))
			asked->kind++;
		if (!read_request(request, asked, &options)) {
			free(asked);
			return;
		}
		asked->call = start_call(asked, &options);
	}
	if (asked == NULL || asked->call == NULL) {
		if (asked != NULL)
			request_free(asked);
		http_refuse(http, visit, 503, "DOM-Q004", "the node is busy", "it is out of memory", "try again");
		return;
	}
	visit_on_left(visit, request_free, asked);
	dom_call_on_done(asked->call, on_done, asked);
}
