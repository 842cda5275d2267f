/* Reads a stream line by line. It drops a byte order mark, converts UTF-16 that has one to UTF-8, and accepts LF, CRLF
 * and CR. It does not validate UTF-8. */
#ifndef DOMICILE_TOOLS_KEYS_LINE_READER_H
#define DOMICILE_TOOLS_KEYS_LINE_READER_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

enum text_encoding { ENCODING_UNKNOWN, ENCODING_UTF8, ENCODING_UTF16_LE, ENCODING_UTF16_BE };

struct line_reader {
	FILE *file;	 /* Set by the caller, who zeroes the rest and checks ferror(). */
	size_t size_max; /* Set by the caller: longer lines are cut to this many bytes. */
	enum text_encoding encoding;
	uint8_t pending[4]; /* Bytes that have been decoded but not consumed, the next one last. */
	unsigned pending_count;
	bool after_cr;
	uint64_t number; /* Of the last line that was read, from 1. */
};

struct line {
	char *text; /* Without its end; NUL-terminated, but may contain NUL. The caller frees it. */
	size_t size, capacity;
	uint64_t number;
	bool too_long;
	char end;	 /* '\n', '\r' (also for CRLF), or NUL if the stream ends without one. */
	bool after_crlf; /* The previous line ended with CRLF. */
};

/* Reuses the memory of `line`, which starts zeroed. Returns false at the end of the stream or on a read error. */
bool line_read(struct line_reader *reader, struct line *line);

#endif
