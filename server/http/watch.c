/* server/http/watch.c: /v1/watch: the cluster as it changes, as events that a browser reads (text/event-stream). Each
 * is an answer of the page of its name, in one line of JSON:
 *
 *     rates                        once a second: what this node did in it
 *     status, rtt, operations      when they differ from the last ones
 *     map                          when the map, a leader, a node's reachability or a replica's health changes
 *     gap                          {"dropped":N}: so many events were left out since this watcher did not take them
 *
 * Who comes, and who comes back after a gap, is told everything anew. An event is made once for all watchers; one of
 * them holds at most a quarter of a megabyte, or one event. */
#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "base/list.h"
#include "server/http/http_internal.h"
#include "client/view/json.h"
#include "client/view/pages.h"
#include "client/view/states.h"

enum { WATCHERS_MAX = 32, UNSENT_MAX = 256 << 10, TICK_MS = 1000 };

enum topic { TOPIC_STATUS, TOPIC_RTT, TOPIC_OPERATIONS, TOPIC_MAP, TOPICS };
static const char *const topics[TOPICS] = { "status", "rtt", "operations", "map" }; /* each a page's name too */

struct watcher {
	struct list link;
	struct watch *watch;
	struct visit *visit;
	bool fresh;	  /* it is to be told everything */
	uint32_t dropped; /* events, since the last that it got */
};
struct watch {
	struct http *http;
	struct event *tick, *now; /* every second; at once */
	struct list watchers;
	uint32_t count;
	bool told;		  /* changes, since the last tick */
	uint64_t digests[TOPICS]; /* of what was last told */
	struct buffer *last[TOPICS];
};

/* --- events ---------------------------------------------------------------------------------------------- */

static struct buffer *event_of(const char *name, const char *kind, const char *cluster, json_t *items)
{
	struct buffer *data = http_json(json_envelope(kind, cluster, items)), *event;
	size_t name_size = strlen(name), size = data == NULL ? 0 : data->size;
	uint8_t *at;

	if (data == NULL || (event = buffer_new(name_size + size + sizeof("event: \ndata: \n\n") - 1)) == NULL) {
		buffer_unref(data);
		return NULL;
	}
	at = event->data;
	memcpy(at, "event: ", 7);
	memcpy(at += 7, name, name_size);
	memcpy(at += name_size, "\ndata: ", 7);
	memcpy(at += 7, data->data, size);
	memcpy(at + size, "\n\n", 2);
	buffer_unref(data);
	return event;
}

static const struct page *page_of(enum topic topic)
{
	for (size_t i = 0; i < PAGES; i++) {
		if (strcmp(pages_list[i].name, topics[topic]) == 0)
			return &pages_list[i];
	}
	abort(); /* the list above is wrong */
}

/* What makes another map of it: counters that always move do not. */
static uint64_t map_digest(const struct cluster_map *map, const struct statuses *statuses)
{
	uint64_t digest = map->epoch;

	for (uint32_t i = 0; i < statuses->count; i++) {
		uint64_t answers = statuses->at[i].json != NULL;

		digest = hash64_seeded(bytes_of(&answers, sizeof(answers)), digest);
	}
	for (uint32_t i = 0; i < map->shard_count; i++) {
		uint64_t leader = statuses_leader(statuses, map->shards[i].id);

		digest = hash64_seeded(bytes_of(&leader, sizeof(leader)), digest);
		for (unsigned j = 0; j < map->shards[i].replica_count; j++) {
			uint64_t health =
				replica_health_of(statuses, map->shards[i].replicas[j].node, map->shards[i].id, leader);

			digest = hash64_seeded(bytes_of(&health, sizeof(health)), digest);
		}
	}
	return digest;
}

/* True: it is another than before, and watch->last has it. */
static bool look(struct watch *watch, enum topic topic, const struct cluster_map *map, const struct statuses *statuses)
{
	const struct page *page = page_of(topic);
	json_t *items = NULL;
	uint64_t digest;

	if (topic == TOPIC_MAP) {
		digest = map_digest(map, statuses);
	} else {
		char *text = json_dumps(items = page->items(map, statuses), JSON_COMPACT);

		digest = text == NULL ? watch->digests[topic] : hash64(bytes_text(text));
		free(text);
	}
	if (watch->last[topic] != NULL && digest == watch->digests[topic]) {
		json_decref(items);
		return false;
	}
	buffer_unref(watch->last[topic]);
	watch->digests[topic] = digest;
	watch->last[topic] =
		event_of(topics[topic], page->kind, map->name, items == NULL ? page->items(map, statuses) : items);
	return watch->last[topic] != NULL;
}

/* --- watchers -------------------------------------------------------------------------------------------- */

static void watcher_send(struct watcher *watcher, struct buffer *event)
{
	size_t unsent = visit_unsent(watcher->visit);

	if (event == NULL)
		return;
	if (watcher->dropped > 0 || (unsent > 0 && unsent + event->size > UNSENT_MAX))
		watcher->dropped++;
	else
		visit_send(watcher->visit, event);
}

/* It has taken all that it was sent, and is told how much it missed. */
static void watcher_return(struct watcher *watcher)
{
	char text[64];
	struct buffer *event;

	if (watcher->dropped == 0 || visit_unsent(watcher->visit) > 0)
		return;
	snprintf(text, sizeof(text), "event: gap\ndata: {\"dropped\":%u}\n\n", watcher->dropped);
	event = buffer_copy(bytes_text(text));
	if (event == NULL)
		return;
	visit_send(watcher->visit, event);
	buffer_unref(event);
	watcher->dropped = 0;
	watcher->fresh = true;
}

/* What has changed to everybody, all of it to who has not had any. Nothing before the nodes have answered. */
static void tell_changes(struct watch *watch)
{
	const struct http_sources *sources = &watch->http->sources;
	const struct cluster_map *map = sources->map(sources->arg);
	bool changed[TOPICS], fresh;
	const struct statuses *statuses = sources->statuses(sources->arg, &fresh);

	if (!fresh)
		return;
	for (unsigned topic = 0; topic < TOPICS; topic++)
		changed[topic] = look(watch, (enum topic)topic, map, statuses);
	LIST_EACH_SAFE(link, &watch->watchers)
	{
		struct watcher *watcher = LIST_ENTRY(link, struct watcher, link);

		for (unsigned topic = 0; topic < TOPICS; topic++) {
			if (changed[topic] || watcher->fresh)
				watcher_send(watcher, watch->last[topic]);
		}
		watcher->fresh = false;
	}
}

static void on_now(evutil_socket_t fd, short what, void *arg)
{
	struct watch *watch = arg;

	(void)fd;
	(void)what;
	tell_changes(watch);
	watch->told = true;
}

static void on_tick(evutil_socket_t fd, short what, void *arg)
{
	struct watch *watch = arg;
	const struct http_sources *sources = &watch->http->sources;
	json_t *rates = json_array();
	struct buffer *event;

	(void)fd;
	(void)what;
	LIST_EACH_SAFE(link, &watch->watchers)
	{
		watcher_return(LIST_ENTRY(link, struct watcher, link));
	}
	if (!watch->told) /* the nodes take long; the map may have changed */
		tell_changes(watch);
	watch->told = false;
	json_array_append_new(rates, sources->rates(sources->arg));
	event = event_of("rates", "Rates", sources->map(sources->arg)->name, rates);
	LIST_EACH_SAFE(link, &watch->watchers)
	{
		watcher_send(LIST_ENTRY(link, struct watcher, link), event);
	}
	buffer_unref(event);
}

/* What nodes have said is told at once, not with the next tick: a line that is cut is seen a second earlier. Not from
 * here: who told may still be at it. */
void watch_told(struct watch *watch)
{
	if (watch->count > 0)
		event_active(watch->now, EV_TIMEOUT, 0);
}

static void watcher_left(void *arg)
{
	struct watcher *watcher = arg;
	struct watch *watch = watcher->watch;

	list_remove(&watcher->link);
	free(watcher);
	if (--watch->count == 0)
		event_del(watch->tick);
}

void watch_begin(struct http *http, struct visit *visit, const struct http_request *request)
{
	struct watch *watch = http->watch;
	struct timeval tick = { TICK_MS / 1000, 0 };
	struct watcher *watcher = watch->count < WATCHERS_MAX ? calloc(1, sizeof(*watcher)) : NULL;

	(void)request;
	if (watcher == NULL) {
		http_refuse(http, visit, 503, "DOM-Q004", "the node is busy",
			"the limit of 32 cluster watches is reached", "close a stream, or use another node");
		return;
	}
	watcher->watch = watch;
	watcher->visit = visit;
	watcher->fresh = true;
	list_init(&watcher->link);
	list_push_back(&watch->watchers, &watcher->link);
	if (watch->count++ == 0)
		event_add(watch->tick, &tick);
	event_active(watch->now, EV_TIMEOUT, 0);
	http->answers.good++;
	visit_field(visit, "Cache-Control", "no-store");
	visit_stream(visit, "text/event-stream");
	visit_on_left(visit, watcher_left, watcher);
}

struct watch *watch_new(struct http *http)
{
	struct watch *watch = calloc(1, sizeof(*watch));

	if (watch == NULL)
		return NULL;
	watch->http = http;
	list_init(&watch->watchers);
	watch->tick = event_new(http->base, -1, EV_PERSIST, on_tick, watch);
	watch->now = event_new(http->base, -1, 0, on_now, watch);
	if (watch->tick != NULL && watch->now != NULL)
		return watch;
	watch_free(watch);
	return NULL;
}

/* All visits are gone, and with them the watchers. */
void watch_free(struct watch *watch)
{
	if (watch == NULL)
		return;
	for (unsigned topic = 0; topic < TOPICS; topic++)
		buffer_unref(watch->last[topic]);
	if (watch->tick != NULL)
		event_free(watch->tick);
	if (watch->now != NULL)
		event_free(watch->now);
	free(watch);
}
