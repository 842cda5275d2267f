/* See small_file.h. */
#include "storage/small_file.h"

#include <assert.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "base/hash.h"
#include "base/pack.h"
#include "storage/salvage.h"

enum { HEAD_SIZE = SMALL_FILE_HEAD_SIZE, CHECK_SIZE = 8, FILE_SIZE_MAX = 1 << 28 };
enum { CORRECTION_SIZE_MAX = 8 << 10 }; /* Bytes. Trying each bit takes quadratic time. */
enum { LOCK_COUNT = 256 };

/* By the hash of a file's name. They keep a repair from undoing a store or a removal. */
static pthread_mutex_t locks[LOCK_COUNT];

static void init_locks(void)
{
	for (unsigned i = 0; i < LOCK_COUNT; i++)
		pthread_mutex_init(&locks[i], NULL);
}

static pthread_mutex_t *lock_file(const struct small_file *format)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	pthread_mutex_t *lock = &locks[hash64(bytes_text(format->name)) % LOCK_COUNT];
	pthread_once(&once, init_locks);
	pthread_mutex_lock(lock);
	return lock;
}

enum status small_file_path(const char *dir, const char *name, char path[DISK_PATH_MAX])
{
	int length = snprintf(path, DISK_PATH_MAX, "%s/%s", dir, name);
	return length >= 0 && length < DISK_PATH_MAX ? STATUS_OK : STATUS_TOO_LARGE;
}

static uint64_t check_of(struct bytes head, struct bytes content)
{
	return hash64_seeded(content, hash64(head));
}

/* Files with a layout of their own have a plain hash. */
static bool checksum_matches(struct bytes whole)
{
	struct unpacker unpacker;
	if (whole.size < HEAD_SIZE + CHECK_SIZE)
		return false;
	const size_t size = whole.size - CHECK_SIZE;
	unpack_init(&unpacker, bytes_of(whole.data + size, CHECK_SIZE));
	const uint64_t check = unpack_u64(&unpacker);
	return check == check_of(bytes_of(whole.data, HEAD_SIZE), bytes_of(whole.data + HEAD_SIZE, size - HEAD_SIZE)) ||
	       check == hash64(bytes_of(whole.data, size));
}

/* For files without a spare, such as those of earlier releases. A wrong correction has a chance below 2^-46. */
static bool correct_one_bit(struct buffer *whole)
{
	for (size_t bit = 0; whole->size <= CORRECTION_SIZE_MAX && bit < 8 * whole->size; bit++) {
		whole->data[bit / 8] ^= (uint8_t)(1U << bit % 8);
		if (checksum_matches(buffer_bytes(whole)))
			return true;
		whole->data[bit / 8] ^= (uint8_t)(1U << bit % 8);
	}
	return false;
}

static enum status read_whole(struct disk_file *file, struct buffer **whole)
{
	uint64_t size;
	const enum status status = disk_size(file, &size);
	if (status != STATUS_OK)
		return status;
	if (size > FILE_SIZE_MAX)
		return STATUS_CORRUPT;
	*whole = buffer_new(size);
	return *whole ? disk_read(file, 0, (*whole)->data, size, &(*whole)->size) : STATUS_NO_MEMORY;
}

static enum status read_image(const char *dir, const char *name, struct small_file_image *image)
{
	char path[DISK_PATH_MAX];
	struct disk_file *file = NULL;
	enum status status = small_file_path(dir, name, path);
	*image = (struct small_file_image){ 0 };
	if (status == STATUS_OK)
		status = disk_open(path, DISK_READ_ONLY, &file);
	if (status == STATUS_OK)
		status = disk_file_birth(file, &image->inode, &image->birth_ns);
	if (status == STATUS_OK)
		status = read_whole(file, &image->bytes);
	disk_close(file);
	if (status != STATUS_OK) {
		buffer_unref(image->bytes);
		image->bytes = NULL;
	}
	image->intact = status == STATUS_OK && checksum_matches(buffer_bytes(image->bytes));
	if (status_is_damage(status))
		image->damage = status;
	else if (status == STATUS_OK && !image->intact)
		image->damage = STATUS_CORRUPT;
	return status;
}

enum status small_file_read(const struct small_file *format, const char *dir, struct small_file_image *image)
{
	struct small_file_image spare;
	const enum status status = read_image(dir, format->name, image);
	if (image->damage == STATUS_OK)
		return status;
	if (read_image(dir, format->temporary_name, &spare) == STATUS_OK && spare.intact) {
		spare.from_spare = true;
		spare.damage = image->damage;
		buffer_unref(image->bytes);
		*image = spare;
		return STATUS_OK;
	}
	buffer_unref(spare.bytes);
	image->intact = status == STATUS_OK && correct_one_bit(image->bytes);
	return status;
}

enum status small_file_unwrap(const struct small_file *format, struct bytes whole, struct buffer **content)
{
	struct unpacker unpacker;
	*content = NULL;
	if (whole.size < HEAD_SIZE + CHECK_SIZE)
		return STATUS_CORRUPT;
	struct bytes inner = bytes_of(whole.data + HEAD_SIZE, whole.size - HEAD_SIZE - CHECK_SIZE);
	if (memcmp(whole.data, format->magic, SMALL_FILE_MAGIC_SIZE) != 0)
		return STATUS_CORRUPT;
	unpack_init(&unpacker, bytes_of(whole.data + SMALL_FILE_MAGIC_SIZE, 4));
	const uint32_t version = unpack_u32(&unpacker);
	unpack_init(&unpacker, bytes_of(whole.data + whole.size - CHECK_SIZE, CHECK_SIZE));
	if (unpack_u64(&unpacker) != check_of(bytes_of(whole.data, HEAD_SIZE), inner))
		return STATUS_CORRUPT;
	if (version > format->version)
		return STATUS_UNSUPPORTED;
	*content = buffer_copy(inner);
	return *content ? STATUS_OK : STATUS_NO_MEMORY;
}

enum status small_file_load(const struct small_file *format, const char *dir, struct buffer **content)
{
	struct small_file_image image;
	enum status status = small_file_read(format, dir, &image);
	*content = NULL;
	if (status == STATUS_OK)
		status = small_file_unwrap(format, buffer_bytes(image.bytes), content);
	buffer_unref(image.bytes);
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

/* The spare also holds the space for the next store. A node must store IDENTITY before it deletes a replica, so without
 * that a full disk could never be emptied. */
static enum status write_spare(
	const struct small_file *format, const char *dir, struct buffer *whole, small_file_bind_fn *bind)
{
	struct replacement spare = { 0 };
	const struct bytes slice = buffer_bytes(whole);
	enum status status = replacement_begin(&spare, dir, format->name, format->temporary_name);
	if (status != STATUS_OK)
		return status;
	status = bind ? bind(spare.file, whole) : STATUS_OK;
	if (status == STATUS_OK)
		status = disk_write(spare.file, 0, &slice, 1);
	disk_close(spare.file);
	if (status != STATUS_OK)
		(void)!disk_remove(spare.temporary_path);
	return status;
}

static enum status write_both(
	const struct small_file *format, const char *dir, struct buffer *whole, small_file_bind_fn *bind)
{
	struct replacement replacement = { .remove_on_failure = true }; /* On a full disk, IDENTITY needs the space. */
	const struct bytes slice = buffer_bytes(whole);
	enum status status = replacement_begin(&replacement, dir, format->name, format->temporary_name);
	if (status == STATUS_OK && bind)
		status = bind(replacement.file, whole);
	if (status == STATUS_OK)
		status = replacement_commit(&replacement, &slice, 1);
	disk_close(replacement.file);
	if (status == STATUS_OK)
		(void)write_spare(format, dir, whole, bind); /* After a failure, the next repair writes it. */
	return status;
}

enum status small_file_write(
	const struct small_file *format, const char *dir, struct buffer *whole, small_file_bind_fn *bind)
{
	pthread_mutex_t *lock = lock_file(format);
	const enum status status = write_both(format, dir, whole, bind);
	pthread_mutex_unlock(lock);
	return status;
}

/* BACKUP_KEYS has secrets. */
static void release(struct buffer *whole)
{
	for (size_t i = 0; whole && i < whole->size; i++)
		((volatile uint8_t *)whole->data)[i] = 0;
	buffer_unref(whole);
}

enum status small_file_store(const struct small_file *format, const char *dir, struct bytes content)
{
	struct buffer *whole = buffer_new(HEAD_SIZE + content.size + CHECK_SIZE);
	struct packer packer;
	if (!whole)
		return STATUS_NO_MEMORY;
	pack_init(&packer, whole->data, whole->size);
	pack_raw(&packer, format->magic, SMALL_FILE_MAGIC_SIZE);
	pack_u32(&packer, format->version);
	pack_raw(&packer, content.data, content.size);
	pack_u64(&packer, check_of(bytes_of(whole->data, HEAD_SIZE), content));
	const enum status status = small_file_write(format, dir, whole, NULL);
	release(whole);
	return status;
}

static enum status remove_name(const char *dir, const char *name)
{
	char path[DISK_PATH_MAX];
	const enum status status = small_file_path(dir, name, path);
	return status == STATUS_OK ? disk_remove(path) : status;
}

enum status small_file_remove(const struct small_file *format, const char *dir)
{
	pthread_mutex_t *lock = lock_file(format);
	enum status status = remove_name(dir, format->temporary_name);
	if (status == STATUS_OK || status == STATUS_NOT_FOUND)
		status = remove_name(dir, format->name);
	pthread_mutex_unlock(lock);
	return status;
}

/* A store would begin by deleting the only intact copy. */
static enum status promote_spare(const struct small_file *format, const char *dir)
{
	char from[DISK_PATH_MAX], to[DISK_PATH_MAX];
	struct disk_file *file = NULL;
	enum status status = small_file_path(dir, format->temporary_name, from);
	if (status == STATUS_OK)
		status = small_file_path(dir, format->name, to);
	if (status == STATUS_OK)
		status = disk_open(from, 0, &file);
	if (status == STATUS_OK)
		status = disk_sync(file);
	disk_close(file);
	if (status == STATUS_OK)
		status = disk_rename(from, to);
	return status == STATUS_OK ? disk_sync_dir(dir) : status;
}

/* Bound copies differ by design, so only their checksums tell. */
static enum status renew(const struct small_file *format, const char *dir, struct buffer *whole,
	small_file_bind_fn *bind, struct small_file_repair *repair)
{
	struct small_file_image spare;
	const bool current = read_image(dir, format->temporary_name, &spare) == STATUS_OK && spare.intact &&
			     (bind || bytes_equal(buffer_bytes(spare.bytes), buffer_bytes(whole)));
	repair->spare_damage = spare.damage;
	release(spare.bytes);
	return current ? STATUS_OK : write_spare(format, dir, whole, bind);
}

enum status small_file_repair(const struct small_file *format, const char *dir, small_file_bind_fn *bind,
	bool renew_spare, struct small_file_repair *repair)
{
	struct small_file_image image;
	pthread_mutex_t *lock = lock_file(format);
	enum status status = small_file_read(format, dir, &image);
	if (status == STATUS_NOT_FOUND && bind) { /* A bound file is never deleted on purpose. */
		status = read_image(dir, format->temporary_name, &image);
		image.from_spare = image.intact;
		image.damage = STATUS_CORRUPT;
	}
	*repair = (struct small_file_repair){ .damage = image.damage,
		.lost = image.damage != STATUS_OK && !image.intact };
	if (status == STATUS_NOT_FOUND && renew_spare && !bind)
		status = remove_name(dir, format->temporary_name);
	if (image.from_spare)
		status = promote_spare(format, dir);
	/* Also after a promotion, since an earlier write of the spare may have failed unnoticed. */
	if (status == STATUS_OK && image.intact && image.damage != STATUS_OK)
		status = write_both(format, dir, image.bytes, bind);
	else if (status == STATUS_OK && image.intact && renew_spare)
		status = renew(format, dir, image.bytes, bind, repair);
	pthread_mutex_unlock(lock);
	release(image.bytes);
	return status == STATUS_NOT_FOUND || repair->lost ? STATUS_OK : status;
}
