/* Encryption of engines, against the real RocksDB. The key and the value of every row are random, so that compression
 * cannot hide them from a search of the raw files. */
#define _GNU_SOURCE /* memmem */
#include "tests/unit/storage/keys_fixture.h"

#include <glob.h>
#include <sys/stat.h>

#include "base/hash.h"
#include "base/large_key.h"
#include "base/prng.h"
#include "storage/backup/scratch.h"
#include "storage/engine/engine_checkpoint.h"
#include "storage/engine/engine_internal.h"
#include "storage/engine/engine_snapshot.h"
#include "tests/unit/storage/scrub_fixture.h"

enum { ID = 1, OTHER = 2, POLICY = 7, OTHER_POLICY = 8, ROWS = 50, CHUNKS = 40, CHUNK_SIZE = 64 << 10, NEEDLE = 12 };
static const char LABEL[] = "the label of a replica";

static struct engine_shared *shared;
static struct engine *engine;

static void start(void)
{
	assert_int_equal(
		engine_shared_open(&(struct engine_options){ .dir = data_dir, .keys = keys }, &shared), STATUS_OK);
}

static void close_engine(void)
{
	engine_close(engine);
	engine = NULL;
}

static void restart(void)
{
	close_engine();
	engine_shared_close(shared);
	start();
}

static void open_engine(uint64_t id, bool create)
{
	assert_int_equal(engine_open(shared, id, create, &engine), STATUS_OK);
}

static void unlock(void)
{
	assert_int_equal(data_keys_unlock(keys, root_id, &ROOT_SECRET), STATUS_OK);
}

static int setup(void **state)
{
	const int failed = keys_setup(state);

	start();
	return failed;
}

static int teardown(void **state)
{
	close_engine();
	engine_shared_close(shared);
	return keys_teardown(state);
}

/* --- rows ----------------------------------------------------------------------------------------------------- */

static struct bytes random_text(uint64_t seed, uint64_t *words, size_t size)
{
	struct prng prng;

	prng_seed(&prng, seed);
	for (size_t i = 0; i < size / sizeof(*words); i++)
		words[i] = prng_next(&prng);
	return bytes_of(words, size);
}

static struct bytes key_of(uint64_t row)
{
	static _Thread_local uint64_t words[3];
	const struct bytes key = random_text(3 * row, words, sizeof(words));

	memcpy(words, "user", 4);
	return key;
}

static struct bytes value_of(uint64_t row)
{
	static _Thread_local uint64_t words[125];

	return random_text(3 * row + 1, words, sizeof(words));
}

static struct bytes chunk_key(uint32_t index)
{
	static uint8_t key[LARGE_KEY_SIZE];

	return large_key_encode(&(struct large_key){ bytes_text("k"), LARGE_ROW_CHUNK, 1, index }, key);
}

static struct bytes chunk_value(uint32_t index)
{
	static uint64_t words[CHUNK_SIZE / sizeof(uint64_t)];

	return random_text(3 * (uint64_t)index + 2, words, sizeof(words));
}

static enum status apply_and_flush(struct engine_batch *batch)
{
	uint64_t flushed;

	assert_int_equal(engine_apply(engine, batch, engine->applied_index + 1, 1), STATUS_OK);
	engine_batch_free(batch);
	return engine_flush(engine, &flushed);
}

static enum status try_rows(uint64_t first)
{
	struct engine_batch *batch = engine_batch_new();

	for (uint64_t row = first; row < first + ROWS; row++)
		engine_batch_put(batch, ENGINE_SPACE_KEYS, key_of(row), value_of(row));
	return apply_and_flush(batch);
}

static void write_rows(uint64_t first)
{
	assert_int_equal(try_rows(first), STATUS_OK);
}

static void write_chunks(uint32_t first)
{
	struct engine_batch *batch = engine_batch_new();

	engine_batch_bulk(batch);
	for (uint32_t i = first; i < first + CHUNKS; i++)
		engine_batch_put(batch, ENGINE_SPACE_KEYS, chunk_key(i), chunk_value(i));
	assert_int_equal(apply_and_flush(batch), STATUS_OK);
	assert_int_equal(engine_blobs_size(engine) > 0, engine_blobs_supported());
}

static bool has_row(struct bytes key, struct bytes value)
{
	struct buffer *row = NULL;
	const bool equal =
		engine_get(engine, ENGINE_SPACE_KEYS, key, &row) == STATUS_OK && bytes_equal(buffer_bytes(row), value);

	buffer_unref(row);
	return equal;
}

static void check_rows(uint64_t rows, uint32_t chunks)
{
	for (uint64_t row = 0; row < rows; row++)
		assert_true(has_row(key_of(row), value_of(row)));
	for (uint32_t i = 0; i < chunks; i++)
		assert_true(has_row(chunk_key(i), chunk_value(i)));
	assert_int_equal(scrub_all(engine), STATUS_OK);
}

static void check_label(void)
{
	struct buffer *label;

	assert_int_equal(engine_label_read(shared, ID, &label), STATUS_OK);
	assert_true(bytes_equal(buffer_bytes(label), bytes_text(LABEL)));
	buffer_unref(label);
}

static void create_engine(void)
{
	engine_protect(shared, ID, POLICY);
	open_engine(ID, true);
	assert_int_equal(engine_label_write(shared, ID, bytes_text(LABEL)), STATUS_OK);
	write_rows(0);
}

static uint32_t create_encrypted_engine(void)
{
	new_key(NODE_POLICY, root_id);
	const uint32_t key = new_key(POLICY, root_id);

	create_engine();
	return key;
}

static enum status reencrypt(void)
{
	assert_int_equal(engine_compact_begin(engine), STATUS_OK);
	const enum status status = engine_reencrypt_run(engine);
	engine_compact_end(engine);
	return status;
}

/* --- files ---------------------------------------------------------------------------------------------------- */

static const char *relative(const char *path)
{
	return path + strlen(data_dir) + 1;
}

static void list_all_files(glob_t *files)
{
	assert_int_equal(glob(path_in_data("shards/*/*"), 0, NULL, files), 0);
	(void)glob(path_in_data("shards/*.label*"), GLOB_APPEND, NULL, files);
}

/* The last name that matches, relative to the data directory. */
static const char *find_file(const char *pattern)
{
	static char name[128];
	glob_t files;

	assert_int_equal(glob(path_in_data(pattern), 0, NULL, &files), 0);
	snprintf(name, sizeof(name), "%s", relative(files.gl_pathv[files.gl_pathc - 1]));
	globfree(&files);
	return name;
}

static bool is_readable(struct bytes text)
{
	bool found = false;
	glob_t files;

	list_all_files(&files);
	for (size_t i = 0; i < files.gl_pathc; i++) {
		struct buffer *file = read_data_file(relative(files.gl_pathv[i]));

		found = found || memmem(file->data, file->size, text.data + text.size - NEEDLE, NEEDLE) != NULL;
		buffer_unref(file);
	}
	globfree(&files);
	return found;
}

static void check_nothing_is_readable(void)
{
	assert_false(is_readable(key_of(0)));
	assert_false(is_readable(value_of(0)));
	assert_false(is_readable(chunk_value(0)));
	assert_false(is_readable(bytes_text(LABEL)));
	assert_false(is_readable(bytes_text("BytewiseComparator"))); /* In tables, MANIFEST, OPTIONS and LOG. */
}

/* Of all names and contents. */
static uint64_t fingerprint(void)
{
	uint64_t sum = 0;
	glob_t files;

	list_all_files(&files);
	for (size_t i = 0; i < files.gl_pathc; i++) {
		struct buffer *file = read_data_file(relative(files.gl_pathv[i]));

		sum = hash64_seeded(buffer_bytes(file), hash64_seeded(bytes_text(files.gl_pathv[i]), sum));
		buffer_unref(file);
	}
	globfree(&files);
	return sum;
}

static void flip_byte(const char *name, uint64_t offset)
{
	struct buffer *file = read_data_file(name);

	file->data[offset] ^= 1;
	write_data_file(name, 0, buffer_bytes(file));
	buffer_unref(file);
}

static bool holds_a_deleted_file(void)
{
	char target[512];
	bool found = false;
	glob_t links;

	assert_int_equal(glob("/proc/self/fd/*", 0, NULL, &links), 0);
	for (size_t i = 0; i < links.gl_pathc; i++) {
		const ssize_t size = readlink(links.gl_pathv[i], target, sizeof(target) - 1);

		target[size > 0 ? size : 0] = '\0';
		found = found || (strstr(target, data_dir) != NULL && strstr(target, "(deleted)") != NULL);
	}
	globfree(&links);
	return found;
}

struct usage {
	uint32_t key;
	uint64_t bytes, total;
};

static void add_usage(void *arg, uint32_t key, uint64_t bytes)
{
	struct usage *usage = arg;

	usage->bytes += key == usage->key ? bytes : 0;
	usage->total += bytes;
}

static struct usage usage_of(uint64_t id, uint32_t key)
{
	struct usage usage = { .key = key };

	assert_int_equal(engine_key_usage(shared, id, add_usage, &usage), STATUS_OK);
	return usage;
}

static void check_all_files_use(uint64_t id, uint32_t key)
{
	const struct usage usage = usage_of(id, key);
	const uint64_t label = id == ID ? ENCRYPTED_FILE_HEADER_SIZE + 8 + strlen(LABEL) : 0;

	assert_true(usage.bytes > 0);
	assert_int_equal(usage.total, usage.bytes + label);
	assert_int_equal(usage_of(id, data_keys_for_writing(keys, NODE_POLICY)).bytes, label);
}

/* --- reading and writing -------------------------------------------------------------------------------------- */

static void test_a_removed_engine_leaves_no_declaration(void **state)
{
	(void)state;
	engine_protect(shared, ID, POLICY);
	engine_protect(shared, OTHER, POLICY);
	open_engine(ID, true);
	close_engine();
	assert_int_equal(engine_remove(shared, ID), STATUS_OK);
	assert_int_equal(shared->keys.policies.count, 1);
	assert_int_equal(engine_remove(shared, OTHER), STATUS_NOT_FOUND); /* As after a failed creation. */
	assert_int_equal(shared->keys.policies.count, 0);
}

static void test_no_file_has_plain_text(void **state)
{
	(void)state;
	const uint32_t key = create_encrypted_engine();

	write_chunks(0);
	check_nothing_is_readable();
	check_all_files_use(ID, key);
	restart();
	open_engine(ID, false);
	check_rows(ROWS, CHUNKS);
	check_label();
	check_nothing_is_readable();
}

static void test_plain_and_encrypted_files_mix(void **state)
{
	(void)state;
	create_engine();
	write_chunks(0);
	assert_int_equal(usage_of(ID, DATA_KEY_NONE).bytes, usage_of(ID, DATA_KEY_NONE).total);
	const uint32_t node_key = new_key(NODE_POLICY, root_id);
	write_rows(ROWS);
	const uint32_t key = new_key(POLICY, root_id);
	write_chunks(CHUNKS);

	assert_true(is_readable(key_of(0)) && is_readable(value_of(0)) && is_readable(chunk_value(0)));
	assert_false(is_readable(value_of(ROWS)) || is_readable(chunk_value(CHUNKS)));
	assert_true(usage_of(ID, node_key).bytes > 0 && usage_of(ID, key).bytes > (uint64_t)CHUNKS * CHUNK_SIZE);
	restart();
	open_engine(ID, false);
	check_rows((uint64_t)2 * ROWS, 2 * CHUNKS);
	check_label();
}

static void *read_rows(void *failed)
{
	for (uint64_t i = 0; i < (uint64_t)40 * ROWS; i++) {
		char *message = NULL, tagged[32] = { ENGINE_SPACE_KEYS };
		const struct bytes key = key_of(i % ROWS);
		size_t size = 0;

		memcpy(tagged + 1, key.data, key.size);
		char *value = rocksdb_get(engine->db, shared->read_once, tagged, 1 + key.size, &size, &message);
		if (value == NULL || !bytes_equal(bytes_of(value, size), value_of(i % ROWS)))
			*(_Atomic bool *)failed = true;
		rocksdb_free(value);
		rocksdb_free(message);
	}
	return NULL;
}

/* The reads bypass both caches. */
static void test_threads_read_one_file_at_once(void **state)
{
	pthread_t threads[4];
	_Atomic bool failed = false;

	(void)state;
	create_encrypted_engine();
	for (size_t i = 0; i < 4; i++)
		assert_int_equal(pthread_create(&threads[i], NULL, read_rows, (void *)&failed), 0);
	for (size_t i = 0; i < 4; i++)
		pthread_join(threads[i], NULL);
	assert_false(failed);
}

static void test_erasure_counts_blob_files_without_headers(void **state)
{
	struct engine_batch *batch = engine_batch_new();

	(void)state;
	create_encrypted_engine();
	write_chunks(0);
	engine_batch_delete(batch, ENGINE_SPACE_KEYS, chunk_key(CHUNKS - 1));
	assert_int_equal(apply_and_flush(batch), STATUS_OK);
	assert_int_equal(engine_compact_begin(engine), STATUS_OK);
	assert_int_equal(engine_compact_run(engine), STATUS_OK);
	engine_compact_end(engine);
	assert_int_equal(engine_blobs_garbage(engine), 0);
	check_rows(ROWS, CHUNKS - 1);
}

static void test_an_undeclared_engine_keeps_its_policy(void **state)
{
	uint64_t policy;

	(void)state;
	const uint32_t key = create_encrypted_engine();

	restart();
	open_engine(ID, false);
	write_rows(ROWS);
	check_all_files_use(ID, key);
	close_engine();
	open_engine(OTHER, true);
	assert_int_equal(engine_stored_policy(shared, OTHER, &policy), STATUS_OK);
	assert_int_equal(policy, NODE_POLICY);
	assert_int_equal(engine_stored_policy(shared, OTHER + 1, &policy), STATUS_NOT_FOUND);
}

/* Searches the writable mappings. The needle is inverted, so that it does not find itself. */
static bool is_in_memory(const struct cipher_secret *inverted)
{
	FILE *maps = fopen("/proc/self/maps", "re");
	char line[512], mode[8];
	bool found = false;
	void *from, *to;

	assert_non_null(maps);
	while (!found && fgets(line, sizeof(line), maps) != NULL) {
		if (sscanf(line, "%p-%p %7s", &from, &to, mode) != 3 || mode[1] != 'w' ||
			(strstr(line, "[heap]") == NULL && (strchr(line, '/') || strchr(line, '['))))
			continue;
		for (const uint8_t *at = from; !found && at + CIPHER_SECRET_SIZE <= (uint8_t *)to; at += 8) {
			size_t i = 0;

			while (i < CIPHER_SECRET_SIZE && (at[i] ^ inverted->bytes[i]) == 0xff)
				i++;
			found = i == CIPHER_SECRET_SIZE;
		}
	}
	fclose(maps);
	return found;
}

static void test_a_closed_engine_leaves_no_file_key_in_memory(void **state)
{
	struct cipher_secret inverted;

	(void)state;
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
	skip(); /* Their mappings cannot be read. */
#endif
	create_encrypted_engine();
	struct buffer *table = read_data_file(find_file("shards/*/*.sst"));
	assert_int_equal(encrypted_file_open(keys, buffer_bytes(table), &inverted), STATUS_OK);
	buffer_unref(table);
	for (size_t i = 0; i < CIPHER_SECRET_SIZE; i++)
		inverted.bytes[i] ^= 0xff;
	check_rows(ROWS, 0);
	assert_true(is_in_memory(&inverted));
	close_engine();
	assert_false(is_in_memory(&inverted));
}

/* --- missing keys and damage ---------------------------------------------------------------------------------- */

static void check_refused_and_unchanged(void)
{
	const uint64_t before = fingerprint();
	struct engine_install *install;

	restart();
	assert_int_equal(engine_open(shared, ID, false, &engine), STATUS_KEY_UNAVAILABLE);
	assert_int_equal(engine_open_damaged(shared, ID, &engine), STATUS_KEY_UNAVAILABLE);
	assert_int_equal(engine_install_begin(shared, ID, NULL, &install), STATUS_OK);
	assert_int_equal(engine_install_finish(install, 9, 9, 0, 0), STATUS_KEY_UNAVAILABLE);
	assert_int_equal(fingerprint(), before);
}

static void test_a_locked_key_changes_no_file(void **state)
{
	uint64_t policy;

	(void)state;
	const uint32_t key = create_encrypted_engine();

	close_engine();
	data_keys_lock(keys, root_id);
	check_refused_and_unchanged();
	check_label();
	check_all_files_use(ID, key);
	assert_int_equal(engine_stored_policy(shared, ID, &policy), STATUS_OK);
	assert_int_equal(policy, POLICY);
	engine_protect(shared, OTHER, POLICY);
	assert_int_equal(engine_open(shared, OTHER, true, &engine), STATUS_KEY_UNAVAILABLE);
	assert_int_equal(engine_open(shared, OTHER, false, &engine), STATUS_NOT_FOUND);
	unlock();
	open_engine(ID, false);
	check_rows(ROWS, 0);
}

/* RocksDB would open without the blob file or the table, and fail later. */
static void test_one_file_under_a_locked_key_is_enough(void **state)
{
	static const struct cipher_secret other_secret = { { 9 } };

	(void)state;
	const uint32_t other_root = add_root(&other_secret, 0);

	create_encrypted_engine();
	new_key(POLICY, other_root);
	write_rows(ROWS);
	new_key(POLICY, root_id);
	write_rows((uint64_t)2 * ROWS);
	close_engine();
	data_keys_lock(keys, other_root);
	check_refused_and_unchanged();
}

static void test_lost_keys_are_not_damage(void **state)
{
	struct buffer *label;
	uint64_t policy;

	(void)state;
	create_encrypted_engine();
	close_engine();
	assert_int_equal(disk_remove(path_in_data("DATA_KEYS")), STATUS_OK);
	reopen_keys();
	check_refused_and_unchanged();
	assert_int_equal(engine_label_read(shared, ID, &label), STATUS_KEY_UNAVAILABLE);
	assert_int_equal(engine_stored_policy(shared, ID, &policy), STATUS_KEY_UNAVAILABLE);
}

static void test_an_open_engine_reports_a_locked_key(void **state)
{
	struct buffer *row;

	(void)state;
	create_encrypted_engine();
	data_keys_lock(keys, root_id);
	assert_int_equal(engine_reopen(engine), STATUS_KEY_UNAVAILABLE);
	assert_int_equal(reencrypt(), STATUS_KEY_UNAVAILABLE);
	assert_int_equal(try_rows(ROWS), STATUS_KEY_UNAVAILABLE);
	assert_int_equal(engine_health(engine), STATUS_KEY_UNAVAILABLE);
	assert_int_equal(engine_get(engine, ENGINE_SPACE_KEYS, key_of(0), &row), STATUS_KEY_UNAVAILABLE);
	assert_false(engine_damaged(engine));
	close_engine();
	assert_false(is_readable(value_of(ROWS)));
	unlock();
	open_engine(ID, false);
	check_rows(ROWS, 0);
}

static void test_damage_is_corrupt(void **state)
{
	static const char *const patterns[] = { "shards/*/*.sst", "shards/*/MANIFEST-*", "shards/*/CURRENT" };
	/* In the magic, the key's ID, the wrapped key, the checksum and the content. */
	static const uint64_t offsets[] = { 0, 13, 50, 95, 100 };
	struct buffer *label;

	(void)state;
	create_encrypted_engine();
	close_engine();
	for (size_t i = 0; i < sizeof(offsets) / sizeof(offsets[0]); i++) {
		for (size_t file = 0; file < sizeof(patterns) / sizeof(patterns[0]); file++) {
			const char *name = find_file(patterns[file]);

			flip_byte(name, offsets[i]);
			enum status status = engine_open(shared, ID, false, &engine);
			if (status == STATUS_OK)
				status = scrub_all(engine);
			assert_int_equal(status, STATUS_CORRUPT);
			close_engine();
			flip_byte(name, offsets[i]);
		}
		flip_byte(find_file("shards/*.label"), offsets[i]);
		assert_int_equal(engine_label_read(shared, ID, &label), STATUS_CORRUPT);
		flip_byte(find_file("shards/*.label"), offsets[i]);
	}
	flip_byte(find_file("shards/*/IDENTITY"), 50); /* Only its header matters. */
	assert_int_equal(engine_open(shared, ID, false, &engine), STATUS_CORRUPT);
	flip_byte(find_file("shards/*/IDENTITY"), 50);
	open_engine(ID, false);
	check_rows(ROWS, 0);
}

static void test_leftovers_of_a_crash_do_not_stop_an_open(void **state)
{
	static const char *const names[] = { "000900.sst", "000901.blob", "000902.log", "MANIFEST-000001",
		"000904.dbtmp", "OPTIONS-000905.dbtmp", "REWRITE" };
	static const size_t sizes[] = { 5, 8, 95, 96 };
	char name[128];

	(void)state;
	const uint32_t old_key = create_encrypted_engine();
	struct buffer *old_table = read_data_file(find_file("shards/*/*.sst"));
	const uint32_t key = new_key(POLICY, root_id);

	assert_int_equal(reencrypt(), STATUS_OK);
	for (size_t size = 0; size < sizeof(sizes) / sizeof(sizes[0]); size++) {
		close_engine();
		for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
			snprintf(name, sizeof(name), "shards/%016x/%s", ID, names[i]);
			write_data_file(name, 0, bytes_of(old_table->data, sizes[size]));
		}
		write_data_file("shards/0000000000000001.label.new", 0, bytes_of(old_table->data, sizes[size]));
		open_engine(ID, false);
		assert_int_equal(reencrypt(), STATUS_OK);
		check_all_files_use(ID, key);
	}
	close_engine();
	assert_int_equal(data_keys_retire(keys, &old_key, 1), STATUS_OK);
	write_data_file("shards/0000000000000001/000002.sst", 0, buffer_bytes(old_table));
	buffer_unref(old_table);
	open_engine(ID, false);
	check_rows(ROWS, 0);
}

/* --- installs and splits -------------------------------------------------------------------------------------- */

static struct engine_install *receive_snapshot(uint64_t id)
{
	struct engine_snapshot *snapshot;
	struct engine_install *install;
	struct buffer *chunk;
	uint64_t rows, hash;

	assert_int_equal(engine_snapshot_open(engine, &snapshot), STATUS_OK);
	assert_int_equal(engine_install_begin(shared, id, NULL, &install), STATUS_OK);
	while (engine_snapshot_next(snapshot, 1 << 20, &chunk) == STATUS_OK) {
		assert_int_equal(engine_install_chunk(install, buffer_bytes(chunk)), STATUS_OK);
		buffer_unref(chunk);
	}
	engine_snapshot_total(snapshot, &rows, &hash);
	engine_snapshot_close(snapshot);
	assert_int_equal(engine_install_seal(install, 5, 1, rows, hash), STATUS_OK);
	assert_int_equal(engine_install_detach(install), STATUS_OK);
	return install;
}

static void test_an_incoming_snapshot_uses_its_policy(void **state)
{
	(void)state;
	create_encrypted_engine();
	const uint32_t key = new_key(OTHER_POLICY, root_id);

	engine_protect(shared, OTHER, OTHER_POLICY);
	struct engine_install *install = receive_snapshot(OTHER);
	check_all_files_use(OTHER, key);
	check_nothing_is_readable();
	assert_int_equal(engine_install_swap(install), STATUS_OK);
	engine_install_abort(install);
	restart();
	open_engine(OTHER, false);
	check_rows(ROWS, 0);
	check_all_files_use(OTHER, key);
}

static void test_an_install_that_is_locked_midway_keeps_the_old_state(void **state)
{
	(void)state;
	create_encrypted_engine();
	struct engine_install *install = receive_snapshot(ID);

	data_keys_lock(keys, root_id);
	assert_int_equal(engine_install_swap(install), STATUS_KEY_UNAVAILABLE);
	engine_install_abort(install);
	assert_int_equal(engine_health(engine), STATUS_KEY_UNAVAILABLE);
	restart();
	unlock();
	open_engine(ID, false);
	assert_int_equal(engine->applied_index, 1);
	check_rows(ROWS, 0);
}

static void make_checkpoint(void)
{
	struct engine_batch *batch = engine_batch_new();

	assert_int_equal(engine_checkpoint_begin(engine), STATUS_OK);
	assert_int_equal(engine_checkpoint_run(engine), STATUS_OK);
	engine_checkpoint_end(engine);
	engine_batch_put(batch, ENGINE_SPACE_KEYS, key_of(ROWS), value_of(ROWS));
	assert_int_equal(engine_checkpoint_edit(shared, ID, batch, engine->applied_index, 1), STATUS_OK);
	engine_batch_free(batch);
}

static void test_a_split_links_plain_and_encrypted_files(void **state)
{
	struct stat table;

	(void)state;
	create_engine();
	new_key(NODE_POLICY, root_id);
	const uint32_t key = new_key(POLICY, root_id);

	write_chunks(0);
	make_checkpoint();
	assert_false(is_readable(value_of(ROWS)));
	assert_int_equal(stat(path_in_data(find_file("shards/0000000000000001/*.sst")), &table), 0);
	assert_int_equal(table.st_nlink, 2);
	assert_int_equal(reencrypt(), STATUS_BUSY); /* The checkpoint still has the plain table. */
	assert_int_equal(engine_checkpoint_install(shared, ID, OTHER), STATUS_OK);
	assert_int_equal(reencrypt(), STATUS_OK);
	close_engine();
	open_engine(OTHER, false);
	assert_true(usage_of(OTHER, DATA_KEY_NONE).bytes > 0);
	assert_int_equal(reencrypt(), STATUS_OK);
	check_all_files_use(OTHER, key);
	check_rows(ROWS + 1, CHUNKS);
	check_nothing_is_readable();
}

static void test_a_split_does_not_replace_a_locked_engine(void **state)
{
	static const struct cipher_secret other_secret = { { 9 } };

	(void)state;
	const uint32_t other_root = add_root(&other_secret, 0);

	create_encrypted_engine();
	make_checkpoint();
	close_engine();
	new_key(OTHER_POLICY, other_root);
	engine_protect(shared, OTHER, OTHER_POLICY);
	open_engine(OTHER, true);
	close_engine();
	const uint64_t before = fingerprint();
	data_keys_lock(keys, other_root);
	assert_int_equal(engine_checkpoint_install(shared, ID, OTHER), STATUS_KEY_UNAVAILABLE);
	assert_int_equal(data_keys_unlock(keys, other_root, &other_secret), STATUS_OK);
	data_keys_lock(keys, root_id);
	assert_int_equal(engine_checkpoint_install(shared, ID, OTHER), STATUS_KEY_UNAVAILABLE);
	assert_int_equal(fingerprint(), before);
}

/* Its rows have a cipher of their own, but their indexes do not. */
static void test_a_restore_scratch_store_hides_its_indexes(void **state)
{
	(void)state;
	const uint32_t node_key = new_key(NODE_POLICY, root_id);
	struct backup_scratch *scratch = backup_scratch_new(data_dir, keys);
	struct backup_record record = { .kind = BACKUP_RECORD_PUT, .value = chunk_value(0) };
	uint64_t row = 0;

	while (usage_of(ID, node_key).total < CHUNK_SIZE) { /* Until it has flushed. */
		assert_true(row < 1000);
		record.key = key_of(row++);
		assert_int_equal(backup_scratch_put(scratch, &record), STATUS_OK);
	}
	assert_int_equal(usage_of(ID, DATA_KEY_NONE).bytes, 0);
	check_nothing_is_readable();
	assert_int_equal(backup_scratch_get(scratch, key_of(0), &record), STATUS_OK);
	assert_true(bytes_equal(record.value, chunk_value(0)));
	backup_scratch_free(scratch);
}

/* --- re-encryption -------------------------------------------------------------------------------------------- */

static void test_reencryption_replaces_every_file(void **state)
{
	(void)state;
	create_engine();
	write_chunks(0);
	check_rows(ROWS, CHUNKS);
	for (int rotation = 0; rotation < 2; rotation++) {
		const uint32_t old[] = { data_keys_for_writing(keys, NODE_POLICY),
			data_keys_for_writing(keys, POLICY) };

		new_key(NODE_POLICY, root_id);
		const uint32_t key = new_key(POLICY, root_id);
		assert_int_equal(reencrypt(), STATUS_OK);
		check_all_files_use(ID, key);
		check_nothing_is_readable();
		assert_false(holds_a_deleted_file());
		assert_int_equal(data_keys_retire(keys, old, rotation == 0 ? 0 : 2), STATUS_OK);
		check_rows(ROWS, CHUNKS);
	}
	restart();
	open_engine(ID, false);
	check_rows(ROWS, CHUNKS);
	check_label();
}

/* RocksDB first only moves a lone table, and an empty engine has nothing to compact. */
static void test_reencryption_of_small_engines(void **state)
{
	(void)state;
	create_encrypted_engine();
	uint32_t key = new_key(POLICY, root_id);

	assert_int_equal(reencrypt(), STATUS_OK);
	check_all_files_use(ID, key);
	close_engine();
	engine_protect(shared, OTHER, POLICY);
	open_engine(OTHER, true);
	key = new_key(POLICY, root_id);
	assert_int_equal(reencrypt(), STATUS_OK);
	check_all_files_use(OTHER, key);
}

static void test_reencryption_skips_current_files(void **state)
{
	(void)state;
	const uint32_t key = create_encrypted_engine();

	write_chunks(0);
	const uint64_t before = fingerprint();
	assert_int_equal(reencrypt(), STATUS_OK);
	assert_int_equal(fingerprint(), before);

	const char *table = find_file("shards/*/*.sst");
	new_key(NODE_POLICY, root_id);
	assert_int_equal(reencrypt(), STATUS_OK);
	check_all_files_use(ID, key);
	assert_int_equal(access(path_in_data(table), F_OK), 0);
}

static void test_reencryption_waits_for_readers_and_can_be_cancelled(void **state)
{
	struct engine_iter *iter;

	(void)state;
	const uint32_t old_key = create_encrypted_engine();

	assert_int_equal(engine_iter_open_bulk(engine, bytes_of(NULL, 0), &iter), STATUS_OK);
	new_key(POLICY, root_id);
	assert_int_equal(reencrypt(), STATUS_BUSY);
	assert_true(usage_of(ID, old_key).bytes > 0);
	engine_iter_close(iter);
	assert_int_equal(reencrypt(), STATUS_OK);
	assert_int_equal(usage_of(ID, old_key).bytes, 0);

	new_key(POLICY, root_id);
	const uint64_t before = fingerprint();
	engine_compact_cancel(engine);
	assert_int_equal(reencrypt(), STATUS_BUSY);
	assert_int_equal(fingerprint(), before);
}

/* --- the canary and full disks -------------------------------------------------------------------------------- */

static bool disk_is_full;

/* NOLINTBEGIN(clang-diagnostic-reserved-identifier): the linker chooses these names. */
enum status __real_disk_free_bytes(const char *dir, uint64_t *bytes);
enum status __wrap_disk_free_bytes(const char *dir, uint64_t *bytes);
enum status __wrap_disk_free_bytes(const char *dir, uint64_t *bytes)
{
	*bytes = 0;
	return disk_is_full ? STATUS_OK : __real_disk_free_bytes(dir, bytes);
}
/* NOLINTEND(clang-diagnostic-reserved-identifier) */

static void test_reencryption_needs_space(void **state)
{
	(void)state;
	create_encrypted_engine();
	new_key(POLICY, root_id);
	const uint64_t before = fingerprint();

	disk_is_full = true;
	const enum status status = reencrypt();
	disk_is_full = false;
	assert_int_equal(status, STATUS_NO_SPACE);
	assert_int_equal(fingerprint(), before);
	assert_int_equal(reencrypt(), STATUS_OK);
}

static void use_an_env_that_does_not_encrypt(void)
{
	rocksdb_env_t *plain = rocksdb_create_default_env();

	rocksdb_options_set_env(shared->options, plain);
	rocksdb_env_destroy(plain);
}

static void test_the_canary_notices_plain_text(void **state)
{
	(void)state;
	assert_int_equal(engine_encryption_self_test(shared), STATUS_KEY_UNAVAILABLE);
	new_key(NODE_POLICY, root_id);
	assert_int_equal(engine_encryption_self_test(shared), STATUS_OK);
	use_an_env_that_does_not_encrypt();
	assert_int_equal(engine_encryption_self_test(shared), STATUS_UNSUPPORTED);
	assert_int_equal(access(path_in_data("shards/canary"), F_OK), -1);

	assert_int_equal(disk_make_dir(path_in_data("shards/canary")), STATUS_OK);
	write_data_file("shards/canary/CURRENT", 0, bytes_text("left by a crash"));
	restart();
	assert_int_equal(rmdir(path_in_data("shards")), 0);
}

static void test_a_full_disk_postpones_the_canary(void **state)
{
	(void)state;
	create_encrypted_engine();
	use_an_env_that_does_not_encrypt();
	disk_is_full = true;
	const enum status status = engine_encryption_self_test(shared);
	disk_is_full = false;
	assert_int_equal(status, STATUS_OK);
	assert_int_equal(try_rows(ROWS), STATUS_UNSUPPORTED);
	rocksdb_options_set_env(shared->options, shared->env);
	write_rows(ROWS);
	assert_false(shared->canary_due);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_a_removed_engine_leaves_no_declaration),
		TEST(test_no_file_has_plain_text),
		TEST(test_plain_and_encrypted_files_mix),
		TEST(test_threads_read_one_file_at_once),
		TEST(test_erasure_counts_blob_files_without_headers),
		TEST(test_an_undeclared_engine_keeps_its_policy),
		TEST(test_a_closed_engine_leaves_no_file_key_in_memory),
		TEST(test_a_locked_key_changes_no_file),
		TEST(test_one_file_under_a_locked_key_is_enough),
		TEST(test_lost_keys_are_not_damage),
		TEST(test_an_open_engine_reports_a_locked_key),
		TEST(test_damage_is_corrupt),
		TEST(test_leftovers_of_a_crash_do_not_stop_an_open),
		TEST(test_an_incoming_snapshot_uses_its_policy),
		TEST(test_an_install_that_is_locked_midway_keeps_the_old_state),
		TEST(test_a_split_links_plain_and_encrypted_files),
		TEST(test_a_split_does_not_replace_a_locked_engine),
		TEST(test_a_restore_scratch_store_hides_its_indexes),
		TEST(test_reencryption_replaces_every_file),
		TEST(test_reencryption_of_small_engines),
		TEST(test_reencryption_skips_current_files),
		TEST(test_reencryption_waits_for_readers_and_can_be_cancelled),
		TEST(test_reencryption_needs_space),
		TEST(test_the_canary_notices_plain_text),
		TEST(test_a_full_disk_postpones_the_canary),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
