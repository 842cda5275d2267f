/* server/redis/reader.h: requests out of a stream of bytes, however it is cut: arrays of bulks, or lines that a person
 * types. It owns the bytes until the request is done with, so that arguments are views and a long one is copied once,
 * by the kernel.
 *
 * Bounded: a line, an argument, a request each have a largest size, and memory for arguments grows as they come, not as
 * they are announced. After an error nothing more can be read: where the next request begins is not known. */
#ifndef DOMICILE_SERVER_REDIS_READER_H
#define DOMICILE_SERVER_REDIS_READER_H

#include <stdbool.h>
#include <stdint.h>

#include "base/bytes.h"
#include "base/status.h"

enum {
	READER_LINE_MAX = 64 << 10,
	READER_ARGUMENT_MAX = 16 << 20, /* proto-max-bulk-len */
	READER_REQUEST_MAX = 64 << 20,
	READER_ARGUMENTS_MAX = 1 << 20,
	READER_ROOM_MIN = 16 << 10,	    /* a buffer's size while requests are short */
	READER_STRANGER_ARGUMENTS_MAX = 10, /* of who has not said who he is, as in Redis */
	READER_STRANGER_ARGUMENT_MAX = 16 << 10,
};

enum reader_result {
	READER_MORE,	/* feed it */
	READER_REQUEST, /* arguments[0..count) stand until reader_next, reader_room */
	READER_ERROR	/* `error` is the answer */
};

struct reader {
	uint8_t *data;
	size_t begin, at, size, capacity; /* begin: of the request; at: parsed so far; size: filled */
	struct bytes *arguments;	  /* views of data */
	uint32_t count, argument_capacity;
	int64_t awaited;   /* arguments of an array that have not come */
	int64_t bulk;	   /* size of the one that comes; -1: its size is not known yet */
	const char *error; /* for write_error */
	char error_text[64];
};

void reader_init(struct reader *reader);
void reader_free(struct reader *reader);
/* Where more bytes go, at least one. NULL: no memory. */
uint8_t *reader_room(struct reader *reader, size_t *room) MUST;
void reader_filled(struct reader *reader, size_t size);
/* The same request again until reader_done. From a stranger it takes short ones only. */
enum reader_result reader_next(struct reader *reader, bool stranger);
/* Like reader_next(), but it changes and skips no bytes: anything but a non-empty array gives READER_ERROR. The reader
 * must not be empty. */
enum reader_result reader_next_array(struct reader *reader);
void reader_done(struct reader *reader);
void reader_discard(struct reader *reader); /* Forgets all input and any error, but keeps the buffers. */
/* Nothing is kept: between requests, all bytes used. */
bool reader_is_empty(const struct reader *reader);

#endif
