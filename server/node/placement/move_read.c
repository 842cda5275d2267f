/* See move_read.h. */
#include "server/node/placement/move_read.h"

#include <stdlib.h>
#include <string.h>

#include "base/large_key.h"
#include "policy/map/subject_binding.h"
#include "server/node/core.h"
#include "server/node/node_job.h"
#include "server/node/placement/moves.h"
#include "server/replica/feed/move.h"

enum {
	RETURNED_BYTES_MAX = 512 << 10,
	SCANNED_ROWS_MIN = 1024, /* Besides the named keys. */
	STORED_HEAD_SIZE = 16,	 /* Version and expiry time. */
};

struct read_job {
	struct move_read read; /* First, so that the two pointers convert. */
	/* Which keys the operation covers, beyond the iterator's prefix. */
	uint64_t hash_first, hash_last;
	bool exact;
	struct hash128 exact_hash;
	uint8_t secret[16];
	uint16_t prefix_size;
	uint8_t prefix[BINDING_PREFIX_MAX];
	bool has_feeds;	   /* Named keys may be stems. */
	bool feeds_follow; /* The feed rows come after this iterator. */
};

struct move_read *move_read_new(void)
{
	struct read_job *job = calloc(1, sizeof(*job));

	return job == NULL ? NULL : &job->read;
}

static void destroy(void *arg)
{
	struct read_job *job = arg;

	row_reader_clear(&job->read.reader);
	free(job);
}

void move_read_free(struct move_read *read)
{
	if (read != NULL)
		pool_job_release(&read->reader.job, destroy, read);
}

bool move_read_add(struct move_read *read, struct bytes key, uint64_t index, uint64_t client, uint64_t sequence)
{
	struct found_row *found = row_reader_add(&read->reader, key);

	if (found != NULL)
		*found =
			(struct found_row){ .key = found->key, .index = index, .client = client, .sequence = sequence };
	return found != NULL;
}

static bool is_wanted(struct read_job *job, struct bytes key)
{
	struct move_scan *scan = &job->read.scan;

	if (scan->space != ENGINE_SPACE_KEYS)
		return true;
	if (scan->seeking) {
		scan->seeking = !hash128_equal(hash_keyed(key, job->secret), scan->cursor);
		return false;
	}
	if (key_is_feed_row(key) && key_owner(key).size == 0) /* A FILL may stand for any key. */
		return !scan->keys_only;
	if (key_is_feed_row(key) && !bytes_starts_with(key_owner(key), bytes_of(job->prefix, job->prefix_size)))
		return false;
	if (job->exact)
		return hash128_equal(hash_keyed(key_owner(key), job->secret), job->exact_hash);
	return hash_within(hash_key(key), job->hash_first, job->hash_last);
}

static enum status visit_row(void *arg, struct bytes key, struct bytes value)
{
	struct read_job *job = arg;
	struct row_reader *reader = &job->read.reader;

	if (!is_wanted(job, key))
		return STATUS_OK;
	if (job->read.scan.keys_only && value.size > STORED_HEAD_SIZE)
		value.size = STORED_HEAD_SIZE;
	struct found_row *found = row_reader_add(reader, key);
	if (found == NULL)
		return STATUS_NO_MEMORY;
	found->row = buffer_copy(value);
	reader->kept_bytes += value.size;
	return found->row != NULL ? STATUS_OK : STATUS_NO_MEMORY;
}

/* Each stem has an iterator of its own, whose bounds keep it from stepping over acknowledged rows. */
static enum status name_rows_of(struct move_read *read, const struct found_row *named)
{
	struct bytes key = buffer_bytes(named->key), value;
	struct engine_iter *iter;

	if (!key_is_feed_row(key) || key.size != FEED_KEY_STEM_SIZE)
		return move_read_add(read, key, named->index, named->client, named->sequence) ? STATUS_OK
											      : STATUS_NO_MEMORY;
	enum status status =
		engine_iter_open(read->reader.job.engine, ENGINE_SPACE_KEYS, key, bytes_of(NULL, 0), &iter);

	while (status == STATUS_OK && (status = engine_iter_next(iter, &key, &value)) == STATUS_OK)
		status = move_read_add(read, key, named->index, 0, 0) ? STATUS_OK : STATUS_NO_MEMORY;
	engine_iter_close(iter);
	return status == STATUS_END ? STATUS_OK : status;
}

static enum status expand_stems(struct move_read *read)
{
	struct row_reader named = { .rows = read->reader.rows, .count = read->reader.count };
	enum status status = STATUS_OK;

	read->reader.rows = NULL;
	read->reader.count = read->reader.capacity = 0;
	for (uint32_t i = 0; i < named.count && status == STATUS_OK; i++)
		status = name_rows_of(read, &named.rows[i]);
	row_reader_clear(&named);
	return status;
}

static enum status read_rows(void *arg)
{
	struct row_limits limits = { .kept_rows = MOVE_READ_MAX, .kept_bytes = RETURNED_BYTES_MAX };
	struct read_job *job = arg;
	struct row_reader *reader = &job->read.reader;
	enum status status = job->has_feeds ? expand_stems(&job->read) : STATUS_OK;

	if (status == STATUS_OK)
		status = row_reader_get_named(reader, RETURNED_BYTES_MAX);
	if (status != STATUS_OK || job->read.scan.space == 0 || reader->truncated)
		return status;
	if (limits.kept_rows < reader->count + SCANNED_ROWS_MIN)
		limits.kept_rows = reader->count + SCANNED_ROWS_MIN;
	status = row_reader_scan(reader, reader->job.iter, limits, visit_row, job);
	return status == STATUS_OK && job->feeds_follow ? row_reader_turn_to_feeds(reader) : status;
}

static void read_ended(void *arg)
{
	const struct read_job *job = arg;
	struct node *node = job->read.reader.job.node;

	moves_state(node)->scans -= job->read.scan.space != 0;
	moves_wake(node, 0);
}

static const struct pool_job_type read_type = { .run = read_rows, .done = read_ended };

void move_read_start(
	struct move_read *read, struct node *node, struct hosted *hosted, const struct map_operation *operation)
{
	struct read_job *job = (struct read_job *)read;
	struct pool_job *pool = &read->reader.job;
	/* The ring hash of a subject's key needs the map, so with subjects the caller alone filters by range. */
	const bool range = operation_of_range(operation->kind) && !map_splits_in_place(operation) &&
			   !map_stores_subjects_in(node_map_in_force(node), 0);
	const bool records = read->scan.space == ENGINE_SPACE_SESSIONS;
	const struct bytes prefix = bytes_of(operation->prefix, records ? 0 : operation->prefix_size);
	const struct bytes after = buffer_bytes(read->scan.after);

	job->prefix_size = operation->prefix_size;
	memcpy(job->prefix, operation->prefix, operation->prefix_size);
	job->has_feeds = driver_feeds(hosted->driver)->count > 0;
	job->feeds_follow = feed_scan_follows(hosted->driver, prefix, after);
	job->hash_first = range ? operation->hash_first : 0;
	job->hash_last = range ? operation->hash_last : UINT64_MAX;
	job->exact = operation->exact;
	job->exact_hash = operation->hash;
	memcpy(job->secret, node_map_in_force(node)->hash_secret, sizeof(job->secret));
	if (read->reader.count == 0 && read->scan.space == 0) {
		pool_job_end(pool, STATUS_OK);
		return;
	}
	const enum status status =
		engine_iter_open(driver_engine(hosted->driver), records ? ENGINE_SPACE_SESSIONS : ENGINE_SPACE_KEYS,
			feed_scan_prefix(prefix, after), after, &pool->iter);
	read->scan.after = NULL;
	if (status != STATUS_OK) {
		pool_job_end(pool, status);
		node_touch(node, hosted);
		return;
	}
	moves_state(node)->scans += read->scan.space != 0;
	node_job_start(pool, node, hosted, &read_type, job);
}
