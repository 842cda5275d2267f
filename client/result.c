/* What a call hands out. The loop writes all of it before it sets `done`, and nothing afterwards, so any thread may
 * read it then. Every accessor accepts a call of any kind. */
#include <stdlib.h>

#include "client/client_internal.h"
#include "wire/large.h"

/* --- setting the result ------------------------------------------------------------------------------------- */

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

bool call_copy_row(struct dom_call *call, const struct call_row *row)
{
	struct part copy = { .pages = call->pages };
	struct bytes key, value;
	const bool copied = part_copy(&copy, row->key, &key) && part_copy(&copy, row->value, &value);

	call->pages = copy.pages;
	if (copied)
		set_row(call, key, value, row->version);
	return copied;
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

/* --- reading it --------------------------------------------------------------------------------------------- */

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

uint64_t dom_call_size(const dom_call *call, size_t row)
{
	struct large_manifest manifest;

	if (row >= dom_call_rows(call))
		return 0;
	if (call->events)
		return call->events[row].size;
	if (call->rows[row].large)
		return large_manifest_decode(call->rows[row].value, &manifest) ? manifest.size : 0;
	return call->download_size != 0 ? call->download_size : call->rows[row].value.size;
}

bool dom_call_is_large(const dom_call *call, size_t row)
{
	return row < dom_call_rows(call) && (call->rows[row].large || call->download_size > VALUE_SIZE_MAX);
}

enum dom_event dom_call_event(const dom_call *call, size_t row)
{
	return row < dom_call_rows(call) && call->events ? call->events[row].kind : DOM_EVENT_NONE;
}

uint64_t dom_call_position(const dom_call *call, size_t row)
{
	return dom_call_event(call, row) != DOM_EVENT_NONE ? call->events[row].position : 0;
}

dom_bytes dom_call_subject(const dom_call *call, size_t row)
{
	if (dom_call_event(call, row) == DOM_EVENT_NONE)
		return (dom_bytes){ NULL, 0 };
	return (dom_bytes){ call->events[row].subject.data, call->events[row].subject.size };
}

dom_bytes dom_call_receipt(const dom_call *call)
{
	return call->kind == &call_kind_composite ? dom_call_value(call, 0) : (dom_bytes){ NULL, 0 };
}

/* NULL unless it is a subject call that has ended. */
static const struct subject_call *subject_of(const dom_call *call)
{
	return is_done(call) ? call->subject : NULL;
}

const char *dom_call_home(const dom_call *call, size_t row)
{
	const struct subject_call *subject = subject_of(call);

	if (dom_call_event(call, row) != DOM_EVENT_NONE)
		return call->events[row].home;
	return subject && row < subject->count ? subject->rows[row].home : "";
}

const char *dom_call_destination(const dom_call *call)
{
	const struct subject_call *subject = subject_of(call);

	return subject ? subject->destination : "";
}

enum dom_subject_state dom_call_subject_state(const dom_call *call)
{
	const struct subject_call *subject = subject_of(call);

	return subject ? subject->state : DOM_SUBJECT_NONE;
}

bool dom_call_is_snapshot(const dom_call *call)
{
	return is_done(call) && call->status == DOM_OK && call->is_snapshot;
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
			 (maybe_applied(call) ? DOM_RESULT_MAYBE_APPLIED : 0) |
			 (dom_call_is_snapshot(call) ? DOM_RESULT_SNAPSHOT : 0),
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
