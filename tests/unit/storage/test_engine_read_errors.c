/* Read errors of the real RocksDB's files, plain and encrypted: a bad sector is damage, and a shortage is not. */
#include "tests/unit/storage/keys_fixture.h"

#include <errno.h>
#include <fnmatch.h>

#include "base/large_key.h"
#include "base/prng.h"
#include "storage/engine/engine_damage.h"
#include "storage/engine/engine_internal.h"

enum { ID = 1, POLICY = 7, ROWS = 200, ROW_SIZE = 1000, CHUNKS = 40, CHUNK_SIZE = 64 << 10 };

static struct engine_shared *shared;
static struct engine *engine;
static const char *_Atomic failing_files; /* A pattern of paths; NULL for none. */
static _Atomic int failing_errno;

/* NOLINTBEGIN(clang-diagnostic-reserved-identifier): the linker prescribes these names. */
ssize_t __real_pread(int fd, void *to, size_t size, off_t offset);
ssize_t __wrap_pread(int fd, void *to, size_t size, off_t offset);
ssize_t __wrap_pread(int fd, void *to, size_t size, off_t offset)
{
	const char *pattern = failing_files;
	char link[32], path[256] = "";

	snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
	if (pattern == NULL || readlink(link, path, sizeof(path) - 1) < 0 || fnmatch(pattern, path, 0) != 0)
		return __real_pread(fd, to, size, offset);
	errno = failing_errno;
	return -1;
}
/* NOLINTEND(clang-diagnostic-reserved-identifier) */

static void fail_reads(const char *pattern, int error)
{
	failing_errno = error;
	failing_files = pattern;
}

static struct bytes chunk_key(uint32_t index)
{
	static uint8_t key[LARGE_KEY_SIZE];

	return large_key_encode(&(struct large_key){ bytes_text("k"), LARGE_ROW_CHUNK, 1, index }, key);
}

/* Every call overwrites the same rows, so that a compaction must read them. */
static enum status write_table(void)
{
	static uint64_t words[CHUNK_SIZE / sizeof(uint64_t)];
	struct engine_batch *batch = engine_batch_new();
	struct prng prng;
	uint64_t flushed;

	prng_seed(&prng, 1);
	for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++)
		words[i] = prng_next(&prng);
	engine_batch_bulk(batch);
	for (uint32_t row = 0; row < ROWS; row++)
		engine_batch_put(batch, ENGINE_SPACE_KEYS, bytes_of(&row, sizeof(row)), bytes_of(words, ROW_SIZE));
	for (uint32_t i = 0; i < CHUNKS; i++)
		engine_batch_put(batch, ENGINE_SPACE_KEYS, chunk_key(i), bytes_of(words, CHUNK_SIZE));
	const enum status status = engine_apply(engine, batch, engine->applied_index + 1, 1);

	engine_batch_free(batch);
	return status == STATUS_OK ? engine_flush(engine, &flushed) : status;
}

static enum status reopen(void)
{
	engine_close(engine);
	return engine_open(shared, ID, false, &engine);
}

static int setup_plain(void **state)
{
	const bool encrypts = *state != NULL;

	assert_int_equal(keys_setup(state), 0);
	if (encrypts) {
		new_key(NODE_POLICY, root_id);
		new_key(POLICY, root_id);
	}
	assert_int_equal(
		engine_shared_open(&(struct engine_options){ .dir = data_dir, .keys = keys }, &shared), STATUS_OK);
	engine_protect(shared, ID, POLICY);
	assert_int_equal(engine_open(shared, ID, true, &engine), STATUS_OK);
	assert_int_equal(engine_label_write(shared, ID, bytes_text("label")), STATUS_OK);
	assert_int_equal(write_table(), STATUS_OK);
	assert_int_equal(write_table(), STATUS_OK);
	return 0;
}

static int setup_encrypted(void **state)
{
	*state = &shared;
	return setup_plain(state);
}

static int teardown(void **state)
{
	fail_reads(NULL, 0);
	engine_close(engine);
	engine_shared_close(shared);
	return keys_teardown(state);
}

static enum status read_chunk(void)
{
	struct buffer *row;
	const enum status status = engine_get(engine, ENGINE_SPACE_KEYS, chunk_key(0), &row);

	buffer_unref(row);
	return status;
}

static enum status scan(void)
{
	uint64_t digest;

	return engine_digest(engine, &digest);
}

static enum status compact(void)
{
	assert_int_equal(engine_compact_begin(engine), STATUS_OK);
	const enum status status = engine_compact_run(engine);

	engine_compact_end(engine);
	return status;
}

/* The files are intact, so the engine opens again once the error has passed. */
static void expect_damage(const char *pattern, enum status (*operation)(void))
{
	fail_reads(pattern, EIO);
	assert_int_equal(operation(), STATUS_CORRUPT);
	if (engine == NULL)
		assert_int_equal(engine_open_damaged(shared, ID, &engine), STATUS_OK);
	assert_true(engine_damaged(engine));
	assert_int_equal(engine_disk_error(engine), ENGINE_READ_ERROR);
	fail_reads(NULL, 0);
	assert_int_equal(reopen(), STATUS_OK);
}

static void test_a_bad_sector_is_damage(void **state)
{
	struct buffer *label;

	(void)state;
	expect_damage("*/CURRENT", reopen);
	expect_damage("*/MANIFEST-*", reopen);
	expect_damage("*.sst", reopen);
	expect_damage("*.sst", read_chunk);
	expect_damage("*.sst", scan);
	expect_damage("*.sst", compact);
	expect_damage("*.sst", write_table); /* A flush reads its new table back. */
	fail_reads("*.label", EIO);
	assert_int_equal(engine_label_read(shared, ID, &label), STATUS_CORRUPT);
}

static void test_an_unreadable_blob_is_damage(void **state)
{
	(void)state;
	if (engine_blobs_supported())
		expect_damage("*.blob", read_chunk);
}

static void test_a_shortage_is_no_damage(void **state)
{
	static const int errors[] = { EMFILE, ENFILE, ENOMEM, ENOSPC, EACCES, EPERM };
	static const char *const patterns[] = { "*/MANIFEST-*", "*.sst" };

	(void)state;
	for (size_t i = 0; i < sizeof(errors) / sizeof(errors[0]); i++) {
		for (size_t j = 0; j < sizeof(patterns) / sizeof(patterns[0]); j++) {
			fail_reads(patterns[j], errors[i]);
			assert_int_not_equal(reopen(), STATUS_CORRUPT);
			assert_null(engine);
		}
		fail_reads(NULL, 0);
		assert_int_equal(reopen(), STATUS_OK);
		fail_reads("*.sst", errors[i]);
		assert_int_not_equal(scan(), STATUS_OK);
		assert_false(engine_damaged(engine));
	}
}

static void test_a_discarded_engine_stays_damaged_until_it_is_recreated(void **state)
{
	struct engine_iter *iter;

	(void)state;
	assert_int_equal(engine_iter_open_bulk(engine, bytes_of(NULL, 0), &iter), STATUS_OK);
	assert_int_equal(engine_discard(engine), STATUS_BUSY);
	engine_iter_close(iter);
	assert_int_equal(engine_discard(engine), STATUS_OK);
	assert_int_equal(read_chunk(), STATUS_CORRUPT);
	assert_int_equal(reopen(), STATUS_CORRUPT);
	assert_int_equal(engine_open_damaged(shared, ID, &engine), STATUS_OK);
	assert_int_equal(engine_discard(engine), STATUS_OK);
	assert_int_equal(engine_recreate(engine), STATUS_OK);
	assert_int_equal(read_chunk(), STATUS_NOT_FOUND);
	assert_int_equal(write_table(), STATUS_OK);
	assert_int_equal(reopen(), STATUS_OK);
	assert_int_equal(read_chunk(), STATUS_OK);
}

#define BOTH(name)                                                                                                     \
	cmocka_unit_test_setup_teardown(name, setup_plain, teardown),                                                  \
	{                                                                                                              \
#name "_encrypted", name, setup_encrypted, teardown, NULL                                              \
	}

int main(void)
{
	const struct CMUnitTest tests[] = {
		BOTH(test_a_bad_sector_is_damage),
		BOTH(test_an_unreadable_blob_is_damage),
		BOTH(test_a_shortage_is_no_damage),
		BOTH(test_a_discarded_engine_stays_damaged_until_it_is_recreated),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
