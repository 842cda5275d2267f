/* See storage/access_log/store.h. The kernel may have dropped the pages of a failed write, of this process or of an
 * earlier one. So an open writes the newest segment again, and so does the append that follows a failure. */
#include "storage/access_log/store.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "storage/salvage.h"
#include "storage/small_file.h"

enum {
	HEX_DIGITS = 16,
	SEGMENTS_PER_LIMIT = 8, /* A segment spans at most this fraction of the size and age limits. */
	BATCH_MAX = 64,		/* Blocks per sync. */
	REENCRYPT_MAX = 8,	/* Segments per call. */
};
static const char REWRITE_NAME[] = "rewrite.new";

struct segment_file {
	uint64_t first;		       /* Sequence of its first block. */
	uint64_t previous_us, time_us; /* From that block's header; 0 if it is unreadable. */
	uint64_t size;
	uint32_t key;
	unsigned unreadable_rounds; /* Checks in a row that met a read error. */
	enum status damage;	    /* What this process has found first, or OK. */
	bool damage_taken;
};

struct log_store {
	const char *data;
	struct data_keys *keys;
	uint64_t policy;
	struct segment_file *files; /* Oldest first. */
	size_t count, capacity;
	uint64_t size; /* Of all files. */
	struct log_block last;
	uint64_t skip_to;     /* If unreadable blocks may follow `last`: a sequence above all of theirs. Otherwise 0. */
	bool appendable;      /* The newest file ends with `last`. */
	bool failed;	      /* A write to it failed, and must be overwritten before another file begins. */
	bool unsynced;	      /* That failure was not a lack of space. */
	uint64_t checked;     /* The first sequence of the last segment that this round has checked; 0 if none. */
	bool deleted_damaged; /* The open has deleted a segment, and log_store_take_damage() has not said so. */
};

static void directory_path(const struct log_store *store, char path[DISK_PATH_MAX])
{
	snprintf(path, DISK_PATH_MAX, "%s/access/%016" PRIx64, store->data, store->policy);
}

static void segment_path(const struct log_store *store, uint64_t first, char path[DISK_PATH_MAX])
{
	snprintf(
		path, DISK_PATH_MAX, "%s/access/%016" PRIx64 "/%016" PRIx64 ".alog", store->data, store->policy, first);
}

static bool parse_name(const char *name, const char *suffix, uint64_t *number)
{
	if (strspn(name, "0123456789abcdef") != HEX_DIGITS || strcmp(name + HEX_DIGITS, suffix) != 0)
		return false;
	*number = strtoull(name, NULL, 16);
	return true;
}

struct policy_listing {
	bool (*fn)(void *arg, uint64_t policy);
	void *arg;
};

static bool on_directory(void *arg, const char *name)
{
	const struct policy_listing *listing = arg;
	uint64_t policy;

	return !parse_name(name, "", &policy) || listing->fn(listing->arg, policy);
}

enum status log_store_list(const char *data, bool (*fn)(void *arg, uint64_t policy), void *arg)
{
	struct policy_listing listing = { fn, arg };
	char path[DISK_PATH_MAX];

	snprintf(path, sizeof(path), "%s/access", data);
	const enum status status = disk_list(path, on_directory, &listing);
	return status == STATUS_NOT_FOUND ? STATUS_OK : status;
}

struct log_store *log_store_new(const char *data, struct data_keys *keys, uint64_t policy)
{
	struct log_store *store = calloc(1, sizeof(*store));

	if (store != NULL)
		*store = (struct log_store){ .data = data, .keys = keys, .policy = policy };
	return store;
}

void log_store_free(struct log_store *store)
{
	if (store != NULL)
		free(store->files);
	free(store);
}

static bool reserve_file(struct log_store *store)
{
	return ARRAY_RESERVE(store->files, store->capacity, store->count, 1);
}

/* Reads at most `max` bytes from the start of a segment's file. Unreadable parts are zeros, which verification finds.
 */
static enum status read_file(const struct log_store *store, uint64_t first, uint64_t max, struct salvaged *file)
{
	char path[DISK_PATH_MAX];

	segment_path(store, first, path);
	return salvage_read(path, max, file);
}

/* A header that cannot be read is an error, because zeros would pass for plain text. */
static enum status read_key(const struct log_store *store, uint64_t first, uint32_t *key, uint64_t *file_size)
{
	struct salvaged start;
	const enum status status = read_file(store, first, ENVELOPE_HEADER_SIZE, &start);

	*key = log_segment_key(buffer_bytes(start.bytes));
	*file_size = start.file_size;
	buffer_unref(start.bytes);
	return start.unreadable ? STATUS_IO : status;
}

/* Like read_file(), but decrypted. Sets file->size and file->key. With `whole`, an unreadable part is an error. */
static enum status read_segment(
	const struct log_store *store, struct segment_file *file, uint64_t max, bool whole, struct buffer **bytes)
{
	struct salvaged stored;
	enum status status = read_file(store, file->first, max, &stored);

	*bytes = stored.bytes;
	file->size = stored.file_size;
	if (status != STATUS_OK)
		return status;
	file->key = log_segment_key(buffer_bytes(*bytes));
	status = whole && stored.unreadable ? STATUS_IO : log_segment_decrypt(store->keys, *bytes);
	if (status != STATUS_OK) {
		buffer_unref(*bytes);
		*bytes = NULL;
	}
	return status;
}

struct file_listing {
	struct log_store *store;
	enum status status;
};

static bool on_file(void *arg, const char *name)
{
	struct file_listing *listing = arg;
	struct log_store *store = listing->store;
	struct segment_file file = { 0 };
	struct log_header header;
	struct buffer *bytes;
	uint32_t body_size;

	if (!parse_name(name, ".alog", &file.first))
		return true;
	listing->status = reserve_file(store)
				  ? read_segment(store, &file, ENVELOPE_HEADER_SIZE + LOG_HEADER_SIZE, false, &bytes)
				  : STATUS_NO_MEMORY;
	if (listing->status != STATUS_OK)
		return false;
	if (log_header_decode(buffer_bytes(bytes), &header, &body_size)) {
		file.previous_us = header.previous_us;
		file.time_us = header.time_us;
	}
	buffer_unref(bytes);
	store->files[store->count++] = file;
	store->size += file.size;
	return true;
}

static int compare_files(const void *a, const void *b)
{
	const struct segment_file *left = a;
	const struct segment_file *right = b;

	return (left->first > right->first) - (left->first < right->first);
}

static enum status rewrite_segment(const struct log_store *store, uint64_t first, struct bytes stored)
{
	char directory[DISK_PATH_MAX], name[HEX_DIGITS + sizeof(".alog")];

	directory_path(store, directory);
	snprintf(name, sizeof(name), "%016" PRIx64 ".alog", first);
	return salvage_rewrite(directory, name, REWRITE_NAME, stored);
}

static void note_damage(struct segment_file *file, enum status damage)
{
	if (file->damage == STATUS_OK)
		file->damage = damage;
}

enum status log_store_take_damage(struct log_store *store, uint64_t *first)
{
	*first = 0;
	if (store->deleted_damaged) {
		store->deleted_damaged = false;
		return STATUS_CORRUPT;
	}
	for (size_t i = 0; i < store->count; i++) {
		struct segment_file *file = &store->files[i];

		if (file->damage != STATUS_OK && !file->damage_taken) {
			file->damage_taken = true;
			*first = file->first;
			return file->damage;
		}
	}
	return STATUS_OK;
}

/* What encryption adds to a block, in bytes. */
static size_t block_overhead(uint32_t key)
{
	return key == DATA_KEY_NONE ? 0 : ENVELOPE_HEADER_SIZE;
}

/* Follows the blocks from the start of a file. *size is what the valid ones take in it. */
static enum status follow_blocks(
	const struct log_store *store, struct bytes stored, struct log_block *last, size_t *size)
{
	struct buffer *blocks = buffer_copy(stored);
	const enum status status = blocks != NULL ? log_segment_decrypt(store->keys, blocks) : STATUS_NO_MEMORY;
	size_t end = 0, overhead = 0;

	while (status == STATUS_OK && log_block_next(buffer_bytes(blocks), &end, last)) {
		last->body = bytes_of(NULL, 0);
		overhead += block_overhead(log_segment_key(stored));
	}
	buffer_unref(blocks);
	*size = end + overhead;
	return status;
}

/* Finds the last block in a segment whose successors have none. A segment without one is deleted, because its name is
 * needed again. After a read error nothing is changed, and the log skips the sequences that the segment may hold. */
static enum status recover_newest(struct log_store *store, size_t index)
{
	struct segment_file *newest = &store->files[index];
	char path[DISK_PATH_MAX];
	struct salvaged file;
	size_t valid_size;

	segment_path(store, newest->first, path);
	enum status status = salvage_read(path, LOG_STORED_MAX, &file);
	if (status != STATUS_OK)
		return status;
	const struct bytes stored = buffer_bytes(file.bytes);
	status = follow_blocks(store, stored, &store->last, &valid_size);
	if (file.unreadable)
		note_damage(newest, STATUS_IO);
	if (valid_size < stored.size && log_segment_find_later(store->keys, stored, store->policy, &store->last))
		note_damage(newest, STATUS_CORRUPT);
	if (file.unreadable) {
		if (store->skip_to == 0)
			store->skip_to = newest->first + newest->size / LOG_BLOCK_OVERHEAD;
	} else if (status == STATUS_OK && store->last.after.sequence != 0) {
		store->appendable = store->skip_to == 0 && valid_size == newest->size;
		status = rewrite_segment(store, newest->first, stored);
	} else if (status == STATUS_OK && store->skip_to == 0) {
		store->deleted_damaged = true;
		store->size -= newest->size;
		store->count--;
		status = disk_remove(path);
	}
	buffer_unref(file.bytes);
	return status;
}

/* A crash leaves a torn end, but the next segment then continues the blocks before it. */
static void check_segment(struct log_store *store, size_t index)
{
	struct segment_file *segment = &store->files[index];
	const uint64_t wanted = index + 1 < store->count ? segment[1].first - 1 : store->last.after.sequence;
	struct log_block last = { 0 };
	char path[DISK_PATH_MAX];
	struct salvaged file;
	size_t valid_size;

	segment_path(store, segment->first, path);
	disk_evict(path);
	enum status status = salvage_read(path, LOG_STORED_MAX, &file);
	if (status == STATUS_OK)
		status = follow_blocks(store, buffer_bytes(file.bytes), &last, &valid_size);
	if (file.unreadable || status_is_damage(status))
		note_damage(segment, STATUS_IO);
	else if (status == STATUS_NOT_FOUND || (status == STATUS_OK && last.after.sequence < wanted))
		note_damage(segment, STATUS_CORRUPT);
	segment->unreadable_rounds = file.unreadable ? segment->unreadable_rounds + 1 : 0;
	if (status == STATUS_OK &&
		segment->unreadable_rounds >= SALVAGE_UNREADABLE_ROUNDS) /* The next round retries. */
		(void)!rewrite_segment(store, segment->first, buffer_bytes(file.bytes));
	if (segment->damage != STATUS_OK && index + 1 == store->count && !store->failed)
		store->appendable = false; /* Readers stop at the damage. */
	buffer_unref(file.bytes);
}

bool log_store_check_next(struct log_store *store)
{
	size_t index = 0;

	while (index < store->count && store->files[index].first <= store->checked)
		index++;
	store->checked = index < store->count ? store->files[index].first : 0;
	if (index < store->count)
		check_segment(store, index);
	return index < store->count;
}

static enum status remove_rewrite(const char *directory)
{
	char path[DISK_PATH_MAX];
	enum disk_kind kind;
	enum status status = small_file_path(directory, REWRITE_NAME, path);

	if (status == STATUS_OK)
		status = disk_kind(path, &kind);
	if (status == STATUS_OK)
		status = disk_remove(path);
	return status == STATUS_NOT_FOUND ? STATUS_OK : status;
}

enum status log_store_open(struct log_store *store)
{
	struct file_listing listing = { store, STATUS_OK };
	char path[DISK_PATH_MAX];

	directory_path(store, path);
	enum status status = remove_rewrite(path);
	if (status == STATUS_OK)
		status = disk_list(path, on_file, &listing);
	if (status == STATUS_OK)
		status = listing.status;
	if (store->count > 1)
		qsort(store->files, store->count, sizeof(*store->files), compare_files);
	for (size_t i = store->count; status == STATUS_OK && i > 0 && store->last.after.sequence == 0; i--)
		status = recover_newest(store, i - 1);
	return status == STATUS_OK ? disk_sync_dir(path) : status;
}

const struct log_block *log_store_last(const struct log_store *store)
{
	return &store->last;
}

uint64_t log_store_size(const struct log_store *store)
{
	return store->size;
}

bool log_store_is_empty(const struct log_store *store)
{
	uint64_t limit = 2 * (uint64_t)LOG_BLOCK_OVERHEAD;

	if (store->count > 2)
		return false;
	for (size_t i = 0; i < store->count; i++) {
		const uint64_t next = i + 1 < store->count ? store->files[i + 1].first : store->last.after.sequence + 1;

		limit += block_overhead(store->files[i].key) * (next - store->files[i].first > 1 ? 2 : 1);
	}
	return store->size <= limit;
}

bool log_store_has_only_empty_blocks(const struct log_store *store)
{
	for (size_t i = 0; i < store->count; i++) {
		const struct segment_file *file = &store->files[i];
		const uint64_t next = i + 1 < store->count ? file[1].first : store->last.after.sequence + 1;

		if (file->size != (next - file->first) * (LOG_BLOCK_OVERHEAD + block_overhead(file->key)))
			return false;
	}
	return true;
}

/* The time of the segment's last block, or a later one if the next segment's first header is damaged. */
static uint64_t file_end_us(const struct log_store *store, size_t index, uint64_t log_end_us)
{
	while (++index < store->count)
		if (store->files[index].time_us != 0)
			return store->files[index].previous_us;
	return log_end_us;
}

uint64_t log_store_expiry_us(const struct log_store *store, uint32_t keep_s)
{
	return store->count == 0 ? UINT64_MAX
				 : file_end_us(store, 0, store->last.header.time_us) + (uint64_t)keep_s * 1000000;
}

static uint64_t segment_limit(const struct log_header *header)
{
	const uint64_t share = ((uint64_t)header->size_mib << 20) / SEGMENTS_PER_LIMIT;

	return share < LOG_SEGMENT_SIZE ? share : LOG_SEGMENT_SIZE;
}

static bool needs_new_file(const struct log_store *store, const struct log_header *header, uint32_t key)
{
	if (!store->appendable)
		return true;
	const struct segment_file *newest = &store->files[store->count - 1];
	return newest->key != key || newest->size >= segment_limit(header) ||
	       newest->time_us + (uint64_t)header->keep_s * 1000000 / SEGMENTS_PER_LIMIT < header->time_us;
}

/* The blocks that go into one file with one sync. */
struct batch {
	bool new_file;
	uint32_t key;
	uint64_t offset, size; /* In the file, in bytes. */
	size_t count;
	size_t trimmed; /* Old files that go once it is durable. */
	struct log_block blocks[BATCH_MAX];
	uint8_t headers[BATCH_MAX][LOG_HEADER_SIZE];
	struct bytes slices[3 * BATCH_MAX];
};

/* What the next block continues: the last one, or a stand-in for unreadable ones, which may be as recent as `now_us`.
 */
static struct log_block predecessor(const struct log_store *store, uint64_t now_us)
{
	struct log_block block = store->last;

	if (store->skip_to != 0) {
		block.after.sequence = store->skip_to;
		if (block.header.time_us < now_us)
			block.header.time_us = now_us;
	}
	return block;
}

static size_t files_to_trim(const struct log_store *store, const struct log_append *append, const struct batch *batch)
{
	const struct log_header *header = &append->header;
	const size_t closed = batch->new_file ? store->count : store->count - 1;
	const uint64_t log_end_us = predecessor(store, header->time_us).header.time_us;
	uint64_t size = store->size + batch->size;
	size_t trimmed = 0;

	while (trimmed < closed &&
		(append->trim_all || size > (uint64_t)header->size_mib << 20 ||
			file_end_us(store, trimmed, log_end_us) + (uint64_t)header->keep_s * 1000000 <=
				header->time_us))
		size -= store->files[trimmed++].size;
	return trimmed;
}

static void plan_batch(const struct log_store *store, const struct log_append *append, struct batch *batch)
{
	const uint32_t key = data_keys_for_writing(store->keys, NODE_POLICY);

	batch->new_file = !(store->failed && store->appendable) &&
			  (append->trim_all || needs_new_file(store, &append->header, key));
	batch->key = batch->new_file ? key : store->files[store->count - 1].key;
	batch->offset = batch->new_file ? 0 : store->files[store->count - 1].size;
	batch->size = 0;
	batch->count = 0;
	do
		batch->size += block_overhead(batch->key) + LOG_BLOCK_OVERHEAD + append->bodies[batch->count++].size;
	while (batch->count < append->count && batch->count < BATCH_MAX &&
		batch->offset + batch->size < segment_limit(&append->header));
	batch->trimmed = files_to_trim(store, append, batch);
}

/* The base follows from what is trimmed here, never from which files exist: those may have been deleted by hand. */
static void seal_batch(const struct log_store *store, const struct log_append *append, struct batch *batch)
{
	const struct log_block before = predecessor(store, append->header.time_us);
	const struct log_block *previous = &before;
	uint64_t base = previous->header.base > 0 ? previous->header.base : 1;

	if (batch->trimmed == store->count && batch->trimmed > 0)
		base = previous->after.sequence + 1;
	else if (batch->trimmed > 0 && store->files[batch->trimmed].first > base)
		base = store->files[batch->trimmed].first;
	for (size_t i = 0; i < batch->count; i++) {
		struct log_block *block = &batch->blocks[i];

		*block = (struct log_block){ .header = append->header, .body = append->bodies[i] };
		block->header.policy = store->policy;
		block->header.before = previous->after;
		block->header.previous_us = previous->header.time_us;
		if (block->header.time_us <= previous->header.time_us)
			block->header.time_us = previous->header.time_us + 1;
		block->header.base = base;
		log_block_seal(block, batch->headers[i]);
		batch->slices[3 * i] = bytes_of(batch->headers[i], LOG_HEADER_SIZE);
		batch->slices[3 * i + 1] = block->body;
		batch->slices[3 * i + 2] = bytes_of(block->after.hash, SHA256_SIZE);
		previous = block;
	}
}

static enum status make_directories(const struct log_store *store)
{
	char parent[DISK_PATH_MAX];
	char path[DISK_PATH_MAX];

	snprintf(parent, sizeof(parent), "%s/access", store->data);
	directory_path(store, path);
	enum status status = disk_make_dir(parent);
	if (status == STATUS_OK)
		status = disk_make_dir(path);
	if (status == STATUS_OK)
		status = disk_sync_dir(store->data);
	return status == STATUS_OK ? disk_sync_dir(parent) : status;
}

static enum status write_encrypted(const struct log_store *store, const struct batch *batch, struct disk_file *file)
{
	uint8_t *sealed = malloc(batch->size);
	struct sealer sealer;
	struct bytes whole = { .data = sealed };

	if (sealed == NULL)
		return STATUS_NO_MEMORY;
	enum status status = sealer_open(&sealer, store->keys, batch->key);
	for (size_t i = 0; status == STATUS_OK && i < batch->count; i++)
		whole.size += sealer_seal(&sealer, &batch->slices[3 * i], 3, sealed + whole.size);
	sealer_close(&sealer);
	if (status == STATUS_OK)
		status = disk_write(file, batch->offset, &whole, 1);
	free(sealed);
	return status;
}

/* Cuts the newest file back to `size` and ends it. Always fails, so that the append is repeated with a new file. */
static enum status abandon_newest(struct log_store *store, const char *path, uint64_t size)
{
	struct disk_file *file = NULL;

	note_damage(&store->files[store->count - 1], STATUS_IO);
	if (disk_open(path, 0, &file) == STATUS_OK && disk_truncate(file, size) == STATUS_OK &&
		disk_sync(file) == STATUS_OK)
		store->appendable = false;
	disk_close(file);
	return STATUS_IO;
}

/* Replaces the file that a failed sync has touched by what was durable before, if all of that can be read. */
static enum status discard_failed_write(struct log_store *store, const struct batch *batch, const char *path)
{
	struct salvaged file;
	enum status status = salvage_read(path, batch->offset, &file);

	if (file.unreadable)
		status = abandon_newest(store, path, batch->offset);
	else if (status == STATUS_OK)
		status = rewrite_segment(store, store->files[store->count - 1].first, buffer_bytes(file.bytes));
	buffer_unref(file.bytes);
	return status;
}

static enum status write_blocks(
	const struct log_store *store, const struct batch *batch, const char *path, unsigned flags)
{
	struct disk_file *file;
	enum status status = disk_open(path, flags, &file);

	if (status == STATUS_OK)
		status = batch->key == DATA_KEY_NONE ? disk_write(file, batch->offset, batch->slices, 3 * batch->count)
						     : write_encrypted(store, batch, file);
	if (status == STATUS_OK)
		status = disk_sync(file);
	disk_close(file);
	return status;
}

/* A segment gets its name once it is durable, so one without a valid block is damaged, and not torn. */
static enum status create_segment(const struct log_store *store, const struct batch *batch)
{
	char directory[DISK_PATH_MAX], temporary[DISK_PATH_MAX], path[DISK_PATH_MAX];
	enum status status = store->count == 0 || !store->appendable ? make_directories(store) : STATUS_OK;

	directory_path(store, directory);
	segment_path(store, batch->blocks[0].after.sequence, path);
	if (status == STATUS_OK)
		status = small_file_path(directory, REWRITE_NAME, temporary);
	if (status == STATUS_OK)
		status = remove_rewrite(directory);
	if (status == STATUS_OK)
		status = write_blocks(store, batch, temporary, DISK_CREATE);
	if (status == STATUS_OK)
		status = disk_rename(temporary, path);
	if (status == STATUS_OK)
		return disk_sync_dir(directory);
	(void)!remove_rewrite(directory);
	return status;
}

static enum status write_batch(struct log_store *store, const struct batch *batch)
{
	char path[DISK_PATH_MAX];

	if (batch->new_file)
		return create_segment(store, batch);
	segment_path(store, store->files[store->count - 1].first, path);
	const enum status status = store->unsynced ? discard_failed_write(store, batch, path) : STATUS_OK;

	return status == STATUS_OK ? write_blocks(store, batch, path, 0) : status;
}

static void commit_batch(struct log_store *store, const struct batch *batch)
{
	const struct log_block *first = &batch->blocks[0];

	if (batch->new_file)
		store->files[store->count++] = (struct segment_file){ .first = first->after.sequence,
			.previous_us = first->header.previous_us,
			.time_us = first->header.time_us,
			.key = batch->key };
	store->files[store->count - 1].size += batch->size;
	store->size += batch->size;
	store->last = batch->blocks[batch->count - 1];
	store->last.body = bytes_of(NULL, 0);
	store->skip_to = 0;
	store->appendable = true;
}

static enum status trim(struct log_store *store)
{
	char path[DISK_PATH_MAX];
	enum status status = STATUS_OK;
	size_t removed = 0;

	while (removed + 1 < store->count && store->files[removed + 1].first <= store->last.header.base) {
		segment_path(store, store->files[removed].first, path);
		status = disk_remove(path);
		if (status != STATUS_OK && status != STATUS_NOT_FOUND)
			break;
		status = STATUS_OK;
		store->size -= store->files[removed++].size;
	}
	store->count -= removed;
	memmove(store->files, store->files + removed, store->count * sizeof(*store->files));
	directory_path(store, path);
	return status == STATUS_OK && removed > 0 ? disk_sync_dir(path) : status;
}

/* The newest segment goes first, so that an interruption leaves a valid, shorter log. */
enum status log_store_remove(struct log_store *store)
{
	char path[DISK_PATH_MAX];
	enum status status;

	store->appendable = store->failed = false;
	while (store->count > 0) {
		segment_path(store, store->files[store->count - 1].first, path);
		status = disk_remove(path);
		if (status != STATUS_OK && status != STATUS_NOT_FOUND)
			return status;
		store->size -= store->files[--store->count].size;
	}
	store->last = (struct log_block){ 0 };
	store->skip_to = 0;
	directory_path(store, path);
	status = disk_remove_dir(path);
	return status == STATUS_NOT_FOUND ? STATUS_OK : status;
}

enum status log_store_append(struct log_store *store, const struct log_append *append, size_t *written)
{
	struct log_append rest = *append;
	struct batch batch;

	assert(append->count > 0);
	*written = 0;
	while (rest.count > 0) {
		if (!reserve_file(store))
			return STATUS_NO_MEMORY;
		plan_batch(store, &rest, &batch);
		seal_batch(store, &rest, &batch);
		enum status status = write_batch(store, &batch);
		store->failed = status != STATUS_OK;
		store->unsynced = store->failed && (store->unsynced || status != STATUS_NO_SPACE);
		if (store->failed && (batch.new_file || status == STATUS_NOT_FOUND))
			store->appendable = false; /* NOT_FOUND: the file was deleted, which verification reports. */
		if (status != STATUS_OK)
			return status;
		commit_batch(store, &batch);
		*written += batch.count;
		rest.bodies += batch.count;
		rest.count -= batch.count;
		rest.trim_all = false;
		status = trim(store);
		if (status != STATUS_OK)
			return status;
	}
	return STATUS_OK;
}

/* A failed write may have left bytes after the newest file's last block. */
static enum status read_committed(const struct log_store *store, size_t index, bool whole, struct buffer **bytes)
{
	struct segment_file file = store->files[index];

	return read_segment(store, &file, file.size < LOG_STORED_MAX ? file.size : LOG_STORED_MAX, whole, bytes);
}

enum status log_store_load(
	const struct log_store *store, uint64_t sequence, uint64_t since_us, struct log_segment *segment)
{
	size_t index = 0;

	*segment = (struct log_segment){ 0 };
	if (store->count == 0)
		return STATUS_NOT_FOUND;
	for (; index + 1 < store->count; index++) {
		const struct segment_file *next = &store->files[index + 1];

		if (next->first > sequence && (next->time_us == 0 || next->previous_us >= since_us))
			break;
	}
	segment->next = index + 1 < store->count ? store->files[index + 1].first : 0;
	const enum status status = read_committed(store, index, false, &segment->bytes);
	return status == STATUS_NOT_FOUND ? STATUS_OK : status;
}

/* --- encryption ----------------------------------------------------------------------------------------------- */

/* Its index, or the count if there is none. A file whose last write failed must wait until that was overwritten. */
static size_t first_outdated(const struct log_store *store, uint32_t key)
{
	const size_t settled = store->failed && store->appendable ? store->count - 1 : store->count;

	for (size_t i = 0; key != DATA_KEY_NONE && i < settled; i++)
		if (store->files[i].key != key)
			return i;
	return store->count;
}

bool log_store_reencrypt_due(const struct log_store *store)
{
	return first_outdated(store, data_keys_for_writing(store->keys, NODE_POLICY)) < store->count;
}

static void note_rewritten(struct log_store *store, struct segment_file *file, uint64_t size, uint32_t key)
{
	store->size += size - file->size;
	file->size = size;
	file->key = key;
}

/* A failure can come after the rename, so the record of the file then follows what is on disk. */
static void refresh_file(struct log_store *store, struct segment_file *file)
{
	uint64_t size;
	uint32_t key;

	if (read_key(store, file->first, &key, &size) == STATUS_OK && key != file->key)
		note_rewritten(store, file, size, file->key); /* The old key makes the next call repeat the rewrite. */
}

static enum status reencrypt_file(struct log_store *store, size_t index, uint32_t key)
{
	struct segment_file *file = &store->files[index];
	struct replacement replacement = { .remove_on_failure = true };
	char directory[DISK_PATH_MAX], name[HEX_DIGITS + sizeof(".alog")];
	struct buffer *blocks, *stored = NULL;
	enum status status = read_committed(store, index, true, &blocks);

	if (status == STATUS_NOT_FOUND) { /* Verification reports it. */
		file->key = key;
		return STATUS_OK;
	}
	directory_path(store, directory);
	snprintf(name, sizeof(name), "%016" PRIx64 ".alog", file->first);
	if (status == STATUS_OK)
		status = log_segment_encrypt(store->keys, key, buffer_bytes(blocks), &stored);
	if (status == STATUS_OK)
		status = replacement_begin(&replacement, directory, name, REWRITE_NAME);
	if (status == STATUS_OK) {
		const struct bytes content = buffer_bytes(stored);

		status = replacement_commit(&replacement, &content, 1);
	}
	if (status == STATUS_OK)
		note_rewritten(store, file, stored->size, key);
	else
		refresh_file(store, file);
	disk_close(replacement.file);
	buffer_unref(stored);
	buffer_unref(blocks);
	return status;
}

enum status log_store_reencrypt(struct log_store *store)
{
	const uint32_t key = data_keys_for_writing(store->keys, NODE_POLICY);
	enum status status = STATUS_OK;

	for (unsigned i = 0; status == STATUS_OK && i < REENCRYPT_MAX; i++) {
		const size_t index = first_outdated(store, key);

		if (index == store->count)
			break;
		if (index + 1 == store->count)
			store->appendable = false;
		status = reencrypt_file(store, index, key);
	}
	return status;
}

struct usage_listing {
	struct log_store store; /* Only names the directory. */
	key_usage_fn *fn;
	void *arg;
	enum status status;
};

static bool measure_file(void *arg, const char *name)
{
	struct usage_listing *listing = arg;
	uint64_t first, size;
	uint32_t key;

	if (!parse_name(name, ".alog", &first))
		return true;
	const enum status status = read_key(&listing->store, first, &key, &size);
	if (status == STATUS_OK)
		listing->fn(listing->arg, key, size);
	listing->status = status == STATUS_NOT_FOUND ? STATUS_OK : status;
	return listing->status == STATUS_OK;
}

static bool measure_log(void *arg, uint64_t policy)
{
	struct usage_listing *listing = arg;
	char path[DISK_PATH_MAX];

	listing->store.policy = policy;
	directory_path(&listing->store, path);
	const enum status status = disk_list(path, measure_file, listing);
	if (listing->status == STATUS_OK && status != STATUS_NOT_FOUND) /* The log may just have been removed. */
		listing->status = status;
	return listing->status == STATUS_OK;
}

enum status log_store_key_usage(const char *data, key_usage_fn *fn, void *arg)
{
	struct usage_listing listing = { .store = { .data = data }, .fn = fn, .arg = arg };
	const enum status status = log_store_list(data, measure_log, &listing);

	return status == STATUS_OK ? listing.status : status;
}
