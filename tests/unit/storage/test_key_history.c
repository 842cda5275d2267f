/* Generations of backup keys: what each one opens, the history that links them, and the fence against old writers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "storage/backup/identity.h"
#include "storage/backup/key_history.h"
#include "storage/backup/names.h"
#include "storage/backup/object.h"
#include "storage/backup/store_memory.h"

#define HOUR_NS ((uint64_t)3600 * 1000000000)

static struct backup_error error;
static struct backup_memory memory;
static struct backup_store *store;
static struct backup_key masters[3], catalogs[3]; /* Each is a rotation of the one before. */
static uint8_t identity[BACKUP_IDENTITY_SIZE] = { 9 };

static int set_up(void **state)
{
	(void)state;
	for (unsigned i = 0; i < 3; i++) {
		masters[i] = (struct backup_key){ .bytes = { (uint8_t)(i + 1) } };
		assert_true(i == 0 || backup_key_extend(&masters[i], &masters[i - 1]));
		catalogs[i] = backup_key_catalog(&masters[i]);
	}
	memory = (struct backup_memory){ 0 };
	store = backup_memory_open(&memory);
	assert_int_equal(backup_identity_claim(store, &catalogs[0], &(struct backup_salt){ { 7 } }, identity, &error),
		STATUS_OK);
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	backup_store_close(store);
	backup_memory_clear(&memory);
	return 0;
}

static enum status put(struct backup_store *into, const char *name, const struct backup_key *key)
{
	return backup_blob_put(into, name, key, &(struct backup_salt){ { 1 } }, bytes_text(name), &error);
}

static enum status get(struct backup_store *from, const char *name, const struct backup_key *key)
{
	struct buffer *content;
	const enum status status = backup_blob_get(from, name, key, &content, &error);

	buffer_unref(content);
	return status;
}

static struct backup_store *guarded(unsigned generation, uint64_t recheck_ns)
{
	return backup_identity_guard(backup_memory_open(&memory), &catalogs[generation], identity, recheck_ns);
}

static void test_a_key_opens_earlier_objects_but_no_later_ones(void **state)
{
	static const char *const names[] = { "0", "1", "2" };
	struct backup_key keys[3];

	(void)state;
	for (unsigned i = 0; i < 3; i++) {
		keys[i] = backup_key_policy(&masters[i], "eu");
		assert_int_equal(put(store, names[i], &keys[i]), STATUS_OK);
	}
	for (unsigned key = 0; key < 3; key++)
		for (unsigned object = 0; object < 3; object++)
			assert_int_equal(
				get(store, names[object], &keys[key]), object <= key ? STATUS_OK : STATUS_DENIED);
	assert_int_equal(get(store, "0", &catalogs[2]), STATUS_DENIED);
	backup_memory_find(&memory, "0")->content->data[20] ^= 1;
	assert_int_equal(get(store, "0", &keys[2]), STATUS_CORRUPT);
}

static void test_only_the_new_key_unwraps_its_history(void **state)
{
	uint8_t history[BACKUP_HISTORY_MAX];
	const size_t size = backup_key_wrap_history(&masters[2], history);
	struct backup_key key = masters[1];

	(void)state;
	assert_false(backup_key_unwrap_history(&key, bytes_of(history, size)));
	assert_true(backup_key_equal(&key, &masters[1]));
	key = backup_key_generation(&masters[2], 0);
	assert_false(backup_key_unwrap_history(&key, bytes_of(history, size - BACKUP_KEY_SIZE)));
	assert_true(backup_key_unwrap_history(&key, bytes_of(history, size)));
	assert_true(backup_key_equal(&key, &masters[2]));
	/* Rotated targets lose their old backups if this changes. The value is from `openssl kdf` and `openssl enc`. */
	assert_memory_equal(history, "\x2a\x92\x56\xf8\x7c\xeb\x25\xad", 8);
}

static void test_the_longest_history_fits(void **state)
{
	struct backup_key key = { .bytes = { 0xff } }, unwrapped = key;
	uint8_t history[BACKUP_HISTORY_MAX];

	(void)state;
	for (unsigned i = 0; i < BACKUP_ROTATIONS_MAX; i++)
		assert_true(backup_key_extend(&key, &(struct backup_key){ .bytes = { (uint8_t)i } }));
	assert_true(backup_key_unwrap_history(&unwrapped, bytes_of(history, backup_key_wrap_history(&key, history))));
	assert_true(backup_key_equal(&unwrapped, &key));
}

static enum status get_history(unsigned generation)
{
	struct buffer *history;
	const enum status status = key_history_get(store, &catalogs[generation], &history, &error);

	assert_true(status != STATUS_OK || bytes_equal(buffer_bytes(history), bytes_text("history")));
	buffer_unref(history);
	return status;
}

static void test_one_copy_of_the_history_is_enough(void **state)
{
	const struct backup_salt *const salts[] = { &(struct backup_salt){ { 1 } }, &(struct backup_salt){ { 2 } } };

	(void)state;
	assert_int_equal(key_history_put(store, &catalogs[1], salts, bytes_text("history"), &error), STATUS_OK);
	assert_int_equal(key_history_check(store, &catalogs[1], &error), STATUS_OK);
	assert_int_equal(get_history(0), STATUS_NOT_FOUND);
	assert_int_equal(memory.count, 3);
	for (unsigned copy = 1; copy <= 2; copy++) {
		memory.objects[copy].content->data[90] ^= 1;
		assert_int_equal(get_history(1), STATUS_OK);
		assert_int_equal(key_history_check(store, &catalogs[1], &error), STATUS_CORRUPT);
		memory.objects[copy].content->data[90] ^= 1;
	}
	memory.objects[2].content->data[90] ^= 1;
	assert_int_equal(backup_store_remove(store, memory.objects[1].name, &error), STATUS_OK);
	assert_int_equal(get_history(1), STATUS_CORRUPT);
}

static void test_the_first_write_with_a_new_key_sets_the_fence(void **state)
{
	struct backup_store *fresh = guarded(1, HOUR_NS), *restarted = guarded(0, HOUR_NS);
	uint8_t salt[BACKUP_TARGET_SALT_SIZE];

	(void)state;
	assert_int_equal(get(fresh, "x", &catalogs[1]), STATUS_NOT_FOUND);
	assert_int_equal(get(store, BACKUP_IDENTITY_NAME, &catalogs[0]), STATUS_OK);
	assert_int_equal(put(fresh, "x", &catalogs[1]), STATUS_OK);
	assert_int_equal(put(restarted, "y", &catalogs[0]), STATUS_CONFLICT);
	assert_non_null(strstr(error.text, "rotate-key"));
	assert_null(backup_memory_find(&memory, "y"));
	assert_int_equal(backup_target_salt_find(store, salt, &error), STATUS_OK);
	assert_int_equal(salt[0], 7);
	backup_store_close(fresh);
	backup_store_close(restarted);
}

static void test_a_running_writer_finds_the_fence(void **state)
{
	struct backup_store *cut_off = guarded(0, 0);

	(void)state;
	assert_int_equal(put(cut_off, "x", &catalogs[0]), STATUS_OK);
	assert_int_equal(backup_identity_fence(store, &catalogs[2], &error), STATUS_OK);
	assert_int_equal(put(cut_off, "y", &catalogs[0]), STATUS_CONFLICT);
	assert_int_equal(backup_identity_fence(store, &catalogs[1], &error), STATUS_CONFLICT);
	backup_store_close(cut_off);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_a_key_opens_earlier_objects_but_no_later_ones),
		TEST(test_only_the_new_key_unwraps_its_history),
		TEST(test_the_longest_history_fits),
		TEST(test_one_copy_of_the_history_is_enough),
		TEST(test_the_first_write_with_a_new_key_sets_the_fence),
		TEST(test_a_running_writer_finds_the_fence),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
