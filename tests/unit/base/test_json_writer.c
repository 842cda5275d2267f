/* The exact output of struct json_writer. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>

#include "base/json_writer.h"
#include "base/prng.h"

static void write_sample(struct json_writer *json)
{
	json_begin_object(json, NULL);
	json_write_id(json, "id", UINT64_MAX);
	json_begin_array(json, "rows");
	json_begin_object(json, NULL);
	json_write_i64(json, "min", INT64_MIN);
	json_begin_array(json, "all");
	json_write_u64(json, NULL, 0);
	json_write_bool(json, NULL, true);
	json_end(json);
	json_end(json);
	json_write_string(json, NULL, NULL);
	json_end(json);
	json_begin_array(json, "none");
	json_end(json);
	json_begin_object(json, "key");
	json_write_hex(json, "hex", bytes_text("\x01\xfe"));
	json_end(json);
	json_end(json);
}

static void both_layouts_place_commas_and_lines(void **state)
{
	char data[256];
	struct text text;

	(void)state;
	text_init(&text, data, sizeof(data));
	write_sample(&(struct json_writer){ .text = &text });
	assert_string_equal(data, "{\"id\":\"18446744073709551615\",\"rows\":[{\"min\":-9223372036854775808,"
				  "\"all\":[0,true]},null],\"none\":[],\"key\":{\"hex\":\"01fe\"}}");
	text_init(&text, data, sizeof(data));
	write_sample(&(struct json_writer){ .text = &text, .indented = true });
	assert_string_equal(data, "{\n"
				  "  \"id\": \"18446744073709551615\",\n"
				  "  \"rows\": [\n"
				  "    {\"min\": -9223372036854775808, \"all\": [0, true]},\n"
				  "    null\n"
				  "  ],\n"
				  "  \"none\": [],\n"
				  "  \"key\": {\"hex\": \"01fe\"}\n"
				  "}\n");
	text_init(&text, data, 8);
	write_sample(&(struct json_writer){ .text = &text });
	assert_string_equal(data, "{\"id\":\"");
}

static void strings_are_escaped(void **state)
{
	static const char raw[] = "a\"\\\0\n\x7f\xe9z";
	static const char *const expected[] = {
		[JSON_ESCAPES_SHORT] = "\"a\\\"\\\\\\u0000\\u000a\x7f?z\"",
		[JSON_ESCAPES_NUMERIC] = "\"a\\u0022\\u005c\\u0000\\u000a\x7f?z\"",
		[JSON_ESCAPES_BYTES] = "\"a\\u0022\\u005c\\u0000\\u000a\\u007f\\u00e9z\"",
	};
	char data[64];
	struct text text;

	(void)state;
	for (enum json_escapes escapes = JSON_ESCAPES_SHORT; escapes <= JSON_ESCAPES_BYTES; escapes++) {
		struct json_writer json = { .text = &text, .escapes = escapes };

		text_init(&text, data, sizeof(data));
		json_write_bytes(&json, NULL, bytes_of(raw, sizeof(raw) - 1));
		assert_string_equal(data, expected[escapes]);
	}
}

static void a_growing_text_takes_base64_of_any_length(void **state)
{
	uint8_t raw[700], decoded[sizeof(raw)];
	struct prng prng;

	(void)state;
	prng_seed(&prng, 1);
	for (size_t size = 0; size < sizeof(raw); size++) {
		struct text text = { 0 };
		struct json_writer json = { .text = &text, .grows = true };
		size_t got = 0;

		json_write_base64(&json, NULL, bytes_of(raw, size));
		assert_false(json.out_of_memory);
		assert_int_equal(strlen(text.data), 2 + (size + 2) / 3 * 4);
		assert_true(base64_decode(decoded, sizeof(decoded), bytes_of(text.data + 1, text.size - 2), &got));
		assert_true(bytes_equal(bytes_of(decoded, got), bytes_of(raw, size)));
		free(text.data);
		raw[size] = (uint8_t)prng_below(&prng, 256);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(both_layouts_place_commas_and_lines),
		cmocka_unit_test(strings_are_escaped),
		cmocka_unit_test(a_growing_text_takes_base64_of_any_length),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
