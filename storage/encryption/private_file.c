/* See private_file.h. */
#include "storage/encryption/private_file.h"

#include <pthread.h>
#include <string.h>

#include "base/pack.h"
#include "storage/encryption/envelope.h"

static const uint32_t ENCRYPTED = UINT32_C(1) << 31;

/* Keeps a rewrite from undoing a store or a removal by the file's owner. */
static pthread_mutex_t files_lock = PTHREAD_MUTEX_INITIALIZER;

struct head {
	char magic[SMALL_FILE_MAGIC_SIZE];
	uint32_t version; /* Without the flag. */
	bool encrypted;
	uint32_t key; /* DATA_KEY_NONE also if the envelope is damaged. */
	uint64_t file_size;
};

static void parse_head(struct bytes file, struct head *head)
{
	uint8_t start[SMALL_FILE_HEAD_SIZE + ENVELOPE_HEADER_SIZE] = { 0 };
	struct envelope envelope;
	struct unpacker unpacker;

	if (file.size > 0)
		memcpy(start, file.data, file.size < sizeof(start) ? file.size : sizeof(start));
	memcpy(head->magic, start, sizeof(head->magic));
	unpack_init(&unpacker, bytes_of(start + SMALL_FILE_MAGIC_SIZE, sizeof(head->version)));
	const uint32_t version = unpack_u32(&unpacker);
	head->version = version & ~ENCRYPTED;
	head->encrypted = (version & ENCRYPTED) != 0;
	if (head->encrypted && envelope_parse(bytes_of(start + SMALL_FILE_HEAD_SIZE, ENVELOPE_HEADER_SIZE), &envelope))
		head->key = envelope.key;
}

static enum status read_head(const char *dir, const char *name, struct head *head)
{
	uint8_t start[SMALL_FILE_HEAD_SIZE + ENVELOPE_HEADER_SIZE] = { 0 };
	char path[DISK_PATH_MAX];
	struct disk_file *file = NULL;
	size_t got;
	enum status status = small_file_path(dir, name, path);

	*head = (struct head){ 0 };
	if (status == STATUS_OK)
		status = disk_open(path, DISK_READ_ONLY, &file);
	if (status != STATUS_OK)
		return status;
	status = disk_size(file, &head->file_size);
	if (status == STATUS_OK)
		status = disk_read(file, 0, start, sizeof(start), &got);
	disk_close(file);
	parse_head(bytes_of(start, sizeof(start)), head);
	return status;
}

/* Accepts any magic and version if the format has no magic. */
static enum status load(const struct small_file *format, const char *dir, struct data_keys *keys, struct head *head,
	struct buffer **content)
{
	struct small_file_image image;
	struct small_file flagged = *format;
	struct buffer *stored = NULL;
	enum status status = small_file_read(format, dir, &image);

	*content = NULL;
	*head = (struct head){ 0 };
	parse_head(buffer_bytes(image.bytes), head);
	if (format->magic == NULL) {
		flagged.magic = head->magic;
		flagged.version = head->version;
	}
	flagged.version |= head->encrypted ? ENCRYPTED : 0;
	if (status == STATUS_OK)
		status = small_file_unwrap(&flagged, buffer_bytes(image.bytes), head->encrypted ? &stored : content);
	if (stored != NULL)
		status = envelope_open(keys, buffer_bytes(stored), content);
	buffer_unref(stored);
	buffer_unref(image.bytes);
	return status;
}

static enum status store(const struct small_file *format, const char *dir, struct data_keys *keys, struct bytes content)
{
	const uint32_t key = data_keys_for_writing(keys, NODE_POLICY);
	struct small_file flagged = *format;
	struct buffer *sealed;

	if (key == DATA_KEY_NONE)
		return small_file_store(format, dir, content);
	flagged.version |= ENCRYPTED;
	enum status status = envelope_seal(keys, key, content, &sealed);
	if (status == STATUS_OK)
		status = small_file_store(&flagged, dir, buffer_bytes(sealed));
	buffer_unref(sealed);
	return status;
}

enum status private_file_load(
	const struct small_file *format, const char *dir, struct data_keys *keys, struct buffer **content)
{
	struct head head;

	pthread_mutex_lock(&files_lock);
	const enum status status = load(format, dir, keys, &head, content);
	pthread_mutex_unlock(&files_lock);
	return status;
}

enum status private_file_store(
	const struct small_file *format, const char *dir, struct data_keys *keys, struct bytes content)
{
	pthread_mutex_lock(&files_lock);
	const enum status status = store(format, dir, keys, content);
	pthread_mutex_unlock(&files_lock);
	return status;
}

enum status private_file_remove(const struct small_file *format, const char *dir)
{
	pthread_mutex_lock(&files_lock);
	const enum status status = small_file_remove(format, dir);
	pthread_mutex_unlock(&files_lock);
	return status;
}

enum status private_file_usage(const char *dir, const char *name, key_usage_fn *fn, void *arg)
{
	struct head head;

	pthread_mutex_lock(&files_lock);
	const enum status status = read_head(dir, name, &head);
	pthread_mutex_unlock(&files_lock);
	if (status == STATUS_OK)
		fn(arg, head.key, head.file_size);
	return status == STATUS_NOT_FOUND ? STATUS_OK : status;
}

static enum status reencrypt(const char *dir, const char *name, const char *temporary_name, struct data_keys *keys)
{
	const uint32_t key = data_keys_for_writing(keys, NODE_POLICY);
	struct small_file format = { .name = name, .temporary_name = temporary_name };
	struct buffer *content = NULL;
	struct head head, spare;
	enum status status = read_head(dir, name, &head);
	const enum status spare_status = read_head(dir, temporary_name, &spare);

	if (status == STATUS_NOT_FOUND && spare_status != STATUS_NOT_FOUND) {
		status = small_file_remove(&format, dir);
		return status == STATUS_NOT_FOUND ? disk_sync_dir(dir) : status;
	}
	if (status == STATUS_OK && head.key == key && (spare_status == STATUS_NOT_FOUND || spare.key == key))
		return STATUS_OK;
	status = load(&format, dir, keys, &head, &content);
	if (status != STATUS_OK)
		return status;
	format.magic = head.magic;
	format.version = head.version;
	status = store(&format, dir, keys, buffer_bytes(content));
	cipher_wipe(content->data, content->size);
	buffer_unref(content);
	return status;
}

enum status private_file_reencrypt(
	const char *dir, const char *name, const char *temporary_name, struct data_keys *keys)
{
	pthread_mutex_lock(&files_lock);
	const enum status status = reencrypt(dir, name, temporary_name, keys);
	pthread_mutex_unlock(&files_lock);
	return status == STATUS_NOT_FOUND ? STATUS_OK : status;
}
