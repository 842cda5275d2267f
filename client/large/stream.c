/* See stream.h. */
#include "client/large/stream.h"

#include <stdio.h>
#include <stdlib.h>

#include "wire/large.h"

static bool copy_text(const char **text)
{
	if (*text == NULL)
		return true;
	*text = strdup(*text);
	return *text != NULL;
}

bool stream_init(struct stream *stream, dom_client *client, dom_bytes key, const dom_options *options)
{
	dom_options *own = &stream->options;
	const bool fits = key.size >= 1 && key.size <= KEY_SIZE_MAX;
	void *name = fits ? malloc(key.size) : NULL;

	atomic_init(&stream->refs, 1);
	stream->client = client_ref(client);
	stream_pace_init(&stream->pace, LARGE_CHUNK_SIZE, false);
	if (name != NULL)
		stream->key = bytes_of(memcpy(name, key.data, key.size), key.size);
	if (!fits)
		stream->key_flaw = key.size == 0 ? "the key is empty" : "the key exceeds 4 KiB";
	stream->key_status = key.size == 0 ? DOM_INVALID : DOM_TOO_LARGE;
	*own = client_options(options);
	session_ref(own->session);
	if (own->actor != NULL) {
		actor_copy(&stream->actor, own->actor);
		own->actor = &stream->actor;
	}
	const char **texts[] = { &own->policy, &own->traceparent, &own->written_for, &own->home, &own->read_for,
		&own->require_home };
	bool copied = name != NULL || !fits;
	for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++)
		copied = copy_text(texts[i]) && copied;
	return copied;
}

static void stream_ref(struct stream *stream)
{
	atomic_fetch_add_explicit(&stream->refs, 1, memory_order_relaxed);
}

void stream_unref(struct stream *stream)
{
	const dom_options *own = &stream->options;

	if (atomic_fetch_sub_explicit(&stream->refs, 1, memory_order_acq_rel) != 1)
		return;
	const void *owned[] = { own->policy, own->traceparent, own->written_for, own->home, own->read_for,
		own->require_home, stream->key.data };
	for (size_t i = 0; i < sizeof(owned) / sizeof(owned[0]); i++)
		free((void *)owned[i]);
	while (stream->count > 0)
		stream_pop(stream);
	stream->release(stream);
	dom_session_free(own->session);
	client_unref(stream->client);
	free(stream);
}

static void release_call(struct composite *composite)
{
	stream_unref(((struct stream_call *)composite)->stream);
}

dom_call *stream_submit(struct stream *stream, enum operation operation, struct bytes data, struct stream_call state)
{
	struct stream_call *own = malloc(sizeof(*own));
	dom_call *call =
		own != NULL ? stream_request_new(stream, operation, stream->key, data, &stream->options) : NULL;

	if (call == NULL) {
		free(own);
		return NULL;
	}
	*own = state;
	own->stream = stream;
	own->composite.release = release_call;
	stream_ref(stream);
	if (stream->key_flaw != NULL)
		call_refuse(call, stream->key_status, stream->key_flaw);
	return composite_submit(call, &own->composite);
}

dom_call *stream_request_new(const struct stream *stream, enum operation operation, struct bytes key,
	struct bytes value, const dom_options *options)
{
	return client_call(stream->client, operation, key, value, bytes_of(NULL, 0), options);
}

static void wake_waiter(struct stream *stream)
{
	struct dom_call *waiter = stream->waiter;

	if (waiter == NULL)
		return;
	stream->waiter = NULL;
	if (!waiter->done)
		composite_wake_at(waiter, client_now());
	call_unref(waiter);
}

static void on_request_done(dom_call *call, void *arg)
{
	struct stream_request *request = arg;
	struct stream *stream = request->stream;

	request->ended = true;
	request->ended_ns = client_now();
	if (call->status == DOM_OK && call->value.size + dom_call_value(call, 0).size >= LARGE_CHUNK_SIZE)
		stream_pace_update(&stream->pace, request->sent_ns, request->ended_ns, call->more);
	wake_waiter(stream);
	stream_unref(stream);
}

static bool submit(struct stream_request *request, struct dom_call *parent)
{
	stream_ref(request->stream);
	request->ended = false;
	request->attempts++;
	request->sent_ns = client_now();
	dom_call_on_done(request->call, on_request_done, request);
	call_submit(request->call);
	return !parent->done; /* Another call's callback may have closed the client. */
}

bool stream_has_room(const struct stream *stream)
{
	return stream->count < stream->pace.window && client_now() >= stream->pace.resume_ns;
}

bool stream_push(struct stream *stream, struct dom_call *parent, dom_call *request)
{
	assert(stream->count < STREAM_WINDOW_MAX);
	if (request == NULL) {
		call_end(parent, STATUS_NO_MEMORY, NULL);
		return false;
	}
	struct stream_request *slot = &stream->requests[(stream->first + stream->count++) % STREAM_WINDOW_MAX];
	*slot = (struct stream_request){ .stream = stream, .call = request };
	return submit(slot, parent);
}

bool stream_retry(struct stream *stream, struct dom_call *parent, dom_call *request)
{
	struct stream_request *slot = stream_oldest_ended(stream);

	if (request == NULL) {
		call_end(parent, STATUS_NO_MEMORY, NULL);
		return false;
	}
	dom_call_free(slot->call);
	slot->call = request;
	return submit(slot, parent);
}

struct stream_request *stream_oldest_ended(struct stream *stream)
{
	struct stream_request *oldest = &stream->requests[stream->first];

	return stream->count > 0 && oldest->ended ? oldest : NULL;
}

void stream_pop(struct stream *stream)
{
	dom_call_free(stream_oldest_ended(stream)->call);
	stream->first = (stream->first + 1) % STREAM_WINDOW_MAX;
	stream->count--;
}

void stream_wait(struct stream *stream, struct dom_call *call)
{
	if (stream->count == 0) {
		composite_wake_at(call, stream->pace.resume_ns);
		return;
	}
	if (stream_oldest_ended(stream) != NULL) { /* It ended as it was submitted. */
		composite_wake_at(call, client_now());
		return;
	}
	if (stream->waiter == call)
		return;
	wake_waiter(stream);
	call_ref(call);
	stream->waiter = call;
}

void stream_end_like(struct dom_call *call, const dom_call *request)
{
	call->version = dom_call_version(request, 0);
	call->degraded = request->degraded;
	call->copies = request->copies;
	call->refused_by_node = request->refused_by_node;
	snprintf(call->served_by, sizeof(call->served_by), "%s", request->served_by);
	call_end(call, (enum status)request->status, request->message);
}
