/* See copy_stream.h. */
#include "server/node/placement/copy_stream.h"

#include <assert.h>
#include <stdlib.h>

#include "server/node/core.h"
#include "server/node/placement/copy_feeds.h"
#include "server/node/placement/rebind.h"
#include "server/replica/placement/move_marks.h"
#include "wire/command_keys.h"
#include "wire/txn.h"

enum {
	LOG_ENTRIES_MAX = 4096, /* Per round. */
	LOG_BYTES_MAX = 4 << 20,
	NAMED_KEYS_MAX = MOVE_READ_MAX / 2, /* A transaction may add COMMAND_ROWS_MAX to it. */
};

struct copy_round {
	struct list link;
	uint64_t number;
	struct copy_progress end;
};

static void progress_set(struct copy_progress *to, const struct copy_progress *from)
{
	struct buffer *after = from->after == NULL ? NULL : buffer_ref(from->after);

	buffer_unref(to->after); /* NOLINT(clang-analyzer-unix.Malloc): it does not follow reference counts. */
	*to = *from;
	to->after = after;
}

/* All policies hash keys alike, so a key can only go to a shard whose range overlaps the source's. */
static bool may_receive(
	const struct map_operation *operation, const struct map_shard *source, const struct map_shard *shard)
{
	if (!map_operation_has_target(operation, shard))
		return false;
	return operation_of_range(operation->kind) ||
	       (shard->policy != source->policy && !map_range_moved(shard, source->hash_first, source->hash_last));
}

static int compare_links(const void *a, const void *b)
{
	const uint64_t left = ((const struct copy_link *)a)->shard, right = ((const struct copy_link *)b)->shard;

	return (left > right) - (left < right);
}

bool copy_stream_init(struct copy_stream *stream, const struct cluster_map *map, const struct map_operation *operation,
	const struct map_shard *source)
{
	uint32_t count = 0;

	*stream = (struct copy_stream){ .sends_records = operation_of_range(operation->kind) };
	list_init(&stream->rounds);
	for (uint32_t i = 0; i < map->shard_count; i++)
		count += may_receive(operation, source, &map->shards[i]);
	stream->links = calloc(count + 1, sizeof(*stream->links));
	if (stream->links == NULL)
		return false;
	for (uint32_t i = 0; i < map->shard_count; i++)
		if (may_receive(operation, source, &map->shards[i]))
			stream->links[stream->link_count++].shard = map->shards[i].id;
	qsort(stream->links, count, sizeof(*stream->links), compare_links);
	for (uint32_t i = 0; i < count; i++)
		copy_link_init(&stream->links[i], stream->links[i].shard);
	return true;
}

struct copy_link *copy_stream_link(const struct copy_stream *stream, uint64_t shard)
{
	return bsearch(&(struct copy_link){ .shard = shard }, stream->links, stream->link_count, sizeof(*stream->links),
		compare_links);
}

static void drop_round(struct copy_round *round)
{
	list_remove(&round->link);
	buffer_unref(round->end.after);
	free(round);
}

void copy_stream_rewind(struct copy_stream *stream, struct moves *moves)
{
	move_read_free(stream->read);
	stream->read = NULL;
	for (uint32_t i = 0; i < stream->link_count; i++)
		copy_link_clear(&stream->links[i], moves);
	LIST_EACH_SAFE(at, &stream->rounds)
	drop_round(LIST_ENTRY(at, struct copy_round, link));
	progress_set(&stream->queued, &stream->delivered);
}

void copy_stream_free(struct copy_stream *stream, struct moves *moves)
{
	copy_stream_rewind(stream, moves);
	buffer_unref(stream->queued.after);
	buffer_unref(stream->delivered.after); /* NOLINT(clang-analyzer-unix.Malloc): as in progress_set. */
	free(stream->links);
}

void copy_stream_resume(struct copy_stream *stream, const struct copy_checkpoint *checkpoint)
{
	struct copy_progress progress = { .at = *checkpoint, .seeking = checkpoint->has_cursor };

	assert(list_empty(&stream->rounds));
	if (progress.at.part == COPY_RECORDS && !stream->sends_records) /* From a leader of an earlier release. */
		progress.at.part = COPY_SCANNED;
	progress_set(&stream->delivered, &progress);
	progress_set(&stream->queued, &progress);
}

struct copy_checkpoint copy_stream_checkpoint(const struct copy_stream *stream, const struct cluster_map *map)
{
	const struct copy_progress *progress = &stream->delivered;
	struct copy_checkpoint checkpoint = progress->at;

	if (progress->seeking)
		return checkpoint;
	checkpoint.has_cursor = checkpoint.part == COPY_KEYS && progress->after != NULL;
	checkpoint.cursor = checkpoint.has_cursor ? hash_keyed(buffer_bytes(progress->after), map->hash_secret)
						  : (struct hash128){ 0 };
	return checkpoint;
}

size_t copy_stream_queued_bytes(const struct copy_stream *stream)
{
	size_t bytes = 0;

	for (uint32_t i = 0; i < stream->link_count; i++)
		bytes += stream->links[i].queued_bytes;
	return bytes;
}

void copy_stream_settle(struct copy_stream *stream)
{
	uint64_t oldest = UINT64_MAX;

	for (uint32_t i = 0; i < stream->link_count; i++) {
		const uint64_t round = copy_link_oldest_round(&stream->links[i]);

		oldest = round < oldest ? round : oldest;
	}
	LIST_EACH_SAFE(at, &stream->rounds)
	{
		struct copy_round *round = LIST_ENTRY(at, struct copy_round, link);

		if (round->number >= oldest)
			return;
		progress_set(&stream->delivered, &round->end);
		drop_round(round);
	}
}

/* --- reading ------------------------------------------------------------------------------------------------ */

static bool name_key(struct move_read *read, const struct cluster_map *map, const struct map_operation *operation,
	struct bytes key, uint64_t index, const struct command *command)
{
	return !map_operation_has(map, operation, key) ||
	       move_read_add(read, key, index, command->client, command->sequence);
}

/* M2: every moving key in the log is sent, even ahead of the scan, and absent keys too. An earlier leader may have sent
 * it already.
 *
 * Names every key that the command may have changed. Whether it did is irrelevant, as the current state is sent. */
static bool name_keys(struct move_read *read, const struct cluster_map *map, const struct map_operation *operation,
	uint64_t index, const struct command *command)
{
	struct command_keys keys;
	struct bytes key;

	if (!command_is_of_keys(command->kind))
		return true;
	/* A PREPARE's session record must travel even if it writes nothing, or a retry would find it aborted. */
	struct txn_part part;
	if (txn_step_kind(command->txn_step) == TXN_STEP_PREPARE && txn_write_count(command->value) == 0 &&
		txn_part_at(command->value, 0, &part) && !name_key(read, map, operation, part.key, index, command))
		return false;
	command_keys_begin(&keys, command);
	while (command_keys_next(&keys, &key))
		if (!name_key(read, map, operation, key, index, command))
			return false;
	return true;
}

static enum copy_result read_log(struct copy_stream *stream, const struct cluster_map *map, struct hosted *hosted,
	const struct map_operation *operation)
{
	size_t bytes = 0;

	stream->read_upto = stream->queued.at.position;
	for (unsigned entries = 0; stream->read_upto < stream->read_position && entries < LOG_ENTRIES_MAX &&
				   bytes < LOG_BYTES_MAX && stream->read->reader.count < NAMED_KEYS_MAX;
		entries++) {
		const uint32_t count = stream->read->reader.count;
		struct entry entry;
		struct buffer *body;
		struct command command;
		enum status status =
			driver_applied_command(hosted->driver, stream->read_upto + 1, &entry, &body, &command);

		if (status != STATUS_OK)
			return status == STATUS_NOT_FOUND ? COPY_LOST : COPY_RETRY;
		bool named = name_keys(stream->read, map, operation, ++stream->read_upto, &command) &&
			     copy_feeds_name(stream->read, hosted->driver, &entry, &command,
				     stream->read->reader.count > count);
		bytes += buffer_bytes(body).size;
		buffer_unref(body);
		if (!named)
			return COPY_RETRY;
	}
	return COPY_FINE;
}

enum copy_result copy_stream_read(struct copy_stream *stream, struct node *node, struct hosted *hosted,
	const struct map_operation *operation, bool scan)
{
	const struct copy_progress *from = &stream->queued;

	assert(stream->read == NULL);
	stream->read = move_read_new();
	if (stream->read == NULL)
		return COPY_RETRY;
	stream->read_position = driver_applied(hosted->driver);
	enum copy_result result = read_log(stream, node_map_in_force(node), hosted, operation);
	if (result != COPY_FINE)
		return result;
	if (scan)
		stream->read->scan = (struct move_scan){ .space = from->at.part == COPY_KEYS ? ENGINE_SPACE_KEYS
											     : ENGINE_SPACE_SESSIONS,
			.after = from->after,
			.seeking = from->seeking,
			.cursor = from->at.cursor };
	move_read_start(stream->read, node, hosted, operation);
	return COPY_FINE;
}

/* --- queueing ----------------------------------------------------------------------------------------------- */

static bool add(const struct queueing *queueing, struct copy_link *link, const struct command_row *row,
	const struct command_record *record)
{
	const struct copy_stream *stream = queueing->stream;

	return copy_link_add(link, queueing->moves, stream->last_round, stream->read_position, row, record);
}

static enum copy_result queue_row(const struct queueing *queueing, const struct found_row *read)
{
	struct copy_stream *stream = queueing->stream;
	struct command_record record = { .client = read->client, .sequence = read->sequence };
	const struct bytes key = buffer_bytes(read->key);
	struct stored_value stored = { 0 };
	const struct map_shard *to;
	enum map_move move = rebind_route(queueing->map, queueing->operation, queueing->source, key, &to);

	if (move == MOVE_STAYS || (move == MOVE_NOWHERE && read->row == NULL))
		return COPY_FINE;
	struct copy_link *link = move == MOVE_NOWHERE ? NULL : copy_stream_link(stream, to->id);
	if (link == NULL)
		return COPY_STUCK;
	if (read->row != NULL && stored_value_decode(buffer_bytes(read->row), &stored) != STATUS_OK)
		return COPY_RETRY;
	if (!add(queueing, link,
		    &(struct command_row){ stored.version, key, stored.value, stored.expires_us, stored.large }, NULL))
		return COPY_RETRY;
	if (stream->sends_records && driver_session_record(queueing->driver, &record) &&
		!add(queueing, link, NULL, &record))
		return COPY_RETRY;
	stream->queued.at.sent_rows = true;
	if (read->index == 0) {
		stream->queued.at.keys++;
		stream->queued.at.bytes += key.size + buffer_bytes(read->row).size;
	}
	return COPY_FINE;
}

/* A record does not say which key it was for, so every destination gets it. */
static enum copy_result queue_record(const struct queueing *queueing, const struct found_row *read)
{
	struct session_result result;

	if (driver_session_decode(buffer_bytes(read->row), &result) != STATUS_OK)
		return COPY_RETRY;
	const struct command_record record = { result.client, result.sequence, result.version, result.status,
		result.part, result.masked_sum };
	assert(queueing->stream->sends_records);
	for (uint32_t i = 0; i < queueing->stream->link_count; i++)
		if (!add(queueing, &queueing->stream->links[i], NULL, &record))
			return COPY_RETRY;
	return COPY_FINE;
}

static void advance_scan(struct copy_stream *stream)
{
	struct copy_progress *progress = &stream->queued;
	struct row_reader *read = &stream->read->reader;

	progress->seeking = stream->read->scan.seeking;
	if (read->last == NULL && !read->ended)
		return;
	buffer_unref(progress->after);
	progress->after = read->last;
	read->last = NULL;
	if (!read->ended)
		return;
	if (progress->seeking) { /* The cursor's key has been deleted. Sending rows twice is harmless. */
		progress->seeking = false;
		progress->at.keys = progress->at.bytes = 0;
		return;
	}
	bool records = progress->at.part == COPY_KEYS && stream->sends_records;
	progress->at.part = records ? COPY_RECORDS : COPY_SCANNED;
}

enum copy_result copy_stream_queue(
	struct copy_stream *stream, struct node *node, struct hosted *hosted, const struct map_operation *operation)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct queueing queueing = { stream, moves_state(node), map, operation,
		map_shard_find(map, hosted->group), hosted->driver };
	const size_t bytes_before = moves_state(node)->queued_bytes;
	const struct row_reader *read = &stream->read->reader;
	const enum engine_space space = stream->read->scan.space;
	const uint32_t count = read->truncated ? read->named : read->count;
	enum copy_result result = read->job.status == STATUS_OK ? COPY_FINE : COPY_RETRY;

	assert(pool_job_ended(&read->job));
	stream->last_round++;
	for (uint32_t i = 0; i < count && result == COPY_FINE; i++) {
		if (i >= read->named && space == ENGINE_SPACE_SESSIONS)
			result = queue_record(&queueing, &read->rows[i]);
		else if (key_is_feed_row(buffer_bytes(read->rows[i].key)))
			result = copy_feeds_queue(&queueing, &read->rows[i]);
		else
			result = queue_row(&queueing, &read->rows[i]);
	}
	if (result == COPY_FINE)
		result = copy_feeds_queue_notices(&queueing);
	struct copy_round *round = result == COPY_FINE ? calloc(1, sizeof(*round)) : NULL;
	if (round == NULL)
		return result == COPY_FINE ? COPY_RETRY : result;
	stream->queued.at.position = read->truncated ? read->rows[read->named - 1].index : stream->read_upto;
	stream->queued.caught_up = stream->queued.at.position >= stream->read_position;
	if (space != 0) {
		advance_scan(stream);
		moves_charge(node, moves_state(node)->queued_bytes - bytes_before);
	}
	round->number = stream->last_round;
	progress_set(&round->end, &stream->queued);
	list_init(&round->link);
	list_push_back(&stream->rounds, &round->link);
	move_read_free(stream->read);
	stream->read = NULL;
	return COPY_FINE;
}
