/* The map that a node outside of meta keeps: kept, replaced, damaged, a newer version's. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/buffer.h"
#include "storage/disk.h"
#include "storage/map/last_map.h"

static char dir[128], path[160], spare[160];

static int setup(void **state)
{
	(void)state;
	snprintf(dir, sizeof(dir), "/tmp/domicile-last-map-XXXXXX");
	if (!mkdtemp(dir))
		return -1;
	snprintf(path, sizeof(path), "%s/MAP", dir);
	snprintf(spare, sizeof(spare), "%s/MAP.new", dir);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	unlink(path);
	unlink(spare);
	return rmdir(dir); /* nothing else was left */
}

static void assert_kept(const char *text)
{
	struct buffer *map;
	assert_int_equal(last_map_load(dir, NULL, &map), STATUS_OK);
	assert_true(bytes_equal(buffer_bytes(map), bytes_text(text)));
	buffer_unref(map);
}

static void change_byte(uint64_t at, uint8_t to)
{
	struct disk_file *file;
	struct bytes slice = bytes_of(&to, 1);
	assert_int_equal(disk_open(path, 0, &file), STATUS_OK);
	assert_int_equal(disk_write(file, at, &slice, 1), STATUS_OK);
	disk_close(file);
}

static void kept_and_replaced(void **state)
{
	(void)state;
	struct buffer *map;
	assert_int_equal(last_map_load(dir, NULL, &map), STATUS_NOT_FOUND);
	assert_int_equal(last_map_store(dir, NULL, bytes_text("regions, nodes and rules")), STATUS_OK);
	assert_kept("regions, nodes and rules");
	assert_int_equal(last_map_store(dir, NULL, bytes_text("fewer")), STATUS_OK);
	assert_kept("fewer");
}

static void damaged(void **state)
{
	(void)state;
	struct buffer *map;
	for (unsigned at = 0; at < 12 + 5 + 8; at++) {
		assert_int_equal(last_map_store(dir, NULL, bytes_text("rules")), STATUS_OK);
		change_byte(at, 0xee);
		change_byte((at + 1) % (12 + 5 + 8), 0xee); /* One flipped bit would be corrected. */
		assert_kept("rules");
		assert_int_equal(unlink(spare), 0);
		enum status status = last_map_load(dir, NULL, &map);
		assert_int_equal(status, STATUS_CORRUPT);
		assert_null(map);
	}
	assert_int_equal(last_map_store(dir, NULL, bytes_text("rules")), STATUS_OK);
	assert_int_equal(truncate(path, 19), 0);
	assert_int_equal(truncate(spare, 19), 0);
	assert_int_equal(last_map_load(dir, NULL, &map), STATUS_CORRUPT);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(kept_and_replaced, setup, teardown),
		cmocka_unit_test_setup_teardown(damaged, setup, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
