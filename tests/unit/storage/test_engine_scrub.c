/* Scrubbing an engine's files, and keeping those of a condemned engine, against the real RocksDB. Each test runs with
 * and without encryption. */
#define _GNU_SOURCE /* O_DIRECT */
#include "tests/unit/storage/keys_fixture.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <sys/stat.h>

#include "base/large_key.h"
#include "base/log.h"
#include "base/prng.h"
#include "storage/encryption/cipher.h"
#include "storage/engine/engine_damage.h"
#include "storage/engine/engine_internal.h"
#include "storage/engine/engine_kept.h"
#include "storage/engine/engine_snapshot.h"
#include "tests/unit/storage/scrub_fixture.h"

enum { ID = 1, SOURCE = 2, POLICY = 7, VALUE_SIZE = 1000, CHUNKS = 40, CHUNK_SIZE = 64 << 10, ROUNDS = 60 };
#define LIVE "shards/0000000000000001"
#define KEPT LIVE ".differing"

static struct engine_shared *shared;
static struct engine *engine;
static bool encrypts;

/* These concern the scrubbing thread's reads. */
static _Thread_local struct {
	uint64_t bytes, direct_bytes;
	ino_t failing; /* Reads of this file fail with `error`. */
	int error;
	void (*before_next)(void);
} reads;

/* NOLINTBEGIN(clang-diagnostic-reserved-identifier): the linker chooses the names. */
ssize_t __real_pread(int fd, void *to, size_t size, off_t offset);
ssize_t __wrap_pread(int fd, void *to, size_t size, off_t offset);
ssize_t __wrap_pread(int fd, void *to, size_t size, off_t offset)
{
	void (*const before)(void) = size > ENGINE_HEADER_SIZE ? reads.before_next : NULL;
	struct stat file;

	if (before != NULL) {
		reads.before_next = NULL;
		before();
		reads.bytes = 0;
	}
	if (reads.failing != 0 && fstat(fd, &file) == 0 && file.st_ino == reads.failing) {
		errno = reads.error;
		return -1;
	}
	const ssize_t got = __real_pread(fd, to, size, offset);
	reads.bytes += got > 0 ? (uint64_t)got : 0;
	reads.direct_bytes += got > 0 && (fcntl(fd, F_GETFL) & O_DIRECT) ? (uint64_t)got : 0;
	return got;
}
/* NOLINTEND(clang-diagnostic-reserved-identifier) */

static void start(bool create)
{
	assert_int_equal(
		engine_shared_open(&(struct engine_options){ .dir = data_dir, .keys = keys }, &shared), STATUS_OK);
	engine_protect(shared, ID, POLICY);
	assert_int_equal(engine_open(shared, ID, create, &engine), STATUS_OK);
}

static void stop(void)
{
	engine_close(engine);
	engine = NULL;
	engine_shared_close(shared);
}

static int setup(void **state)
{
	const int failed = keys_setup(state);

	memset(&reads, 0, sizeof(reads));
	if (encrypts) {
		new_key(NODE_POLICY, root_id);
		new_key(POLICY, root_id);
	}
	start(true);
	return failed;
}

static int teardown(void **state)
{
	stop();
	return keys_teardown(state);
}

static struct bytes noise(uint64_t seed, size_t size)
{
	static uint64_t words[CHUNK_SIZE / sizeof(uint64_t)];
	struct prng prng;

	prng_seed(&prng, seed);
	for (size_t i = 0; i < size / sizeof(*words); i++)
		words[i] = prng_next(&prng);
	return bytes_of(words, size);
}

static void apply(struct engine *to, struct engine_batch *batch)
{
	assert_int_equal(engine_apply(to, batch, to->applied_index + 1, 1), STATUS_OK);
	engine_batch_free(batch);
}

static void flush(void)
{
	uint64_t flushed;

	assert_int_equal(engine_flush(engine, &flushed), STATUS_OK);
}

static void put(struct engine *to, const char *key)
{
	struct engine_batch *batch = engine_batch_new();

	engine_batch_put(batch, ENGINE_SPACE_KEYS, bytes_text(key), bytes_text("value"));
	apply(to, batch);
}

static void write_table(uint64_t rows)
{
	struct engine_batch *batch = engine_batch_new();

	for (uint64_t row = 0; row < rows; row++)
		engine_batch_put(batch, ENGINE_SPACE_KEYS, bytes_of(&row, sizeof(row)), noise(row, VALUE_SIZE));
	apply(engine, batch);
	flush();
}

static void write_blob_file(void)
{
	struct engine_batch *batch = engine_batch_new();
	uint8_t key[LARGE_KEY_SIZE];

	engine_batch_bulk(batch);
	for (uint32_t i = 0; i < CHUNKS; i++)
		engine_batch_put(batch, ENGINE_SPACE_KEYS,
			large_key_encode(&(struct large_key){ bytes_text("k"), LARGE_ROW_CHUNK, 1, i }, key),
			noise(i, CHUNK_SIZE));
	apply(engine, batch);
	flush();
}

static enum status compact(enum status (*run)(struct engine *))
{
	assert_int_equal(engine_compact_begin(engine), STATUS_OK);
	const enum status status = run(engine);
	engine_compact_end(engine);
	return status;
}

/* The first match, relative to the data directory; NULL if there is none. */
static const char *find_file(const char *pattern)
{
	static char name[128];
	glob_t files;

	if (glob(path_in_data(pattern), 0, NULL, &files) != 0)
		return NULL;
	snprintf(name, sizeof(name), "%s", files.gl_pathv[0] + strlen(data_dir) + 1);
	globfree(&files);
	return name;
}

static struct stat stat_of(const char *name)
{
	struct stat file;

	assert_int_equal(stat(path_in_data(name), &file), 0);
	return file;
}

static void flip_bit(const char *name, off_t offset)
{
	const int fd = open(path_in_data(name), O_RDWR);
	uint8_t byte;

	assert_int_equal(__real_pread(fd, &byte, 1, offset), 1);
	byte ^= (uint8_t)(1 << offset % 8);
	assert_int_equal(pwrite(fd, &byte, 1, offset), 1);
	close(fd);
}

/* The engine stays open, so its caches keep the right bytes. */
static bool finds_damage(void)
{
	const enum status status = scrub_all(engine);

	assert_int_equal(status, engine_damaged(engine) ? STATUS_CORRUPT : STATUS_OK);
	assert_false(engine_condemned(engine));
	engine->failure = STATUS_OK;
	return status == STATUS_CORRUPT;
}

static void check_flip_is_found(const char *name, off_t offset)
{
	flip_bit(name, offset);
	if (!finds_damage())
		fail_msg("a flip at %lld of %s was missed", (long long)offset, name);
	flip_bit(name, offset);
}

/* --- scrubbing --- */

static void test_each_call_reads_one_file_from_the_disk(void **state)
{
	struct engine_scrub cursor = { 0 };
	uint64_t bytes = 0;
	unsigned calls = 0;

	(void)state;
	write_table(2000);
	write_blob_file();
	const uint64_t size = engine_size(engine), cached = engine_shared_memory(shared).cache;
	memset(&reads, 0, sizeof(reads));
	for (; engine_scrub_next(engine, &cursor, &bytes) == STATUS_OK; calls++)
		continue;
	assert_int_equal(calls, 1 + 2 + engine_blobs_supported());
	assert_in_range(bytes, size, size + (64 << 10));
	assert_int_equal(engine_shared_memory(shared).cache, cached);
	const int direct = open(path_in_data(LIVE "/CURRENT"), O_RDONLY | O_DIRECT);
	assert_true((direct >= 0 ? reads.direct_bytes : reads.bytes) >= size);
	if (direct >= 0)
		close(direct);

	write_table(1); /* It is newer than the cursor. */
	assert_int_equal(engine_scrub_next(engine, &cursor, &bytes), STATUS_END);
}

static void test_a_flipped_bit_is_found(void **state)
{
	enum {
		FOOTER_SIZE = 53,
		FOOTER_HEAD = 7,
		FOOTER_TAIL = 12,
		STRIDE = 11
	}; /* Padding lies between head and tail. */
	static const char *const patterns[] = { LIVE "/*.sst", LIVE "/MANIFEST-*", LIVE "/CURRENT" };

	(void)state;
	write_table(6);
	for (size_t i = 0; i < sizeof(patterns) / sizeof(patterns[0]); i++) {
		const char *name = find_file(patterns[i]);
		const off_t size = stat_of(name).st_size;

		for (off_t at = 0; at<size; at += size - at> 1500 ? STRIDE : 1) {
			if (i != 0 || at < size - FOOTER_SIZE + FOOTER_HEAD || at >= size - FOOTER_TAIL)
				check_flip_is_found(name, at);
		}
	}
	assert_false(finds_damage());
}

static void test_a_flipped_bit_in_a_blob_file_is_found(void **state)
{
	enum { HEAD = ENGINE_HEADER_SIZE + 70, TAIL = 34 }; /* Bytes with the headers, and with the footer. */

	(void)state;
	if (!engine_blobs_supported())
		skip();
	write_blob_file();
	const char *name = find_file(LIVE "/*.blob");
	const off_t size = stat_of(name).st_size;
	for (off_t at = 0; at < HEAD; at++)
		check_flip_is_found(name, at);
	check_flip_is_found(name, size / 2);
	for (off_t at = size - TAIL; at < size; at++)
		check_flip_is_found(name, at);
	assert_false(finds_damage());
}

static void test_a_short_missing_or_unreadable_file_is_found(void **state)
{
	static const char *const patterns[] = { LIVE "/*.sst", LIVE "/MANIFEST-*", LIVE "/CURRENT", LIVE "/*.blob" };
	char path[512];

	(void)state;
	write_blob_file();
	for (size_t i = 0; i < 3U + engine_blobs_supported(); i++) {
		const char *name = find_file(patterns[i]);
		struct buffer *content = read_data_file(name);

		snprintf(path, sizeof(path), "%s", path_in_data(name));
		assert_int_equal(truncate(path, (off_t)content->size - 1), 0);
		assert_true(finds_damage());
		assert_int_equal(truncate(path, 0), 0);
		assert_true(finds_damage());
		write_data_file(name, 0, buffer_bytes(content));
		buffer_unref(content);

		assert_int_equal(rename(path, path_in_data("aside")), 0);
		assert_true(finds_damage());
		assert_int_equal(rename(path_in_data("aside"), path), 0);

		reads.failing = stat_of(name).st_ino;
		reads.error = EIO;
		assert_true(finds_damage());
		reads.error = ENOMEM;
		assert_int_equal(scrub_all(engine), STATUS_BUSY);
		reads.failing = 0;
		assert_false(finds_damage());
	}
}

static void replace_all_tables(void)
{
	write_table(4000);
	assert_int_equal(compact(engine_compact_run), STATUS_OK);
}

static void test_an_erasure_does_not_wait_and_is_no_damage(void **state)
{
	struct engine_scrub cursor = { 0 };
	uint64_t bytes = 0;

	(void)state;
	write_table(4000);
	assert_int_equal(engine_scrub_next(engine, &cursor, &bytes), STATUS_OK);
	reads.before_next = replace_all_tables;
	assert_int_equal(engine_scrub_next(engine, &cursor, &bytes), STATUS_OK);
	assert_null(reads.before_next);
	assert_true(reads.bytes <= 512 << 10); /* It has let go of the deleted table. */
	assert_int_equal(engine_scrub_next(engine, &cursor, &bytes), STATUS_END);
}

/* The new state has one row. */
static struct engine_install *receive(const char *key)
{
	struct engine_snapshot *snapshot;
	struct engine_install *install;
	struct engine *source;
	struct buffer *chunk;
	uint64_t rows, hash;

	assert_int_equal(engine_open(shared, SOURCE, true, &source), STATUS_OK);
	put(source, key);
	assert_int_equal(engine_snapshot_open(source, &snapshot), STATUS_OK);
	assert_int_equal(engine_install_begin(shared, ID, NULL, &install), STATUS_OK);
	while (engine_snapshot_next(snapshot, CHUNK_SIZE, &chunk) == STATUS_OK) {
		assert_int_equal(engine_install_chunk(install, buffer_bytes(chunk)), STATUS_OK);
		buffer_unref(chunk);
	}
	engine_snapshot_total(snapshot, &rows, &hash);
	engine_snapshot_close(snapshot);
	engine_close(source);
	assert_int_equal(engine_remove(shared, SOURCE), STATUS_OK);
	assert_int_equal(engine_install_seal(install, engine->applied_index + 1, 1, rows, hash), STATUS_OK);
	return install;
}

static void install_state(const char *key)
{
	struct engine_install *install = receive(key);

	assert_int_equal(engine_install_detach(install), STATUS_OK);
	assert_int_equal(engine_install_swap(install), STATUS_OK);
	engine_install_attach(install);
	engine_install_abort(install);
}

static void *scrub_until_stopped(void *stopped)
{
	while (!*(_Atomic bool *)stopped) {
		if (scrub_all(engine) == STATUS_CORRUPT)
			return stopped;
	}
	return NULL;
}

static void test_concurrent_changes_raise_no_alarm(void **state)
{
	_Atomic bool stopped = false;
	pthread_t thread;
	void *alarm;

	(void)state;
	assert_int_equal(pthread_create(&thread, NULL, scrub_until_stopped, &stopped), 0);
	for (unsigned round = 1; round <= ROUNDS; round++) {
		write_table(10 * round);
		if (round % 10 == 0 && encrypts)
			new_key(POLICY, root_id);
		if (round % 10 == 0) {
			const enum status status = compact(encrypts ? engine_reencrypt_run : engine_compact_run);

			assert_true(status == STATUS_OK || status == STATUS_BUSY);
		}
		if (round % 10 == 2)
			install_state("other");
	}
	stopped = true;
	assert_int_equal(pthread_join(thread, &alarm), 0);
	assert_null(alarm);
	assert_false(finds_damage());
}

/* --- kept copies --- */

static bool kept_copy_has(const char *key)
{
	char *message = NULL;
	size_t size;
	rocksdb_t *db = rocksdb_open_for_read_only(shared->options, path_in_data(KEPT), 0, &message);

	assert_null(message);
	char *value = rocksdb_get(db, shared->read, key, strlen(key), &size, &message);
	const bool found = value != NULL;
	assert_null(message);
	rocksdb_free(value);
	rocksdb_close(db);
	return found;
}

static void condemn_and_replace(const char *key)
{
	engine_condemn(engine);
	assert_true(engine_damaged(engine) && engine_condemned(engine));
	install_state(key);
	assert_false(engine_damaged(engine) || engine_condemned(engine));
}

static void check_nothing_is_kept(void)
{
	assert_null(find_file(KEPT "*"));
	assert_false(engine_kept_exists(shared, ID));
	assert_int_equal(engine_kept_next(shared, 0), 0);
}

static void test_only_the_first_condemned_state_is_kept(void **state)
{
	(void)state;
	put(engine, "ordinary");
	install_state("flushed");
	check_nothing_is_kept();
	put(engine, "unflushed");
	condemn_and_replace("second");
	condemn_and_replace("third");
	stop();
	start(false);
	assert_int_equal(engine_kept_next(shared, 0), ID);
	assert_int_equal(engine_kept_next(shared, ID), 0);
	assert_true(kept_copy_has("kflushed") && kept_copy_has("kunflushed"));
	assert_false(kept_copy_has("ksecond"));

	assert_int_equal(engine_kept_remove(shared, ID, "test"), STATUS_OK);
	check_nothing_is_kept();
	install_state("fourth");
	check_nothing_is_kept();
}

static void test_a_discarded_condemned_state_is_kept(void **state)
{
	(void)state;
	put(engine, "unflushed");
	engine_condemn(engine);
	for (unsigned i = 0; i < 2; i++)
		assert_int_equal(engine_discard(engine), STATUS_OK);
	assert_int_equal(engine_recreate(engine), STATUS_OK);
	assert_false(engine_damaged(engine) || engine_condemned(engine));
	assert_true(engine_has_kept_copy(engine));
	assert_true(kept_copy_has("kunflushed"));
}

static void rename_in_data(const char *from, const char *to)
{
	char path[512];

	snprintf(path, sizeof(path), "%s", path_in_data(from));
	assert_int_equal(rename(path, path_in_data(to)), 0);
}

static void test_a_start_finishes_keeping_and_deleting(void **state)
{
	(void)state;
	put(engine, "old");
	flush();
	engine_condemn(engine);
	struct engine_install *install = receive("new");
	rename_in_data(LIVE ".incoming", LIVE ".ready");
	engine_install_abort(install);
	stop();
	start(false);
	assert_true(engine_kept_exists(shared, ID) && kept_copy_has("kold"));

	stop();
	rename_in_data(KEPT, KEPT ".removing");
	start(false);
	check_nothing_is_kept();
}

static void test_removing_the_engine_deletes_its_kept_copy(void **state)
{
	(void)state;
	condemn_and_replace("new");
	assert_true(engine_kept_exists(shared, ID));
	engine_close(engine);
	engine = NULL;
	assert_int_equal(engine_remove(shared, ID), STATUS_OK);
	check_nothing_is_kept();
}

static void count_bytes(void *arg, uint32_t key, uint64_t bytes)
{
	if (key != data_keys_for_writing(keys, POLICY))
		*(uint64_t *)arg += bytes;
}

static uint64_t bytes_under_other_keys(void)
{
	uint64_t bytes = 0;

	assert_int_equal(engine_key_usage(shared, ID, count_bytes, &bytes), STATUS_OK);
	return bytes;
}

static void test_a_new_key_ends_a_kept_copy(void **state)
{
	(void)state;
	write_table(100);
	condemn_and_replace("new");
	assert_int_equal(compact(engine_reencrypt_run), STATUS_OK);
	assert_true(engine_kept_exists(shared, ID));

	if (!encrypts)
		new_key(NODE_POLICY, root_id);
	new_key(POLICY, root_id);
	assert_true(bytes_under_other_keys() > 100 * VALUE_SIZE);
	assert_int_equal(compact(engine_reencrypt_run), STATUS_OK);
	check_nothing_is_kept();
	assert_int_equal(bytes_under_other_keys(), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_each_call_reads_one_file_from_the_disk, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_flipped_bit_is_found, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_flipped_bit_in_a_blob_file_is_found, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_short_missing_or_unreadable_file_is_found, setup, teardown),
		cmocka_unit_test_setup_teardown(test_an_erasure_does_not_wait_and_is_no_damage, setup, teardown),
		cmocka_unit_test_setup_teardown(test_concurrent_changes_raise_no_alarm, setup, teardown),
		cmocka_unit_test_setup_teardown(test_only_the_first_condemned_state_is_kept, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_discarded_condemned_state_is_kept, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_start_finishes_keeping_and_deleting, setup, teardown),
		cmocka_unit_test_setup_teardown(test_removing_the_engine_deletes_its_kept_copy, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_new_key_ends_a_kept_copy, setup, teardown),
	};

	/* OpenSSL keeps state on the thread that first uses it, and RocksDB's threads never end. */
	cipher_free(cipher_new(&(struct cipher_secret){ 0 }));
	log_init(LOG_LOGFMT, LOG_ERROR);
	const int failed = cmocka_run_group_tests_name("plain", tests, NULL, NULL);
	encrypts = true;
	return failed + cmocka_run_group_tests_name("encrypted", tests, NULL, NULL);
}
