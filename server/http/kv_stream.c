/* See kv_stream.h. */
#include "server/http/kv_stream.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/large/upload.h"
#include "server/http/range.h"
#include "wire/large.h"

#define CONTENT_TYPE "application/octet-stream"

bool kv_stream_admit(struct http *http, struct visit *visit)
{
	if (http->streams < KV_STREAMS_MAX)
		return true;
	http_refuse(http, visit, 503, "DOM-Q004", "the node is busy", "it is already transferring 32 large values",
		"try again shortly, or use another node");
	return false;
}

/* --- uploads ------------------------------------------------------------------------------------------------ */

struct kv_upload {
	struct http *http;
	struct visit *visit; /* NULL after a cancellation, when `http` may be gone too. */
	dom_upload *upload;  /* NULL once the commit has started. */
	dom_call *call;	     /* The open write or commit, or NULL. */
	bool last;	     /* That write has the end of the body. */
	kv_uploaded_fn *uploaded;
	void *arg;
};

static void end_upload(struct kv_upload *stream, dom_call *call)
{
	if (stream->upload != NULL) {
		upload_set_condition(stream->upload, NULL, NULL); /* Its argument is about to be freed. */
		dom_call_free(dom_upload_abort(stream->upload));
	}
	if (stream->visit != NULL)
		stream->http->streams--;
	stream->uploaded(stream->arg, call);
	free(stream);
}

static void on_body(void *arg, struct bytes data, bool last);

static void await_call(struct kv_upload *stream, dom_call *call, dom_done_fn *done)
{
	stream->call = call;
	if (call != NULL)
		dom_call_on_done(call, done, stream);
	else
		end_upload(stream, NULL);
}

static void on_committed(dom_call *call, void *arg)
{
	end_upload(arg, call);
}

static void on_written(dom_call *call, void *arg)
{
	struct kv_upload *stream = arg;
	dom_upload *upload = stream->upload;

	if (dom_call_status(call) != DOM_OK) {
		end_upload(stream, call);
		return;
	}
	dom_call_free(call);
	stream->call = NULL;
	if (!stream->last) {
		visit_read_body(stream->visit, on_body, stream);
		return;
	}
	stream->upload = NULL;
	await_call(stream, dom_upload_commit(upload), on_committed);
}

static void on_body(void *arg, struct bytes data, bool last)
{
	struct kv_upload *stream = arg;

	stream->last = last;
	await_call(stream, dom_upload_write(stream->upload, (dom_bytes){ data.data, data.size }), on_written);
}

struct kv_upload *kv_upload_start(
	struct http *http, struct visit *visit, dom_upload *upload, kv_uploaded_fn *uploaded, void *arg)
{
	struct kv_upload *stream = malloc(sizeof(*stream));

	if (stream == NULL) {
		dom_call_free(dom_upload_abort(upload));
		return NULL;
	}
	*stream =
		(struct kv_upload){ .http = http, .visit = visit, .upload = upload, .uploaded = uploaded, .arg = arg };
	http->streams++;
	visit_read_body(visit, on_body, stream);
	return stream;
}

/* A commit that has started goes on, as any write does. */
void kv_upload_cancel(struct kv_upload *stream)
{
	stream->http->streams--;
	stream->visit = NULL;
	if (stream->upload == NULL)
		return;
	dom_call_free(stream->call);
	end_upload(stream, NULL);
}

/* --- downloads ---------------------------------------------------------------------------------------------- */

struct kv_download {
	struct http *http;
	struct visit *visit;
	struct buffer *key;
	dom_download *download;
	dom_call *call;		 /* The open read, or NULL. */
	struct byte_range range; /* What is left to send. */
	uint64_t size;		 /* Of the whole value. */
	unsigned status;	 /* 200 or 206; 0 once the head is sent. */
	bool counted;		 /* In http->streams. */
};

static void end_download(void *arg)
{
	struct kv_download *stream = arg;

	stream->http->streams -= stream->counted;
	dom_call_free(stream->call);
	dom_download_free(stream->download);
	buffer_unref(stream->key);
	free(stream);
}

static void add_fields(const struct kv_download *stream)
{
	char text[80];

	if (stream->status == 206) {
		snprintf(text, sizeof(text), "bytes %" PRIu64 "-%" PRIu64 "/%" PRIu64, stream->range.offset,
			stream->range.offset + stream->range.length - 1, stream->size);
		visit_field(stream->visit, "Content-Range", text);
	}
	visit_field(stream->visit, "Cache-Control", "no-store");
}

/* After the head, only a body that is too short can tell the client of a failure. */
static void fail_download(struct kv_download *stream)
{
	if (stream->status == 0)
		visit_abort(stream->visit);
	else if (stream->call == NULL || dom_call_status(stream->call) == DOM_OK)
		http_refuse(stream->http, stream->visit, 503, "DOM-Q004", "the value cannot be sent",
			"the node is out of memory, or the rules have just changed", "try again");
	else if (dom_call_status(stream->call) == DOM_CONFLICT)
		http_refuse(stream->http, stream->visit, 503, "DOM-Q004", "the value has just changed",
			dom_call_message(stream->call), "try again");
	else
		kv_refuse(stream->http, stream->visit, stream->call, buffer_bytes(stream->key), false);
	end_download(stream);
}

static void read_piece(void *arg);

static void on_piece(dom_call *call, void *arg)
{
	struct kv_download *stream = arg;
	const dom_bytes data = dom_call_value(call, 0);
	const bool good = dom_call_status(call) == DOM_OK &&
			  kv_place_may_read(stream->http, stream->visit, buffer_bytes(stream->key));
	struct buffer *piece = good ? buffer_copy(bytes_of(data.data, data.size)) : NULL;

	if (piece == NULL) {
		fail_download(stream);
		return;
	}
	if (stream->status != 0)
		add_fields(stream);
	if (stream->status != 0 && data.size == stream->range.length) {
		http_answer(stream->http, stream->visit, stream->status, CONTENT_TYPE, piece);
		end_download(stream);
		return;
	}
	if (stream->status != 0) {
		stream->http->answers.good++;
		visit_answer_in_pieces(stream->visit, stream->status, CONTENT_TYPE, stream->range.length);
		stream->status = 0;
	}
	stream->range.offset += data.size;
	stream->range.length -= data.size;
	const bool last = !dom_call_more(call);
	dom_call_free(call);
	stream->call = NULL;
	visit_send_piece(stream->visit, piece, last ? NULL : read_piece, stream);
	buffer_unref(piece);
	if (last)
		end_download(stream);
}

static void read_piece(void *arg)
{
	struct kv_download *stream = arg;

	stream->call = dom_download_read(stream->download, stream->range.offset,
		visit_method(stream->visit) == HTTP_HEAD ? 0 : stream->range.length);
	if (stream->call != NULL)
		dom_call_on_done(stream->call, on_piece, stream);
	else if (stream->status != 0) /* Otherwise this runs within an event of the connection, which times out. */
		fail_download(stream);
}

void kv_download_answer(struct http *http, struct visit *visit, struct buffer *key, dom_download *download,
	const dom_call *opened, const char *etag)
{
	struct kv_download *stream = malloc(sizeof(*stream));
	struct http_request request;
	char text[40];

	if (stream == NULL || !visit_request(visit, &request)) {
		free(stream);
		dom_download_free(download);
		http_refuse(http, visit, 503, "DOM-Q004", "the node is busy", "it is out of memory", "try again");
		return;
	}
	*stream = (struct kv_download){ .http = http,
		.visit = visit,
		.key = buffer_ref(key),
		.download = download,
		.size = dom_call_size(opened, 0) };
	stream->status = range_select(&request, etag, stream->size, &stream->range);
	const bool counts =
		dom_call_is_large(opened, 0) && stream->range.length > LARGE_CHUNK_SIZE && request.method != HTTP_HEAD;
	if (stream->status == 416) {
		snprintf(text, sizeof(text), "bytes */%" PRIu64, stream->size);
		visit_field(visit, "Content-Range", text);
		http_refuse(http, visit, 416, "DOM-K004", "the range cannot be satisfied",
			"it begins at or beyond the end of the value", "Content-Range gives the value's size");
		end_download(stream);
	} else if (counts && !kv_stream_admit(http, visit)) {
		end_download(stream);
	} else {
		http->streams += counts;
		stream->counted = counts;
		visit_on_left(visit, end_download, stream);
		read_piece(stream);
	}
}
