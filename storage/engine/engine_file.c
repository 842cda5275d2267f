/* One file of an engine, plain or encrypted: its cipher, its header, and whole-file access for the small ones. Blocks;
 * any thread. */
#include "storage/engine/engine_internal.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "storage/encryption/envelope.h"
#include "storage/small_file.h"

static_assert((int)ENGINE_HEADER_SIZE == (int)ENCRYPTED_FILE_HEADER_SIZE, "engine_env.h repeats it for C++");

/* Contexts belong to the file and not to threads, so that its key leaves memory when it is closed. */
struct file_cipher {
	struct cipher_secret key;
	struct cipher *_Atomic idle; /* A context with the key set. A thread that finds none makes its own. */
};

bool file_is_encrypted(const void *start, size_t size)
{
	uint32_t key;

	return encrypted_file_key(bytes_of(start, size), &key) != STATUS_OK || key != DATA_KEY_NONE;
}

static enum status keep_if_ok(enum status status, struct file_cipher **cipher)
{
	if (status != STATUS_OK) {
		file_cipher_free(*cipher);
		*cipher = NULL;
	}
	return status;
}

enum status file_cipher_create(
	struct engine_shared *shared, const char *path, file_header_fn *store, void *arg, struct file_cipher **cipher)
{
	uint8_t header[ENGINE_HEADER_SIZE];

	*cipher = calloc(1, sizeof(**cipher));
	if (*cipher == NULL)
		return STATUS_NO_MEMORY;
	pthread_rwlock_rdlock(&shared->keys.headers);
	enum status status =
		encrypted_file_create(shared->keys.data, engine_key_for(shared, path), header, &(*cipher)->key);
	if (status == STATUS_OK && !store(arg, header))
		status = STATUS_IO;
	pthread_rwlock_unlock(&shared->keys.headers);
	return keep_if_ok(status, cipher);
}

enum status file_cipher_open(struct engine_shared *shared, const void *header, size_t size, struct file_cipher **cipher)
{
	*cipher = calloc(1, sizeof(**cipher));
	if (*cipher == NULL)
		return STATUS_NO_MEMORY;
	return keep_if_ok(encrypted_file_open(shared->keys.data, bytes_of(header, size), &(*cipher)->key), cipher);
}

enum status file_cipher_apply(struct file_cipher *cipher, uint64_t offset, const void *in, void *out, size_t size)
{
	struct cipher *context = atomic_exchange(&cipher->idle, NULL);

	if (context == NULL && (context = cipher_new(&cipher->key)) == NULL)
		return STATUS_NO_MEMORY;
	cipher_seek(context, &(struct cipher_nonce){ 0 }, offset);
	cipher_apply(context, in, out, size);
	cipher_free(atomic_exchange(&cipher->idle, context));
	return STATUS_OK;
}

void file_cipher_free(struct file_cipher *cipher)
{
	if (cipher == NULL)
		return;
	cipher_free(cipher->idle);
	cipher_wipe(cipher, sizeof(*cipher));
	free(cipher);
}

/* --- headers -------------------------------------------------------------------------------------------------- */

/* Must directly follow the failed call of disk.h, which leaves errno. */
static bool is_read_error(enum status status)
{
	return status == STATUS_IO && engine_errno_is_damage(errno);
}

enum status engine_file_inspect(const char *path, struct engine_file *found)
{
	uint8_t header[ENGINE_HEADER_SIZE];
	struct disk_file *file = NULL;
	size_t got = 0;

	*found = (struct engine_file){ .path = path, .name = strrchr(path, '/') + 1 };
	enum status status = disk_open(path, DISK_READ_ONLY, &file);
	if (status == STATUS_OK)
		status = disk_size(file, &found->stored_size);
	if (status == STATUS_OK && found->stored_size > 0)
		status = disk_read(file, 0, header, sizeof(header), &got);
	found->unreadable = is_read_error(status);
	disk_close(file);
	if (status != STATUS_OK && !found->unreadable)
		return status;
	found->damaged = found->unreadable || encrypted_file_key(bytes_of(header, got), &found->key) != STATUS_OK;
	found->size = found->stored_size;
	if (found->damaged || found->key != DATA_KEY_NONE)
		found->size -= found->size < sizeof(header) ? found->size : sizeof(header);
	return STATUS_OK;
}

struct walk {
	const char *dir;
	engine_file_fn *fn;
	void *arg;
	enum status status;
};

static bool visit(void *arg, const char *name)
{
	struct walk *walk = arg;
	char path[ENGINE_PATH_MAX];
	struct engine_file file;
	enum disk_kind kind = DISK_OTHER;
	enum status status = small_file_path(walk->dir, name, path);

	if (status == STATUS_OK)
		status = disk_kind(path, &kind);
	if (status == STATUS_OK && kind != DISK_FILE)
		return true;
	if (status == STATUS_OK)
		status = engine_file_inspect(path, &file);
	if (status == STATUS_OK && file.stored_size > 0)
		status = walk->fn(walk->arg, &file);
	if (status != STATUS_NOT_FOUND) /* RocksDB may delete a file at any time. */
		walk->status = status;
	return walk->status == STATUS_OK;
}

enum status engine_files_each(const char *dir, engine_file_fn *fn, void *arg)
{
	struct walk walk = { .dir = dir, .fn = fn, .arg = arg };
	const enum status status = disk_list(dir, visit, &walk);

	return status == STATUS_OK ? walk.status : status;
}

/* --- whole files ---------------------------------------------------------------------------------------------- */

enum status engine_file_read_stored(const char *path, size_t size_max, struct buffer **stored)
{
	struct disk_file *file = NULL;
	uint64_t size = 0;
	enum status status = disk_open(path, DISK_READ_ONLY, &file);

	*stored = NULL;
	if (status == STATUS_OK)
		status = disk_size(file, &size);
	if (status == STATUS_OK && size > ENGINE_HEADER_SIZE + size_max)
		status = STATUS_CORRUPT;
	if (status == STATUS_OK && (*stored = buffer_new((size_t)size)) == NULL)
		status = STATUS_NO_MEMORY;
	if (status == STATUS_OK)
		status = disk_read(file, 0, (*stored)->data, (size_t)size, &(*stored)->size);
	if (is_read_error(status))
		status = STATUS_CORRUPT;
	disk_close(file);
	if (status != STATUS_OK) {
		buffer_unref(*stored);
		*stored = NULL;
	}
	return status;
}

enum status engine_file_read(struct engine_shared *shared, const char *path, size_t size_max, struct buffer **content)
{
	struct file_cipher *cipher;
	enum status status = engine_file_read_stored(path, size_max, content);
	struct buffer *file = *content;

	if (status != STATUS_OK || !file_is_encrypted(file->data, file->size))
		return status;
	status = file_cipher_open(shared, file->data, file->size, &cipher);
	if (status == STATUS_OK) {
		file->size -= ENGINE_HEADER_SIZE;
		memmove(file->data, file->data + ENGINE_HEADER_SIZE, file->size);
		status = file_cipher_apply(cipher, 0, file->data, file->data, file->size);
	}
	file_cipher_free(cipher);
	if (status != STATUS_OK) {
		buffer_unref(file);
		*content = NULL;
	}
	return status;
}

struct new_file {
	struct replacement replacement;
	uint8_t header[ENGINE_HEADER_SIZE];
	enum status status; /* Of writing the header. */
};

static bool store_header(void *arg, const uint8_t header[ENGINE_HEADER_SIZE])
{
	struct new_file *file = arg;
	const struct bytes slice = bytes_of(header, ENGINE_HEADER_SIZE);

	memcpy(file->header, header, ENGINE_HEADER_SIZE);
	file->status = disk_write(file->replacement.file, 0, &slice, 1);
	return file->status == STATUS_OK;
}

enum status engine_file_replace(struct engine_shared *shared, const char *dir, const char *name,
	const char *temporary_name, struct buffer *content)
{
	struct new_file file = { 0 };
	struct file_cipher *cipher = NULL;
	enum status status = replacement_begin(&file.replacement, dir, name, temporary_name);

	if (status == STATUS_OK && engine_encrypts(shared))
		status = file_cipher_create(shared, file.replacement.path, store_header, &file, &cipher);
	if (cipher != NULL)
		status = file_cipher_apply(cipher, 0, content->data, content->data, content->size);
	const struct bytes slices[] = { bytes_of(file.header, cipher ? ENGINE_HEADER_SIZE : 0), buffer_bytes(content) };
	file_cipher_free(cipher);
	if (status == STATUS_OK)
		status = replacement_commit(&file.replacement, slices, 2);
	disk_close(file.replacement.file);
	return file.status == STATUS_OK ? status : file.status;
}
