/* /v1/feeds: creates, lists, deletes, reads and acknowledges feeds through the client library.
 *
 * The node keeps a reader for each consumer between requests. It is only a cache: a new one begins at the first
 * unacknowledged event. So does a read that follows an unacknowledged batch, so a lost response loses no event. A
 * consumer is a principal with a generation. Its requests that name no generation count as one more consumer. */
#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/hash.h"
#include "base/units.h"
#include "client/admin.h"
#include "client/view/feed.h"
#include "client/view/json.h"
#include "client/view/judge.h"
#include "policy/map/feed.h"
#include "server/http/http_internal.h"
#include "wire/feed_page.h"

enum { READERS_MAX = 2 * MAP_FEEDS_MAX, READER_IDLE_S = 300, WAIT_MAX_US = 30000000, BATCH_TEXT_MAX = 17 };

#define UNNAMED UINT64_MAX /* In place of a generation. */

enum feed_action { FEED_LIST, FEED_CREATE, FEED_DELETE, FEED_READ, FEED_ACK };

struct reader {
	struct list link; /* In the port's `feed_readers`. */
	uint64_t feed_id;
	char principal[PRINCIPAL_TEXT_MAX];
	uint64_t generation; /* What its consumer's requests name. */
	dom_feed *feed;
	struct event *idle;
	bool below_level_4;	    /* It was opened then, so it will never have a generation. */
	bool busy;		    /* A request is using it. */
	bool unacknowledged;	    /* The last batch has events. */
	char batch[BATCH_TEXT_MAX]; /* Identifies the last batch. */
};

struct feed_request {
	struct http *http;
	struct visit *visit;
	enum feed_action action;
	struct feed_definition feed;
	struct reader *reader; /* Of a read or acknowledgement, like `generation`. */
	uint64_t generation;
	dom_call *call;
};

static const struct cluster_map *map_of(const struct feed_request *asked)
{
	return asked->http->sources.map(asked->http->sources.arg);
}

/* These return false, like every function here that has refused the request. */
static bool refuse(
	const struct feed_request *asked, unsigned status, const char *code, const char *what, const char *why)
{
	http_refuse(asked->http, asked->visit, status, code, what, why, "see docs/guides/feeds.md");
	return false;
}

static bool refuse_invalid(const struct feed_request *asked, const char *why)
{
	return refuse(asked, 400, "DOM-H002", "invalid request", why);
}

static bool refuse_busy(const struct feed_request *asked, const char *why)
{
	return refuse(asked, 503, "DOM-Q004", "the node is busy", why);
}

static bool refuse_replaced(const struct feed_request *asked)
{
	return refuse(asked, 412, "DOM-F003", "a newer consumer has taken over the feed", "stop this consumer");
}

/* The client library checks this node's place. This checks the place in the caller's certificate. */
static bool may_read(const struct feed_request *asked)
{
	const struct visitor *visitor = visit_visitor(asked->visit);
	const struct policy *home = map_policy_find(map_of(asked), asked->feed.home);
	struct judgement judgement;

	if (!auth_allows_prefix(asked->http, asked->visit, map_feed_prefix(&asked->feed)))
		return false;
	if (!visitor_has_place(visitor))
		return true;
	judge_prefix(map_of(asked), map_feed_prefix(&asked->feed), home != NULL ? home->name : "", &visitor->place,
		&judgement);
	if (judgement.code == NULL)
		return true;
	kv_count_refusal(asked->http, NULL);
	kv_refuse_by_rule(asked->http, asked->visit, &judgement);
	return false;
}

/* Looks up the named feed, which must be the same as in an earlier call, and checks the caller. */
static bool find_feed(struct feed_request *asked)
{
	const struct feed_definition *feed = map_feed_by_name(map_of(asked), asked->feed.name);

	if (feed == NULL || (asked->feed.id != 0 && asked->feed.id != feed->id))
		return refuse(asked, 404, "DOM-M001", "no such feed", "GET " HTTP_FEEDS_PATH " lists the feeds");
	asked->feed = *feed;
	return may_read(asked);
}

/* --- readers ----------------------------------------------------------------------------------------------------- */

static void reader_free(struct reader *reader)
{
	if (reader == NULL)
		return;
	list_remove(&reader->link);
	if (reader->idle != NULL)
		event_free(reader->idle);
	dom_feed_free(reader->feed);
	free(reader);
}

void feeds_close(struct http *http)
{
	LIST_EACH_SAFE(link, &http->feed_readers)
	{
		reader_free(LIST_ENTRY(link, struct reader, link));
	}
}

static void on_idle(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	reader_free(arg);
}

/* The consumer's reader, or NULL. Counts the others, and frees those of deleted feeds and of its predecessors. */
static struct reader *reader_find(const struct feed_request *asked, unsigned *others, bool *replaced)
{
	const bool is_new = asked->generation == 0 && asked->action == FEED_READ;
	const bool gets_generation = is_new && map_feature(map_of(asked), FEATURE_FEED_GENERATIONS);
	struct reader *found = NULL;

	*others = 0;
	*replaced = false;
	LIST_EACH_SAFE(link, &asked->http->feed_readers)
	{
		struct reader *reader = LIST_ENTRY(link, struct reader, link);
		const bool own = reader->feed_id == asked->feed.id &&
				 strcmp(reader->principal, visit_visitor(asked->visit)->actor.principal) == 0;
		const bool rival = own && reader->generation != UNNAMED && asked->generation != UNNAMED;

		*replaced |= rival && asked->generation != 0 && reader->generation > asked->generation;
		if (own && reader->generation == asked->generation && !(gets_generation && reader->below_level_4))
			found = reader;
		else if (!reader->busy && ((rival && is_new) || map_feed_by_id(map_of(asked), reader->feed_id) == NULL))
			reader_free(reader);
		else
			(*others)++;
	}
	return found;
}

static struct reader *reader_new(const struct feed_request *asked)
{
	struct reader *reader = calloc(1, sizeof(*reader));

	if (reader == NULL)
		return NULL;
	list_push_back(&asked->http->feed_readers, &reader->link);
	reader->feed_id = asked->feed.id;
	memcpy(reader->principal, visit_visitor(asked->visit)->actor.principal, sizeof(reader->principal));
	reader->generation = asked->generation;
	reader->below_level_4 = !map_feature(map_of(asked), FEATURE_FEED_GENERATIONS);
	reader->feed = client_feed_resume(
		asked->http->client, asked->feed.name, asked->generation != UNNAMED ? asked->generation : 0);
	reader->idle = evtimer_new(asked->http->base, on_idle, reader);
	if (reader->feed != NULL && reader->idle != NULL)
		return reader;
	reader_free(reader);
	return NULL;
}

/* `batch` is the one to acknowledge, or NULL for a read. */
static bool reader_take(struct feed_request *asked, const char *batch)
{
	unsigned others;
	bool replaced;
	struct reader *reader = reader_find(asked, &others, &replaced);

	if (replaced)
		return refuse_replaced(asked);
	if (reader != NULL && reader->busy)
		return refuse(asked, 409, "DOM-P005", "the feed is in use", "send one request per feed at a time");
	if (batch != NULL && (reader == NULL || strcmp(reader->batch, batch) != 0))
		return refuse(asked, 409, "DOM-P005", "nothing was acknowledged",
			"it is not the last batch that this node returned in the past 5 minutes; read again");
	if (others >= READERS_MAX)
		return refuse_busy(asked, "the limit of 128 feed readers is reached");
	if (reader == NULL && (reader = reader_new(asked)) == NULL)
		return refuse_busy(asked, "it is out of memory");
	if (batch == NULL && reader->unacknowledged) {
		dom_feed_rewind(reader->feed);
		reader->batch[0] = '\0';
	}
	event_del(reader->idle);
	reader->busy = true;
	asked->reader = reader;
	return true;
}

static void reader_return(struct feed_request *asked)
{
	if (asked->reader == NULL)
		return;
	asked->reader->busy = false;
	evtimer_add(asked->reader->idle, &(struct timeval){ .tv_sec = READER_IDLE_S });
	asked->reader = NULL;
}

/* --- answers ----------------------------------------------------------------------------------------------------- */

static json_t *feed_item(const dom_call *call, size_t row)
{
	const dom_bytes name = dom_call_key(call, row), prefix = dom_call_value(call, row);
	const dom_feed_info *info = dom_call_feed(call, row);
	const struct view_feed feed = { bytes_of(name.data, name.size), bytes_of(prefix.data, prefix.size), info->home,
		info->consumer, info->state, info->flags & DOM_FEED_EXISTING, info->max_bytes, info->lag_bytes,
		info->lag_ms, info->retention_percent };

	return view_feed(&feed, FORM_UTF8);
}

static void answer_list(const struct feed_request *asked, const dom_call *call)
{
	json_t *items = json_array();

	for (size_t i = 0; i < dom_call_rows(call); i++)
		json_array_append_new(items, feed_item(call, i));
	http_answer_json(asked->http, asked->visit, 200, json_envelope("FeedList", map_of(asked)->name, items));
}

static void answer_events(struct feed_request *asked, const dom_call *call)
{
	struct reader *reader = asked->reader;
	json_t *items = json_array(), *envelope = json_envelope("FeedEvents", map_of(asked)->name, json_incref(items));

	for (size_t i = 0; i < dom_call_rows(call); i++) {
		const dom_bytes subject = dom_call_subject(call, i);
		const struct view_feed_event event = { changes_row(call, i), dom_event_name(dom_call_event(call, i)),
			dom_call_home(call, i), bytes_of(subject.data, subject.size), dom_call_position(call, i), 0 };

		json_array_append_new(items, view_feed_event(&event, FORM_UTF8, FORM_UTF8));
	}
	if (reader->generation != UNNAMED)
		reader->generation = dom_feed_generation(reader->feed);
	snprintf(reader->batch, sizeof(reader->batch), "%016llx",
		(unsigned long long)hash64_seeded(bytes_text(asked->http->place.text), clock_wall_us()));
	reader->unacknowledged = dom_call_rows(call) > 0;
	set(envelope, "batch", json_string(reader->batch));
	set(envelope, "generation", json_id(dom_feed_generation(reader->feed)));
	set(envelope, "more", json_boolean(dom_call_more(call)));
	reader_return(asked);
	if (json_array_size(items) == dom_call_rows(call))
		http_answer_json(asked->http, asked->visit, 200, json_incref(envelope));
	else
		refuse_busy(asked, "it is out of memory");
	json_decref(items);
	json_decref(envelope);
}

static void answer_failure(struct feed_request *asked, const dom_call *call)
{
	const enum dom_status status = dom_call_status(call);
	const char *why = dom_call_message(call);

	if (dom_status_retryable(status))
		reader_return(asked);
	if (status == DOM_NOT_FOUND) {
		refuse(asked, 404, "DOM-M001", "no such feed", why);
	} else if (status == DOM_CONFLICT && asked->action == FEED_CREATE) {
		refuse(asked, 409, "DOM-P005", "the feed was not created", why);
	} else if (status == DOM_CONFLICT) {
		refuse(asked, 410, "DOM-F001", "the feed has lost events", why);
	} else if (status == DOM_REPLACED) {
		refuse_replaced(asked);
	} else if (status == DOM_RESIDENCY_REFUSED) {
		kv_count_refusal(asked->http, call);
		refuse(asked, 403, "DOM-R005", "refused by a residency rule", why);
	} else {
		kv_refuse(asked->http, asked->visit, call, map_feed_prefix(&asked->feed), false);
	}
}

/* A reader that was not returned may have taken events that nobody has received. */
static void request_free(void *arg)
{
	struct feed_request *asked = arg;

	if (asked->call != NULL && asked->action == FEED_READ)
		dom_call_cancel(asked->call);
	dom_call_free(asked->call);
	reader_free(asked->reader);
	free(asked);
}

static void on_done(dom_call *call, void *arg)
{
	struct feed_request *asked = arg;

	if (dom_call_status(call) != DOM_OK) {
		answer_failure(asked, call);
	} else if (asked->action == FEED_LIST) {
		answer_list(asked, call);
	} else if (asked->action != FEED_READ) {
		reader_return(asked);
		http_answer(asked->http, asked->visit, 204, NULL, NULL);
	} else if (find_feed(asked)) { /* The rules may have changed during the wait. */
		answer_events(asked, call);
	}
	request_free(asked);
}

/* --- requests ---------------------------------------------------------------------------------------------------- */

static bool start_create(struct feed_request *asked, const struct http_request *request, dom_options options)
{
	struct feed_definition *feed = &asked->feed;
	char home[POLICY_NAME_MAX] = "", size[UNITS_TEXT_MAX] = "";
	size_t prefix_size;

	if (!http_parameter(request, "prefix", feed->prefix, sizeof(feed->prefix), &prefix_size))
		return refuse_invalid(asked, "PUT needs ?prefix=PREFIX, percent-encoded and of at most 256 bytes");
	if (!http_parameter_flag(request, "with_existing", &feed->existing))
		return refuse_invalid(asked, "`with_existing` must be true or false");
	if (!http_parameter_text(request, "max_size", size, sizeof(size)) ||
		(size[0] != '\0' && (!parse_size(size, &feed->retain_bytes) || feed->retain_bytes == 0)))
		return refuse_invalid(asked, "`max_size` must be a size such as 512MiB");
	const struct policy *policy = http_parameter_text(request, "home", home, sizeof(home))
					      ? map_policy_by_name(map_of(asked), home)
					      : NULL;

	if (policy == NULL && http_parameter_given(request, "home"))
		return refuse_invalid(asked, "`home` must be the name of a policy");
	feed->prefix_size = (uint16_t)prefix_size;
	feed->home = policy != NULL ? policy->id : 0;
	options.home = policy != NULL ? home : NULL;
	if (!may_read(asked))
		return false;
	asked->call = dom_feed_create(asked->http->client, feed->name, (dom_bytes){ feed->prefix, prefix_size },
		feed->existing ? DOM_FEED_EXISTING : 0, feed->retain_bytes, &options);
	return true;
}

static bool read_generation(struct feed_request *asked, const struct http_request *request)
{
	char text[UNITS_TEXT_MAX] = "";

	asked->generation = UNNAMED;
	if (!http_parameter_given(request, "generation") ||
		(http_parameter_text(request, "generation", text, sizeof(text)) &&
			parse_u64(text, &asked->generation) &&
			feed_generation_is_valid(asked->generation, clock_wall_us()) &&
			(asked->generation == 0 || map_feature(map_of(asked), FEATURE_FEED_GENERATIONS))))
		return true;
	return refuse_invalid(asked, "`generation` must be 0 for a new consumer, and then that of the last read");
}

static bool start_read(struct feed_request *asked, const struct http_request *request, dom_options options)
{
	char wait[UNITS_TEXT_MAX] = "";
	uint64_t wait_us = 0;

	if (!http_parameter_text(request, "wait", wait, sizeof(wait)) ||
		(wait[0] != '\0' && (!parse_duration_us(wait, &wait_us) || wait_us < 1000 || wait_us > WAIT_MAX_US)))
		return refuse_invalid(asked, "`wait` must be a duration from 1ms to 30s");
	if (!reader_take(asked, NULL))
		return false;
	options.timeout_ms = (uint32_t)(wait_us / 1000);
	asked->call = dom_feed_next(asked->reader->feed, &options);
	return true;
}

static bool start_ack(struct feed_request *asked, const struct http_request *request, dom_options options)
{
	char batch[BATCH_TEXT_MAX] = "";

	if (!http_parameter_text(request, "batch", batch, sizeof(batch)) || batch[0] == '\0')
		return refuse_invalid(asked, "an acknowledgement needs ?batch=, with the `batch` of the last read");
	if (!reader_take(asked, batch))
		return false;
	asked->reader->unacknowledged = false;
	asked->call = dom_feed_ack(asked->reader->feed, &options);
	return true;
}

/* Reads the action and the feed's name, which never needs percent-encoding. */
static bool read_path(struct feed_request *asked, const struct http_request *request)
{
	static const struct {
		const char *suffix;
		enum http_method method;
		enum feed_action action;
	} forms[] = { { "", HTTP_PUT, FEED_CREATE }, { "", HTTP_DELETE, FEED_DELETE },
		{ "/read", HTTP_POST, FEED_READ }, { "/ack", HTTP_POST, FEED_ACK } };
	const size_t begin = strlen(HTTP_FEEDS_PATH "/"), size = request->path.size - begin;
	const char *name = (const char *)request->path.data + begin, *slash = memchr(name, '/', size);
	const size_t name_size = slash != NULL ? (size_t)(slash - name) : size;

	if (name_size == 0 || name_size >= FEED_NAME_MAX)
		return refuse_invalid(asked, "a feed's name has 1 to 63 characters");
	memcpy(asked->feed.name, name, name_size);
	for (size_t i = 0; i < sizeof(forms) / sizeof(forms[0]); i++) {
		asked->action = forms[i].action;
		if (request->method == forms[i].method &&
			bytes_equal(bytes_of(name + name_size, size - name_size), bytes_text(forms[i].suffix)))
			return true;
	}
	return refuse_invalid(asked, "use PUT or DELETE on NAME, or POST on NAME/read or NAME/ack");
}

static bool start(struct feed_request *asked, const struct http_request *request)
{
	const dom_options options = { .size = sizeof(options), .actor = &visit_visitor(asked->visit)->actor };

	if (request->path.size < strlen(HTTP_FEEDS_PATH "/")) {
		if (!auth_allows_prefix(asked->http, asked->visit, bytes_text("")))
			return false;
		asked->call = dom_feed_list(asked->http->client, &options);
		return true;
	}
	if (visit_visitor(asked->visit)->proof == PROOF_PROXY)
		return refuse(asked, 403, HTTP_DENIED_CODE, "access denied",
			"a feed's consumer must be an application, not a person");
	if (!read_path(asked, request))
		return false;
	if (asked->action == FEED_CREATE)
		return start_create(asked, request, options);
	if (!find_feed(asked))
		return false;
	if (asked->action != FEED_DELETE)
		return read_generation(asked, request) &&
		       (asked->action == FEED_READ ? start_read : start_ack)(asked, request, options);
	asked->call = dom_feed_delete(asked->http->client, asked->feed.name, &options);
	return true;
}

void feeds_serve(struct http *http, struct visit *visit, const struct http_request *request)
{
	const struct feed_request blank = { .http = http, .visit = visit, .action = FEED_LIST };
	struct feed_request *asked = malloc(sizeof(*asked));

	if (asked == NULL) {
		refuse_busy(&blank, "it is out of memory");
		return;
	}
	*asked = blank;
	if (start(asked, request) && (asked->call != NULL || refuse_busy(asked, "it is out of memory"))) {
		visit_on_left(visit, request_free, asked);
		dom_call_on_done(asked->call, on_done, asked);
	} else {
		request_free(asked);
	}
}
