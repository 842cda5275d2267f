/* Incremental decoder for the chunked transfer coding (RFC 9112, section 7.1). Chunk extensions and trailer fields are
 * discarded. Every line must end with CRLF, so a proxy cannot disagree with us about where the body ends.
 * Does no I/O and allocates nothing. */
#ifndef DOMICILE_SERVER_HTTP_CHUNKED_H
#define DOMICILE_SERVER_HTTP_CHUNKED_H

#include "base/bytes.h"
#include "base/status.h"

/* Bytes per body that carry no data: extensions, trailers and the padding of chunk sizes beyond 16 digits. */
enum { CHUNKED_METADATA_MAX = 8192 };

enum chunked_state {
	CHUNKED_SIZE,
	CHUNKED_AFTER_SIZE,
	CHUNKED_EXTENSION,
	CHUNKED_DATA,
	CHUNKED_AFTER_DATA,
	CHUNKED_TRAILER_START,
	CHUNKED_TRAILER_NAME,
	CHUNKED_TRAILER_VALUE,
	CHUNKED_LINE_FEED,
	CHUNKED_DONE,
};

/* To begin, set `room` and leave the other fields zero. */
struct chunked {
	uint64_t room;	    /* Data bytes that the body may still have. */
	uint64_t remaining; /* Data bytes of the current chunk that have not been returned. */
	uint32_t digits;    /* Digits read of the current chunk size. */
	uint32_t metadata;  /* Bytes counted against CHUNKED_METADATA_MAX. */
	enum chunked_state state;
	enum chunked_state after_line; /* The state that follows CHUNKED_LINE_FEED. */
};

/* Advances *input to its end, to the end of the body, or past one run of data, which *data then points to.
 * Returns 0, or an HTTP status (400, 413, 431) with a static explanation in *why. */
unsigned chunked_decode(struct chunked *decoder, struct bytes *input, struct bytes *data, const char **why) MUST;

#endif
