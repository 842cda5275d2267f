/* struct replacement on a real file system. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "storage/small_file.h"

static bool sync_fails;

/* Takes the place of the C library's. */
int fdatasync(int fildes)
{
	if (!sync_fails)
		return fsync(fildes);
	errno = EIO;
	return -1;
}

static void assert_content(const char *path, const char *expected)
{
	struct disk_file *file;
	char data[32] = "";
	size_t size;

	assert_int_equal(disk_open(path, DISK_READ_ONLY, &file), STATUS_OK);
	assert_int_equal(disk_read(file, 0, data, sizeof(data) - 1, &size), STATUS_OK);
	disk_close(file);
	assert_string_equal(data, expected);
}

static void an_attempt_that_was_cut_off_leaves_no_trace(void **state)
{
	const struct bytes old = bytes_text("old"), torn = bytes_text("longer than the next"), next = bytes_text("new");
	struct replacement first = { 0 }, cut_off = { 0 }, last = { 0 };
	char dir[] = "/tmp/domicile-small-file-XXXXXX";

	(void)state;
	assert_non_null(mkdtemp(dir));
	assert_int_equal(replacement_begin(&first, dir, "FILE", "FILE.new"), STATUS_OK);
	assert_int_equal(replacement_commit(&first, &old, 1), STATUS_OK);
	disk_close(first.file);
	assert_int_equal(replacement_begin(&cut_off, dir, "FILE", "FILE.new"), STATUS_OK);
	assert_int_equal(disk_write(cut_off.file, 0, &torn, 1), STATUS_OK);
	disk_close(cut_off.file);
	assert_content(first.path, "old");
	assert_int_equal(replacement_begin(&last, dir, "FILE", "FILE.new"), STATUS_OK);
	assert_int_equal(replacement_commit(&last, &next, 1), STATUS_OK);
	disk_close(last.file);
	assert_content(first.path, "new");
	assert_int_equal(disk_remove(first.path), STATUS_OK);
	assert_int_equal(rmdir(dir), 0);
}

static void a_file_is_named_only_after_its_sync(void **state)
{
	const struct bytes content = bytes_text("new");
	struct replacement replacement = { 0 };
	char dir[] = "/tmp/domicile-small-file-XXXXXX";

	(void)state;
	assert_non_null(mkdtemp(dir));
	assert_int_equal(replacement_begin(&replacement, dir, "FILE", "FILE.new"), STATUS_OK);
	sync_fails = true;
	const enum status status = replacement_commit(&replacement, &content, 1);
	sync_fails = false;
	disk_close(replacement.file);
	assert_int_equal(disk_remove(replacement.path), STATUS_NOT_FOUND);
	assert_int_equal(status, STATUS_IO);
	assert_int_equal(disk_remove(replacement.temporary_path), STATUS_OK);
	assert_int_equal(rmdir(dir), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_attempt_that_was_cut_off_leaves_no_trace),
		cmocka_unit_test(a_file_is_named_only_after_its_sync),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
