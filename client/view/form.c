/* view/form.c: see view/form.h. */
#include "client/view/form.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "client/view/json.h"

static bool is_utf8(struct bytes bytes)
{
	json_t *json = json_stringn(bytes.size == 0 ? "" : bytes.data, bytes.size);
	bool valid = json != NULL;

	for (size_t i = 0; i < bytes.size && valid; i++)
		valid = ((const uint8_t *)bytes.data)[i] >= 0x20 && ((const uint8_t *)bytes.data)[i] != 0x7f;
	json_decref(json);
	return valid;
}

size_t form_visible_size(struct bytes text)
{
	const uint8_t *data = text.data;
	static const uint32_t hidden[][2] = { { 0x80, 0xa0 }, { 0xad, 0xad }, { 0x61c, 0x61c }, { 0x200b, 0x200b },
		{ 0x200e, 0x200f }, { 0x2028, 0x202e }, { 0x2060, 0x206f }, { 0xfeff, 0xfeff } };
	const size_t size = 2U + (data[0] >= 0xe0) + (data[0] >= 0xf0);
	uint32_t code = data[0] & (0x7fU >> size);

	if (data[0] < 0xc0 || size > text.size || !is_utf8(bytes_of(data, size)))
		return 0;
	for (size_t i = 1; i < size; i++)
		code = code << 6 | (data[i] & 0x3fU);
	for (size_t i = 0; i < sizeof(hidden) / sizeof(hidden[0]); i++) {
		if (code >= hidden[i][0] && code <= hidden[i][1])
			return 0;
	}
	return size;
}

bool form_is_visible(struct bytes bytes)
{
	const uint8_t *data = bytes.data;

	for (size_t i = 0, size; i < bytes.size; i += size) {
		size = data[i] >= 0x20 && data[i] < 0x7f ? 1 : form_visible_size(bytes_of(data + i, bytes.size - i));
		if (size == 0)
			return false;
	}
	return true;
}

static void escape_for_terminal(char *text, size_t capacity, struct bytes bytes)
{
	const uint8_t *data = bytes.data;
	size_t used = 0;

	for (size_t i = 0; i < bytes.size;) {
		size_t size = form_visible_size(bytes_of(data + i, bytes.size - i));

		if (size == 0) {
			used += text_escape(text + used, capacity - used, bytes_of(data + i, 1));
			i++;
		} else {
			memcpy(text + used, data + i, size);
			used += size;
			i += size;
		}
	}
	text[used] = '\0';
}

char *form_encode(enum form form, struct bytes bytes)
{
	size_t capacity = 4 * bytes.size + 8;
	char *text = malloc(capacity);

	if (text == NULL)
		return NULL;
	if (form == FORM_HEX) {
		hex_encode(text, capacity, bytes);
	} else if (form == FORM_BASE64) {
		base64_encode(text, capacity, bytes);
	} else if (form == FORM_TERMINAL) {
		escape_for_terminal(text, capacity, bytes);
	} else if ((form == FORM_UTF8 || form == FORM_RAW) && is_utf8(bytes)) {
		if (bytes.size > 0)
			memcpy(text, bytes.data, bytes.size);
		text[bytes.size] = '\0';
	} else {
		text_escape(text, capacity, bytes);
	}
	return text;
}

void set_bytes(json_t *object, const char *name, enum form form, struct bytes bytes)
{
	char *text = form_encode(form, bytes), field[64];

	set(object, name, text == NULL ? json_null() : json_string(text));
	snprintf(field, sizeof(field), "%s_b64", name);
	set(object, field, json_bytes_base64(bytes.size == 0 ? "" : bytes.data, bytes.size));
	free(text);
}
