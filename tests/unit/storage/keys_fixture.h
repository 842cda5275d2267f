/* A temporary data directory whose DATA_KEYS has one root and no data keys. */
#ifndef DOMICILE_TESTS_UNIT_STORAGE_KEYS_FIXTURE_H
#define DOMICILE_TESTS_UNIT_STORAGE_KEYS_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "storage/disk.h"
#include "storage/encryption/envelope.h"

static const struct cipher_secret ROOT_SECRET = { { 1, 2, 3 } };
static char data_dir[64];
static struct data_keys *keys;
static uint32_t root_id;

static inline uint32_t add_root(const struct cipher_secret *secret, uint32_t replaces)
{
	struct root_key root = { .created_us = 5, .outer_key = "file:/etc/key", .wrapped = { 3, "abc" } };

	assert_int_equal(data_keys_add_root(keys, &root, secret, replaces), STATUS_OK);
	return root.id;
}

static inline uint32_t new_key(uint64_t policy, uint32_t root)
{
	assert_int_equal(data_keys_generate(keys, &(struct key_request){ policy, root }, 1, 7), STATUS_OK);
	return data_keys_for_writing(keys, policy);
}

/* As after a restart: everything is locked. */
static inline void reopen_keys(void)
{
	data_keys_close(keys);
	assert_int_equal(data_keys_open(data_dir, NULL, NULL, &keys), STATUS_OK);
}

static inline const char *path_in_data(const char *name)
{
	static char path[256];

	snprintf(path, sizeof(path), "%s/%s", data_dir, name);
	return path;
}

static inline struct buffer *read_data_file(const char *name)
{
	struct disk_file *file;
	uint64_t size;

	assert_int_equal(disk_open(path_in_data(name), DISK_READ_ONLY, &file), STATUS_OK);
	assert_int_equal(disk_size(file, &size), STATUS_OK);
	struct buffer *content = buffer_new(size);
	assert_int_equal(disk_read(file, 0, content->data, size, &content->size), STATUS_OK);
	disk_close(file);
	return content;
}

static inline void write_data_file(const char *name, uint64_t offset, struct bytes bytes)
{
	struct disk_file *file;

	assert_int_equal(disk_open(path_in_data(name), DISK_CREATE, &file), STATUS_OK);
	assert_int_equal(disk_write(file, offset, &bytes, 1), STATUS_OK);
	disk_close(file);
}

static inline bool data_file_has(const char *name, struct bytes wanted)
{
	struct buffer *content = read_data_file(name);
	bool found = false;

	for (size_t i = 0; !found && i + wanted.size <= content->size; i++)
		found = memcmp(content->data + i, wanted.data, wanted.size) == 0;
	buffer_unref(content);
	return found;
}

static inline int keys_setup(void **state)
{
	(void)state;
	snprintf(data_dir, sizeof(data_dir), "/tmp/domicile-keys-XXXXXX");
	if (mkdtemp(data_dir) == NULL || data_keys_open(data_dir, NULL, NULL, &keys) != STATUS_OK)
		return -1;
	root_id = add_root(&ROOT_SECRET, 0);
	return 0;
}

static inline bool remove_below(void *dir, const char *name)
{
	char path[512];

	snprintf(path, sizeof(path), "%s/%s", (const char *)dir, name);
	return disk_remove(path) == STATUS_OK || (disk_list(path, remove_below, path) == STATUS_OK && rmdir(path) == 0);
}

static inline int keys_teardown(void **state)
{
	(void)state;
	data_keys_close(keys);
	return disk_list(data_dir, remove_below, data_dir) == STATUS_OK ? rmdir(data_dir) : -1;
}

#define KEYS_TEST(name) cmocka_unit_test_setup_teardown(name, keys_setup, keys_teardown)

#endif
