/* See storage/backup/log_upload.h. */
#include "storage/backup/log_upload.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/io_error.h"
#include "policy/ledger/segment.h"
#include "storage/disk.h"
#include "storage/access_log/segment.h"

static enum status put(
	struct log_uploader *uploader, struct backup_name name, const struct backup_key *key, struct bytes content)
{
	static_assert(sizeof(uploader->salt.bytes) == SHA256_SIZE, "a digest is the next salt");
	const struct backup_salt previous = uploader->salt;

	sha256_of(bytes_of(previous.bytes, sizeof(previous.bytes)), uploader->salt.bytes);
	return backup_blob_put(
		uploader->archive.store, name.text, key, &uploader->salt, content, uploader->archive.error);
}

static enum status put_index(struct log_uploader *uploader)
{
	const struct log_archive *archive = &uploader->archive;
	struct packer packer;

	pack_init(&packer, NULL, 0);
	log_index_encode(uploader->index, &packer);
	struct buffer *encoded = buffer_new(packer.size);

	if (encoded == NULL)
		return backup_no_memory(archive->error);
	pack_init(&packer, encoded->data, encoded->size);
	log_index_encode(uploader->index, &packer);
	const enum status status =
		put(uploader, log_name_index(archive, uploader->index->node), archive->catalog, buffer_bytes(encoded));

	buffer_unref(encoded);
	return status;
}

enum status log_upload_begin(struct log_uploader *uploader)
{
	struct log_index *stored = malloc(sizeof(*stored));
	enum status status = stored != NULL ? log_index_get(&uploader->archive, uploader->index->node, stored)
					    : backup_no_memory(uploader->archive.error);

	if (status == STATUS_OK)
		*uploader->index = *stored;
	free(stored);
	return status == STATUS_NOT_FOUND || status == STATUS_CORRUPT ? put_index(uploader) : status;
}

/* Files are named after the sequence number that they start with. */
struct local_file {
	char directory[DISK_PATH_MAX];
	const char *suffix;
	size_t size_max;
	bool may_be_encrypted;
	uint64_t wanted;
	uint64_t first, next; /* Of the file that can hold `wanted`, and of the one after it; 0 if there is none. */
};

static bool consider_file(void *arg, const char *name)
{
	struct local_file *file = arg;
	char *end;
	const uint64_t first = strtoull(name, &end, 16);

	if (strcmp(end, file->suffix) != 0)
		return true;
	if (first <= file->wanted && first > file->first)
		file->first = first;
	if (first > file->wanted && (file->next == 0 || first < file->next))
		file->next = first;
	return true;
}

static enum status read_whole(const char *path, size_t size_max, struct buffer **content)
{
	struct disk_file *handle;
	enum status status = disk_open(path, DISK_READ_ONLY, &handle);
	uint64_t size = 0;

	if (status != STATUS_OK)
		return status;
	status = disk_size(handle, &size);
	if (status == STATUS_OK && (*content = buffer_new(size < size_max ? size : size_max)) == NULL)
		status = STATUS_NO_MEMORY;
	if (status == STATUS_OK)
		status = disk_read(handle, 0, (*content)->data, (*content)->size, &(*content)->size);
	disk_close(handle);
	return status;
}

/* *content is NULL if the file has been trimmed. The caller releases it, also after a failure. */
static enum status read_local(
	const struct log_uploader *uploader, struct local_file *file, uint64_t wanted, struct buffer **content)
{
	char path[DISK_PATH_MAX + 32];

	*content = NULL;
	if (uploader->stop || uploader->archive.store->cancelled)
		return backup_fail(uploader->archive.error, STATUS_CANCELLED, "the upload was cancelled");
	file->wanted = wanted;
	file->first = file->next = 0;
	enum status status = disk_list(file->directory, consider_file, file);

	snprintf(path, sizeof(path), "%s/%016" PRIx64 "%s", file->directory, file->first, file->suffix);
	if (status == STATUS_OK && file->first != 0)
		status = read_whole(path, file->size_max, content);
	if (status == STATUS_OK && *content != NULL && file->may_be_encrypted)
		status = log_segment_decrypt(uploader->data_keys, *content);
	if (status == STATUS_OK || status == STATUS_NOT_FOUND)
		return STATUS_OK;
	return backup_fail(uploader->archive.error, status, "cannot read %s: %s", path, io_error_text(status));
}

/* Consecutive blocks of one file. */
struct block_run {
	struct bytes bytes;
	struct log_object object;
	struct log_anchor end;
};

static struct block_run find_blocks(struct bytes segment, uint64_t first, uint64_t last)
{
	struct block_run run = { 0 };
	struct log_block block;
	size_t start = 0;

	for (size_t offset = 0; log_block_next(segment, &offset, &block) && block.after.sequence <= last;) {
		if (block.after.sequence < first) {
			start = offset;
			continue;
		}
		if (run.bytes.size == 0)
			run.object = (struct log_object){ block.after.sequence, block.header.previous_us, 0, 0 };
		run.bytes = bytes_of((const uint8_t *)segment.data + start, offset - start);
		run.end = (struct log_anchor){ block.header.policy, block.after, block.header.time_us };
	}
	return run;
}

static enum status put_blocks(struct log_uploader *uploader, struct archived_log *log, const struct block_run *run,
	const struct backup_key *key)
{
	const enum status status =
		put(uploader, log_name_access(&uploader->archive, uploader->index->node, log->end.policy, &run->object),
			key, run->bytes);

	if (status != STATUS_OK)
		return status;
	if (run->object.first > log->end.at.sequence + 1) /* The node no longer has the blocks between. */
		log->base = run->object.first;
	log->end = run->end;
	log->open_first = run->bytes.size < LOG_OBJECT_GOAL ? run->object.first : 0;
	return STATUS_OK;
}

/* A reader takes each object to hold all blocks up to the next one, so none may start inside an object stored later.
 * Only blocks that the node still has are removed. */
static enum status sweep(const struct log_uploader *uploader, struct archived_log *log, const struct log_extent *extent)
{
	const struct log_archive *archive = &uploader->archive;
	const uint64_t node = uploader->index->node;
	struct log_object *objects;
	size_t count;
	enum status status = log_archive_objects(archive, node, log, &objects, &count);

	for (size_t i = 0; i < count && status == STATUS_OK; i++)
		if (objects[i].first > log->end.at.sequence + 1 && objects[i].first > extent->base &&
			objects[i].first <= extent->last)
			status = backup_store_remove(archive->store,
				log_name_access(archive, node, log->end.policy, &objects[i]).text, archive->error);
	free(objects);
	log->swept = status == STATUS_OK;
	return status;
}

enum status log_upload_access(struct log_uploader *uploader, const struct log_extent *extent, const char *policy,
	const struct backup_key *key)
{
	struct archived_log *log = log_index_entry(uploader->index, extent->policy);
	struct local_file file = { .suffix = ".alog", .size_max = LOG_STORED_MAX, .may_be_encrypted = true };
	uint64_t from = log->open_first != 0 ? log->open_first : log->end.at.sequence + 1;
	enum status status = STATUS_OK;

	snprintf(file.directory, sizeof(file.directory), "%s/access/%016" PRIx64, uploader->data, extent->policy);
	snprintf(log->policy, sizeof(log->policy), "%s", policy);
	log->keep_s = extent->keep_s;
	if (!log->swept)
		status = sweep(uploader, log, extent);
	for (; status == STATUS_OK && from != 0 && log->end.at.sequence < extent->last; from = file.next) {
		struct buffer *segment;

		status = read_local(uploader, &file, from, &segment);
		const struct block_run run =
			find_blocks(buffer_bytes(status == STATUS_OK ? segment : NULL), from, extent->last);

		if (run.end.at.sequence > log->end.at.sequence && run.end.policy == extent->policy)
			status = put_blocks(uploader, log, &run, key);
		buffer_unref(segment);
	}
	if (status == STATUS_OK && log->end.at.sequence != extent->last)
		return backup_fail(uploader->archive.error, STATUS_CORRUPT,
			"the access log of policy %s is damaged on this node; run `domctl audit access`", policy);
	if (status == STATUS_OK)
		log->through_us = extent->through_us;
	return status;
}

struct position_search {
	const struct ledger_position *wanted;
	bool found;
};

static bool compare_position(
	void *arg, const struct ledger_record *record, struct bytes encoded, const struct ledger_position *behind)
{
	struct position_search *search = arg;

	(void)record, (void)encoded;
	search->found = behind->sequence == search->wanted->sequence &&
			memcmp(behind->hash, search->wanted->hash, SHA256_SIZE) == 0;
	return !search->found;
}

static enum status ledger_has(const struct log_uploader *uploader, const struct ledger_position *position, bool *has)
{
	struct local_file file = { .suffix = ".led", .size_max = LEDGER_FILE_MAX };
	struct position_search search = { .wanted = position };
	struct ledger_scan scan;
	struct buffer *content;

	snprintf(file.directory, sizeof(file.directory), "%s/ledger", uploader->data);
	const enum status status = read_local(uploader, &file, position->sequence, &content);
	*has = status == STATUS_OK &&
	       ledger_segment_scan(buffer_bytes(content), true, compare_position, &search, &scan) == STATUS_CANCELLED;
	buffer_unref(content);
	return status;
}

enum status log_upload_compare_ledger(struct log_uploader *uploader, uint64_t *sequence)
{
	const struct log_archive *archive = &uploader->archive;
	const struct log_index *index = uploader->index;
	struct ledger_position end = { 0 };
	bool has = true;
	enum status status = index->ledger.at.sequence == 0 ? STATUS_OK : ledger_has(uploader, &index->ledger.at, &has);

	*sequence = has ? index->ledger.at.sequence : 0;
	while (status == STATUS_OK && *sequence == 0 && end.sequence < index->ledger.at.sequence) {
		const uint64_t first = end.sequence + 1;
		struct buffer *object = NULL;

		status = log_ledger_get(archive, index->node, first, &object, &end);
		if (status == STATUS_NOT_FOUND || status == STATUS_CORRUPT) /* No reader gets further either. */
			return STATUS_OK;
		if (status == STATUS_OK)
			status = ledger_has(uploader, &end, &has);
		if (status == STATUS_OK && !has)
			status = put(uploader, log_name_replaced_ledger(archive, index->node, first, &end),
				archive->catalog, buffer_bytes(object));
		buffer_unref(object);
	}
	return status;
}

/* The end of the newest file may be in the middle of a write, so only whole batches are stored. */
static enum status put_ledger(struct log_uploader *uploader, uint64_t first)
{
	const struct log_archive *archive = &uploader->archive;
	struct local_file file = { .suffix = ".led", .size_max = LEDGER_FILE_MAX };
	enum status status = STATUS_OK;

	snprintf(file.directory, sizeof(file.directory), "%s/ledger", uploader->data);
	while (status == STATUS_OK && first <= uploader->index->ledger.at.sequence) {
		struct ledger_scan scan = { 0 };
		struct buffer *content;

		status = read_local(uploader, &file, first, &content);
		if (status == STATUS_OK &&
			(ledger_segment_scan(buffer_bytes(content), true, NULL, NULL, &scan) != STATUS_OK ||
				scan.at.sequence < first))
			status = backup_fail(archive->error, STATUS_CORRUPT,
				"cannot read record %" PRIu64 " of the ledger; run `domctl audit verify`", first);
		if (status == STATUS_OK)
			status = put(uploader, log_name_ledger(archive, uploader->index->node, file.first),
				archive->catalog, bytes_of(content->data, scan.end));
		buffer_unref(content);
		first = scan.at.sequence + 1;
	}
	return status;
}

enum status log_upload_finish(struct log_uploader *uploader, struct bytes map, uint64_t first)
{
	const struct log_archive *archive = &uploader->archive;
	enum status status = STATUS_OK;

	if (map.size > 0)
		status = put(uploader, log_name_map(archive, uploader->index->node), archive->catalog, map);
	if (status == STATUS_OK)
		status = put_ledger(uploader, first);
	return status == STATUS_OK ? put_index(uploader) : status;
}
