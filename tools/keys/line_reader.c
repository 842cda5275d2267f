/* See tools/keys/line_reader.h. */
#include "tools/keys/line_reader.h"

#include <assert.h>
#include <stdlib.h>

#include "base/array.h"

enum { NOT_UTF8 = 0xff }; /* Stands for broken UTF-16, so that the consumer rejects the line. */

static void push_byte(struct line_reader *reader, int byte)
{
	assert(reader->pending_count < sizeof(reader->pending));
	if (byte != EOF)
		reader->pending[reader->pending_count++] = (uint8_t)byte;
}

static void detect_encoding(struct line_reader *reader)
{
	const int first = getc(reader->file), second = getc(reader->file);

	if ((first == 0xff && second == 0xfe) || (first == 0xfe && second == 0xff)) {
		reader->encoding = first == 0xff ? ENCODING_UTF16_LE : ENCODING_UTF16_BE;
		return;
	}
	const int third = getc(reader->file);
	reader->encoding = ENCODING_UTF8;
	if (first == 0xef && second == 0xbb && third == 0xbf)
		return;
	push_byte(reader, third);
	push_byte(reader, second);
	push_byte(reader, first);
}

/* Half a unit at the end is returned as an unpaired surrogate. */
static int read_utf16_unit(const struct line_reader *reader)
{
	const int first = getc(reader->file), second = getc(reader->file);

	if (first == EOF || second == EOF)
		return first == EOF ? EOF : 0xdc00;
	return reader->encoding == ENCODING_UTF16_LE ? second << 8 | first : first << 8 | second;
}

static int read_utf16(struct line_reader *reader)
{
	int point = read_utf16_unit(reader);

	if (point >= 0xdc00 && point < 0xe000)
		return NOT_UTF8;
	if (point >= 0xd800 && point < 0xdc00) {
		const int low = read_utf16_unit(reader);

		if (low == '\n' || low == '\r')
			push_byte(reader, low);
		if (low < 0xdc00 || low >= 0xe000)
			return NOT_UTF8;
		point = 0x10000 + (point - 0xd800) * 0x400 + (low - 0xdc00);
	}
	if (point < 0x80)
		return point;
	static const int leads[] = { 0, 0xc0, 0xe0, 0xf0 };
	const unsigned trailing = 1u + (point >= 0x800) + (point >= 0x10000);
	for (unsigned i = 0; i < trailing; i++, point >>= 6)
		push_byte(reader, 0x80 | (point & 0x3f));
	return leads[trailing] | point;
}

static int read_byte(struct line_reader *reader)
{
	if (reader->encoding == ENCODING_UNKNOWN)
		detect_encoding(reader);
	if (reader->pending_count > 0)
		return reader->pending[--reader->pending_count];
	return reader->encoding == ENCODING_UTF8 ? getc_unlocked(reader->file) : read_utf16(reader);
}

static void reserve_byte(struct line *line)
{
	if (!ARRAY_RESERVE(line->text, line->capacity, line->size, 1))
		abort();
}

bool line_read(struct line_reader *reader, struct line *line)
{
	int byte = read_byte(reader);

	line->after_crlf = reader->after_cr && byte == '\n';
	if (line->after_crlf)
		byte = read_byte(reader);
	if (byte == EOF)
		return false;
	line->size = 0;
	line->too_long = false;
	line->number = ++reader->number;
	for (; byte != EOF && byte != '\n' && byte != '\r'; byte = read_byte(reader)) {
		line->too_long = line->size == reader->size_max;
		reserve_byte(line);
		if (!line->too_long)
			line->text[line->size++] = (char)byte;
	}
	reserve_byte(line);
	line->text[line->size] = '\0';
	line->end = (char)(byte == EOF ? '\0' : byte);
	reader->after_cr = byte == '\r';
	/* A line that a read error cut short must not pass for a whole one. */
	return byte != EOF || !ferror(reader->file);
}
