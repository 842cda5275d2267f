/* The format of cursors, which applications may keep across an upgrade. */
#include "tests/lib/golden.h"

#include <stdlib.h>

#include "client/scan/cursor.h"

const struct golden_recording golden_recordings[] = {
	{ "scan", 0x0093067e921d9637, "010100000063020100000000000000010000006102000000000000000100000062" },
	{ "export", 0x7531208a932cd6f8,
		"0101000000630001000000000000000200000000000000010000006d030000000400000000000000" },
	{ 0 },
};

GOLDEN_PAIR(cursor);

static void test_recorded_bytes(void **state)
{
	(void)state;
	GOLDEN("scan", cursor, .last = SLICE("c"), .resume_count = 2,
		.resumes = { { 1, SLICE("a") }, { 2, SLICE("b") } });
	GOLDEN("export", cursor, .last = SLICE("c"), .snapshot = 1, .node = 2, .manifest = SLICE("m"), .chunk = 3,
		.digest = 4);
	assert_int_equal(golden_unrecorded, 0);
}

static void test_long_keys_leave_resumes_out(void **state)
{
	static uint8_t key[KEY_SIZE_MAX], memory[CURSOR_SIZE_MAX];
	struct cursor cursor = { .last = { key, sizeof(key) } }, parsed;

	(void)state;
	for (uint64_t policy = 1; policy <= 3; policy++)
		cursor_add_resume(&cursor, policy, cursor.last);
	char *text = cursor_to_text(&cursor, 7);
	assert_false(cursor_parse(bytes_text(text), 8, memory, &parsed));
	assert_true(cursor_parse(bytes_text(text), 7, memory, &parsed));
	assert_int_equal(cursor_resume_key(&parsed, 1).size, sizeof(key));
	assert_int_equal(cursor_resume_key(&parsed, 2).size, 0);
	free(text);
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_recorded_bytes),
		cmocka_unit_test(test_long_keys_leave_resumes_out) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
