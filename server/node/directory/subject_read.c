/* See subject_read.h. While the read runs, the event loop touches only `orphaned`. */
#include "server/node/directory/subject_read.h"

#include <string.h>

#include "base/large_key.h"
#include "server/node/backup/backup.h"
#include "server/node/directory/runner.h"

enum {
	KEY_BYTES_MAX = 256 << 10,
	KEYS_MAX = 4096,
	JOB_ROWS_MAX = 256,
	STEPPED_BYTES_MAX = 8 << 20,
	STEPPED_ROWS_MAX = 32768,
	ROW_TYPE_OFFSET = 17, /* From the end of a reserved key. */
};

struct subject_filter {
	struct cluster_map map; /* Only its hash secret is set. */
	struct map_binding binding;
	uint64_t *hashes; /* Sorted. */
	uint32_t count;
};

struct reader {
	struct subject_read read; /* First, so that the pointers convert. */
	enum subject_read_kind kind;
	uint32_t capacity;
	struct subject_filter *filter;
	struct node *node;
	struct hosted *hosted;
	struct engine *engine;
	struct engine_iter *iter; /* Open even without a scan: it keeps the engine from being replaced. */
	struct buffer *owner;	  /* See subject_read_internal_rows(); may be NULL. */
	struct engine_iter *owner_iter;
	void (*notify)(void *);
	void *notify_arg;
	bool scans, running, orphaned;
};

struct subject_read *subject_read_new(enum subject_read_kind kind)
{
	struct reader *reader = calloc(1, sizeof(*reader));

	if (reader == NULL)
		return NULL;
	reader->kind = kind;
	return &reader->read;
}

void subject_read_free(struct subject_read *read)
{
	struct reader *reader = (struct reader *)read;

	if (reader == NULL)
		return;
	reader->orphaned = true;
	if (reader->running)
		return;
	for (uint32_t i = 0; i < read->count; i++) {
		buffer_unref(read->rows[i].key);
		buffer_unref(read->rows[i].row);
		buffer_unref(read->rows[i].marker);
	}
	if (reader->filter != NULL)
		free(reader->filter->hashes);
	free(reader->filter);
	buffer_unref(reader->owner);
	buffer_unref(read->last);
	free(read->rows);
	free(reader);
}

bool subject_read_name(struct subject_read *read, struct bytes key)
{
	struct reader *reader = (struct reader *)read;

	if (read->count == reader->capacity) {
		struct found_row *rows = realloc(read->rows, (2 * (size_t)read->count + 4) * sizeof(*rows));

		if (rows == NULL)
			return false;
		read->rows = rows;
		reader->capacity = 2 * read->count + 4;
	}
	read->rows[read->count] = (struct found_row){ .key = buffer_copy(key) };
	if (read->rows[read->count].key == NULL)
		return false;
	read->count++;
	return true;
}

void subject_read_internal_rows(struct subject_read *read, struct buffer *owner)
{
	((struct reader *)read)->owner = buffer_ref(owner);
}

void subject_read_notify(struct subject_read *read, void (*done)(void *), void *arg)
{
	((struct reader *)read)->notify = done;
	((struct reader *)read)->notify_arg = arg;
}

static int compare_hashes(const void *a, const void *b)
{
	const uint64_t left = *(const uint64_t *)a, right = *(const uint64_t *)b;

	return (left > right) - (left < right);
}

void subject_read_filter(struct subject_read *read, const struct cluster_map *map, const struct map_binding *binding,
	uint64_t *hashes, uint32_t count)
{
	struct subject_filter *filter = calloc(1, sizeof(*filter));

	if (filter == NULL) {
		free(hashes); /* The caller checks every key anyway. */
		return;
	}
	memcpy(filter->map.hash_secret, map->hash_secret, sizeof(map->hash_secret));
	filter->binding = *binding;
	filter->hashes = hashes;
	filter->count = count;
	qsort(hashes, count, sizeof(*hashes), compare_hashes);
	((struct reader *)read)->filter = filter;
}

static bool passes(const struct subject_filter *filter, struct bytes key)
{
	struct subject subject;

	return filter == NULL ||
	       (subject_in_binding(&filter->map, &filter->binding, key, &subject) == SUBJECT_KEY_USER &&
		       bsearch(&subject.hash.low, filter->hashes, filter->count, sizeof(uint64_t), compare_hashes));
}

static enum status get_row(const struct reader *reader, struct bytes key, struct buffer **row)
{
	const enum status status = engine_get(reader->engine, ENGINE_SPACE_KEYS, key, row);

	return status == STATUS_NOT_FOUND ? STATUS_OK : status;
}

/* The job row is read after its marker, so a job that has just finished is seen as gone. */
static enum status complete_job_row(const struct reader *reader, struct found_row *found)
{
	uint8_t key[SUBJECT_ROW_KEY_MAX];
	const size_t size = found->key->size;

	if (size < ROW_TYPE_OFFSET || size > sizeof(key))
		return STATUS_OK;
	memcpy(key, found->key->data, size);
	key[size - ROW_TYPE_OFFSET] = SUBJECT_ROW_MARKER;
	const enum status status = get_row(reader, bytes_of(key, size), &found->marker);
	return status != STATUS_OK ? status : get_row(reader, buffer_bytes(found->key), &found->row);
}

static enum status keep_head(struct found_row *found, struct bytes row)
{
	found->row = buffer_copy(bytes_of(row.data, row.size < HEAD_SIZE ? row.size : HEAD_SIZE));
	return found->row != NULL ? STATUS_OK : STATUS_NO_MEMORY;
}

static enum status scan(struct reader *reader, struct engine_iter *iter)
{
	struct subject_read *read = &reader->read;
	const uint32_t count_max = reader->kind == READ_JOBS	     ? JOB_ROWS_MAX
				   : reader->kind == READ_EXCLUSIONS ? EXCLUSION_ROWS_MAX
				   : reader->kind == READ_HEADS	     ? HEAD_ROWS_MAX
								     : KEYS_MAX;
	size_t stepped_bytes = 0, key_bytes = 0;
	struct bytes key = { 0 }, value;

	for (uint32_t stepped = 0; stepped < STEPPED_ROWS_MAX && stepped_bytes < STEPPED_BYTES_MAX &&
				   key_bytes < KEY_BYTES_MAX && read->count < count_max;
		stepped++) {
		enum status status = engine_iter_next(iter, &key, &value);

		if (status != STATUS_OK)
			return status == STATUS_END ? STATUS_OK : status;
		stepped_bytes += key.size + value.size;
		if (!passes(reader->filter, key))
			continue;
		if (!subject_read_name(read, key))
			return STATUS_NO_MEMORY;
		key_bytes += key.size;
		if (reader->kind == READ_JOBS)
			status = complete_job_row(reader, &read->rows[read->count - 1]);
		if (reader->kind == READ_EXCLUSIONS)
			status = get_row(reader, key, &read->rows[read->count - 1].row);
		if (reader->kind == READ_HEADS)
			status = keep_head(&read->rows[read->count - 1], value);
		if (status != STATUS_OK)
			return status;
	}
	read->last = buffer_copy(key);
	return read->last != NULL ? STATUS_OK : STATUS_NO_MEMORY;
}

static void close_iterators(struct reader *reader)
{
	engine_iter_close(reader->owner_iter);
	engine_iter_close(reader->iter);
	reader->iter = reader->owner_iter = NULL;
}

static void read_rows(void *arg)
{
	struct reader *reader = arg;
	struct subject_read *read = &reader->read;
	size_t bytes = 0;

	while (read->status == STATUS_OK && read->named < read->count && bytes < COPY_ROUND_BYTES) {
		struct found_row *found = &read->rows[read->named++];

		read->status = get_row(reader, buffer_bytes(found->key), &found->row);
		bytes += found->key->size + buffer_bytes(found->row).size;
	}
	if (read->status == STATUS_OK && reader->owner_iter != NULL)
		read->status = scan(reader, reader->owner_iter);
	if (read->status == STATUS_OK && reader->scans && read->last == NULL)
		read->status = scan(reader, reader->iter);
	close_iterators(reader);
}

static void read_ended(void *arg)
{
	struct reader *reader = arg;
	struct node *node = reader->node;

	if (reader->iter != NULL) { /* The process is stopping, and the read never ran. */
		close_iterators(reader);
		reader->read.status = STATUS_CANCELLED;
	}
	reader->running = false;
	reader->read.done = true;
	reader->hosted->reading--;
	node->subject_jobs.reads -= reader->kind != READ_ROW;
	subject_jobs_wake(node, 0);
	if (reader->kind == READ_EXCLUSIONS && !reader->orphaned)
		backup_wake(node, BACKUP_PART_EXCLUSIONS, 0);
	node_touch(node, reader->hosted);    /* The engine may have turned out to be damaged. */
	node->io.flush_wanted(node->io.arg); /* The deadline has changed. */
	if (reader->orphaned)
		subject_read_free(&reader->read);
	else if (reader->notify != NULL)
		reader->notify(reader->notify_arg);
}

static enum status open_internal_rows(struct reader *reader, struct bytes after)
{
	uint8_t key[LARGE_KEY_SIZE];
	struct bytes prefix = large_key_encode(&(struct large_key){ .owner = buffer_bytes(reader->owner) }, key);

	prefix.size = LARGE_PREFIX_SIZE;
	if (after.size > 0 && !bytes_starts_with(after, prefix))
		return STATUS_OK;
	return engine_iter_open(reader->engine, ENGINE_SPACE_KEYS, prefix, after, &reader->owner_iter);
}

void subject_read_start(struct subject_read *read, struct node *node, struct hosted *hosted, const struct bytes *prefix,
	struct bytes after)
{
	struct reader *reader = (struct reader *)read;

	reader->node = node;
	reader->hosted = hosted;
	reader->engine = driver_engine(hosted->driver);
	reader->scans = prefix != NULL;
	reader->running = true;
	hosted->reading++;
	node->subject_jobs.reads += reader->kind != READ_ROW;
	read->status = engine_iter_open(
		reader->engine, ENGINE_SPACE_KEYS, prefix != NULL ? *prefix : bytes_of(NULL, 0), after, &reader->iter);
	if (read->status == STATUS_OK && reader->owner != NULL)
		read->status = open_internal_rows(reader, after);
	if (read->status == STATUS_OK && node->io.block != NULL) {
		node->io.block(node->io.arg, read_rows, read_ended, reader);
		return;
	}
	if (read->status == STATUS_OK)
		read_rows(reader);
	read_ended(reader);
}
