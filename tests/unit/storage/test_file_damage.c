/* Small files, the ledger and access logs on a disk that loses synced pages, changes bytes or cannot read a block. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "policy/access_log/verify.h"
#include "storage/access_log/store.h"
#include "storage/ledger/evidence.h"
#include "storage/ledger/ledger.h"
#include "storage/salvage.h"
#include "storage/small_file.h"
#include "tests/unit/storage/keys_fixture.h"

enum { BLOCK = 4096, RECORDS = 8, POLICY = 7, BODY_SIZE = 40, BLOCKS = 3 };

/* --- the disk ------------------------------------------------------------------------------------------------- */

/* The files are held open, so that their inodes are not reused. */
static struct faults {
	int unreadable, unsynced; /* Descriptors, or 0. */
	off_t bad_block;
	int read_error;	 /* EIO if 0. */
	int syncs_left;	 /* The sync that makes this 0 fails, and its file becomes `unsynced`. */
	bool stays_down; /* So do all later ones. */
} faults;

static bool is_same_file(int a, int b)
{
	struct stat left, right;

	return b != 0 && fstat(a, &left) == 0 && fstat(b, &right) == 0 && left.st_ino == right.st_ino;
}

/* NOLINTBEGIN(clang-diagnostic-reserved-identifier): the linker chooses these names. */
ssize_t __real_pread(int fd, void *data, size_t size, off_t offset);
ssize_t __wrap_pread(int fd, void *data, size_t size, off_t offset);
int __wrap_fdatasync(int fd);
int __wrap_fsync(int fd);

ssize_t __wrap_pread(int fd, void *data, size_t size, off_t offset)
{
	if (!is_same_file(fd, faults.unreadable) || offset >= faults.bad_block + BLOCK ||
		offset + (off_t)size <= faults.bad_block)
		return __real_pread(fd, data, size, offset);
	errno = faults.read_error != 0 ? faults.read_error : EIO;
	return -1;
}

int __wrap_fdatasync(int fd)
{
	if (faults.syncs_left == 0 || --faults.syncs_left > 0)
		return 0;
	faults.syncs_left = faults.stays_down;
	if (faults.unsynced == 0)
		faults.unsynced = dup(fd);
	errno = EIO;
	return -1;
}

int __wrap_fsync(int fd)
{
	return __wrap_fdatasync(fd);
}
/* NOLINTEND(clang-diagnostic-reserved-identifier) */

static void heal(void)
{
	if (faults.unreadable != 0)
		close(faults.unreadable);
	if (faults.unsynced != 0)
		close(faults.unsynced);
	faults = (struct faults){ 0 };
}

static off_t size_of(const char *name)
{
	struct stat about;

	assert_int_equal(stat(path_in_data(name), &about), 0);
	return about.st_size;
}

/* The file whose sync failed loses `size` bytes, which only the page cache had. */
static void reboot(off_t offset, size_t size)
{
	static const uint8_t zeros[BLOCK];

	assert_int_equal(pwrite(faults.unsynced, zeros, size, offset), size);
	heal();
}

enum way { FLIP, ZERO, TRUNCATE, UNREADABLE, WAYS };

static void damage(const char *name, off_t at, enum way way)
{
	uint8_t block[BLOCK] = { 0 };
	const off_t start = at - at % BLOCK, rest = size_of(name) - start;
	const int fd = open(path_in_data(name), O_RDWR | O_CLOEXEC);

	if (way == FLIP) {
		assert_int_equal(pread(fd, block, 1, at), 1);
		block[0] ^= (uint8_t)(1 << at % 8);
		assert_int_equal(pwrite(fd, block, 1, at), 1);
	}
	if (way == ZERO)
		assert_true(pwrite(fd, block, (size_t)(rest < BLOCK ? rest : BLOCK), start) > 0);
	if (way == TRUNCATE)
		assert_int_equal(ftruncate(fd, at), 0);
	if (way == UNREADABLE)
		faults = (struct faults){ .unreadable = dup(fd), .bad_block = start };
	close(fd);
}

/* Whether the file is still the one that damage() made unreadable. */
static bool is_unreadable(const char *name)
{
	const int fd = open(path_in_data(name), O_RDONLY | O_CLOEXEC);
	const bool same = is_same_file(fd, faults.unreadable);

	assert_int_equal(close(fd), 0);
	return same;
}

static void remove_tree(const char *name)
{
	heal();
	(void)remove_below(data_dir, name);
}

/* --- small files ---------------------------------------------------------------------------------------------- */

static const struct small_file note = { "NOTE", "NOTE.new", "DOMNOTE\n", 1 };

static void store_note(const char *text)
{
	assert_int_equal(small_file_store(&note, data_dir, bytes_text(text)), STATUS_OK);
}

static enum status load_note(const char *expected)
{
	struct buffer *content;
	const enum status status = small_file_load(&note, data_dir, &content);

	assert_true(status != STATUS_OK || bytes_equal(buffer_bytes(content), bytes_text(expected)));
	buffer_unref(content);
	return status;
}

static struct small_file_repair repair_note(void)
{
	struct small_file_repair repair;

	assert_int_equal(small_file_repair(&note, data_dir, NULL, true, &repair), STATUS_OK);
	return repair;
}

static void either_copy_of_a_small_file_restores_the_other(void **state)
{
	(void)state;
	store_note("destroyed");
	store_note("kept");
	assert_false(data_file_has("NOTE.new", bytes_text("destroyed")));
	for (enum way way = FLIP; way < WAYS; way++) {
		const enum status cause = way == UNREADABLE ? STATUS_IO : STATUS_CORRUPT;

		for (off_t at = 0; at < size_of("NOTE"); at++) {
			damage("NOTE.new", at, way);
			assert_int_equal(repair_note().spare_damage, cause);
			heal();
			damage("NOTE", at, way);
			assert_int_equal(load_note("kept"), STATUS_OK);
			assert_int_equal(repair_note().damage, cause);
			assert_int_equal(repair_note().damage, STATUS_OK);
			heal();
		}
	}
	damage("NOTE", 0, ZERO);
	damage("NOTE.new", 0, ZERO);
	assert_true(repair_note().lost);
	assert_int_equal(load_note(""), STATUS_CORRUPT);
}

static void a_failed_repair_keeps_an_intact_copy(void **state)
{
	struct small_file_repair repair;
	enum status status = STATUS_IO;

	(void)state;
	for (int sync = 1; status != STATUS_OK; sync++) {
		store_note("kept");
		damage("NOTE", 0, ZERO);
		faults.syncs_left = sync;
		status = small_file_repair(&note, data_dir, NULL, true, &repair);
		heal();
		assert_int_equal(load_note("kept"), STATUS_OK);
	}
}

static void a_deleted_small_file_stays_deleted(void **state)
{
	(void)state;
	store_note("deleted");
	assert_int_equal(disk_remove(path_in_data("NOTE")), STATUS_OK);
	assert_int_equal(load_note(""), STATUS_NOT_FOUND);
	assert_int_equal(repair_note().damage, STATUS_OK);
	assert_int_equal(access(path_in_data("NOTE.new"), F_OK), -1);
}

/* --- the ledger ----------------------------------------------------------------------------------------------- */

static struct ledger *ledger;
static struct tally {
	unsigned last, kept, gaps;
} tally;

static bool count_record(
	void *arg, const struct ledger_record *record, struct bytes encoded, const struct ledger_position *behind)
{
	(void)arg, (void)encoded, (void)behind;
	assert_true(record->sequence > tally.last);
	assert_true(record->kind == LEDGER_GAP || record->shard == record->sequence);
	tally.last = (unsigned)record->sequence;
	tally.gaps += record->kind == LEDGER_GAP;
	tally.kept += record->kind != LEDGER_GAP;
	return true;
}

static enum status reopen_ledger(bool repairs)
{
	struct ledger_options options = {
		.dir = data_dir, .incarnation = 9, .segment_size = 4 * BLOCK, .repairs = repairs
	};
	const char *why;

	assert_true(place_parse("eu/de/a/n1", &options.place, NULL));
	ledger_close(ledger);
	tally = (struct tally){ 0 };
	return ledger_open(&options, count_record, NULL, &ledger, &why);
}

static enum status add_record(void)
{
	struct ledger_record record = { .kind = LEDGER_REMOVED, .shard = ledger_appended(ledger) + 1, .replica = 1 };
	struct ledger_flush *flush;

	assert_int_equal(ledger_append(ledger, &record), STATUS_OK);
	assert_true(ledger_flush_begin(ledger, &flush));
	return ledger_flush_end(ledger, flush, ledger_flush_run(flush));
}

/* Each record has a block, and the files begin with records 1, 4 and 7. */
static void new_ledger(unsigned records)
{
	remove_tree("ledger");
	assert_int_equal(reopen_ledger(false), STATUS_OK);
	while (records-- > 0)
		assert_int_equal(add_record(), STATUS_OK);
}

static const char *ledger_file(const char *dir, unsigned first)
{
	static char name[96];

	snprintf(name, sizeof(name), "ledger/%s/%016x.led", dir, first);
	return name;
}

static void the_ledger_survives_a_reboot_after_a_failed_sync(void **state)
{
	(void)state;
	new_ledger(1);
	faults.syncs_left = 1;
	assert_int_equal(add_record(), STATUS_IO);
	assert_int_equal(reopen_ledger(false), STATUS_OK);
	assert_int_equal(add_record(), STATUS_OK);
	reboot(2 * BLOCK, BLOCK);
	assert_int_equal(reopen_ledger(false), STATUS_OK);
	assert_int_equal(tally.kept, 3);
}

static void check_repair(unsigned first, unsigned block, off_t offset, enum way way)
{
	const unsigned lost = way == TRUNCATE ? 3 - (block > 0 ? block - 1 : 0) : block > 0;
	struct ledger_extent extent;

	new_ledger(RECORDS);
	assert_true(ledger_extent_at(ledger, first / 3, &extent));
	assert_int_equal(ledger_check_extent(data_dir, &extent), STATUS_OK);
	damage(ledger_file(".", first), block * BLOCK + offset, way);
	assert_int_equal(ledger_check_extent(data_dir, &extent), way == UNREADABLE ? STATUS_IO : STATUS_CORRUPT);
	assert_int_equal(reopen_ledger(false), STATUS_CORRUPT);
	assert_int_equal(reopen_ledger(true), STATUS_OK);
	assert_int_equal(tally.kept, RECORDS - lost);
	const struct ledger_repair repair = *ledger_repaired(ledger);

	assert_int_equal(size_of(ledger_file(repair.evidence, first)) == block * BLOCK + offset, way == TRUNCATE);
	assert_int_equal(repair.lost, lost);
	assert_int_equal(repair.unreadable, way == UNREADABLE);
	assert_int_equal(add_record(), STATUS_OK);
	assert_int_equal(reopen_ledger(false), STATUS_OK); /* As earlier releases open it. */
	assert_int_equal(tally.kept, RECORDS - lost + 1);
	assert_int_equal(tally.gaps, lost > 0 ? lost : 1);
}

static void ledger_damage_costs_only_its_batch(void **state)
{
	static const off_t offsets[] = { 1, 9, 80, 108, 150 }; /* Among them a file's and a record's version. */

	(void)state;
	for (enum way way = FLIP; way < WAYS; way++)
		for (unsigned block = 0; block < 4; block++)
			for (size_t i = 0; i < sizeof(offsets) / sizeof(offsets[0]); i++)
				check_repair(i % 2 ? 1 : 4, block, offsets[i], way);
	check_repair(7, 1, 80, ZERO); /* The hole of a failed sync. */
	check_repair(7, 2, 80, FLIP); /* Only the seal follows. */
}

static void a_missing_ledger_file_becomes_a_gap(void **state)
{
	(void)state;
	new_ledger(RECORDS);
	assert_int_equal(disk_remove(path_in_data(ledger_file(".", 4))), STATUS_OK);
	assert_int_equal(reopen_ledger(true), STATUS_OK);
	assert_int_equal(reopen_ledger(false), STATUS_OK);
	assert_int_equal(tally.kept, RECORDS - 3);
	assert_int_equal(tally.gaps, 3);
}

static void an_interrupted_ledger_repair_resumes(void **state)
{
	enum status status = STATUS_IO;
	int sync = 0;

	(void)state;
	while (status != STATUS_OK) {
		new_ledger(RECORDS);
		damage(ledger_file(".", 1), 2 * BLOCK, ZERO);
		faults = (struct faults){ .syncs_left = ++sync, .stays_down = true };
		status = reopen_ledger(true);
		heal();
		assert_int_equal(reopen_ledger(true), STATUS_OK);
		assert_int_equal(reopen_ledger(false), STATUS_OK);
		assert_int_equal(tally.kept, RECORDS - 1);
		assert_int_equal(tally.gaps, 1);
		assert_int_equal(size_of(ledger_file("damaged-0000000000000001-1", 1)), 5 * BLOCK);
	}
	assert_true(sync > 10);
	ledger_close(ledger);
	ledger = NULL;
}

static void a_resumed_ledger_repair_keeps_what_an_earlier_release_wrote(void **state)
{
	static const char *const phases[] = { "ledger/moving-0000000000000001", "ledger/rewriting-0000000000000001" };
	char aside[DISK_PATH_MAX];

	(void)state;
	for (unsigned i = 0; i < 2; i++) {
		new_ledger(RECORDS);
		snprintf(aside, sizeof(aside), "%s", path_in_data("aside"));
		assert_int_equal(rename(path_in_data("ledger"), aside), 0);
		new_ledger(1); /* An earlier release ignores the repair's directory. */
		assert_int_equal(rename(aside, path_in_data(phases[i])), 0);
		assert_int_equal(reopen_ledger(true), STATUS_OK);
		assert_int_equal(tally.kept, RECORDS);
		assert_int_equal(size_of("ledger/damaged-0000000000000001-1/0000000000000001.led.1"), 3 * BLOCK);
	}
	ledger_close(ledger);
	ledger = NULL;
}

static void only_a_lasting_read_error_changes_ledger_evidence(void **state)
{
	struct evidence_check check = { 0 };

	(void)state;
	new_ledger(RECORDS);
	damage(ledger_file(".", 4), BLOCK, UNREADABLE);
	faults.read_error = ESTALE;
	assert_int_equal(reopen_ledger(true), STATUS_IO);
	faults.read_error = EIO;
	assert_int_equal(reopen_ledger(true), STATUS_OK);
	const char *evidence = ledger_file(ledger_repaired(ledger)->evidence, 4);

	for (unsigned round = 0; round < SALVAGE_UNREADABLE_ROUNDS; round++) {
		assert_true(is_unreadable(evidence));
		ledger_check_evidence(data_dir, &check);
	}
	assert_false(is_unreadable(evidence));
	assert_int_equal(size_of(evidence), 5 * BLOCK);
	heal();
	ledger_close(ledger);
	ledger = NULL;
}

/* --- access logs ---------------------------------------------------------------------------------------------- */

static const char SEGMENT[] = "access/0000000000000007/0000000000000001.alog";
static struct log_store *store;
static uint64_t now_us = UINT64_C(1) << 50;

static void reopen_log(void)
{
	log_store_free(store);
	store = log_store_new(data_dir, keys, POLICY);
	assert_int_equal(log_store_open(store), STATUS_OK);
}

static enum status take_damage(void)
{
	uint64_t first = 0;
	const enum status status = log_store_take_damage(store, &first);

	assert_int_equal(first, status != STATUS_OK);
	return status;
}

static enum status add_block(void)
{
	static const uint8_t body[BODY_SIZE];
	const struct log_append append = {
		.header = { .time_us = now_us += 1000, .keep_s = 1000, .size_mib = 1, .state = LOG_OPEN },
		.bodies = &(struct bytes){ body, sizeof(body) },
		.count = 1
	};
	size_t written;

	return log_store_append(store, &append, &written);
}

/* Returns the size of a block in the file. */
static off_t new_log(void)
{
	remove_tree("access");
	log_store_free(store);
	store = log_store_new(data_dir, keys, POLICY);
	for (unsigned i = 0; i < BLOCKS; i++)
		assert_int_equal(add_block(), STATUS_OK);
	return size_of(SEGMENT) / BLOCKS;
}

static unsigned verified_blocks;

static void count_block(void *arg, const struct log_block *block)
{
	(void)arg, (void)block;
	verified_blocks++;
}

static enum log_verdict verify_log(const struct log_block *anchored)
{
	struct log_segment segment = { .next = 1 };
	struct log_verifier verifier;

	log_verifier_init(&verifier, &(struct log_anchor){ POLICY, anchored->after, anchored->header.time_us }, 0);
	while (segment.next != 0 && log_store_load(store, segment.next, 0, &segment) == STATUS_OK) {
		log_verifier_add(&verifier, buffer_bytes(segment.bytes), count_block, NULL);
		buffer_unref(segment.bytes);
	}
	return log_verifier_verdict(&verifier);
}

static void an_access_log_survives_a_reboot_after_a_failed_sync(void **state)
{
	(void)state;
	for (unsigned restarts = 0; restarts < 2; restarts++) {
		const off_t block_size = new_log();

		faults.syncs_left = 1;
		assert_int_equal(add_block(), STATUS_IO);
		if (restarts > 0)
			reopen_log();
		assert_int_equal(add_block(), STATUS_OK);
		const struct log_block last = *log_store_last(store);

		reboot(BLOCKS * block_size, (size_t)block_size);
		reopen_log();
		assert_int_equal(verify_log(&last), LOG_INTACT);
	}
}

static void a_damaged_segment_stays_and_its_log_continues(void **state)
{
	(void)state;
	for (unsigned encrypted = 0; encrypted < 2; encrypted++) {
		if (encrypted)
			new_key(NODE_POLICY, root_id);
		for (off_t at = 0, end = (BLOCKS - 1) * new_log(); at < end; at++) {
			const off_t block_size = new_log();
			const struct log_block last = *log_store_last(store);

			damage(SEGMENT, at, FLIP);
			reopen_log();
			assert_int_equal(take_damage(), STATUS_CORRUPT);
			assert_int_equal(add_block(), STATUS_OK);
			assert_memory_equal(&log_store_last(store)->header.before, &last.after, sizeof(last.after));
			assert_int_equal(size_of(SEGMENT), BLOCKS * block_size);
			assert_int_equal(verify_log(&last), LOG_MISSING);
		}
	}
}

static void a_check_finds_a_damaged_segment_once(void **state)
{
	(void)state;
	for (enum way way = FLIP; way < WAYS; way++) {
		const off_t block_size = new_log();
		const struct log_block last = *log_store_last(store);

		assert_true(log_store_check_next(store));
		assert_false(log_store_check_next(store));
		assert_int_equal(take_damage(), STATUS_OK);
		damage(SEGMENT, block_size + 1, way);
		assert_true(log_store_check_next(store));
		assert_int_equal(take_damage(), way == UNREADABLE ? STATUS_IO : STATUS_CORRUPT);
		assert_int_equal(add_block(), STATUS_OK);
		reopen_log();
		assert_int_equal(log_store_last(store)->after.sequence, BLOCKS + 1);
		assert_int_equal(verify_log(&last), LOG_MISSING);
		for (unsigned round = 0; round < 2; round++) {
			while (log_store_check_next(store))
				continue;
			assert_int_equal(take_damage(), round > 0	    ? STATUS_OK
							: way == UNREADABLE ? STATUS_IO
									    : STATUS_CORRUPT);
		}
	}
	for (enum way way = ZERO; way < WAYS; way++) {
		uint64_t first;

		new_log();
		damage(SEGMENT, 1, way);
		reopen_log();
		assert_int_equal(log_store_take_damage(store, &first), way == UNREADABLE ? STATUS_IO : STATUS_CORRUPT);
		assert_int_equal(first, way == UNREADABLE); /* Otherwise the segment is deleted. */
		assert_int_equal(add_block(), STATUS_OK);
	}
	log_store_free(store);
	store = NULL;
}

static void check_log(unsigned rounds)
{
	while (rounds > 0)
		rounds -= !log_store_check_next(store);
}

static void ignore_usage(void *arg, uint32_t key, uint64_t size)
{
	(void)arg, (void)key, (void)size;
}

static void close_log(void)
{
	heal();
	log_store_free(store);
	store = NULL;
}

static void an_unreadable_segment_does_not_count_as_plain_text(void **state)
{
	(void)state;
	new_key(NODE_POLICY, root_id);
	new_log();
	assert_int_equal(log_store_key_usage(data_dir, ignore_usage, NULL), STATUS_OK);
	damage(SEGMENT, 0, UNREADABLE);
	assert_int_equal(log_store_key_usage(data_dir, ignore_usage, NULL), STATUS_IO);
	close_log();
}

static void a_damaged_segment_does_not_expire_its_predecessor(void **state)
{
	(void)state;
	const off_t block_size = new_log();

	for (unsigned i = 0; i < 2; i++) {
		now_us += 200 * 1000000; /* Long enough for a new segment. */
		assert_int_equal(add_block(), STATUS_OK);
	}
	damage("access/0000000000000007/0000000000000004.alog", 0, ZERO);
	reopen_log();
	assert_int_equal(add_block(), STATUS_OK);
	assert_int_equal(size_of(SEGMENT), BLOCKS * block_size);
	now_us += 900 * 1000000;
	assert_int_equal(add_block(), STATUS_OK);
	assert_int_equal(access(path_in_data(SEGMENT), F_OK), -1);
	close_log();
}

static void only_a_lasting_read_error_changes_a_segment(void **state)
{
	(void)state;
	new_log();
	const struct log_block last = *log_store_last(store);

	new_key(NODE_POLICY, root_id);
	for (unsigned outage = 0; outage < 2; outage++) {
		damage(SEGMENT, 0, UNREADABLE);
		check_log(SALVAGE_UNREADABLE_ROUNDS - 1);
		assert_int_equal(log_store_reencrypt(store), STATUS_IO);
		heal();
		check_log(1);
		assert_int_equal(verify_log(&last), LOG_INTACT);
	}
	damage(SEGMENT, 0, UNREADABLE);
	check_log(SALVAGE_UNREADABLE_ROUNDS);
	assert_false(is_unreadable(SEGMENT));
	assert_int_equal(log_store_reencrypt(store), STATUS_OK);
	close_log();
}

static void a_read_error_after_a_failed_sync_loses_no_block(void **state)
{
	(void)state;
	new_log();
	damage(SEGMENT, 0, UNREADABLE);
	faults.syncs_left = 1;
	assert_int_equal(add_block(), STATUS_IO);
	assert_int_equal(add_block(), STATUS_IO);
	assert_int_equal(add_block(), STATUS_OK);
	heal();
	assert_int_equal(verify_log(log_store_last(store)), LOG_INTACT);
	close_log();
}

static void a_read_error_at_a_start_loses_no_block(void **state)
{
	(void)state;
	for (unsigned older = 0; older < 2; older++) {
		new_log();
		now_us += older * 200 * 1000000; /* Long enough for a new segment. */
		assert_int_equal(add_block(), STATUS_OK);
		const struct log_block last = *log_store_last(store);

		damage(older ? "access/0000000000000007/0000000000000004.alog" : SEGMENT, 0, UNREADABLE);
		for (unsigned start = 0; start < 2; start++) {
			reopen_log();
			assert_int_equal(add_block(), STATUS_OK);
		}
		heal();
		verified_blocks = 0;
		assert_int_equal(verify_log(&last), LOG_MISSING); /* The skipped sequences. */
		assert_int_equal(verified_blocks, BLOCKS + 3);
	}
	close_log();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		KEYS_TEST(either_copy_of_a_small_file_restores_the_other),
		KEYS_TEST(a_failed_repair_keeps_an_intact_copy),
		KEYS_TEST(a_deleted_small_file_stays_deleted),
		KEYS_TEST(the_ledger_survives_a_reboot_after_a_failed_sync),
		KEYS_TEST(ledger_damage_costs_only_its_batch),
		KEYS_TEST(a_missing_ledger_file_becomes_a_gap),
		KEYS_TEST(an_interrupted_ledger_repair_resumes),
		KEYS_TEST(an_access_log_survives_a_reboot_after_a_failed_sync),
		KEYS_TEST(a_damaged_segment_stays_and_its_log_continues),
		KEYS_TEST(a_check_finds_a_damaged_segment_once),
		KEYS_TEST(an_unreadable_segment_does_not_count_as_plain_text),
		KEYS_TEST(a_damaged_segment_does_not_expire_its_predecessor),
		KEYS_TEST(a_resumed_ledger_repair_keeps_what_an_earlier_release_wrote),
		KEYS_TEST(only_a_lasting_read_error_changes_ledger_evidence),
		KEYS_TEST(only_a_lasting_read_error_changes_a_segment),
		KEYS_TEST(a_read_error_after_a_failed_sync_loses_no_block),
		KEYS_TEST(a_read_error_at_a_start_loses_no_block),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
