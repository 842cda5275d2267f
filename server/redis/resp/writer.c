/* server/redis/writer.c: see writer.h. */
#include "server/redis/resp/writer.h"

#include <assert.h>
#include <stdlib.h>

#include "base/text.h"
#include "server/redis/resp/number.h"

enum {
	WORD_SHOWN_MAX = 24,
	DOUBLED_MAX = 1 << 20 /* larger ones grow by a quarter: they are few, and what they take counts */
};

void writer_init(struct writer *writer, uint8_t protocol)
{
	writer->data = NULL;
	writer->size = 0;
	writer->capacity = WRITER_SMALL;
	writer->protocol = protocol;
	writer->failed = false;
}

void writer_free(struct writer *writer)
{
	free(writer->data);
	writer_init(writer, writer->protocol);
}

void writer_clear(struct writer *writer)
{
	writer->size = 0;
}

void writer_skip(struct writer *writer, size_t size)
{
	uint8_t *data = writer->data ? writer->data : writer->small;
	assert(size <= writer->size);
	writer->size -= size;
	memmove(data, data + size, writer->size);
	if (writer->capacity <= DOUBLED_MAX || writer->size > writer->capacity / 2)
		return;
	size_t capacity = writer->size > DOUBLED_MAX ? writer->size : DOUBLED_MAX;
	data = realloc(writer->data, capacity);
	if (!data)
		return;
	writer->data = data;
	writer->capacity = capacity;
}

struct bytes writer_bytes(const struct writer *writer)
{
	return bytes_of(writer->data ? writer->data : writer->small, writer->size);
}

/* Room for so many bytes more; NULL: no memory. */
static uint8_t *room(struct writer *writer, size_t size)
{
	if (size > writer->capacity - writer->size) {
		size_t capacity = writer->capacity * 2;
		while (capacity - writer->size < size)
			capacity *= 2;
		if (capacity > DOUBLED_MAX)
			capacity = (writer->size + size) / 4 * 5 + WRITER_SMALL;
		uint8_t *data = realloc(writer->data, capacity);
		if (!data) {
			writer->failed = true;
			return NULL;
		}
		if (!writer->data)
			memcpy(data, writer->small, writer->size);
		writer->data = data;
		writer->capacity = capacity;
	}
	return (writer->data ? writer->data : writer->small) + writer->size;
}

void write_raw(struct writer *writer, struct bytes bytes)
{
	uint8_t *to = room(writer, bytes.size);
	if (!to || bytes.size == 0)
		return;
	memcpy(to, bytes.data, bytes.size);
	writer->size += bytes.size;
}

static void line(struct writer *writer, char kind, struct bytes text)
{
	uint8_t *to = room(writer, text.size + 3);
	if (!to)
		return;
	*to++ = (uint8_t)kind;
	memcpy(to, text.data, text.size);
	to[text.size] = '\r';
	to[text.size + 1] = '\n';
	writer->size += text.size + 3;
}

static void count(struct writer *writer, char kind, int64_t value)
{
	char text[NUMBER_SIZE_MAX];
	line(writer, kind, bytes_of(text, number_write(text, value)));
}

void write_state(struct writer *writer, const char *text)
{
	assert(!strpbrk(text, "\r\n"));
	line(writer, '+', bytes_text(text));
}

void write_error(struct writer *writer, const char *text)
{
	assert(!strpbrk(text, "\r\n"));
	line(writer, '-', bytes_text(text));
}

void write_error_about(struct writer *writer, const char *before, struct bytes word, const char *after)
{
	const char *at = word.data;
	bool plain = word.size <= WORD_SHOWN_MAX;
	char text[160];
	struct text error;
	for (size_t i = 0; i < word.size && plain; i++)
		plain = (at[i] >= 'a' && at[i] <= 'z') || (at[i] >= 'A' && at[i] <= 'Z') ||
			(at[i] && strchr(".|_-", at[i]));
	text_init(&error, text, sizeof(text));
	text_add(&error, before);
	if (plain)
		text_add_bytes(&error, word);
	text_add(&error, after);
	write_error(writer, text);
}

void write_number(struct writer *writer, int64_t value)
{
	count(writer, ':', value);
}

void write_bulk(struct writer *writer, struct bytes bytes)
{
	count(writer, '$', (int64_t)bytes.size);
	write_raw(writer, bytes);
	write_raw(writer, bytes_of("\r\n", 2));
}

void write_text(struct writer *writer, const char *text)
{
	write_bulk(writer, bytes_text(text));
}

void write_verbatim(struct writer *writer, struct bytes text)
{
	if (writer->protocol == RESP2) {
		write_bulk(writer, text);
		return;
	}
	count(writer, '=', (int64_t)text.size + 4);
	write_raw(writer, bytes_of("txt:", 4));
	write_raw(writer, text);
	write_raw(writer, bytes_of("\r\n", 2));
}

void write_null(struct writer *writer)
{
	write_raw(writer, bytes_text(writer->protocol == RESP2 ? "$-1\r\n" : "_\r\n"));
}

void write_null_array(struct writer *writer)
{
	write_raw(writer, bytes_text(writer->protocol == RESP2 ? "*-1\r\n" : "_\r\n"));
}

void write_array(struct writer *writer, size_t elements)
{
	count(writer, '*', (int64_t)elements);
}

void write_map(struct writer *writer, size_t pairs)
{
	if (writer->protocol == RESP2)
		count(writer, '*', (int64_t)pairs * 2);
	else
		count(writer, '%', (int64_t)pairs);
}

void write_set(struct writer *writer, size_t elements)
{
	count(writer, writer->protocol == RESP2 ? '*' : '~', (int64_t)elements);
}
