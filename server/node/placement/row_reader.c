/* See row_reader.h. While the job runs it owns the read; the event loop may only set `abandoned`. */
#include "base/large_key.h"
#include "server/node/placement/row_reader.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "policy/subject_binding.h"
#include "server/node/node_internal.h"

enum {
	RETURNED_BYTES_MAX = 512 << 10,
	VISITED_BYTES_MAX = 8 << 20,
	VISITED_ROWS_MAX = 32768,
	STORED_HEAD_SIZE = 16, /* Version and expiry time. */
};

struct read_job {
	struct move_read read; /* First, so that the two pointers convert. */
	uint32_t capacity;
	struct node *node;
	struct hosted *hosted;
	struct engine *engine;
	struct engine_iter *iter; /* Also keeps the engine from being reopened or replaced meanwhile. */
	bool running, abandoned;
	size_t returned_bytes;
	/* Which keys the operation covers, beyond the iterator's prefix. */
	uint64_t hash_first, hash_last;
	bool exact;
	struct hash128 exact_hash;
	uint8_t secret[16];
};

struct move_read *move_read_new(void)
{
	struct read_job *job = calloc(1, sizeof(*job));

	return job == NULL ? NULL : &job->read;
}

static void drop_rows_from(struct move_read *read, uint32_t first)
{
	while (read->count > first) {
		read->count--;
		buffer_unref(read->rows[read->count].key);
		buffer_unref(read->rows[read->count].row);
	}
}

void move_read_free(struct move_read *read)
{
	struct read_job *job = (struct read_job *)read;

	if (job == NULL)
		return;
	if (job->running) {
		job->abandoned = true;
		return;
	}
	drop_rows_from(read, 0);
	buffer_unref(read->last);
	free(read->rows);
	free(job);
}

bool move_read_add(struct move_read *read, struct bytes key, uint64_t index, uint64_t client, uint64_t sequence)
{
	struct read_job *job = (struct read_job *)read;

	assert(read->count < MOVE_READ_MAX);
	if (read->count == job->capacity) {
		uint32_t capacity = job->capacity == 0 ? 16 : 2 * job->capacity;
		struct read_row *rows = realloc(read->rows, capacity * sizeof(*rows));

		if (rows == NULL)
			return false;
		read->rows = rows;
		job->capacity = capacity;
	}
	struct buffer *copy = buffer_copy(key);
	if (copy == NULL)
		return false;
	read->rows[read->count++] =
		(struct read_row){ .key = copy, .index = index, .client = client, .sequence = sequence };
	return true;
}

static enum status read_named(struct read_job *job)
{
	struct move_read *read = &job->read;

	for (; read->named < read->count; read->named++) {
		struct read_row *row = &read->rows[read->named];

		if (job->returned_bytes >= RETURNED_BYTES_MAX && row->index != row[-1].index) {
			read->truncated = true;
			drop_rows_from(read, read->named);
			break;
		}
		enum status status = engine_get(job->engine, ENGINE_SPACE_KEYS, buffer_bytes(row->key), &row->row);
		if (status != STATUS_OK && status != STATUS_NOT_FOUND)
			return status;
		job->returned_bytes += row->key->size + buffer_bytes(row->row).size;
	}
	return STATUS_OK;
}

static bool is_wanted(struct read_job *job, struct bytes key)
{
	struct row_scan *scan = &job->read.scan;

	if (scan->space != ENGINE_SPACE_KEYS)
		return true;
	if (scan->seeking) {
		scan->seeking = !hash128_equal(hash_keyed(key, job->secret), scan->cursor);
		return false;
	}
	if (job->exact)
		return hash128_equal(hash_keyed(key_owner(key), job->secret), job->exact_hash);
	return hash_within(hash_key(key), job->hash_first, job->hash_last);
}

static enum status keep_row(struct read_job *job, struct bytes key, struct bytes value)
{
	struct move_read *read = &job->read;

	if (read->scan.keys_only && value.size > STORED_HEAD_SIZE)
		value.size = STORED_HEAD_SIZE;
	if (!move_read_add(read, key, 0, 0, 0))
		return STATUS_NO_MEMORY;
	read->rows[read->count - 1].row = buffer_copy(value);
	job->returned_bytes += key.size + value.size;
	return read->rows[read->count - 1].row == NULL ? STATUS_NO_MEMORY : STATUS_OK;
}

static enum status read_scan(struct read_job *job)
{
	struct move_read *read = &job->read;
	size_t visited_bytes = 0;

	job->returned_bytes = 0; /* Named keys must not starve the scan. */
	for (unsigned visited = 1; read->count < MOVE_READ_MAX; visited++) {
		struct bytes key, value;
		enum status status = engine_iter_next(job->iter, &key, &value);

		read->ended = status == STATUS_END;
		if (status == STATUS_OK && is_wanted(job, key))
			status = keep_row(job, key, value);
		if (status != STATUS_OK)
			return read->ended ? STATUS_OK : status;
		visited_bytes += key.size + value.size;
		if (read->count == MOVE_READ_MAX || job->returned_bytes >= RETURNED_BYTES_MAX ||
			visited == VISITED_ROWS_MAX || visited_bytes >= VISITED_BYTES_MAX) {
			read->last = buffer_copy(key);
			return read->last == NULL ? STATUS_NO_MEMORY : STATUS_OK;
		}
	}
	return STATUS_OK;
}

static void job_run(void *arg)
{
	struct read_job *job = arg;
	struct move_read *read = &job->read;

	read->status = read_named(job);
	if (read->status == STATUS_OK && read->scan.space != 0 && !read->truncated)
		read->status = read_scan(job);
	engine_iter_close(job->iter);
	job->iter = NULL;
}

static void job_done(void *arg)
{
	struct read_job *job = arg;
	struct node *node = job->node;

	if (job->iter != NULL) { /* The process is stopping, and the read never ran. */
		engine_iter_close(job->iter);
		job->iter = NULL;
		job->read.status = STATUS_CANCELLED;
	}
	job->running = false;
	job->read.done = true;
	job->hosted->reading--;
	node->moves.scans -= job->read.scan.space != 0;
	node_touch(node, job->hosted); /* The read may have found the engine damaged. */
	moves_wake(node, 0);
	node->io.flush_wanted(node->io.arg); /* Makes the event loop look at the deadline again. */
	if (job->abandoned)
		move_read_free(&job->read);
}

void move_read_start(
	struct move_read *read, struct node *node, struct hosted *hosted, const struct map_operation *operation)
{
	struct read_job *job = (struct read_job *)read;
	/* The ring hash of a subject's key needs the map, so with subjects the caller alone filters by range. */
	const bool range = operation_of_range(operation->kind) && !map_splits_in_place(operation) &&
			   !map_stores_subjects_in(node_map_in_force(node), 0);
	const bool records = read->scan.space == ENGINE_SPACE_SESSIONS;

	job->node = node;
	job->hosted = hosted;
	job->engine = driver_engine(hosted->driver);
	job->hash_first = range ? operation->hash_first : 0;
	job->hash_last = range ? operation->hash_last : UINT64_MAX;
	job->exact = operation->exact;
	job->exact_hash = operation->hash;
	memcpy(job->secret, node_map_in_force(node)->hash_secret, sizeof(job->secret));
	if (read->count == 0 && read->scan.space == 0) {
		read->done = true;
		return;
	}
	read->status = engine_iter_open(job->engine, records ? ENGINE_SPACE_SESSIONS : ENGINE_SPACE_KEYS,
		bytes_of(operation->prefix, records ? 0 : operation->prefix_size), buffer_bytes(read->scan.after),
		&job->iter);
	read->scan.after = NULL;
	if (read->status != STATUS_OK) {
		read->done = true;
		node_touch(node, hosted);
		return;
	}
	job->running = true;
	hosted->reading++;
	node->moves.scans += read->scan.space != 0;
	if (node->io.block != NULL) {
		node->io.block(node->io.arg, job_run, job_done, job);
		return;
	}
	job_run(job);
	job_done(job);
}
