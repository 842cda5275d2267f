/* client/call.c: a call from its making, on any thread, to its end, on the loop's; and what it hands out. One
 * allocation holds the call, its key and its value, and as a rule the value that comes back. Everything the caller
 * reads is written before `done` is set, and never after. */
#include <stdlib.h>

#include "base/text.h"
#include "base/time_units.h"
#include "client/client_internal.h"
#include "client/composite.h"
#include "client/txn/coordination.h"
#include "client/scan/listing.h"
#include "client/routing/alias_lookup.h"
#include "client/subject/subject.h"

enum { ANSWER_SIZE_MIN = 256, READ_ANSWER_SIZE = 2048 };

static struct bytes area_copy(struct dom_call *call, struct bytes bytes)
{
	uint8_t *to = call->area + call->area_used;
	assert(call->area_used + bytes.size <= call->area_size);
	if (bytes.size > 0)
		memcpy(to, bytes.data, bytes.size);
	call->area_used += bytes.size;
	return bytes_of(to, bytes.size);
}

struct dom_call *call_new(struct dom_client *client, enum call_kind kind, struct bytes key, struct bytes value,
	struct bytes after, uint32_t timeout_ms)
{
	size_t area_size = key.size + value.size + after.size + (value.size == 0 ? READ_ANSWER_SIZE : ANSWER_SIZE_MIN);
	struct dom_call *call = malloc(sizeof(*call) + area_size);
	if (!call)
		return NULL;
	memset(call, 0, offsetof(struct dom_call, run));
	memset(&call->parts, 0, offsetof(struct dom_call, message) - offsetof(struct dom_call, parts));
	call->message[0] = '\0';
	call->served_by[0] = '\0';
	call->home[0] = '\0';
	call->only_home[0] = '\0';
	actor_clear(&call->actor);
	call->rows = NULL;
	call->row_count = 0;
	call->owned = NULL;
	call->area_size = area_size;
	call->area_used = 0;
	atomic_init(&call->refs, 2);
	atomic_init(&call->done, false);
	call->client = client;
	call->handle = client_ref(client);
	call->completion.generation = fork_generation();
	list_init(&call->link);
	run_init(&call->run, call);
	call->kind = (uint8_t)kind;
	call->timeout_ns = (uint64_t)(timeout_ms == 0 ? client->timeout_ms : timeout_ms) * 1000000;
	call->status = DOM_INVALID;
	call->key = area_copy(call, key);
	call->value = area_copy(call, value);
	call->after = area_copy(call, after);
	return call;
}

void call_ref(struct dom_call *call)
{
	atomic_fetch_add_explicit(&call->refs, 1, memory_order_relaxed);
}

void call_unref(struct dom_call *call)
{
	if (atomic_fetch_sub_explicit(&call->refs, 1, memory_order_acq_rel) != 1)
		return;
	assert(call->done);
	parts_free(call->parts);
	rows_free(call->pages);
	watch_unref(call->watch);
	listing_free(call->listing);
	ask_free(call->ask);
	composite_free(call->composite);
	coordination_free(call->coordination);
	subject_call_free(call->subject);
	dom_session_free(call->session);
	client_unref(call->handle);
	if (call->rows != &call->row)
		free(call->rows);
	free(call->owned);
	free(call->events);
	free(call->answer);
	free(call->absences);
	free(call->written_for);
	free(call);
}

/* --- start and end ---------------------------------------------------------------------------------------- */

/* What never leaves the product becomes what it means to a caller. */
static enum dom_status public_status(enum status status)
{
	switch (status) {
	case STATUS_DENIED:
		return DOM_CANNOT_CONNECT;
	case STATUS_UNSUPPORTED:
		return DOM_INVALID;
	case STATUS_NOT_LEADER:
	case STATUS_STALE_MAP:
		return DOM_QUORUM_UNAVAILABLE;
	case STATUS_CORRUPT:
	case STATUS_IO:
	case STATUS_NO_SPACE:
	case STATUS_END:
	case STATUS_NOT_HOME:
	case STATUS_TXN_ABORTED:
	case STATUS_LOCKED:
	case STATUS_KEY_UNAVAILABLE:
		return DOM_BUSY;
	default:
		return (enum dom_status)status;
	}
}

static void set_message(struct dom_call *call, enum status status, const char *message)
{
	struct text text;
	text_init(&text, call->message, sizeof(call->message));
	if (message && message[0] != '\0')
		text_add(&text, message);
	else if (status != STATUS_OK)
		text_add(&text, status_text(status));
}

/* A composite call appears in the statistics as its children. */
static void count(const struct dom_call *call, enum client_stat stat)
{
	if (call->counted && !call->composite)
		observer_count(&call->client->observer, stat);
}

static void count_end(const struct dom_call *call, enum status status)
{
	if (status != STATUS_OK && status != STATUS_NOT_FOUND && status != STATUS_CONFLICT)
		count(call, CLIENT_STAT_CALLS_FAILED);
	if (status == STATUS_UNKNOWN_OUTCOME)
		count(call, CLIENT_STAT_UNKNOWN_OUTCOMES);
	if (status == STATUS_RESIDENCY_REFUSED)
		count(call, CLIENT_STAT_RESIDENCY_REFUSALS);
}

void call_end(struct dom_call *call, enum status status, const char *message)
{
	struct dom_client *client = call->client;
	assert(!call->done);
	set_message(call, status, message); /* It may belong to a child, which is freed below. */
	if (status == STATUS_RESIDENCY_REFUSED && client->own)
		embed_classify_refusal(call);
	if (status == STATUS_INVALID && (call->subject || call->home[0] != '\0' || call->only_home[0] != '\0'))
		fetch_doubted(client); /* The binding or the home may be new. */
	count_end(call, status);
	run_abandon(&call->run);
	if (call->parts)
		parts_stop(call->parts);
	if (call->composite)
		composite_stop(call);
	if (call->coordination)
		coordination_stop(call);
	if (call->has_ticket)
		lanes_return(&client->lanes, &call->ticket);
	if (call->has_permit)
		backlog_pass_permit(client);
	if (call->connects)
		client->connecting = NULL;
	if (call->counted)
		atomic_fetch_sub_explicit(&client->in_flight, 1, memory_order_relaxed);
	list_remove(&call->link);
	call->status = public_status(status);
	if (status == STATUS_RESIDENCY_REFUSED)
		fetch_doubted(client);
	if (call->watch)
		watch_call_ended(call, status, call->message);
	call_finish(call);
}

static dom_call *end_unsubmitted(struct dom_call *call, enum dom_status status, const char *message)
{
	if (call->counted)
		atomic_fetch_sub_explicit(&call->client->in_flight, 1, memory_order_relaxed);
	call->effect = EFFECT_NONE;
	call->status = status;
	set_message(call, (enum status)status, message);
	call_finish(call);
	return call;
}

dom_call *call_refuse(struct dom_call *call, enum dom_status status, const char *message)
{
	assert(status != DOM_OK);
	call->status = status;
	set_message(call, (enum status)status, message);
	return call;
}

void call_guard(struct dom_call *call, const char *policy)
{
	if (!policy)
		return;
	if (strlen(policy) >= sizeof(call->policy))
		call_refuse(call, DOM_POLICY_MISMATCH, "options.policy is too long to be a policy name");
	else
		memcpy(call->policy, policy, strlen(policy) + 1);
}

void call_home(struct dom_call *call, const char *policy)
{
	if (policy[0] == '\0' || strlen(policy) >= sizeof(call->home))
		call_refuse(
			call, DOM_INVALID, "the home is empty or too long; name a policy from the binding's `among`");
	else
		memcpy(call->home, policy, strlen(policy) + 1);
}

void call_only_home(struct dom_call *call, const char *policy)
{
	if (policy && strlen(policy) >= sizeof(call->only_home))
		call_refuse(call, DOM_INVALID, "the home is too long to be a policy name");
	else if (policy)
		memcpy(call->only_home, policy, strlen(policy) + 1);
}

dom_call *call_submit(struct dom_call *call)
{
	struct dom_client *client = call->client;
	if (call->message[0] != '\0') { /* refused while it was made */
		call_finish(call);
		return call;
	}
	if (dom_client_forked(client))
		return end_unsubmitted(call, DOM_CLOSED, CLIENT_FORKED);
	call->counted = call->kind != CALL_NEXT; /* who waits for changes keeps nobody busy */
	if (call->shares_admission && !(client->connect_flags & DOM_CONNECT_BACKLOG))
		call->counted = false;
	if (call->counted &&
		atomic_fetch_add_explicit(&client->in_flight, 1, memory_order_relaxed) >= client->in_flight_max &&
		!(client->connect_flags & DOM_CONNECT_BACKLOG) && !client->closing) {
		client->has_overflowed = true;
		return end_unsubmitted(call, DOM_BUSY,
			"this client has reached in_flight_max; wait for calls to complete, or raise the limit");
	}
	if (queue_on_loop(&client->queue) && !client->closing) {
		client_enter(client);
		call_start(call);
		client_leave(client);
	} else if (!queue_push(&client->queue, call)) {
		return end_unsubmitted(call, DOM_CLOSED, "the client is closed");
	}
	return call;
}

uint64_t call_resend_margin_ns(const struct dom_call *call)
{
	return call->timeout_ns / 8 < 500 * MS_NS ? call->timeout_ns / 8 : 500 * MS_NS;
}

uint64_t call_map_epoch_min(const struct dom_call *call)
{
	bool reads = call->kind == CALL_SCAN || !operation_is_write(call->operation);
	return reads && call->session && call->level == READ_SESSION ? session_map_epoch(call->session) : 0;
}

/* False: the call has ended, or waits in the backlog. */
static bool may_start(struct dom_call *call)
{
	const struct dom_client *client = call->client;
	if (client->closing)
		call_close(call);
	else if (call->cancelled)
		call_cancel(call);
	else if (!client->connected && !call->connects)
		call_end(
			call, STATUS_CANNOT_CONNECT, client->resolved ? client->why : "the client is still connecting");
	else
		return backlog_admit(call);
	return false;
}

void call_start(struct dom_call *call)
{
	struct dom_client *client = call->client;
	struct operation_spec spec;
	list_push_back(&client->calls, &call->link);
	if (call->stage == CALL_NEW)
		count(call, CLIENT_STAT_CALLS_STARTED);
	if (!may_start(call))
		return;
	call->stage = CALL_STARTED;
	if (call->session && router_epoch(client->router) != 0 &&
		!session_join(call->session, router_map(client->router)->cluster)) {
		call_end(call, STATUS_INVALID, "the session belongs to another cluster; start a new session");
		return;
	}
	if (client->own && embed_read(call))
		return;
	if (call->kind == CALL_SCAN) {
		scan_start(call);
		return;
	}
	if (call->kind == CALL_ASK) {
		ask_start(call);
		return;
	}
	if (call->kind == CALL_COMPOSITE) {
		composite_step(call);
		return;
	}
	if (call->kind == CALL_COORDINATED) {
		coordination_start(call, client_now() + call->timeout_ns);
		return;
	}
	if (call->kind == CALL_IMPORT) {
		subject_import_start(call);
		return;
	}
	if (call->kind == CALL_NEXT) {
		watch_next_start(call);
		return;
	}
	if (call->kind == CALL_FEED) {
		watch_feed_start(call);
		return;
	}
	memset(&spec, 0, sizeof(spec));
	spec.operation = call->operation;
	spec.separable = call->separable;
	spec.written_for = call->written_for;
	spec.level = call->level;
	spec.staleness_max_ms = call->staleness_max_ms;
	spec.key = call->key;
	spec.value = call->value;
	spec.after = call->after;
	spec.version = call->version;
	spec.life_us = call->life_us;
	spec.expires_us = call->expires_us;
	spec.trace = call->trace;
	spec.guard = call->policy[0] != '\0' ? call->policy : NULL;
	spec.home = call->home[0] != '\0' ? call->home : NULL;
	spec.task = call->task;
	spec.policy = call->directory;
	spec.map_epoch_min = call_map_epoch_min(call);
	uint64_t now_ns = client_now();
	spec.deadline_ns = now_ns + call->timeout_ns;
	spec.resend_margin_ns = call_resend_margin_ns(call);
	if (operation_is_write(call->operation)) {
		call->has_ticket = lanes_take(&client->lanes, &call->ticket);
		if (!call->has_ticket) {
			call_end(call, STATUS_BUSY,
				"this client has too many writes in flight; wait for some to complete");
			return;
		}
		spec.lanes = &client->lanes;
		spec.ticket = call->ticket;
	}
	if (call->subject && call->subject->lookup)
		alias_lookup_begin(call->subject->lookup, router_map(client->router), &spec);
	run_start(&call->run, &spec, now_ns);
}

/* --- results ------------------------------------------------------------------------------------------------ */

/* The answer's bytes, for as long as the call lives. False: no memory. */
static bool answer_keep(struct dom_call *call, struct bytes bytes, struct bytes *kept)
{
	uint8_t *to = call->area + call->area_used;
	if (bytes.size > call->area_size - call->area_used) {
		to = malloc(bytes.size);
		if (!to)
			return false;
		free(call->owned);
		call->owned = to;
	}
	if (bytes.size > 0)
		memcpy(to, bytes.data, bytes.size);
	*kept = bytes_of(to, bytes.size);
	return true;
}

static void set_row(struct dom_call *call, struct bytes key, struct bytes value, uint64_t version)
{
	call->row = (struct call_row){ .key = key, .value = value, .version = version };
	call->rows = &call->row;
	call->row_count = 1;
}

bool call_set_value(struct dom_call *call, struct bytes value, uint64_t version)
{
	struct bytes kept;
	if (!answer_keep(call, value, &kept))
		return false;
	set_row(call, call->key, kept, version);
	return true;
}

bool call_set_key(struct dom_call *call, struct bytes key, uint64_t version)
{
	struct bytes kept;
	if (!answer_keep(call, key, &kept))
		return false;
	set_row(call, kept, bytes_of(NULL, 0), version);
	return true;
}

void call_set_served_by(struct dom_call *call, uint64_t node_id)
{
	const char *place = router_place_of(call->client->router, node_id);
	if (place)
		memcpy(call->served_by, place, strlen(place) + 1);
}

void call_saw(struct dom_call *call, uint64_t node, uint64_t shard, uint64_t index, uint64_t map_epoch)
{
	call_set_served_by(call, node);
	if (!call->session)
		return;
	session_advance(call->session, shard, index);
	session_saw_map(call->session, map_epoch, router_map(call->client->router));
}

/* --- the face ------------------------------------------------------------------------------------------------- */

static bool is_done(const struct dom_call *call)
{
	return atomic_load_explicit(&call->done, memory_order_acquire);
}

enum dom_status dom_call_status(const dom_call *call)
{
	return is_done(call) ? call->status : DOM_INVALID;
}

const char *dom_call_message(const dom_call *call)
{
	if (!is_done(call))
		return "the call has not completed";
	return call->status == DOM_OK && call->log_level == 0 ? "" : call->message;
}

size_t dom_call_rows(const dom_call *call)
{
	return is_done(call) ? call->row_count : 0;
}

static const struct call_row *row_of(const dom_call *call, size_t row)
{
	return row < dom_call_rows(call) ? &call->rows[row] : NULL;
}

static dom_bytes public_bytes(const struct bytes *bytes)
{
	return bytes ? (dom_bytes){ bytes->data, bytes->size } : (dom_bytes){ NULL, 0 };
}

dom_bytes dom_call_key(const dom_call *call, size_t row)
{
	const struct call_row *at = row_of(call, row);
	return public_bytes(at ? &at->key : NULL);
}

dom_bytes dom_call_value(const dom_call *call, size_t row)
{
	const struct call_row *at = row_of(call, row);
	return public_bytes(at && !at->large ? &at->value : NULL);
}

uint64_t dom_call_version(const dom_call *call, size_t row)
{
	const struct call_row *at = row_of(call, row);
	if (at)
		return at->version;
	return is_done(call) && row == 0 ? call->version : 0;
}

int64_t dom_call_written_us(const dom_call *call, size_t row)
{
	return (int64_t)(dom_call_version(call, row) >> 12);
}

int64_t dom_call_expires_ms(const dom_call *call, size_t row)
{
	const struct call_row *at = row_of(call, row);
	return at && at->expires_us != ROW_GONE ? (int64_t)(at->expires_us / 1000) : 0;
}

bool dom_call_gone(const dom_call *call, size_t row)
{
	const struct call_row *at = row_of(call, row);
	return at && at->expires_us == ROW_GONE;
}

bool dom_call_gap(const dom_call *call)
{
	return is_done(call) && call->gap;
}

bool dom_call_more(const dom_call *call)
{
	return is_done(call) && call->more;
}

bool dom_call_degraded(const dom_call *call)
{
	return is_done(call) && call->degraded;
}

uint32_t dom_call_staleness_ms(const dom_call *call)
{
	return is_done(call) && call->level != READ_STRONG ? call->staleness_ms : 0;
}

const char *dom_call_served_by(const dom_call *call)
{
	return is_done(call) ? call->served_by : "";
}

static bool maybe_applied(const dom_call *call)
{
	if (!is_done(call) || call->status == DOM_OK || call->effect == EFFECT_NONE)
		return false;
	return call->effect == EFFECT_POSSIBLE || call->status == DOM_UNKNOWN_OUTCOME ||
	       (call->status == DOM_CLOSED && operation_is_write(call->operation));
}

void dom_call_result(const dom_call *call, dom_result *result)
{
	*result = (dom_result){ .status = dom_call_status(call),
		.flags = (dom_call_more(call) ? DOM_RESULT_MORE : 0) | (dom_call_gap(call) ? DOM_RESULT_GAP : 0) |
			 (dom_call_degraded(call) ? DOM_RESULT_DEGRADED : 0) |
			 (maybe_applied(call) ? DOM_RESULT_MAYBE_APPLIED : 0),
		.rows = dom_call_rows(call),
		.version = dom_call_version(call, 0),
		.staleness_ms = dom_call_staleness_ms(call),
		.subject_state = dom_call_subject_state(call),
		.message = dom_call_message(call),
		.served_by = dom_call_served_by(call),
		.home = dom_call_home(call, 0),
		.destination = dom_call_destination(call) };
	if (is_done(call) && call->operation == OPERATION_DELETE)
		result->receipt = dom_call_receipt(call);
}

size_t dom_call_read_rows(const dom_call *call, size_t first, dom_row *rows, size_t capacity)
{
	size_t count = 0;
	for (size_t row = first; count < capacity && row < dom_call_rows(call); row++)
		rows[count++] = (dom_row){ .key = dom_call_key(call, row),
			.value = dom_call_value(call, row),
			.version = dom_call_version(call, row),
			.size = dom_call_size(call, row),
			.written_us = dom_call_written_us(call, row),
			.expires_ms = dom_call_expires_ms(call, row),
			.flags = (dom_call_gone(call, row) ? DOM_ROW_GONE : 0) |
				 (dom_call_is_large(call, row) ? DOM_ROW_LARGE : 0) |
				 (uint32_t)dom_call_event(call, row) << DOM_ROW_EVENT_SHIFT };
	return count;
}
