/* See small_file.h. */
#include "storage/small_file.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "base/hash.h"
#include "base/pack.h"

enum { HEAD_SIZE = SMALL_FILE_HEAD_SIZE, CHECK_SIZE = 8, FILE_SIZE_MAX = 1 << 28 };

enum status small_file_path(const char *dir, const char *name, char path[DISK_PATH_MAX])
{
	int length = snprintf(path, DISK_PATH_MAX, "%s/%s", dir, name);
	return length >= 0 && length < DISK_PATH_MAX ? STATUS_OK : STATUS_TOO_LARGE;
}

static uint64_t check_of(struct bytes head, struct bytes content)
{
	return hash64_seeded(content, hash64(head));
}

static enum status read_whole(struct disk_file *file, struct buffer **whole)
{
	uint64_t size;
	size_t got;
	enum status status = disk_size(file, &size);
	if (status != STATUS_OK)
		return status;
	if (size < HEAD_SIZE + CHECK_SIZE || size > FILE_SIZE_MAX)
		return STATUS_CORRUPT;
	*whole = buffer_new(size);
	if (!*whole)
		return STATUS_NO_MEMORY;
	status = disk_read(file, 0, (*whole)->data, size, &got);
	return status == STATUS_OK && got != size ? STATUS_CORRUPT : status;
}

static enum status take(const struct small_file *format, struct bytes whole, struct buffer **content)
{
	struct unpacker unpacker;
	struct bytes inner = bytes_of(whole.data + HEAD_SIZE, whole.size - HEAD_SIZE - CHECK_SIZE);
	if (memcmp(whole.data, format->magic, SMALL_FILE_MAGIC_SIZE) != 0)
		return STATUS_CORRUPT;
	unpack_init(&unpacker, bytes_of(whole.data + SMALL_FILE_MAGIC_SIZE, 4));
	if (unpack_u32(&unpacker) > format->version)
		return STATUS_UNSUPPORTED;
	unpack_init(&unpacker, bytes_of(whole.data + whole.size - CHECK_SIZE, CHECK_SIZE));
	if (unpack_u64(&unpacker) != check_of(bytes_of(whole.data, HEAD_SIZE), inner))
		return STATUS_CORRUPT;
	*content = buffer_copy(inner);
	return *content ? STATUS_OK : STATUS_NO_MEMORY;
}

enum status small_file_load(const struct small_file *format, const char *dir, struct buffer **content)
{
	char path[DISK_PATH_MAX];
	struct disk_file *file;
	struct buffer *whole = NULL;
	*content = NULL;
	enum status status = small_file_path(dir, format->name, path);
	if (status == STATUS_OK)
		status = disk_open(path, DISK_READ_ONLY, &file);
	if (status != STATUS_OK)
		return status;
	status = read_whole(file, &whole);
	disk_close(file);
	if (status == STATUS_OK)
		status = take(format, buffer_bytes(whole), content);
	buffer_unref(whole);
	return status;
}

enum status replacement_begin(
	struct replacement *replacement, const char *dir, const char *name, const char *temporary_name)
{
	assert(replacement->file == NULL);
	assert(strcmp(name, temporary_name) != 0);
	replacement->dir = dir;
	enum status status = small_file_path(dir, name, replacement->path);
	if (status == STATUS_OK)
		status = small_file_path(dir, temporary_name, replacement->temporary_path);
	if (status == STATUS_OK)
		status = disk_remove(replacement->temporary_path);
	if (status != STATUS_OK && status != STATUS_NOT_FOUND)
		return status;
	return disk_open(replacement->temporary_path, DISK_CREATE | DISK_EXCLUSIVE, &replacement->file);
}

enum status replacement_commit(struct replacement *replacement, const struct bytes *slices, size_t count)
{
	assert(replacement->file != NULL);
	enum status status = disk_write(replacement->file, 0, slices, count);
	if (status == STATUS_OK)
		status = disk_sync(replacement->file);
	if (status != STATUS_OK && replacement->remove_on_failure)
		(void)!disk_remove(replacement->temporary_path);
	if (status == STATUS_OK)
		status = disk_rename(replacement->temporary_path, replacement->path);
	return status == STATUS_OK ? disk_sync_dir(replacement->dir) : status;
}

enum status small_file_store(const struct small_file *format, const char *dir, struct bytes content)
{
	struct replacement replacement = { .remove_on_failure = true }; /* On a full disk, IDENTITY needs the space. */
	uint8_t head[HEAD_SIZE], check[CHECK_SIZE];
	struct packer packer;
	pack_init(&packer, head, sizeof(head));
	pack_raw(&packer, format->magic, SMALL_FILE_MAGIC_SIZE);
	pack_u32(&packer, format->version);
	pack_init(&packer, check, sizeof(check));
	pack_u64(&packer, check_of(bytes_of(head, sizeof(head)), content));
	const struct bytes slices[] = { bytes_of(head, sizeof(head)), content, bytes_of(check, sizeof(check)) };
	enum status status = replacement_begin(&replacement, dir, format->name, format->temporary_name);
	if (status == STATUS_OK)
		status = replacement_commit(&replacement, slices, 3);
	disk_close(replacement.file);
	return status;
}
