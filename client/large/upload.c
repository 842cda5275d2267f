/* dom_upload_*(): buffers up to 1 MiB, which is written as an ordinary value if nothing follows. Otherwise it begins an
 * upload and sends chunks. The window holds either chunks or one other request. Runs on the loop. */
#include "client/large/upload.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/random.h"
#include "client/large/stream.h"
#include "wire/large.h"

enum {
	IDLE_TIMEOUT_MS = 10 * 60 * 1000,
	ATTEMPTS_MAX = 4,	     /* Of a chunk whose outcome is unknown, or that met an overload. */
	CONDITION_ATTEMPTS_MAX = 32, /* Against a key that keeps changing. */
	RENEWALS_PER_TIMEOUT = 256,  /* A lease is renewed at most so often, so it may end that much early. */
	CHUNK_VALUE_MAX = LARGE_CHUNK_SIZE_NEAR + LARGE_CHECKSUM_SIZE,
	PARTS_MAX = LARGE_TXN_OVERHEAD + CHUNK_VALUE_MAX,
};

static_assert(VALUE_SIZE_MAX % LARGE_CHUNK_SIZE_NEAR == 0, "the buffered start is a number of whole chunks");

enum phase { PHASE_BUFFERING, PHASE_BEGINNING, PHASE_SENDING, PHASE_COMMITTING, PHASE_ABORTING };

struct dom_upload {
	struct stream stream;
	/* These belong to the caller's thread, or are set before the first call. */
	uint64_t submitted; /* Bytes given to dom_upload_write(). */
	uint32_t idle_timeout_ms;
	bool conditional;
	uint64_t expected;
	upload_accepts_fn *accepts; /* May be NULL. */
	void *accepts_arg;

	enum phase phase;
	struct large_upload ids;
	struct large_manifest manifest; /* `size` counts the bytes that were taken from writes. */
	uint32_t next_index;
	uint64_t renew_ns;   /* The first chunk after this time renews the lease. */
	uint64_t sent_size;  /* `manifest.size` when the latest chunk or renewal was sent. */
	uint8_t *buffer;     /* VALUE_SIZE_MAX bytes, of which sent..filled wait. */
	size_t sent, filled; /* Offsets in `buffer`. */
	uint8_t *scratch;    /* A chunk's value, then PARTS_MAX bytes. */
	/* The first failure, which every later call repeats. */
	enum dom_status status;
	char message[MESSAGE_SIZE];
	uint64_t conflict_version;
	bool refused_by_node;
};

static const struct bytes none;
static const char not_in_order[] = "an earlier write of the upload has failed or has not completed";

static void release(struct stream *stream)
{
	struct dom_upload *upload = (struct dom_upload *)stream;

	free(upload->buffer);
	free(upload->scratch);
}

dom_upload *dom_upload_new(dom_client *client, dom_bytes key, const dom_options *options)
{
	struct dom_upload *upload = calloc(1, sizeof(*upload));

	if (upload == NULL)
		return NULL;
	upload->stream.release = release;
	upload->idle_timeout_ms = IDLE_TIMEOUT_MS;
	upload->buffer = malloc(VALUE_SIZE_MAX);
	upload->scratch = malloc(CHUNK_VALUE_MAX + PARTS_MAX);
	if (stream_init(&upload->stream, client, key, options) && upload->buffer != NULL && upload->scratch != NULL)
		return upload;
	stream_unref(&upload->stream);
	return NULL;
}

void dom_upload_expect(dom_upload *upload, uint64_t version)
{
	upload->conditional = true;
	upload->expected = version;
}

void dom_upload_set_idle_timeout(dom_upload *upload, uint32_t timeout_ms)
{
	const uint32_t max_ms = LARGE_LEASE_US_MAX / 1000;

	upload->idle_timeout_ms = timeout_ms == 0 ? IDLE_TIMEOUT_MS : timeout_ms;
	if (upload->idle_timeout_ms > max_ms)
		upload->idle_timeout_ms = max_ms;
}

void upload_set_condition(dom_upload *upload, upload_accepts_fn *accepts, void *arg)
{
	upload->accepts = accepts;
	upload->accepts_arg = arg;
}

/* --- failures ----------------------------------------------------------------------------------------------- */

static void fail(struct dom_upload *upload, enum dom_status status, const char *message)
{
	if (upload->status != DOM_OK)
		return;
	upload->status = status;
	snprintf(upload->message, sizeof(upload->message), "%s", message);
}

static bool conflicts_on_internal_row(const dom_call *request)
{
	return request->status == DOM_CONFLICT && request->row_count == 1 && key_is_internal(request->row.key);
}

/* For a request that has certainly not made the value visible. */
static void fail_like(struct dom_upload *upload, const dom_call *request)
{
	if (upload->status != DOM_OK)
		return;
	upload->refused_by_node = request->refused_by_node;
	if (conflicts_on_internal_row(request)) {
		fail(upload, DOM_CANCELLED, "the upload was idle for too long, or its key was erased; start it again");
	} else if (request->status == DOM_UNKNOWN_OUTCOME) {
		fail(upload, DOM_TIMED_OUT, "a part of the upload was not acknowledged; the key is unchanged");
	} else {
		upload->conflict_version = dom_call_version(request, 0);
		fail(upload, request->status, request->message);
	}
}

static void cancel(struct dom_call *call)
{
	fail((struct dom_upload *)((struct stream_call *)call->composite)->stream, DOM_CANCELLED,
		"a call of the upload was cancelled");
}

static bool commit_was_sent(const struct composite *composite)
{
	return ((const struct dom_upload *)((const struct stream_call *)composite)->stream)->phase == PHASE_COMMITTING;
}

static dom_call *submit(dom_upload *upload, void (*step)(struct dom_call *call), struct bytes data, uint64_t offset)
{
	return stream_submit(&upload->stream, OPERATION_PUT, data,
		(struct stream_call){ .composite = { .step = step, .cancel = cancel, .in_doubt = commit_was_sent },
			.offset = offset });
}

static void end_call(const struct dom_upload *upload, struct dom_call *call)
{
	call->version = upload->conflict_version;
	call->refused_by_node = upload->refused_by_node;
	call_end(call, (enum status)upload->status, upload->message);
}

/* --- requests ----------------------------------------------------------------------------------------------- */

static struct packer begin_parts(const struct dom_upload *upload)
{
	struct packer parts;

	pack_init(&parts, upload->scratch + CHUNK_VALUE_MAX, PARTS_MAX);
	return parts;
}

/* A transaction whose TTL is that of the lease. */
static dom_call *lease_request(const struct dom_upload *upload, struct bytes parts)
{
	dom_options options = upload->stream.options;

	options.session = NULL;
	options.read = DOM_STRONG;
	options.staleness_max_ms = 0;
	options.ttl_ms = upload->idle_timeout_ms;
	options.expires_at_ms = 0;
	return stream_request_new(&upload->stream, OPERATION_TXN, none, parts, &options);
}

static dom_call *begin_request(const struct dom_upload *upload)
{
	struct packer parts = begin_parts(upload);

	large_pack_begin(&parts, &upload->ids, upload->conditional ? &upload->expected : NULL);
	return lease_request(upload, pack_result(&parts));
}

static void pack_renewal_if_due(struct dom_upload *upload, struct packer *parts)
{
	upload->sent_size = upload->manifest.size;
	if (client_now() < upload->renew_ns)
		return;
	large_pack_renewal(parts, &upload->ids);
	upload->renew_ns = client_now() + (uint64_t)upload->idle_timeout_ms * 1000000 / RENEWALS_PER_TIMEOUT;
}

/* Every LARGE_CHUNK_SIZE bytes count as activity, also those that do not fill a larger chunk. */
static bool needs_own_renewal(const struct dom_upload *upload)
{
	return upload->phase == PHASE_SENDING && upload->status == DOM_OK && upload->stream.count == 0 &&
	       upload->filled - upload->sent < upload->manifest.chunk_size && client_now() >= upload->renew_ns &&
	       upload->manifest.size / LARGE_CHUNK_SIZE > upload->sent_size / LARGE_CHUNK_SIZE;
}

static dom_call *renewal_request(struct dom_upload *upload)
{
	struct packer parts = begin_parts(upload);

	large_pack_upload_expected(&parts, &upload->ids);
	pack_renewal_if_due(upload, &parts);
	return lease_request(upload, pack_result(&parts));
}

static dom_call *chunk_request(struct dom_upload *upload, size_t size)
{
	struct packer parts = begin_parts(upload);

	memcpy(upload->scratch, upload->buffer + upload->sent, size);
	const uint64_t checksum = large_chunk_seal(upload->ids.id, upload->next_index, upload->scratch, size);
	large_pack_chunk(
		&parts, &upload->ids, upload->next_index, bytes_of(upload->scratch, size + LARGE_CHECKSUM_SIZE));
	pack_renewal_if_due(upload, &parts);
	dom_call *request = lease_request(upload, pack_result(&parts));
	if (request == NULL)
		return NULL;
	upload->manifest.digest = large_digest_add(upload->manifest.digest, checksum);
	upload->next_index++;
	upload->sent += size;
	if (upload->sent == upload->filled)
		upload->sent = upload->filled = 0;
	return request;
}

static dom_call *commit_request(const struct dom_upload *upload)
{
	const struct stream *stream = &upload->stream;
	uint8_t manifest[LARGE_MANIFEST_SIZE];
	struct packer parts = begin_parts(upload);

	if (upload->ids.version == 0) {
		dom_call *put = stream_request_new(stream, upload->conditional ? OPERATION_CAS : OPERATION_PUT,
			stream->key, bytes_of(upload->buffer, upload->filled), &stream->options);

		if (put != NULL)
			put->version = upload->expected;
		return put;
	}
	large_pack_commit(&parts, &upload->ids, upload->conditional ? &upload->expected : NULL,
		large_manifest_encode(&upload->manifest, manifest));
	return stream_request_new(stream, OPERATION_TXN, none, pack_result(&parts), &stream->options);
}

static dom_call *abort_request(const struct dom_upload *upload)
{
	struct packer parts = begin_parts(upload);

	large_pack_abort(&parts, &upload->ids);
	return lease_request(upload, pack_result(&parts));
}

/* True if the request should be repeated with the key's current version. */
static bool accept_version(struct dom_upload *upload, const struct stream_request *request)
{
	const uint64_t version = dom_call_version(request->call, 0);

	if (request->call->status != DOM_CONFLICT || conflicts_on_internal_row(request->call) ||
		upload->status != DOM_OK || upload->accepts == NULL || !upload->accepts(upload->accepts_arg, version))
		return false;
	if (request->attempts == CONDITION_ATTEMPTS_MAX) {
		fail(upload, DOM_BUSY, "other clients kept changing the key");
		return false;
	}
	upload->expected = version;
	return true;
}

/* An earlier attempt has written the chunk. */
static bool finds_own_chunk(const dom_call *request)
{
	return conflicts_on_internal_row(request) && large_row_of(request->row.key) == LARGE_ROW_CHUNK;
}

/* A begin that is repeated may find its own upload row. */
static void begun(struct dom_upload *upload, const struct stream_request *begin)
{
	const dom_call *request = begin->call;

	if (map_feature(router_map(upload->stream.client->router), FEATURE_NEAR_CHUNKS))
		upload->manifest.chunk_size = stream_pace_chunk_size(begin->ended_ns - begin->sent_ns);
	stream_pace_init(&upload->stream.pace, upload->manifest.chunk_size, true);
	if (request->status == DOM_OK || conflicts_on_internal_row(request))
		upload->ids.version = dom_call_version(request, 0);
	else
		fail_like(upload, request);
	upload->phase = PHASE_SENDING;
}

/* Takes the begin or the chunks that have ended out of the window. False: the call has ended. */
static bool reap(struct dom_upload *upload, struct dom_call *call)
{
	struct stream *stream = &upload->stream;

	for (struct stream_request *request; (request = stream_oldest_ended(stream)) != NULL;) {
		const dom_call *ended = request->call;
		const bool was_shed = ended->status == DOM_BUSY && upload->phase == PHASE_SENDING;
		const bool repeats = (ended->status == DOM_UNKNOWN_OUTCOME || was_shed) &&
				     request->attempts < ATTEMPTS_MAX && upload->status == DOM_OK;

		if (repeats || accept_version(upload, request)) {
			if (!stream_retry(stream, call,
				    repeats ? lease_request(upload, ended->value) : begin_request(upload)))
				return false;
			continue;
		}
		if (upload->phase == PHASE_BEGINNING)
			begun(upload, request);
		else if (ended->status != DOM_OK && !finds_own_chunk(ended))
			fail_like(upload, ended);
		stream_pop(stream);
	}
	return true;
}

/* --- writing ------------------------------------------------------------------------------------------------ */

/* False: the step must return. */
static bool begin(struct dom_upload *upload, struct dom_call *call)
{
	static const char refusal[] = "values above 1 MiB need feature level 2; run `domctl cluster upgrade finalize`";
	const dom_call *refresh = call->composite->children[0];

	if (refresh != NULL && refresh->done && refresh->status == DOM_OK &&
		!map_feature(router_map(call->client->router), FEATURE_LARGE_VALUES)) {
		fail(upload, DOM_TOO_LARGE, refusal);
		return true;
	}
	if (!composite_has_feature(call, FEATURE_LARGE_VALUES, refusal))
		return false;
	upload->ids.key = upload->stream.key;
	while (upload->ids.id == LARGE_ERASURE && upload->status == DOM_OK)
		if (random_bytes(&upload->ids.id, sizeof(upload->ids.id)) != STATUS_OK)
			fail(upload, DOM_BUSY, "the system has no random numbers for the upload's ID");
	if (upload->status != DOM_OK)
		return true;
	upload->manifest.upload = upload->ids.id;
	upload->manifest.chunk_size = LARGE_CHUNK_SIZE;
	upload->phase = PHASE_BEGINNING;
	return stream_push(&upload->stream, call, begin_request(upload));
}

/* Sends full chunks, and with `last` the rest, while the window has room. False: the call has ended. */
static bool send_chunks(struct dom_upload *upload, struct dom_call *call, bool last)
{
	struct stream *stream = &upload->stream;

	while (upload->phase == PHASE_SENDING && upload->status == DOM_OK && stream_has_room(stream)) {
		const size_t waiting = upload->filled - upload->sent, full = upload->manifest.chunk_size;

		if (waiting == 0 || (waiting < full && !last))
			break;
		if (!stream_push(stream, call, chunk_request(upload, waiting < full ? waiting : full)))
			return false;
	}
	return true;
}

/* Copies what fits of the call's bytes. `offset` advances, and `length` counts those that were taken. */
static size_t take_bytes(struct dom_upload *upload, const struct dom_call *call, struct stream_call *state)
{
	const size_t limit = upload->phase == PHASE_BUFFERING ? VALUE_SIZE_MAX : upload->manifest.chunk_size;
	const size_t room = upload->filled < limit ? limit - upload->filled : 0;
	const size_t left = call->value.size - (size_t)state->length;
	const size_t size = left < room ? left : room;

	if (size > 0)
		memcpy(upload->buffer + upload->filled, (const uint8_t *)call->value.data + state->length, size);
	upload->filled += size;
	upload->manifest.size += size;
	state->offset += size;
	state->length += size;
	return size;
}

static void write_step(struct dom_call *call)
{
	struct stream_call *state = (struct stream_call *)call->composite;
	struct dom_upload *upload = (struct dom_upload *)state->stream;

	if (state->offset > LARGE_SIZE_MAX)
		fail(upload, DOM_TOO_LARGE, "the value exceeds 5 GiB");
	if (state->offset != upload->manifest.size)
		fail(upload, DOM_INVALID, not_in_order);
	if (upload->status == DOM_OK && !reap(upload, call))
		return;
	while (upload->status == DOM_OK) {
		const size_t taken = take_bytes(upload, call, state);
		const bool complete = state->length == call->value.size;

		if (!complete && upload->phase == PHASE_BUFFERING && !begin(upload, call))
			return;
		const size_t filled = upload->filled;
		if (!send_chunks(upload, call, false))
			return;
		if (complete)
			break;
		if (taken == 0 && upload->filled == filled && upload->status == DOM_OK) {
			stream_wait(&upload->stream, call);
			return;
		}
	}
	if (!needs_own_renewal(upload) || stream_push(&upload->stream, call, renewal_request(upload)))
		end_call(upload, call);
}

dom_call *dom_upload_write(dom_upload *upload, dom_bytes data)
{
	const uint64_t offset = upload->submitted;

	upload->submitted += data.size;
	/* The step refuses the upload by the offset alone, so that the bytes need no copy. */
	const bool fits = data.size <= LARGE_SIZE_MAX && upload->submitted <= LARGE_SIZE_MAX;
	return submit(
		upload, write_step, fits ? bytes_of(data.data, data.size) : none, fits ? offset : LARGE_SIZE_MAX + 1);
}

/* --- the end ------------------------------------------------------------------------------------------------ */

/* The commit has ended. True: it failed, and the upload is to be aborted. */
static bool committed(struct dom_upload *upload, struct dom_call *call, const struct stream_request *request)
{
	const dom_call *commit = request->call;

	if (accept_version(upload, request)) {
		if (stream_retry(&upload->stream, call, commit_request(upload)))
			stream_wait(&upload->stream, call);
		return false;
	}
	if (commit->status == DOM_OK || dom_status_maybe_applied(commit->status)) {
		stream_end_like(call, commit);
		return false;
	}
	fail_like(upload, commit);
	stream_pop(&upload->stream);
	upload->phase = PHASE_SENDING;
	return true;
}

/* The window is empty. If the abort fails, the lease expires. */
static void send_last_request(struct dom_upload *upload, struct dom_call *call)
{
	if (upload->status != DOM_OK && upload->ids.version == 0) {
		end_call(upload, call);
		return;
	}
	upload->phase = upload->status == DOM_OK ? PHASE_COMMITTING : PHASE_ABORTING;
	if (stream_push(
		    &upload->stream, call, upload->status == DOM_OK ? commit_request(upload) : abort_request(upload)))
		stream_wait(&upload->stream, call);
}

static void commit_step(struct dom_call *call)
{
	const struct stream_call *state = (struct stream_call *)call->composite;
	struct dom_upload *upload = (struct dom_upload *)state->stream;
	struct stream *stream = &upload->stream;

	if (state->offset != upload->manifest.size)
		fail(upload, DOM_INVALID, not_in_order);
	if (upload->phase >= PHASE_COMMITTING && stream_oldest_ended(stream) == NULL) {
		stream_wait(stream, call);
		return;
	}
	if (upload->phase == PHASE_ABORTING) {
		end_call(upload, call);
		return;
	}
	if (upload->phase == PHASE_COMMITTING && !committed(upload, call, stream_oldest_ended(stream)))
		return;
	if (!reap(upload, call) || !send_chunks(upload, call, true))
		return;
	if (stream->count > 0 || (upload->phase == PHASE_SENDING && upload->status == DOM_OK && upload->filled > 0))
		stream_wait(stream, call);
	else
		send_last_request(upload, call);
}

static void abort_step(struct dom_call *call)
{
	struct dom_upload *upload = (struct dom_upload *)((struct stream_call *)call->composite)->stream;
	const struct stream_request *request = stream_oldest_ended(&upload->stream);

	fail(upload, DOM_CANCELLED, "the upload was aborted");
	if (upload->phase == PHASE_ABORTING && request != NULL)
		stream_end_like(call, request->call);
	else if (upload->phase != PHASE_ABORTING && !reap(upload, call))
		return;
	else if (upload->stream.count > 0)
		stream_wait(&upload->stream, call);
	else if (upload->ids.version == 0)
		call_end(call, STATUS_OK, NULL);
	else
		send_last_request(upload, call);
}

static dom_call *finish(dom_upload *upload, void (*step)(struct dom_call *call))
{
	dom_call *call = submit(upload, step, none, upload->submitted);

	stream_unref(&upload->stream);
	return call;
}

dom_call *dom_upload_commit(dom_upload *upload)
{
	return finish(upload, commit_step);
}

dom_call *dom_upload_abort(dom_upload *upload)
{
	return finish(upload, abort_step);
}
