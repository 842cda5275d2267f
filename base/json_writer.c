/* See base/json_writer.h. */
#include "base/json_writer.h"

#include <assert.h>

#include "base/array.h"

enum { DEPTH_MAX = 32, DIGITS_SIZE = 24 };

static void put_bytes(struct json_writer *json, struct bytes bytes)
{
	struct text *text = json->text;

	if (json->grows && !ARRAY_RESERVE(text->data, text->capacity, text->size, bytes.size + 1))
		json->out_of_memory = true;
	if (!json->out_of_memory)
		text_add_bytes(text, bytes);
}

static void put(struct json_writer *json, const char *string)
{
	put_bytes(json, bytes_text(string));
}

static bool is_plain(const struct json_writer *json, uint8_t byte)
{
	return byte >= ' ' && byte != '"' && byte != '\\' && byte <= (json->escapes == JSON_ESCAPES_BYTES ? 126 : 127);
}

static void put_escape(struct json_writer *json, uint8_t byte)
{
	char numeric[] = "\\u00NN";

	if (byte > 127 && json->escapes == JSON_ESCAPES_UTF8) {
		put_bytes(json, bytes_of(&byte, 1));
	} else if (byte > 127 && json->escapes != JSON_ESCAPES_BYTES) {
		put(json, "?");
	} else if (byte >= ' ' && json->escapes == JSON_ESCAPES_SHORT) {
		put(json, byte == '"' ? "\\\"" : "\\\\");
	} else {
		hex_encode(numeric + 4, 3, bytes_of(&byte, 1));
		put(json, numeric);
	}
}

static void put_string(struct json_writer *json, struct bytes string)
{
	const uint8_t *data = string.data;

	put(json, "\"");
	for (size_t at = 0; at < string.size;) {
		const size_t start = at;

		while (at < string.size && is_plain(json, data[at]))
			at++;
		put_bytes(json, bytes_of(data + start, at - start));
		if (at < string.size)
			put_escape(json, data[at++]);
	}
	put(json, "\"");
}

static bool in_array(const struct json_writer *json)
{
	return (json->arrays & 1) != 0;
}

static bool has_line_per_item(const struct json_writer *json)
{
	return json->indented && (json->depth == 1 || (json->depth == 2 && in_array(json)));
}

/* Writes what stands between the previous value and the next. */
static void begin_value(struct json_writer *json, const char *name)
{
	assert((name != NULL) == (json->depth > 0 && !in_array(json)));
	assert(json->depth > 0 || !json->has_items);
	if (json->has_items)
		put(json, ",");
	if (has_line_per_item(json))
		put(json, json->depth == 1 ? "\n  " : "\n    ");
	else if (json->indented && json->has_items)
		put(json, " ");
	if (name != NULL) {
		put_string(json, bytes_text(name));
		put(json, json->indented ? ": " : ":");
	}
	json->has_items = true;
}

static void write_literal(struct json_writer *json, const char *name, const char *literal)
{
	begin_value(json, name);
	put(json, literal);
}

static void begin_container(struct json_writer *json, const char *name, bool array)
{
	assert(json->depth < DEPTH_MAX);
	write_literal(json, name, array ? "[" : "{");
	json->arrays = json->arrays << 1 | array;
	json->depth++;
	json->has_items = false;
}

void json_begin_object(struct json_writer *json, const char *name)
{
	begin_container(json, name, false);
}

void json_begin_array(struct json_writer *json, const char *name)
{
	begin_container(json, name, true);
}

void json_end(struct json_writer *json)
{
	assert(json->depth > 0);
	if (json->has_items && has_line_per_item(json))
		put(json, json->depth == 1 ? "\n" : "\n  ");
	put(json, in_array(json) ? "]" : "}");
	json->arrays >>= 1;
	json->depth--;
	json->has_items = true;
	if (json->depth == 0 && json->indented)
		put(json, "\n");
}

void json_write_null(struct json_writer *json, const char *name)
{
	write_literal(json, name, "null");
}

void json_write_bool(struct json_writer *json, const char *name, bool value)
{
	write_literal(json, name, value ? "true" : "false");
}

static const char *digits_of(uint64_t value, char digits[DIGITS_SIZE])
{
	struct text text;

	text_init(&text, digits, DIGITS_SIZE);
	text_add_u64(&text, value);
	return digits;
}

void json_write_u64(struct json_writer *json, const char *name, uint64_t value)
{
	char digits[DIGITS_SIZE];

	write_literal(json, name, digits_of(value, digits));
}

void json_write_i64(struct json_writer *json, const char *name, int64_t value)
{
	char digits[DIGITS_SIZE];

	write_literal(json, name, value < 0 ? "-" : "");
	put(json, digits_of(value < 0 ? 0 - (uint64_t)value : (uint64_t)value, digits));
}

void json_write_id(struct json_writer *json, const char *name, uint64_t value)
{
	char digits[DIGITS_SIZE];

	json_write_string(json, name, digits_of(value, digits));
}

void json_write_string(struct json_writer *json, const char *name, const char *value)
{
	if (value == NULL)
		json_write_null(json, name);
	else
		json_write_bytes(json, name, bytes_text(value));
}

void json_write_bytes(struct json_writer *json, const char *name, struct bytes value)
{
	begin_value(json, name);
	put_string(json, value);
}

static void write_encoded(struct json_writer *json, const char *name, struct bytes value,
	size_t (*encode)(char *out, size_t capacity, struct bytes bytes))
{
	enum { PIECE = 3 * 64 }; /* A multiple of 3, so that base64 pads only the last piece. */
	char encoded[2 * PIECE + 1];

	write_literal(json, name, "\"");
	for (size_t at = 0; at < value.size; at += PIECE) {
		const size_t size = value.size - at < PIECE ? value.size - at : PIECE;

		encode(encoded, sizeof(encoded), bytes_of((const uint8_t *)value.data + at, size));
		put(json, encoded);
	}
	put(json, "\"");
}

void json_write_hex(struct json_writer *json, const char *name, struct bytes value)
{
	write_encoded(json, name, value, hex_encode);
}

void json_write_base64(struct json_writer *json, const char *name, struct bytes value)
{
	write_encoded(json, name, value, base64_encode);
}
