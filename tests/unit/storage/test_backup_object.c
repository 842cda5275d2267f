/* Backup objects: round trips, and that no damage goes unnoticed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/hash.h"
#include "base/prng.h"
#include "storage/backup/object_format.h"
#include "storage/backup/store_memory.h"

static const struct backup_key key = { .bytes = { 7 } };
static struct backup_memory memory;
static struct backup_store *store;
static struct backup_error error;
static uint8_t noise[BACKUP_RECORD_VALUE_MAX], zeros[BACKUP_RECORD_VALUE_MAX];

static int set_up(void **state)
{
	struct prng prng;
	(void)state;
	prng_seed(&prng, 1);
	for (size_t i = 0; i < sizeof(noise); i++)
		noise[i] = (uint8_t)prng_next(&prng);
	store = backup_memory_open(&memory);
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	backup_store_close(store);
	backup_memory_clear(&memory);
	return 0;
}

/* Records 0 to 47 have every combination of kind and optional fields. */
static struct backup_record record_at(size_t i, struct bytes value)
{
	struct bytes name = bytes_of(noise + i, i % 40);

	return (struct backup_record){ (uint8_t)(1 + i % 3), i & 1 ? i : hash_key(name), i & 2 ? i : 0, i & 4 ? i : 0,
		i & 8 ? UINT64_MAX : 0, name, value, false };
}

static void put(const char *name, struct bytes object)
{
	assert_int_equal(backup_store_put(store, name, object, &error), STATUS_OK);
}

static struct buffer *write_object(size_t count, struct bytes value)
{
	struct backup_writer *writer = backup_writer_new();
	struct bytes object;

	backup_writer_begin(writer, &key, &(struct backup_salt){ { 1 } });
	backup_writer_add(writer, &(struct backup_record){ .kind = BACKUP_RECORD_PUT });
	backup_writer_begin(writer, &key, &(struct backup_salt){ { 2 } });
	for (size_t i = 0; i < count; i++) {
		struct backup_record record = record_at(i, value);

		backup_writer_add(writer, &record);
	}
	assert_true(backup_writer_size(writer) >= count * value.size);
	assert_int_equal(backup_writer_finish(writer, "object", &object, &error), STATUS_OK);
	put("object", object);
	backup_writer_free(writer);
	return buffer_ref(backup_memory_find(&memory, "object")->content);
}

/* Every record that comes back must be right, whether or not an error follows. */
static enum status read_object(const char *name, const struct backup_key *with, size_t count, struct bytes value)
{
	struct backup_reader *reader;
	struct backup_record got;
	enum status status = backup_reader_open(store, name, with, &reader, &error);
	size_t i = 0;

	while (status == STATUS_OK && (status = backup_reader_next(reader, &got, &error)) == STATUS_OK) {
		struct backup_record wanted = record_at(i++, value);

		assert_true(got.kind == wanted.kind && got.hash == wanted.hash && got.stamp == wanted.stamp &&
			    got.version == wanted.version && got.expires_us == wanted.expires_us);
		assert_true(bytes_equal(got.key, wanted.key) && bytes_equal(got.value, wanted.value));
	}
	backup_reader_close(reader);
	assert_true(status != STATUS_END || i == count);
	return status;
}

static size_t round_trip(size_t count, struct bytes value)
{
	struct buffer *object = write_object(count, value);
	size_t size = object->size;

	buffer_unref(object);
	assert_int_equal(read_object("object", &key, count, value), STATUS_END);
	return size;
}

static void test_round_trips(void **state)
{
	(void)state;
	assert_int_equal(round_trip(0, bytes_of(NULL, 0)), OBJECT_HEADER_SIZE);
	round_trip(48, bytes_of(NULL, 0));
	assert_true(round_trip(3000, bytes_of(zeros, 1000)) < 3000 * 100);
	assert_true(round_trip(3, bytes_of(noise, sizeof(noise))) < 3 * sizeof(noise) + 500);
	assert_true(round_trip(3, bytes_of(zeros, sizeof(zeros))) < sizeof(zeros) / 10);
}

static void test_every_flipped_byte_and_truncation_is_detected(void **state)
{
	struct bytes value = bytes_of(zeros, BLOCK_GOAL / 2); /* One record per block. */
	struct buffer *object = write_object(3, value), *copy = buffer_new(object->size + 1);
	(void)state;
	for (size_t at = 0; at < object->size; at++) {
		memcpy(copy->data, object->data, object->size);
		copy->data[at] ^= (uint8_t)(1 << at % 8);
		put("object", bytes_of(copy->data, object->size));
		assert_int_equal(read_object("object", &key, 3, value), STATUS_CORRUPT);
		assert_non_null(strstr(error.text, "object object is altered"));
		put("object", bytes_of(object->data, at));
		assert_int_equal(read_object("object", &key, 3, value), STATUS_CORRUPT);
		assert_non_null(strstr(error.text, "truncated"));
	}
	memcpy(copy->data, object->data, object->size);
	copy->data[object->size] = 0;
	put("object", buffer_bytes(copy));
	assert_int_equal(read_object("object", &key, 3, value), STATUS_CORRUPT);
	buffer_unref(copy);
	buffer_unref(object);
}

static void test_swapped_blocks_are_detected(void **state)
{
	size_t block_size = BLOCK_HEADER_SIZE + BLOCK_GOAL + BACKUP_TAG_SIZE;
	struct buffer *content;
	(void)state;
	assert_int_equal(backup_blob_put(store, "blob", &key, &(struct backup_salt){ { 3 } },
				 bytes_of(noise, 2 * BLOCK_GOAL), &error),
		STATUS_OK);
	assert_int_equal(backup_blob_get(store, "blob", &key, &content, &error), STATUS_OK);
	assert_true(bytes_equal(buffer_bytes(content), bytes_of(noise, 2 * BLOCK_GOAL)));
	buffer_unref(content);
	uint8_t *blocks = backup_memory_find(&memory, "blob")->content->data + OBJECT_HEADER_SIZE;

	assert_memory_not_equal(blocks + BLOCK_HEADER_SIZE, noise, 16);
	memcpy(blocks, blocks + block_size, block_size);
	assert_int_equal(backup_blob_get(store, "blob", &key, &content, &error), STATUS_CORRUPT);
}

static void test_wrong_key_and_wrong_name(void **state)
{
	struct buffer *object = write_object(1, bytes_text("v"));
	(void)state;
	assert_int_equal(
		read_object("object", &(struct backup_key){ .bytes = { 8 } }, 1, bytes_text("v")), STATUS_DENIED);
	assert_non_null(strstr(error.text, "different key"));
	put("renamed", buffer_bytes(object));
	assert_int_equal(read_object("renamed", &key, 1, bytes_text("v")), STATUS_CORRUPT);
	assert_int_equal(read_object("absent", &key, 1, bytes_text("v")), STATUS_NOT_FOUND);
	buffer_unref(object);
}

/* Existing backups become unreadable if this changes. The value was computed with Python's hmac module. */
static void test_key_derivation_is_stable(void **state)
{
	struct backup_key master = backup_key_master(
		bytes_text("0123456789abcdef0123456789abcdef\r\n"), (uint8_t[BACKUP_TARGET_SALT_SIZE]){ 1 });
	struct backup_key policy = backup_key_policy(&master, "eu");
	(void)state;
	assert_memory_equal(policy.bytes, "\x75\x4d\x73\x85\x5a\x00\x07\xc1", 8);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_round_trips),
		cmocka_unit_test(test_every_flipped_byte_and_truncation_is_detected),
		cmocka_unit_test(test_swapped_blocks_are_detected),
		cmocka_unit_test(test_wrong_key_and_wrong_name),
		cmocka_unit_test(test_key_derivation_is_stable),
	};
	return cmocka_run_group_tests(tests, set_up, tear_down);
}
