/* A journal's start on a device that fails: the start must not make the damage worse. */
#define _GNU_SOURCE /* O_DIRECT */
#include "tests/unit/storage/journal_fixture.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/uio.h>

static struct {
	bool no_direct_io;
	off_t unreadable; /* Reads of the block at this offset fail; 0: none. */
	bool outage;	  /* The block is readable again after the next sync. */
	bool stale;	  /* The device has zeroes where the page cache has data. */
	bool dirty;	  /* A buffered write waits for a sync. */
	bool fails_writes, needs_direct_write;
} device;

static bool is_direct(int fd)
{
	return fcntl(fd, F_GETFL) & O_DIRECT;
}

/* NOLINTBEGIN(clang-diagnostic-reserved-identifier): the linker chooses these names. */
ssize_t __real_pread(int fd, void *to, size_t size, off_t offset);
ssize_t __wrap_pread(int fd, void *to, size_t size, off_t offset);
ssize_t __wrap_pread(int fd, void *to, size_t size, off_t offset)
{
	if (device.unreadable != 0 && offset < device.unreadable + JOURNAL_BLOCK &&
		offset + (off_t)size > device.unreadable) {
		errno = EIO;
		return -1;
	}
	const ssize_t got = __real_pread(fd, to, size, offset);

	if (got > 0 && device.stale && is_direct(fd))
		memset(to, 0, (size_t)got);
	return got;
}

/* As on Linux, a direct write evicts the cached page even if it fails. */
ssize_t __real_pwritev(int fd, const struct iovec *slices, int count, off_t offset);
ssize_t __wrap_pwritev(int fd, const struct iovec *slices, int count, off_t offset);
ssize_t __wrap_pwritev(int fd, const struct iovec *slices, int count, off_t offset)
{
	static _Alignas(JOURNAL_BLOCK) uint8_t zeroes[JOURNAL_BLOCK];

	if (is_direct(fd) && device.fails_writes) {
		assert_int_equal(pwrite(fd, zeroes, sizeof(zeroes), offset), sizeof(zeroes));
		errno = EIO;
		return -1;
	}
	if (is_direct(fd))
		device.stale = false;
	else
		device.dirty = true;
	return __real_pwritev(fd, slices, count, offset);
}

int __wrap_fdatasync(int fd);
int __wrap_fdatasync(int fd)
{
	const bool writes = device.dirty;

	(void)fd;
	device.dirty = false;
	if (writes && device.outage)
		device.unreadable = 0;
	if (writes && device.fails_writes) {
		errno = EIO;
		return -1;
	}
	if (writes && !device.needs_direct_write)
		device.stale = false;
	return 0;
}

enum status __real_disk_write_back(struct disk_file *file, uint64_t *rewritten);
enum status __wrap_disk_write_back(struct disk_file *file, uint64_t *rewritten);
enum status __wrap_disk_write_back(struct disk_file *file, uint64_t *rewritten)
{
	*rewritten = 0;
	return device.no_direct_io ? STATUS_UNSUPPORTED : __real_disk_write_back(file, rewritten);
}
/* NOLINTEND(clang-diagnostic-reserved-identifier) */

static int setup(void **state)
{
	memset(&device, 0, sizeof(device));
	return keys_setup(state);
}

static struct disk_file *open_segment(void)
{
	struct disk_file *file;

	assert_int_equal(disk_open(path_in_data("journal/0000000000000001.seg"), 0, &file), STATUS_OK);
	return file;
}

static enum status refuse_start(void *arg, const struct journal_findings *findings)
{
	(void)arg, (void)findings;
	return STATUS_CORRUPT;
}

/* Without its ACKED record, the last batch is written again. */
static void test_unreadable_block_is_not_overwritten(void **state)
{
	const struct journal_recovery refusing = { .finished = refuse_start };
	enum { COUNT = 100 };
	struct journal *journal = open_with_keys();
	struct disk_file *file = open_segment();
	static const uint8_t zeroes[JOURNAL_BLOCK];
	const struct bytes block = bytes_of(zeroes, sizeof(zeroes));
	const uint64_t batch = JOURNAL_DATA_BEGIN + JOURNAL_BLOCK; /* Behind the batch of the open. */
	uint8_t head[RECORD_HEADER_SIZE];
	struct record mark;
	size_t got;

	(void)state;
	for (unsigned i = 0; i < COUNT; i++)
		append_canary(journal, SHARD);
	assert_true(flush_once(journal));
	journal_close(journal);
	assert_int_equal(disk_read(file, batch, head, sizeof(head), &got), STATUS_OK);
	assert_true(record_parse(head, record_seed(INCARNATION, 1, batch), &mark));
	assert_true(mark.key_hash > 2 * JOURNAL_BLOCK);
	assert_int_equal(disk_write(file, align_up(batch + mark.key_hash, JOURNAL_BLOCK), &block, 1), STATUS_OK);
	disk_close(file);

	device.no_direct_io = true;
	device.unreadable = (off_t)batch + JOURNAL_BLOCK;
	assert_int_equal(try_open(keys, &refusing, &journal), STATUS_CORRUPT);
	device.unreadable = 0;
	journal_close(open_with_keys());
	assert_int_equal(replayed[SHARD].entries, COUNT);
}

enum { ENTRIES = 100, IN_SECOND_BATCH = JOURNAL_DATA_BEGIN + 2 * JOURNAL_BLOCK };

static struct journal *open_with_entries(void)
{
	struct journal *journal = open_with_keys();

	for (unsigned i = 0; i < ENTRIES; i++)
		append_canary(journal, SHARD);
	assert_true(flush_once(journal));
	return journal;
}

static void test_an_outage_at_the_start_loses_nothing(void **state)
{
	struct journal *journal = open_with_entries();

	(void)state;
	journal_close(journal);
	device.dirty = false;
	device.unreadable = IN_SECOND_BATCH;
	device.outage = true;
	assert_int_equal(try_open(keys, &COUNTING, &journal), STATUS_IO);
	journal_close(open_with_keys());
	assert_int_equal(replayed[SHARD].entries, ENTRIES);
}

static void test_an_outage_while_copying_loses_nothing(void **state)
{
	struct journal *journal = open_with_entries();
	struct journal_stats stats;
	uint64_t mark;

	(void)state;
	assert_int_equal(journal_erase(journal, &mark), STATUS_OK);
	device.outage = true;
	for (int flushes = 0; !journal_erased(journal, mark); flushes++) {
		journal_stats(journal, &stats);
		device.unreadable = stats.copied == 0 ? IN_SECOND_BATCH : 0;
		assert_true(flush_once(journal) && flushes < 100);
	}
	journal_close(journal);
	journal_close(open_with_keys());
	assert_int_equal(replayed[SHARD].entries, ENTRIES);
}

/* A file whose content is only in the page cache. It ends inside its block. */
static struct disk_file *cached_file(void)
{
	const struct bytes content = bytes_text(BODY_CANARY);
	struct disk_file *file;
	uint64_t rewritten;

	assert_int_equal(disk_open(path_in_data("cached"), DISK_CREATE, &file), STATUS_OK);
	assert_int_equal(disk_write(file, 0, &content, 1), STATUS_OK);
	if (disk_write_back(file, &rewritten) == STATUS_UNSUPPORTED) {
		disk_close(file);
		skip();
	}
	device.stale = true;
	return file;
}

static void assert_written_back(struct disk_file *file)
{
	uint8_t data[JOURNAL_BLOCK];
	uint64_t rewritten;
	size_t got;

	assert_int_equal(disk_write_back(file, &rewritten), STATUS_OK);
	assert_int_equal(rewritten, JOURNAL_BLOCK);
	assert_false(device.stale);
	assert_int_equal(disk_read(file, 0, data, sizeof(data), &got), STATUS_OK);
	assert_true(bytes_equal(bytes_of(data, got), bytes_text(BODY_CANARY)));
	disk_close(file);
}

static void test_failed_write_back_keeps_the_cache(void **state)
{
	struct disk_file *file = cached_file();
	uint64_t rewritten;

	(void)state;
	device.fails_writes = true;
	assert_int_equal(disk_write_back(file, &rewritten), STATUS_IO);
	device.fails_writes = false;
	assert_written_back(file);
}

static void test_write_back_checks_the_device_again(void **state)
{
	struct disk_file *file = cached_file();

	(void)state;
	device.needs_direct_write = true;
	assert_written_back(file);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_an_outage_at_the_start_loses_nothing, setup, keys_teardown),
		cmocka_unit_test_setup_teardown(test_an_outage_while_copying_loses_nothing, setup, keys_teardown),
		cmocka_unit_test_setup_teardown(test_unreadable_block_is_not_overwritten, setup, keys_teardown),
		cmocka_unit_test_setup_teardown(test_failed_write_back_keeps_the_cache, setup, keys_teardown),
		cmocka_unit_test_setup_teardown(test_write_back_checks_the_device_again, setup, keys_teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
