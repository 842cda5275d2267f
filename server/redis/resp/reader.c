/* server/redis/reader.c: see reader.h. */
#include "server/redis/resp/reader.h"

#include <assert.h>
#include <ctype.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/text.h"
#include "server/redis/resp/number.h"

void reader_init(struct reader *reader)
{
	memset(reader, 0, sizeof(*reader));
	reader->bulk = -1;
}

void reader_free(struct reader *reader)
{
	free(reader->data);
	free(reader->arguments);
	reader_init(reader);
}

bool reader_is_empty(const struct reader *reader)
{
	return reader->begin == reader->size;
}

/* --- memory -------------------------------------------------------------------------------------------------- */

/* What is kept goes to the front of `data`, which may be the buffer that it is in. */
static void move_to(struct reader *reader, uint8_t *data)
{
	for (uint32_t i = 0; i < reader->count; i++) {
		size_t offset = (size_t)((const uint8_t *)reader->arguments[i].data - reader->data);
		reader->arguments[i].data = data + (offset - reader->begin);
	}
	if (reader->size > reader->begin)
		memmove(data, reader->data + reader->begin, reader->size - reader->begin);
	reader->at -= reader->begin;
	reader->size -= reader->begin;
	reader->begin = 0;
}

uint8_t *reader_room(struct reader *reader, size_t *room)
{
	size_t kept = reader->size - reader->begin, want = READER_ROOM_MIN / 4;
	if (reader->bulk >= 0 && reader->at + (size_t)reader->bulk + 2 > reader->size)
		want = reader->at + (size_t)reader->bulk + 2 - reader->size; /* all of it at once */
	bool large = reader->capacity > READER_ROOM_MIN && kept + want <= READER_ROOM_MIN;
	if (large || reader->capacity - kept < want) {
		size_t capacity = READER_ROOM_MIN;
		while (capacity < kept + want)
			capacity *= 2;
		uint8_t *data = malloc(capacity);
		if (!data)
			return NULL;
		uint8_t *old = reader->data;
		if (old)
			move_to(reader, data);
		free(old);
		reader->data = data;
		reader->capacity = capacity;
	} else if (reader->capacity - reader->size < want) {
		move_to(reader, reader->data);
	}
	*room = reader->capacity - reader->size;
	assert(*room > 0);
	return reader->data + reader->size;
}

void reader_filled(struct reader *reader, size_t size)
{
	assert(size <= reader->capacity - reader->size);
	reader->size += size;
}

static bool add_argument(struct reader *reader, struct bytes argument)
{
	if (!ARRAY_RESERVE(reader->arguments, reader->argument_capacity, reader->count, 1))
		return false;
	reader->arguments[reader->count++] = argument;
	return true;
}

static enum reader_result fail(struct reader *reader, const char *error)
{
	reader->error = error;
	return READER_ERROR;
}

/* --- a line that somebody typed ------------------------------------------------------------------------------ */

static int hex_digit(uint8_t c)
{
	return c >= '0' && c <= '9' ? c - '0' : isxdigit(c) ? tolower(c) - 'a' + 10 : -1;
}

/* One character within double quotes, at *from; moves it on. */
static uint8_t unescape(const uint8_t **from, const uint8_t *end)
{
	static const char names[] = "nrtba", meanings[] = "\n\r\t\b\a";
	const uint8_t *at = *from;
	if (*at != '\\' || at + 1 == end) {
		*from = at + 1;
		return *at;
	}
	if (end - at >= 4 && at[1] == 'x' && hex_digit(at[2]) >= 0 && hex_digit(at[3]) >= 0) {
		*from = at + 4;
		return (uint8_t)(hex_digit(at[2]) * 16 + hex_digit(at[3]));
	}
	const char *name = at[1] ? strchr(names, at[1]) : NULL;
	*from = at + 2;
	return name ? (uint8_t)meanings[name - names] : at[1];
}

/* One word, unquoted in place: what it means is never longer than what was written. False: quotes that do not end, or
 * end within a word. */
static bool take_word(const uint8_t **from, const uint8_t *end, uint8_t *to, size_t *size)
{
	const uint8_t *at = *from;
	uint8_t quote = 0, *out = to;
	for (; at < end;) {
		if (quote == 0 && isspace(*at))
			break;
		if (quote == 0 && (*at == '"' || *at == '\'')) {
			quote = *at++;
		} else if (quote != 0 && *at == quote) {
			if (++at < end && !isspace(*at))
				return false;
			quote = 0;
			break;
		} else if (quote == '"') {
			*out++ = unescape(&at, end);
		} else if (quote == '\'' && end - at >= 2 && at[0] == '\\' && at[1] == '\'') {
			*out++ = '\'';
			at += 2;
		} else {
			*out++ = *at++;
		}
	}
	*from = at;
	*size = (size_t)(out - to);
	return quote == 0;
}

static enum reader_result next_line(struct reader *reader)
{
	uint8_t *begin = reader->data + reader->at;
	const uint8_t *newline = memchr(begin, '\n', reader->size - reader->at);
	if (!newline)
		return reader->size - reader->at > READER_LINE_MAX
			       ? fail(reader, "ERR Protocol error: too big inline request")
			       : READER_MORE;
	const uint8_t *at = begin, *end = newline > begin && newline[-1] == '\r' ? newline - 1 : newline;
	for (;;) {
		size_t size;
		while (at < end && isspace(*at))
			at++;
		if (at == end)
			break;
		uint8_t *to = reader->data + (at - reader->data);
		if (!take_word(&at, end, to, &size))
			return fail(reader, "ERR Protocol error: unbalanced quotes in request");
		if (!add_argument(reader, bytes_of(to, size)))
			return fail(reader, "OOM out of memory");
	}
	reader->at = (size_t)(newline + 1 - reader->data);
	return READER_REQUEST;
}

/* --- an array of bulks --------------------------------------------------------------------------------------- */

/* The number behind the byte at `at`, to the line's end, which is passed. */
static enum reader_result take_size(struct reader *reader, int64_t *size, const char *too_long, const char *invalid)
{
	const uint8_t *begin = reader->data + reader->at, *end = memchr(begin, '\r', reader->size - reader->at);
	if (!end)
		return reader->size - reader->at > READER_LINE_MAX ? fail(reader, too_long) : READER_MORE;
	if (end + 1 == reader->data + reader->size)
		return READER_MORE;
	if (!number_parse(bytes_of(begin + 1, (size_t)(end - begin - 1)), size))
		return fail(reader, invalid);
	reader->at = (size_t)(end + 2 - reader->data);
	return READER_REQUEST;
}

static enum reader_result expected_bulk(struct reader *reader, uint8_t got)
{
	struct text text;
	char shown = got >= ' ' && got <= '~' ? (char)got : '.';
	text_init(&text, reader->error_text, sizeof(reader->error_text));
	text_add(&text, "ERR Protocol error: expected '$', got '");
	text_add_bytes(&text, bytes_of(&shown, 1));
	text_add(&text, "'");
	return fail(reader, reader->error_text);
}

static enum reader_result next_bulk(struct reader *reader, bool stranger)
{
	static const char invalid[] = "ERR Protocol error: invalid bulk length";
	if (reader->bulk < 0) {
		if (reader->at == reader->size)
			return READER_MORE;
		if (reader->data[reader->at] != '$')
			return expected_bulk(reader, reader->data[reader->at]);
		enum reader_result result =
			take_size(reader, &reader->bulk, "ERR Protocol error: too big bulk count string", invalid);
		if (result != READER_REQUEST)
			return result;
		if (reader->bulk < 0 || reader->bulk > READER_ARGUMENT_MAX)
			return fail(reader, invalid);
		if (stranger && reader->bulk > READER_STRANGER_ARGUMENT_MAX)
			return fail(reader, "ERR Protocol error: unauthenticated bulk length");
		if (reader->at - reader->begin + (size_t)reader->bulk > READER_REQUEST_MAX)
			return fail(reader, "ERR Protocol error: a request is at most 64 MiB");
	}
	size_t size = (size_t)reader->bulk;
	if (reader->size - reader->at < size + 2)
		return READER_MORE;
	if (!add_argument(reader, bytes_of(reader->data + reader->at, size)))
		return fail(reader, "OOM out of memory");
	reader->at += size + 2;
	reader->bulk = -1;
	reader->awaited--;
	return READER_REQUEST;
}

static enum reader_result next_array(struct reader *reader, bool stranger)
{
	static const char invalid[] = "ERR Protocol error: invalid multibulk length";
	enum reader_result result;
	if (reader->awaited == 0) {
		result = take_size(reader, &reader->awaited, "ERR Protocol error: too big mbulk count string", invalid);
		if (result != READER_REQUEST)
			return result;
		if (reader->awaited > READER_ARGUMENTS_MAX)
			return fail(reader, invalid);
		if (stranger && reader->awaited > READER_STRANGER_ARGUMENTS_MAX)
			return fail(reader, "ERR Protocol error: unauthenticated multibulk length");
	}
	while (reader->awaited > 0)
		if ((result = next_bulk(reader, stranger)) != READER_REQUEST)
			return result;
	reader->awaited = 0;
	return READER_REQUEST;
}

enum reader_result reader_next(struct reader *reader, bool stranger)
{
	if (reader->error)
		return READER_ERROR;
	if (reader->count > 0 && reader->awaited == 0)
		return READER_REQUEST; /* not done with yet */
	while (reader->at < reader->size) {
		bool array = reader->awaited > 0 || reader->data[reader->at] == '*';
		enum reader_result result = array ? next_array(reader, stranger) : next_line(reader);
		if (result != READER_REQUEST || reader->count > 0)
			return result;
		reader->begin = reader->at; /* an empty request is none */
	}
	return READER_MORE;
}

enum reader_result reader_next_array(struct reader *reader)
{
	assert(!reader_is_empty(reader));
	if (reader->data[reader->begin] != '*')
		return READER_ERROR;
	const enum reader_result result = next_array(reader, false);
	return result == READER_REQUEST && reader->count == 0 ? READER_ERROR : result;
}

void reader_discard(struct reader *reader)
{
	reader->begin = reader->at = reader->size = 0;
	reader->count = 0;
	reader->awaited = 0;
	reader->bulk = -1;
	reader->error = NULL;
}

void reader_done(struct reader *reader)
{
	assert(reader->count > 0);
	assert(reader->awaited == 0);
	reader->begin = reader->at;
	reader->count = 0;
}
