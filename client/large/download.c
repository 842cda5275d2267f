/* dom_download_*(): reads the key's row once, and then the chunks that its manifest names. The window holds consecutive
 * chunks. Runs on the loop. */
#include <stdlib.h>

#include "client/large/stream.h"
#include "wire/large.h"

struct dom_download {
	struct stream stream;
	uint64_t reads;			/* Started so far. It belongs to the caller's thread. */
	uint64_t newest;		/* The number of the latest read that has reached the loop. */
	dom_call *row;			/* The answer that fixes the version; NULL until there is one. */
	struct large_manifest manifest; /* Of a small value, only `size` is set. */
	uint32_t first;			/* The index of the window's oldest chunk. */
	uint32_t digested;		/* `digest` covers so many chunks from the start. */
	uint64_t digest;
};

static const struct bytes none;

static void release(struct stream *stream)
{
	dom_call_free(((struct dom_download *)stream)->row);
}

dom_download *dom_download_new(dom_client *client, dom_bytes key, const dom_options *options)
{
	struct dom_download *download = calloc(1, sizeof(*download));

	if (download == NULL)
		return NULL;
	download->stream.release = release;
	if (stream_init(&download->stream, client, key, options))
		return download;
	stream_unref(&download->stream);
	return NULL;
}

void dom_download_free(dom_download *download)
{
	if (download != NULL)
		stream_unref(&download->stream);
}

/* False: the step must return. */
static bool read_row(struct dom_download *download, struct dom_call *call)
{
	struct stream *stream = &download->stream;
	dom_call **child = &call->composite->children[0];

	if (*child == NULL) {
		dom_call *get = stream_request_new(stream, OPERATION_GET, stream->key, none, &stream->options);

		(void)!composite_adopt(call, 0, get != NULL ? call_submit(get) : NULL);
		return false;
	}
	if (!(*child)->done)
		return false;
	if (dom_call_rows(*child) == 0) {
		call_ref(*child); /* Ending the call drops it. */
		dom_call *failed = *child;
		stream_end_like(call, failed);
		call_unref(failed);
		return false;
	}
	download->manifest.size = (*child)->row.value.size;
	if ((*child)->row.large && !large_manifest_decode((*child)->row.value, &download->manifest)) {
		call_end(call, STATUS_INVALID, "the value has a format that this client cannot read; upgrade it");
		return false;
	}
	if ((*child)->row.large)
		stream_pace_init(&stream->pace, download->manifest.chunk_size, false);
	download->row = *child;
	*child = NULL;
	return true;
}

/* A chunk never changes, so any replica that has it will do. Only a strong read shows that it is gone. */
static dom_call *chunk_request(const struct dom_download *download, uint32_t index, enum dom_read level)
{
	const struct stream *stream = &download->stream;
	const struct large_key row = { stream->key, LARGE_ROW_CHUNK, download->manifest.upload, index };
	dom_options options = stream->options;
	uint8_t key[LARGE_KEY_SIZE];

	options.session = NULL;
	options.read = level;
	options.staleness_max_ms = 0;
	return stream_request_new(stream, OPERATION_GET, large_key_encode(&row, key), none, &options);
}

/* Requests the chunks up to byte `end`, as far as the window allows. False: the call has ended. */
static bool read_ahead(struct dom_download *download, struct dom_call *call, uint64_t end)
{
	struct stream *stream = &download->stream;

	while (stream_has_room(stream) &&
		(uint64_t)(download->first + stream->count) * download->manifest.chunk_size < end)
		if (!stream_push(stream, call, chunk_request(download, download->first + stream->count, DOM_NEAREST)))
			return false;
	return true;
}

/* Each chunk has its own checksum. Their combination is checked too if the download reads them all. */
static bool digest_matches(struct dom_download *download, uint64_t checksum)
{
	if (download->first == download->digested) {
		download->digest = large_digest_add(download->digest, checksum);
		download->digested++;
	}
	return (uint64_t)download->digested * download->manifest.chunk_size < download->manifest.size ||
	       download->digest == download->manifest.digest;
}

/* Checks the oldest chunk. False: the step must return. */
static bool open_chunk(struct dom_download *download, struct dom_call *call, struct bytes *data)
{
	struct stream *stream = &download->stream;
	const struct stream_request *request = stream_oldest_ended(stream);
	uint64_t checksum;

	if (request == NULL) {
		stream_wait(stream, call);
		return false;
	}
	const dom_call *get = request->call;
	if (get->status == DOM_OK &&
		large_chunk_open(&download->manifest, download->first, get->row.value, data, &checksum) &&
		digest_matches(download, checksum))
		return true;
	const bool answered = get->status == DOM_OK || get->status == DOM_NOT_FOUND;
	if (answered && request->attempts == 1) {
		if (stream_retry(stream, call, chunk_request(download, download->first, DOM_STRONG)))
			stream_wait(stream, call);
		return false;
	}
	if (!answered) { /* It leaves the window, so that the read can be repeated. */
		call_ref(request->call);
		dom_call *failed = request->call;
		stream_pop(stream);
		download->first++;
		stream_end_like(call, failed);
		call_unref(failed);
	} else if (get->status == DOM_NOT_FOUND) {
		call_end(call, STATUS_CONFLICT,
			"the value was overwritten, deleted or expired during the download; start a new one");
	} else {
		call_end(call, STATUS_INVALID, "the value failed its checksum; write it again, or restore it");
	}
	return false;
}

/* Moves the window to the chunk with this index. False: the step must return. */
static bool seek(struct dom_download *download, struct dom_call *call, uint32_t index)
{
	struct stream *stream = &download->stream;

	while (stream->count > 0 && download->first != index) {
		if (stream_oldest_ended(stream) == NULL) {
			stream_wait(stream, call);
			return false;
		}
		stream_pop(stream);
		download->first++;
	}
	download->first = index;
	return true;
}

static bool set_piece(const struct dom_download *download, struct dom_call *call, struct bytes piece, uint64_t end)
{
	const struct stream_call *state = (struct stream_call *)call->composite;
	const dom_call *row = download->row;

	if (!call_set_value(call, piece, row->row.version)) {
		call_end(call, STATUS_NO_MEMORY, NULL);
		return false;
	}
	call->row.expires_us = row->row.expires_us;
	call->download_size = download->manifest.size;
	call->more = state->offset + piece.size < end;
	call->staleness_ms = row->staleness_ms;
	memcpy(call->served_by, row->served_by, sizeof(call->served_by));
	return true;
}

static struct bytes slice(struct bytes data, uint64_t skip, uint64_t size_max)
{
	const size_t left = data.size - (size_t)skip;

	return bytes_of((const uint8_t *)data.data + skip, left < size_max ? left : (size_t)size_max);
}

static void read_chunk(struct dom_download *download, struct dom_call *call, uint64_t offset, uint64_t end)
{
	const uint32_t chunk_size = download->manifest.chunk_size;
	struct bytes data;

	if (!seek(download, call, (uint32_t)(offset / chunk_size)) || !read_ahead(download, call, end) ||
		!open_chunk(download, call, &data))
		return;
	const struct bytes piece = slice(data, offset % chunk_size, end - offset);
	if (!set_piece(download, call, piece, end))
		return;
	if (offset % chunk_size + piece.size == data.size) {
		stream_pop(&download->stream);
		download->first++;
	}
	if (read_ahead(download, call, end))
		call_end(call, STATUS_OK, NULL);
}

static void step(struct dom_call *call)
{
	const struct stream_call *state = (struct stream_call *)call->composite;
	struct dom_download *download = (struct dom_download *)state->stream;

	if (state->number < download->newest) {
		call_end(call, STATUS_CANCELLED, "a later read of the download has replaced this one");
		return;
	}
	download->newest = state->number;
	if (download->row == NULL && !read_row(download, call))
		return;
	const uint64_t size = download->manifest.size;
	if (state->offset > size) {
		call_end(call, STATUS_INVALID, "the offset is beyond the end of the value");
		return;
	}
	const uint64_t length = state->length < size - state->offset ? state->length : size - state->offset;
	if (download->row->row.large && length > 0)
		read_chunk(download, call, state->offset, state->offset + length);
	else if (set_piece(download, call, length > 0 ? slice(download->row->row.value, state->offset, length) : none,
			 state->offset + length))
		call_end(call, STATUS_OK, NULL);
}

dom_call *dom_download_read(dom_download *download, uint64_t offset, uint64_t length)
{
	return stream_submit(&download->stream, OPERATION_GET, none,
		(struct stream_call){
			.composite.step = step, .offset = offset, .length = length, .number = ++download->reads });
}
