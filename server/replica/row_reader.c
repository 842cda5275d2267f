/* See row_reader.h. */
#include "server/replica/row_reader.h"

#include <assert.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/feed_key.h"
#include "storage/engine/engine.h"

struct found_row *row_reader_add(struct row_reader *reader, struct bytes key)
{
	if (!ARRAY_RESERVE(reader->rows, reader->capacity, reader->count, 1))
		return NULL;
	struct buffer *copy = buffer_copy(key);
	if (copy == NULL)
		return NULL;
	reader->kept_bytes += key.size;
	reader->rows[reader->count] = (struct found_row){ .key = copy };
	return &reader->rows[reader->count++];
}

void row_reader_clear(struct row_reader *reader)
{
	assert(!pool_job_running(&reader->job));
	assert(reader->job.iter == NULL);
	for (uint32_t i = 0; i < reader->count; i++) {
		buffer_unref(reader->rows[i].key);
		buffer_unref(reader->rows[i].row);
		buffer_unref(reader->rows[i].marker);
	}
	free(reader->rows);
	buffer_unref(reader->last);
	*reader = (struct row_reader){ 0 };
}

enum status row_reader_get(const struct row_reader *reader, struct bytes key, struct buffer **row)
{
	assert(*row == NULL);
	const enum status status = engine_get(reader->job.engine, ENGINE_SPACE_KEYS, key, row);

	return status == STATUS_NOT_FOUND ? STATUS_OK : status;
}

enum status row_reader_get_named(struct row_reader *reader, size_t bytes_max)
{
	assert(bytes_max > 0);
	assert(reader->named == 0);
	for (size_t bytes = 0; reader->named < reader->count; reader->named++) {
		struct found_row *found = &reader->rows[reader->named];

		reader->truncated = bytes >= bytes_max && (found->index == 0 || found->index != found[-1].index);
		if (reader->truncated)
			break;
		const enum status status = row_reader_get(reader, buffer_bytes(found->key), &found->row);
		if (status != STATUS_OK)
			return status;
		bytes += found->key->size + buffer_bytes(found->row).size;
	}
	return STATUS_OK;
}

static bool limit_reached(const struct row_reader *reader, const struct row_limits *limits, uint64_t visited_rows)
{
	return visited_rows >= (limits->visited_rows != 0 ? limits->visited_rows : ROW_SCAN_ROWS) ||
	       reader->visited_bytes >= (limits->visited_bytes != 0 ? limits->visited_bytes : ROW_SCAN_BYTES) ||
	       (limits->kept_rows != 0 && reader->count >= limits->kept_rows) ||
	       (limits->kept_bytes != 0 && reader->kept_bytes >= limits->kept_bytes);
}

enum status row_reader_scan(
	struct row_reader *reader, struct engine_iter *iter, struct row_limits limits, row_visit_fn *visit, void *arg)
{
	struct bytes key, value;
	uint64_t visited_rows = 0;
	enum status status;

	assert(!reader->truncated);
	buffer_unref(reader->last);
	reader->last = NULL;
	reader->kept_bytes = reader->visited_bytes = 0; /* Named keys must not starve the scan. */
	assert(!limit_reached(reader, &limits, 0));
	do {
		status = engine_iter_next(iter, &key, &value);
		if (status == STATUS_OK && limits.skips_feeds && key_is_feed_row(key)) {
			engine_iter_skip_to(iter, bytes_text(FEED_KEY_END));
			status = engine_iter_next(iter, &key, &value);
		}
		reader->ended = status == STATUS_END;
		if (status != STATUS_OK)
			return reader->ended ? STATUS_OK : status;
		reader->visited_bytes += key.size + value.size + limits.row_cost;
		status = visit(arg, key, value);
	} while (status == STATUS_OK && !limit_reached(reader, &limits, ++visited_rows));
	if (status != STATUS_OK && status != STATUS_END)
		return status;
	reader->last = buffer_copy(key);
	return reader->last != NULL ? STATUS_OK : STATUS_NO_MEMORY;
}

enum status row_reader_turn_to_feeds(struct row_reader *reader)
{
	if (!reader->ended)
		return STATUS_OK;
	reader->ended = false;
	reader->last = buffer_copy(bytes_text(FEED_KEY_MAGIC));
	return reader->last != NULL ? STATUS_OK : STATUS_NO_MEMORY;
}
