/* See chunked.h. */
#include "server/http/chunked.h"

#include "server/http/request.h"

enum { SIZE_DIGITS_FREE = 16 };

static bool end_line(struct chunked *decoder, char byte, enum chunked_state next)
{
	decoder->state = CHUNKED_LINE_FEED;
	decoder->after_line = next;
	decoder->digits = 0;
	return byte == '\r';
}

static bool is_field_byte(char byte)
{
	return byte == '\t' || ((uint8_t)byte >= 0x20 && byte != 0x7f);
}

static bool read_size_line(struct chunked *decoder, char byte)
{
	if (decoder->state == CHUNKED_SIZE && http_hex_digit(byte) >= 0) {
		decoder->remaining = decoder->remaining * 16 + (uint64_t)http_hex_digit(byte);
		decoder->digits++;
		decoder->metadata += decoder->digits > SIZE_DIGITS_FREE;
		return true;
	}
	if (decoder->digits == 0)
		return false;
	if (byte == '\r')
		return end_line(decoder, byte, decoder->remaining > 0 ? CHUNKED_DATA : CHUNKED_TRAILER_START);
	decoder->metadata++;
	if (decoder->state == CHUNKED_EXTENSION)
		return is_field_byte(byte);
	decoder->state = byte == ';' ? CHUNKED_EXTENSION : CHUNKED_AFTER_SIZE;
	return byte == ';' || byte == ' ' || byte == '\t';
}

static bool read_trailer(struct chunked *decoder, char byte)
{
	if (decoder->state == CHUNKED_TRAILER_START && byte == '\r')
		return end_line(decoder, byte, CHUNKED_DONE);
	decoder->metadata++;
	if (decoder->state == CHUNKED_TRAILER_VALUE)
		return is_field_byte(byte) || end_line(decoder, byte, CHUNKED_TRAILER_START);
	if (decoder->state == CHUNKED_TRAILER_NAME && byte == ':') {
		decoder->state = CHUNKED_TRAILER_VALUE;
		return true;
	}
	decoder->state = CHUNKED_TRAILER_NAME;
	return http_is_token(bytes_of(&byte, 1));
}

static bool read_framing(struct chunked *decoder, char byte, const char **why)
{
	switch (decoder->state) {
	case CHUNKED_SIZE:
	case CHUNKED_AFTER_SIZE:
	case CHUNKED_EXTENSION:
		*why = "a chunk must start with its size in hexadecimal, optional extensions and CRLF";
		return read_size_line(decoder, byte);
	case CHUNKED_AFTER_DATA:
		*why = "chunk data must have the declared size and be followed by CRLF";
		return end_line(decoder, byte, CHUNKED_SIZE);
	case CHUNKED_LINE_FEED:
		*why = "a line of the chunked body does not end with CRLF";
		decoder->state = decoder->after_line;
		return byte == '\n';
	default:
		*why = "a trailer field must have the form 'Name: value' and end with CRLF";
		return read_trailer(decoder, byte);
	}
}

static const char *advance(struct bytes *input, size_t size)
{
	const char *start = input->data;

	*input = bytes_of(start + size, input->size - size);
	return start;
}

unsigned chunked_decode(struct chunked *decoder, struct bytes *input, struct bytes *data, const char **why)
{
	*data = bytes_of(NULL, 0);
	while (input->size > 0 && decoder->state != CHUNKED_DONE) {
		if (decoder->state == CHUNKED_DATA) {
			size_t size = input->size < decoder->remaining ? input->size : (size_t)decoder->remaining;

			*data = bytes_of(advance(input, size), size);
			decoder->remaining -= size;
			decoder->room -= size;
			if (decoder->remaining == 0)
				decoder->state = CHUNKED_AFTER_DATA;
			return 0;
		}
		if (!read_framing(decoder, *advance(input, 1), why))
			return 400;
		/* Checked after every digit, so the size cannot overflow. */
		if (decoder->remaining > decoder->room) {
			*why = "the body is larger than this method and path allow";
			return 413;
		}
		if (decoder->metadata > CHUNKED_METADATA_MAX) {
			*why = "chunk extensions and trailer fields exceed 8 KiB";
			return 431;
		}
	}
	return 0;
}
