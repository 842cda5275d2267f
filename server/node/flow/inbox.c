/* See inbox.h. */
#include "server/node/flow/inbox.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

static void drop(struct inbox_stream *stream)
{
	free(stream->data);
	*stream = (struct inbox_stream){ 0 };
}

struct bytes inbox_take(struct inbox *inbox, const struct message_fragment *fragment, void **owned)
{
	const struct bytes nothing = bytes_of(NULL, 0);

	assert(fragment->stream < FRAGMENT_STREAMS && fragment->total <= FRAGMENTED_MAX);
	assert(fragment->data.size > 0 && fragment->offset + fragment->data.size <= fragment->total);
	*owned = NULL;
	if (fragment->data.size == fragment->total)
		return fragment->data;
	struct inbox_stream *stream = &inbox->streams[fragment->stream];
	const bool is_same = stream->data != NULL && stream->number == fragment->number;

	if (!is_same && fragment->offset == 0) {
		drop(stream);
		*stream = (struct inbox_stream){
			.data = malloc(fragment->total), .number = fragment->number, .total = fragment->total
		};
	}
	if (stream->data == NULL || stream->number != fragment->number || stream->total != fragment->total ||
		stream->size != fragment->offset)
		return nothing;
	memcpy(stream->data + stream->size, fragment->data.data, fragment->data.size);
	stream->size += (uint32_t)fragment->data.size;
	stream->has_grown = true;
	if (stream->size < stream->total)
		return nothing;
	*owned = stream->data;
	*stream = (struct inbox_stream){ 0 };
	return bytes_of(*owned, fragment->total);
}

void inbox_drop_stale(struct inbox *inbox)
{
	for (unsigned i = 0; i < FRAGMENT_STREAMS; i++) {
		if (!inbox->streams[i].has_grown)
			drop(&inbox->streams[i]);
		inbox->streams[i].has_grown = false;
	}
}

void inbox_deinit(struct inbox *inbox)
{
	for (unsigned i = 0; i < FRAGMENT_STREAMS; i++)
		drop(&inbox->streams[i]);
}
