/* Encrypted small files and access logs, and the searches that must see through encryption. */
#include "tests/unit/storage/keys_fixture.h"

#include <inttypes.h>

#include "storage/encryption/file_scan.h"
#include "storage/encryption/private_file.h"
#include "storage/access_log/store.h"
#include "storage/erasure/search.h"

enum { POLICY = 7, PIECE_SIZE = 256 << 10 };
static const char CANARY[] = "pat/eu/4711";

struct usage {
	uint32_t key;
	uint64_t under_key, other;
};

static void add_usage(void *arg, uint32_t key, uint64_t bytes)
{
	struct usage *usage = arg;

	*(key == usage->key ? &usage->under_key : &usage->other) += bytes;
}

static bool key_is_used(uint32_t key)
{
	bool used;

	assert_int_equal(search_key_uses(data_dir, &key, 1, &used), STATUS_OK);
	return used;
}

/* --- small files ---------------------------------------------------------------------------------------------- */

static const struct small_file format = { "NOTE", "NOTE.new", "DOMNOTE\n", 2 };

static enum status load_note(void)
{
	struct buffer *content;
	const enum status status = private_file_load(&format, data_dir, keys, &content);

	assert_true(status != STATUS_OK || bytes_equal(buffer_bytes(content), bytes_text(CANARY)));
	buffer_unref(content);
	return status;
}

static void small_files_follow_the_nodes_key(void **state)
{
	struct buffer *content;

	(void)state;
	assert_int_equal(private_file_store(&format, data_dir, keys, bytes_text(CANARY)), STATUS_OK);
	assert_int_equal(small_file_load(&format, data_dir, &content), STATUS_OK); /* As earlier releases read it. */
	buffer_unref(content);
	write_data_file("NOTE.new", 0, bytes_text(CANARY));
	for (unsigned rotation = 0; rotation < 2; rotation++) {
		struct usage usage = { .key = new_key(NODE_POLICY, root_id) };

		assert_int_equal(private_file_reencrypt(data_dir, "NOTE", "NOTE.new", keys), STATUS_OK);
		assert_false(data_file_has("NOTE", bytes_text(CANARY)));
		assert_false(data_file_has("NOTE.new", bytes_text(CANARY)));
		assert_int_equal(private_file_usage(data_dir, "NOTE.new", add_usage, &usage), STATUS_OK);
		assert_int_equal(private_file_usage(data_dir, "NOTE", add_usage, &usage), STATUS_OK);
		assert_true(usage.under_key > 0 && usage.other == 0);
		assert_int_equal(load_note(), STATUS_OK);
	}
	assert_int_equal(small_file_load(&format, data_dir, &content), STATUS_UNSUPPORTED);
	write_data_file("NOTE", 0, bytes_text("damaged, with its version"));
	assert_int_equal(load_note(), STATUS_OK);
	reopen_keys();
	assert_int_equal(load_note(), STATUS_KEY_UNAVAILABLE);
	write_data_file("NOTE.new", SMALL_FILE_HEAD_SIZE + ENVELOPE_HEADER_SIZE, bytes_text("damaged"));
	assert_int_equal(load_note(), STATUS_CORRUPT);
}

static const char *unsyncable; /* The directory whose sync fails, or NULL. */

/* NOLINTBEGIN(clang-diagnostic-reserved-identifier): the linker chooses these names. */
enum status __real_disk_sync_dir(const char *path);
enum status __wrap_disk_sync_dir(const char *path);
enum status __wrap_disk_sync_dir(const char *path)
{
	return unsyncable != NULL && strcmp(path, unsyncable) == 0 ? STATUS_IO : __real_disk_sync_dir(path);
}
/* NOLINTEND(clang-diagnostic-reserved-identifier) */

/* After the rename the old file is out of sight, but a power cut would bring it back. */
static void a_key_is_needed_until_its_replacement_is_durable(void **state)
{
	const uint32_t old = new_key(NODE_POLICY, root_id);
	char dir[DISK_PATH_MAX];
	bool used;

	(void)state;
	snprintf(dir, sizeof(dir), "%s", path_in_data("restore"));
	assert_int_equal(disk_make_dir(dir), STATUS_OK);
	assert_int_equal(private_file_store(&format, dir, keys, bytes_text(CANARY)), STATUS_OK);
	assert_true(key_is_used(old));
	new_key(NODE_POLICY, root_id);
	unsyncable = dir;
	const enum status stored = private_file_store(&format, dir, keys, bytes_text(CANARY));
	const enum status searched = search_key_uses(data_dir, &old, 1, &used);
	unsyncable = NULL;
	assert_int_equal(stored, STATUS_IO);
	assert_int_equal(searched, STATUS_IO);
	assert_false(key_is_used(old));
}

/* --- access logs ---------------------------------------------------------------------------------------------- */

static const char *segment_name(uint64_t first)
{
	static char name[64];

	snprintf(name, sizeof(name), "access/%016x/%016" PRIx64 ".alog", POLICY, first);
	return name;
}

static void append(struct log_store *store, const char *text, unsigned count)
{
	const struct bytes body = bytes_text(text);
	const struct log_append request = {
		.header = { .time_us = 1, .keep_s = 1000, .size_mib = 1, .state = LOG_OPEN },
		.bodies = &body,
		.count = 1
	};
	size_t written;

	for (unsigned i = 0; i < count; i++)
		assert_int_equal(log_store_append(store, &request, &written), STATUS_OK);
}

/* The number of blocks that verify and hold the canary. *damaged: a segment has other bytes too. */
static unsigned count_blocks(const struct log_store *store, bool *damaged)
{
	struct log_segment segment = { .next = 1 };
	unsigned count = 0;

	*damaged = false;
	while (segment.next != 0) {
		struct log_block block;
		size_t end = 0;

		assert_int_equal(log_store_load(store, segment.next, 0, &segment), STATUS_OK);
		while (log_block_next(buffer_bytes(segment.bytes), &end, &block))
			count += bytes_equal(block.body, bytes_text(CANARY));
		*damaged = *damaged || end != segment.bytes->size;
		buffer_unref(segment.bytes);
	}
	return count;
}

static struct log_store *reopen_log(struct log_store *store, enum status expected)
{
	log_store_free(store);
	store = log_store_new(data_dir, keys, POLICY);
	assert_int_equal(log_store_open(store), expected);
	return store;
}

static void a_log_is_encrypted_in_place(void **state)
{
	struct log_store *store = log_store_new(data_dir, keys, POLICY);
	bool damaged;

	(void)state;
	append(store, CANARY, 3);
	assert_false(log_store_reencrypt_due(store));
	const uint32_t first = new_key(NODE_POLICY, root_id);
	append(store, CANARY, 2);
	assert_false(data_file_has(segment_name(4), bytes_text(CANARY)));
	store = reopen_log(store, STATUS_OK);
	append(store, CANARY, 1);
	assert_int_equal(access(path_in_data(segment_name(6)), F_OK), -1);

	struct usage usage = { .key = new_key(NODE_POLICY, root_id) };
	assert_true(log_store_reencrypt_due(store) && key_is_used(first));
	assert_int_equal(log_store_reencrypt(store), STATUS_OK);
	assert_false(log_store_reencrypt_due(store) || key_is_used(first));
	assert_false(data_file_has(segment_name(1), bytes_text(CANARY)));
	append(store, CANARY, 1);
	assert_int_equal(log_store_key_usage(data_dir, add_usage, &usage), STATUS_OK);
	assert_true(usage.under_key == log_store_size(store) && usage.other == 0);
	assert_int_equal(data_keys_retire(keys, &first, 1), STATUS_OK);
	store = reopen_log(store, STATUS_OK);
	assert_int_equal(count_blocks(store, &damaged), 7);
	assert_false(damaged);
	log_store_free(store);
}

static void a_log_without_its_key_is_left_alone(void **state)
{
	struct log_store *store = log_store_new(data_dir, keys, POLICY);
	bool damaged;

	(void)state;
	new_key(NODE_POLICY, root_id);
	append(store, CANARY, 3);
	log_store_free(store);
	reopen_keys();
	store = reopen_log(NULL, STATUS_KEY_UNAVAILABLE);
	assert_int_equal(data_keys_unlock(keys, root_id, &ROOT_SECRET), STATUS_OK);
	store = reopen_log(store, STATUS_OK);
	assert_int_equal(count_blocks(store, &damaged), 3);
	log_store_free(store);
}

static void every_changed_byte_of_a_log_is_noticed(void **state)
{
	struct log_store *store = log_store_new(data_dir, keys, POLICY);
	bool damaged;

	(void)state;
	new_key(NODE_POLICY, root_id);
	append(store, CANARY, 2);
	struct buffer *file = read_data_file(segment_name(1));
	for (size_t i = 0; i < file->size; i++) {
		write_data_file(segment_name(1), i, bytes_of(&(uint8_t){ file->data[i] ^ 1 }, 1));
		assert_true(count_blocks(store, &damaged) < 2 && damaged);
		write_data_file(segment_name(1), i, bytes_of(file->data + i, 1));
	}
	buffer_unref(file);
	log_store_free(store);
}

static void a_torn_log_goes_on_in_a_new_segment(void **state)
{
	enum { BLOCK_SIZE = ENVELOPE_HEADER_SIZE + LOG_BLOCK_OVERHEAD + sizeof(CANARY) - 1 };
	static const unsigned kept[] = { 1, ENVELOPE_HEADER_SIZE, ENVELOPE_HEADER_SIZE + 1, BLOCK_SIZE - 1 };
	struct log_store *store = log_store_new(data_dir, keys, POLICY);
	bool damaged;

	(void)state;
	new_key(NODE_POLICY, root_id);
	for (unsigned i = 0; i < 4; i++) {
		append(store, CANARY, 2);
		assert_int_equal(truncate(path_in_data(segment_name(i + 1)), BLOCK_SIZE + kept[i]), 0);
		store = reopen_log(store, STATUS_OK);
		assert_int_equal(count_blocks(store, &damaged), i + 1);
	}
	log_store_free(store);
}

/* A node outside a policy's places keeps a log only if it is empty. */
static void envelopes_do_not_count_as_records(void **state)
{
	struct log_store *store = log_store_new(data_dir, keys, POLICY);

	(void)state;
	append(store, "", 1);
	new_key(NODE_POLICY, root_id);
	append(store, "", 1);
	assert_true(log_store_is_empty(store));
	assert_int_equal(log_store_reencrypt(store), STATUS_OK);
	assert_true(log_store_is_empty(store));
	append(store, "r", 1);
	assert_false(log_store_is_empty(store));
	log_store_free(store);
}

/* --- searches ------------------------------------------------------------------------------------------------- */

static const uint8_t SECRET[NEEDLE_SECRET_SIZE + 1] =
	"\x9b\x11\xf3\x42\x07\xc8\x5e\xa1\x3d\x76\xe4\x29\xb0\x8f\x53\xda"
	"\x61\x0c\xee\x37\x95\x48\xfb\x22\x8a\xd3\x1f\x6c\xb7\x04\x59\xc0";

struct findings {
	unsigned hits, unread;
};

/* One piece per slice, so that each boundary is also one between slices. */
static struct findings search(void)
{
	static struct needles needles;
	static struct search_slice slice;
	struct findings findings = { 0 };

	needles_init(&needles, (const uint8_t[NEEDLE_SALT_SIZE]){ 1 }, 3);
	needles_add(&needles, 0, SECRET);
	needles_seal(&needles);
	for (struct search_place from = { 0 }; from.stage != SEARCH_ENDED; from = slice.next) {
		assert_int_equal(search_files(data_dir, NULL, keys, &from, &needles, 1, &slice), STATUS_OK);
		findings.hits += slice.count;
		findings.unread += slice.unread;
	}
	return findings;
}

/* Zeros, with the secret's digits at the end. No half of those is a needle by itself. */
static struct buffer *text_with_secret(size_t size)
{
	struct buffer *text = buffer_new(size);
	char digits[2 * NEEDLE_SECRET_SIZE + 1];

	for (size_t i = 0; i < NEEDLE_SECRET_SIZE; i++)
		snprintf(digits + 2 * i, 3, "%02x", SECRET[i]);
	memset(text->data, 0, size);
	memcpy(text->data + size - (sizeof(digits) - 1), digits, sizeof(digits) - 1);
	return text;
}

static void plant_envelope(uint32_t key, uint64_t offset, size_t size)
{
	struct buffer *text = text_with_secret(size), *sealed;

	unlink(path_in_data("planted"));
	assert_int_equal(envelope_seal(keys, key, buffer_bytes(text), &sealed), STATUS_OK);
	write_data_file("planted", offset, buffer_bytes(sealed));
	buffer_unref(text);
	buffer_unref(sealed);
}

static void plant_file(uint32_t key, size_t size)
{
	uint8_t header[ENCRYPTED_FILE_HEADER_SIZE];
	struct buffer *text = text_with_secret(size);
	struct cipher_secret file_key;

	unlink(path_in_data("planted"));
	assert_int_equal(encrypted_file_create(keys, key, header, &file_key), STATUS_OK);
	struct cipher *cipher = cipher_new(&file_key);
	cipher_seek(cipher, &(struct cipher_nonce){ 0 }, 0);
	cipher_apply(cipher, text->data, text->data, size);
	cipher_free(cipher);
	write_data_file("planted", 0, bytes_of(header, sizeof(header)));
	write_data_file("planted", sizeof(header), buffer_bytes(text));
	buffer_unref(text);
}

static void assert_found(uint32_t key)
{
	const struct findings findings = search();

	assert_true(findings.hits > 0 && findings.unread == 0);
	assert_true(key_is_used(key));
}

static void a_search_decrypts_across_its_pieces(void **state)
{
	(void)state;
	new_key(NODE_POLICY, root_id);
	const uint32_t key = new_key(POLICY, root_id);
	assert_false(key_is_used(key));
	for (size_t before = 0; before <= 2 * (size_t)ENVELOPE_HEADER_SIZE; before += before % 31 > 2 ? 7 : 1) {
		plant_envelope(key, PIECE_SIZE - before, 80);
		assert_found(key);
		plant_file(key, PIECE_SIZE - ENCRYPTED_FILE_HEADER_SIZE + before);
		assert_found(key);
	}
	plant_envelope(key, 100, 2 * (size_t)PIECE_SIZE + 32);
	assert_found(key);
	plant_file(key, 64);
	assert_found(key);
}

static void a_search_does_not_pass_what_it_cannot_decrypt(void **state)
{
	(void)state;
	new_key(NODE_POLICY, root_id);
	const uint32_t key = new_key(POLICY, root_id);
	for (unsigned whole_file = 0; whole_file < 2; whole_file++) {
		assert_int_equal(data_keys_unlock(keys, root_id, &ROOT_SECRET), STATUS_OK);
		if (whole_file)
			plant_file(key, 80);
		else
			plant_envelope(key, 8, 80);
		data_keys_lock(keys, root_id);
		assert_true(search().hits == 0 && search().unread > 0);
	}
	write_data_file("planted", 200, bytes_of(SECRET, NEEDLE_SECRET_SIZE));
	assert_true(search().hits > 0); /* Plain text in an encrypted file. */
}

static void a_search_skips_what_nobody_can_decrypt(void **state)
{
	(void)state;
	const uint32_t old = new_key(NODE_POLICY, root_id);
	plant_envelope(old, 8, 80);
	new_key(NODE_POLICY, root_id);
	assert_int_equal(data_keys_retire(keys, &old, 1), STATUS_OK);
	assert_true(search().hits == 0 && search().unread == 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		KEYS_TEST(small_files_follow_the_nodes_key),
		KEYS_TEST(a_key_is_needed_until_its_replacement_is_durable),
		KEYS_TEST(a_log_is_encrypted_in_place),
		KEYS_TEST(a_log_without_its_key_is_left_alone),
		KEYS_TEST(every_changed_byte_of_a_log_is_noticed),
		KEYS_TEST(a_torn_log_goes_on_in_a_new_segment),
		KEYS_TEST(envelopes_do_not_count_as_records),
		KEYS_TEST(a_search_decrypts_across_its_pieces),
		KEYS_TEST(a_search_does_not_pass_what_it_cannot_decrypt),
		KEYS_TEST(a_search_skips_what_nobody_can_decrypt),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
