/* See base/pem_text.h. */
#include "base/pem_text.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

static bool has_at(struct bytes text, size_t at, const char *word)
{
	return text.size - at >= strlen(word) && memcmp((const uint8_t *)text.data + at, word, strlen(word)) == 0;
}

/* The size of the byte order mark at `at`, or 0. */
static size_t mark_at(struct bytes text, size_t at)
{
	if (has_at(text, at, "\xef\xbb\xbf"))
		return 3;
	return has_at(text, at, "\xff\xfe") || has_at(text, at, "\xfe\xff") ? 2 : 0;
}

/* PEM is ASCII, so UTF-16 only adds zero bytes. Returns the size of `out`, which is at most that of the text. */
static size_t copy_as_ascii(struct bytes text, uint8_t *out)
{
	const uint8_t *in = text.data;
	size_t size = 0;
	for (size_t at = 0; at < text.size; at++) {
		if (mark_at(text, at) != 0)
			at += mark_at(text, at) - 1;
		else if (in[at] == '\n' && size > 0 && out[size - 1] == '\r')
			out[size - 1] = '\n';
		else if (in[at] != '\0')
			out[size++] = in[at];
	}
	for (size_t at = 0; at < size; at++)
		out[at] = out[at] == '\r' ? '\n' : out[at];
	return size;
}

/* The end of the line's END marker if it starts with one, else `end`. */
static size_t marker_end(struct bytes text, size_t line, size_t end)
{
	static const char opening[] = "-----END ", closing[] = "-----";
	if (!has_at(text, line, opening))
		return end;
	for (size_t at = line + strlen(opening); at < end; at++) {
		if (has_at(text, at, closing))
			return at + strlen(closing);
	}
	return end;
}

/* Returns the size of the result. With `out` NULL it only counts. */
static size_t break_lines(struct bytes text, uint8_t *out)
{
	const uint8_t *in = text.data;
	size_t size = 0, end = 0;
	for (size_t line = 0; line < text.size;) {
		while (end < text.size && (end < line || in[end] != '\n'))
			end++;
		size_t next = marker_end(text, line, end);
		if (out) {
			memcpy(out + size, in + line, next - line);
			out[size + next - line] = '\n';
		}
		size += next - line + 1;
		while (next < end && (in[next] == ' ' || in[next] == '\t'))
			next++;
		line = next == end ? end + 1 : next;
	}
	return size;
}

void pem_free(struct buffer *buffer)
{
	if (buffer)
		explicit_bzero(buffer->data, buffer->size);
	buffer_unref(buffer);
}

struct buffer *pem_normalize(struct bytes text)
{
	struct buffer *ascii = buffer_new(text.size);
	if (!ascii)
		return NULL;
	const struct bytes lines = bytes_of(ascii->data, copy_as_ascii(text, ascii->data));
	struct buffer *result = buffer_new(break_lines(lines, NULL));
	if (result)
		break_lines(lines, result->data);
	pem_free(ascii);
	return result;
}

/* The file may be a pipe, so its size is not known in advance. Returns 0 or an errno. */
static int read_all(int fd, struct buffer **raw, size_t *size)
{
	for (;;) {
		if (*size > PEM_SIZE_LIMIT)
			return EFBIG;
		if (!*raw || *size == (*raw)->size) {
			struct buffer *larger = buffer_new(2 * *size + 4096);
			if (!larger)
				return ENOMEM;
			if (*raw)
				memcpy(larger->data, (*raw)->data, *size);
			pem_free(*raw);
			*raw = larger;
		}
		const ssize_t got = read(fd, (*raw)->data + *size, (*raw)->size - *size);
		if (got == 0 || (got < 0 && errno != EINTR))
			return got == 0 ? 0 : errno;
		*size += got > 0 ? (size_t)got : 0;
	}
}

struct buffer *pem_read_file(const char *path)
{
	struct buffer *raw = NULL;
	size_t size = 0;
	const int fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return NULL;
	const int error = read_all(fd, &raw, &size);
	struct buffer *text = error == 0 ? pem_normalize(bytes_of(raw->data, size)) : NULL;
	pem_free(raw);
	close(fd);
	errno = error != 0 ? error : ENOMEM;
	return text;
}
