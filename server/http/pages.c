/* server/http/pages.c: the cluster as JSON, in the shapes of docs/schema/: a page is made at most once a second,
 * whoever asks how often. One that shows what nodes say of themselves waits for them, if nobody has looked of late. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/list.h"
#include "server/http/http_internal.h"
#include "client/view/explanation.h"
#include "client/view/feed.h"
#include "client/view/json.h"
#include "client/view/judge.h"
#include "client/view/pages.h"
#include "policy/map/feed.h"
#include "policy/map/subject.h"
#include "wire/message.h"

enum { PAGE_FRESH_MS = 1000 };

/* --- who waits ------------------------------------------------------------------------------------------- */

struct waiting {
	struct list link;
	struct http *http;
	struct visit *visit;
	const struct page *page; /* NULL: to have a key explained */
	struct buffer *key;
	struct place from;
	bool write;
	dom_call *home; /* The lookup of the key's subject; NULL if it has none. */
};
struct pages {
	struct http *http;
	struct list waiting;
	struct {
		struct buffer *body;
		uint64_t made_ns, epoch;
	} made[PAGES];
};

static void waiting_free(void *arg)
{
	struct waiting *waiting = arg;

	list_remove(&waiting->link);
	buffer_unref(waiting->key);
	dom_call_free(waiting->home);
	free(waiting);
}

static struct waiting *waiting_new(struct http *http, struct visit *visit)
{
	struct waiting *waiting = calloc(1, sizeof(*waiting));

	if (waiting == NULL) {
		http_refuse(http, visit, 503, "DOM-Q004", "the node is busy", "it is out of memory", "try again");
		return NULL;
	}
	waiting->http = http;
	waiting->visit = visit;
	list_init(&waiting->link);
	return waiting;
}

/* --- showing them ---------------------------------------------------------------------------------------- */

static const struct statuses *said(struct http *http, bool *fresh)
{
	return http->sources.statuses(http->sources.arg, fresh);
}

/* Borrowed from where it is kept. */
static struct buffer *page_body(struct http *http, const struct page *page, const struct statuses *statuses)
{
	const struct cluster_map *map = http->sources.map(http->sources.arg);
	size_t at = (size_t)(page - pages_list);
	uint64_t now_ns = clock_boot_ns();

	if (http->pages->made[at].body == NULL || http->pages->made[at].epoch != map->epoch ||
		now_ns - http->pages->made[at].made_ns > (uint64_t)PAGE_FRESH_MS * 1000000) {
		buffer_unref(http->pages->made[at].body);
		http->pages->made[at].body =
			http_json(json_envelope(page->kind, map->name, page->items(map, statuses)));
		http->pages->made[at].made_ns = now_ns;
		http->pages->made[at].epoch = map->epoch;
	}
	return http->pages->made[at].body;
}

static void answer_page(struct http *http, struct visit *visit, const struct page *page)
{
	bool fresh;
	struct buffer *body = page_body(http, page, page->nodes ? said(http, &fresh) : NULL);

	visit_field(visit, "Cache-Control", "no-store");
	http_answer(http, visit, body == NULL ? 503 : 200, "application/json", body == NULL ? NULL : buffer_ref(body));
}

/* Not in pages_list, because each viewer gets a different one. */
static const struct page feed_page = { "feed-status", "FeedStatus", true, feed_status_items };

/* A prefix is part of a key, so it is shown only to a caller that could read the feed through this port. */
static bool shows_prefix(struct http *http, struct visit *visit, const struct feed_definition *feed)
{
	const struct cluster_map *map = http->sources.map(http->sources.arg);
	const struct policy *home = map_policy_find(map, feed->home);
	struct judgement judgement;

	if (!auth_viewer_may_read(http, visit_visitor(visit), map_feed_prefix(feed)))
		return false;
	judge_prefix(map, map_feed_prefix(feed), home != NULL ? home->name : "", &http->place, &judgement);
	return judgement.code == NULL &&
	       kv_prefix_barred(http, visit, map_feed_prefix(feed), home != NULL ? home->name : "", &judgement) == NULL;
}

static void answer_feeds(struct http *http, struct visit *visit)
{
	const struct cluster_map *map = http->sources.map(http->sources.arg);
	bool fresh;
	json_t *items = feed_page.items(map, said(http, &fresh));

	for (uint32_t i = 0; json_array_size(items) == map->feed_count && i < map->feed_count; i++)
		if (shows_prefix(http, visit, &map->feeds[i]))
			set_bytes(json_array_get(items, i), "prefix", FORM_UTF8, map_feed_prefix(&map->feeds[i]));
	http_answer_json(http, visit, 200, json_envelope(feed_page.kind, map->name, items));
}

static void answer_explanation(struct waiting *waiting)
{
	struct explanation explanation;
	struct http *http = waiting->http;
	const struct cluster_map *map = http->sources.map(http->sources.arg);
	json_t *items = json_array();
	bool fresh;

	explanation = (struct explanation){ .map = map,
		.key = buffer_bytes(waiting->key),
		.form = FORM_ESCAPE,
		.write = waiting->write,
		.from = waiting->from };
	if (waiting->home != NULL)
		explanation.home = map_policy_by_name(map, dom_call_home(waiting->home, 0));
	explain(&explanation, said(http, &fresh));
	json_array_append_new(items, explanation_item(&explanation));
	http_answer_json(http, waiting->visit, 200, json_envelope("Explanation", map->name, items));
}

static void answer_waiting(struct waiting *waiting)
{
	if (waiting->page == &feed_page)
		answer_feeds(waiting->http, waiting->visit);
	else if (waiting->page != NULL)
		answer_page(waiting->http, waiting->visit, waiting->page);
	else
		answer_explanation(waiting);
	waiting_free(waiting);
}

/* Now, or when the nodes have answered. */
static void answer_when_told(struct pages *pages, struct waiting *waiting)
{
	bool fresh;

	(void)said(pages->http, &fresh);
	if (fresh) {
		answer_waiting(waiting);
		return;
	}
	list_push_back(&pages->waiting, &waiting->link);
	visit_on_left(waiting->visit, waiting_free, waiting);
}

void pages_told(struct pages *pages)
{
	LIST_EACH_SAFE(link, &pages->waiting)
	{
		answer_waiting(LIST_ENTRY(link, struct waiting, link));
	}
}

void pages_show(struct http *http, struct visit *visit, const struct http_request *request)
{
	const struct bytes root = bytes_text("/v1/");

	for (size_t i = 0; i < PAGES && bytes_starts_with(request->path, root); i++) {
		struct bytes name = bytes_of(request->path.data + root.size, request->path.size - root.size);
		struct waiting *waiting;

		if (!bytes_equal(name, bytes_text(pages_list[i].name)))
			continue;
		if (!pages_list[i].nodes) {
			answer_page(http, visit, &pages_list[i]);
			return;
		}
		waiting = waiting_new(http, visit);
		if (waiting == NULL)
			return;
		waiting->page = &pages_list[i];
		answer_when_told(http->pages, waiting);
		return;
	}
	http_refuse(http, visit, 404, "DOM-H001", "path not found", "it is not an API route",
		"docs/guides/http.md lists the paths");
}

void pages_feeds(struct http *http, struct visit *visit, const struct http_request *request)
{
	struct waiting *waiting = waiting_new(http, visit);

	(void)request;
	if (waiting == NULL)
		return;
	waiting->page = &feed_page;
	answer_when_told(http->pages, waiting);
}

static void on_home(dom_call *call, void *arg)
{
	struct waiting *waiting = arg;

	(void)call;
	answer_when_told(waiting->http->pages, waiting);
}

/* If the lookup fails, the key is explained for every possible home. */
static void explain_at_home(struct waiting *waiting)
{
	const struct http *http = waiting->http;
	struct subject subject;
	const struct bytes key = buffer_bytes(waiting->key);
	const struct visitor *visitor = visit_visitor(waiting->visit);
	dom_options options = DOM_OPTIONS;

	options.actor = &visitor->actor;
	if (visitor->certified && visitor->place.text[0] != '\0')
		options.read_for = visitor->place.text;
	if (subject_of_key(http->sources.map(http->sources.arg), key, &subject) == SUBJECT_KEY_USER)
		waiting->home = dom_subject_get(http->client, (dom_bytes){ key.data, key.size }, &options);
	if (waiting->home == NULL) {
		answer_when_told(waiting->http->pages, waiting);
		return;
	}
	visit_on_left(waiting->visit, waiting_free, waiting);
	dom_call_on_done(waiting->home, on_home, waiting);
}

void pages_explain(struct http *http, struct visit *visit, const struct http_request *request)
{
	const struct cluster_map *map = http->sources.map(http->sources.arg);
	uint8_t key[KEY_SIZE_MAX], op[8], from[PLACE_TEXT_MAX + 1];
	size_t key_size, op_size = 0, from_size;
	struct waiting *waiting;
	bool known = true;

	if (!http_parameter(request, "key", key, sizeof(key), &key_size) || key_size == 0) {
		http_refuse(http, visit, 400, "DOM-K004", "invalid key",
			"the parameter `key` is missing, empty or malformed",
			"send ?key=KEY, percent-encoded, with at most 4 KiB");
		return;
	}
	if (http_parameter_given(request, "op") &&
		(!http_parameter(request, "op", op, sizeof(op), &op_size) ||
			(!bytes_equal(bytes_of(op, op_size), bytes_text("put")) &&
				!bytes_equal(bytes_of(op, op_size), bytes_text("get"))))) {
		http_refuse(
			http, visit, 400, "DOM-H002", "invalid operation", "the parameter `op` must be get or put", "");
		return;
	}
	if (!auth_is_viewer(http, visit_visitor(visit)) &&
		!auth_allows_describing(http, visit, bytes_of(key, key_size)))
		return;
	waiting = waiting_new(http, visit);
	if (waiting == NULL)
		return;
	waiting->write = bytes_equal(bytes_of(op, op_size), bytes_text("put"));
	waiting->from = http->place;
	if (http_parameter_given(request, "from")) {
		known = http_parameter(request, "from", from, sizeof(from) - 1, &from_size);
		from[from_size] = '\0';
		known = known && explanation_from(map, (const char *)from, &waiting->from);
	}
	waiting->key = buffer_copy(bytes_of(key, key_size));
	if (!known || waiting->key == NULL) {
		waiting_free(waiting);
		http_refuse(http, visit, 404, "DOM-M001", "no such region",
			"the parameter `from` is neither a region nor a place",
			"use a region from /v1/map, or a full place such as eu/ie/eu-west-1");
		return;
	}
	explain_at_home(waiting);
}

struct pages *pages_new(struct http *http)
{
	struct pages *pages = calloc(1, sizeof(*pages));

	if (pages == NULL)
		return NULL;
	pages->http = http;
	list_init(&pages->waiting);
	return pages;
}

/* All visits are gone, and with them who waited. */
void pages_free(struct pages *pages)
{
	if (pages == NULL)
		return;
	for (size_t i = 0; i < PAGES; i++)
		buffer_unref(pages->made[i].body);
	free(pages);
}
