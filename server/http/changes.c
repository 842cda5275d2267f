/* server/http/changes.c: /v1/changes/PREFIX: what happens to the keys with a prefix, as events that a browser reads
 * (text/event-stream), through the client library. That judges this node's place; the place in a visitor's
 * certificate is judged here, at the beginning and before each answer is told.
 *
 *     put, gone    one for each change: {"key":...,"value":...,"version":...}
 *     gap          there may have been changes that are not told: read the keys
 *
 * The id of the last event of an answer is where the watch is then; a browser that was cut off shows it by itself
 * (Last-Event-ID), and goes on there. The next answer is asked for when most of the last one has been taken: a slow
 * reader holds one answer here and costs the cluster nothing. */
#include <assert.h>
#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "client/view/change.h"
#include "client/view/json.h"
#include "client/view/judge.h"
#include "server/http/http_internal.h"
#include "wire/message.h"

enum { FOLLOWERS_MAX = 32, UNSENT_MAX = 64 << 10, LOOK_MS = 50, TOKEN_MAX = 5 << 10 };
/* A resumed watch has nothing to report until a key changes. Its status line waits only this long for a refusal. */
enum { RESUME_WAIT_MS = 300 };
static_assert(3 * KEY_SIZE_MAX + TOKEN_MAX / 3 * 4 + (8 << 10) < HTTP_HEAD_MAX, "any watch can be resumed");

struct follower {
	struct http *http;
	struct visit *visit;
	struct buffer *prefix;
	char home[POLICY_NAME_MAX]; /* "": every policy. */
	dom_watch *watch;
	dom_call *call; /* NULL: none is open */
	struct event *look;
	bool streams; /* its first answer has come, and was none that refuses it */
	bool placed;  /* the first gap of a watch from now on is none */
};

static void ask(struct follower *follower);

static void follower_free(struct follower *follower)
{
	if (follower->look != NULL)
		event_free(follower->look);
	dom_call_free(follower->call);
	dom_watch_free(follower->watch);
	buffer_unref(follower->prefix);
	follower->http->followers--;
	free(follower);
}

/* An open call is forgotten, and ends by itself. */
static void on_left(void *arg)
{
	follower_free(arg);
}

/* --- events ------------------------------------------------------------------------------------------------ */

static void send_text(struct follower *follower, const char *text)
{
	struct buffer *piece = buffer_copy(bytes_text(text));

	if (piece != NULL)
		visit_send(follower->visit, piece);
	buffer_unref(piece);
}

/* event, data, and id when it is the last one. */
static void send_event(struct follower *follower, const char *name, json_t *data, const char *id)
{
	char *text = json_dumps(data, JSON_COMPACT);
	size_t size = text == NULL ? 0 : strlen(text) + strlen(name) + strlen(id) + 32;
	char *event = text == NULL ? NULL : malloc(size);

	if (event != NULL) {
		snprintf(event, size, "%s%s%sevent: %s\ndata: %s\n\n", id[0] != '\0' ? "id: " : "", id,
			id[0] != '\0' ? "\n" : "", name, text);
		send_text(follower, event);
	}
	free(event);
	free(text);
	json_decref(data);
}

struct view_change changes_row(const dom_call *call, size_t row)
{
	dom_bytes key = dom_call_key(call, row), value = dom_call_value(call, row);

	return (struct view_change){ .key = bytes_of(key.data, key.size),
		.value = bytes_of(value.data, value.size),
		.gone = dom_call_gone(call, row),
		.version = dom_call_version(call, row),
		.expires_ms = dom_call_expires_ms(call, row),
		.large_size = dom_call_is_large(call, row) ? dom_call_size(call, row) : 0 };
}

static void send_change(struct follower *follower, size_t row, const char *id)
{
	const struct view_change change = changes_row(follower->call, row);

	send_event(follower, change.gone ? "gone" : "put", view_change(&change, FORM_UTF8, FORM_UTF8), id);
}

/* Where the watch is, as an event's id, for the caller to free. NULL: no memory, or it is of so many shards that a
 * request could not show it. */
static char *place_of(const struct follower *follower)
{
	dom_bytes token = dom_watch_token(follower->watch);

	return token.size > TOKEN_MAX ? NULL : form_encode(FORM_BASE64, bytes_of(token.data, token.size));
}

static void tell(struct follower *follower)
{
	size_t rows = dom_call_rows(follower->call);
	char *place = place_of(follower);
	const char *id = place == NULL ? "" : place;

	if (dom_call_gap(follower->call)) {
		json_t *data = json_object();

		set(data, "begins", follower->placed ? json_false() : json_true());
		send_event(follower, "gap", data, rows == 0 ? id : "");
		follower->placed = true;
	} else if (rows == 0) {
		send_text(follower, ":\n\n"); /* nothing has changed: is it still there? */
	}
	for (size_t row = 0; row < rows; row++)
		send_change(follower, row, row + 1 == rows ? id : "");
	free(place);
}

/* --- answers ------------------------------------------------------------------------------------------------ */

static void tell_trouble(struct follower *follower, enum dom_status status, const char *why)
{
	json_t *data = json_object();

	set(data, "status", json_string(dom_status_name(status)));
	set(data, "why", json_string(why));
	send_event(follower, "trouble", data, "");
}

static void on_done(dom_call *call, void *arg)
{
	struct follower *follower = arg;
	struct judgement judgement;
	const struct judgement *barred = kv_prefix_barred(
		follower->http, follower->visit, buffer_bytes(follower->prefix), follower->home, &judgement);
	enum dom_status status = barred != NULL ? DOM_RESIDENCY_REFUSED : dom_call_status(call);
	struct timeval soon = { 0, LOOK_MS * 1000 }, later = { 1, 0 };

	if (barred != NULL || (follower->streams && status == DOM_RESIDENCY_REFUSED)) /* kv_refuse() counts the rest. */
		kv_count_refusal(follower->http, call);
	if (!follower->streams && status != DOM_OK) {
		if (barred != NULL)
			kv_refuse_by_rule(follower->http, follower->visit, barred);
		else
			kv_refuse_prefix(
				follower->http, follower->visit, call, buffer_bytes(follower->prefix), follower->home);
		follower_free(follower);
		return;
	}
	if (!follower->streams) {
		follower->streams = true;
		follower->http->answers.good++;
		visit_field(follower->visit, "Cache-Control", "no-store");
		visit_stream(follower->visit, "text/event-stream");
	}
	if (status == DOM_OK)
		tell(follower);
	else
		tell_trouble(follower, status, barred != NULL ? barred->reason : dom_call_message(call));
	follower->call = NULL;
	dom_call_free(call);
	if (status == DOM_OK || dom_status_retryable(status)) /* else it stays so */
		event_add(follower->look, status == DOM_OK ? &soon : &later);
}

static void on_look(evutil_socket_t fd, short what, void *arg)
{
	struct follower *follower = arg;
	struct timeval soon = { 0, LOOK_MS * 1000 };

	(void)fd;
	(void)what;
	if (visit_unsent(follower->visit) > UNSENT_MAX)
		event_add(follower->look, &soon);
	else
		ask(follower);
}

static void ask(struct follower *follower)
{
	struct timeval later = { 1, 0 };
	dom_options options = DOM_OPTIONS;

	options.actor = &visit_visitor(follower->visit)->actor;
	if (follower->placed && !follower->streams)
		options.timeout_ms = RESUME_WAIT_MS;
	follower->call = dom_watch_next(follower->watch, &options);
	if (follower->call == NULL)
		event_add(follower->look, &later);
	else
		dom_call_on_done(follower->call, on_done, follower);
}

/* --- who comes ----------------------------------------------------------------------------------------------- */

static struct follower *follower_new(
	struct http *http, struct visit *visit, struct bytes prefix, const char *home, struct bytes token)
{
	struct follower *follower = calloc(1, sizeof(*follower));

	if (follower == NULL)
		return NULL;
	http->followers++;
	follower->http = http;
	follower->visit = visit;
	follower->placed = token.size > 0;
	follower->prefix = buffer_copy(prefix);
	snprintf(follower->home, sizeof(follower->home), "%s", home);
	follower->watch = dom_watch_new_in(
		http->client, (dom_bytes){ prefix.data, prefix.size }, home, (dom_bytes){ token.data, token.size });
	follower->look = event_new(http->base, -1, 0, on_look, follower);
	if (follower->prefix != NULL && follower->watch != NULL && follower->look != NULL)
		return follower;
	follower_free(follower);
	return NULL;
}

void changes_begin(struct http *http, struct visit *visit, const struct http_request *request)
{
	const size_t begin = strlen(HTTP_CHANGES_PATH);
	struct bytes path = bytes_of((const char *)request->path.data + begin, request->path.size - begin);
	struct bytes last = http_field(request, "Last-Event-ID");
	uint8_t prefix[KEY_SIZE_MAX], token[TOKEN_MAX];
	char home[POLICY_NAME_MAX];
	size_t prefix_size, token_size = 0;
	struct judgement judgement;
	const struct judgement *barred;
	struct follower *follower;

	if (!http_decode(path, false, prefix, sizeof(prefix), &prefix_size)) {
		http_refuse(http, visit, 400, "DOM-K004", "invalid prefix", kv_key_error(path, prefix_size),
			"append it to " HTTP_CHANGES_PATH ", percent-encoded (%NN)");
		return;
	}
	if (last.size > 0 && !base64_decode(token, sizeof(token), last, &token_size)) {
		http_refuse(http, visit, 400, "DOM-K004", "invalid Last-Event-ID", "it is not valid base64",
			"send the id of the last event received, or omit the field to start from now");
		return;
	}
	if (!http_parameter_text(request, "home", home, sizeof(home))) {
		http_refuse(http, visit, 400, "DOM-H002", "invalid request", "`home` must be a policy's name",
			"see docs/guides/listing.md");
		return;
	}
	if (!auth_allows_prefix(http, visit, bytes_of(prefix, prefix_size)))
		return;
	barred = kv_prefix_barred(http, visit, bytes_of(prefix, prefix_size), home, &judgement);
	if (barred != NULL) {
		kv_count_refusal(http, NULL);
		kv_refuse_by_rule(http, visit, barred);
		return;
	}
	if (http->followers == FOLLOWERS_MAX) {
		http_refuse(http, visit, 503, "DOM-Q004", "the node is busy", "the limit of 32 key watches is reached",
			"close a stream, or use another node");
		return;
	}
	follower = follower_new(http, visit, bytes_of(prefix, prefix_size), home, bytes_of(token, token_size));
	if (follower == NULL) {
		http_refuse(http, visit, 400, "DOM-K004", "cannot start the watch", dom_session_message(),
			"send the id of the last event received, or omit the field to start from now");
		return;
	}
	visit_on_left(visit, on_left, follower);
	ask(follower);
}
