/* See archive_marks.h. The state is one row of the engine's marks. */
#include "server/replica/backup/archive_marks.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/codec.h"
#include "server/replica/backup/archive_log.h"
#include "server/replica/feature.h"
#include "wire/command_copy.h"

#define MARK_KEY "archive"
enum { ROW_VERSION = 1, ROW_SIZE_MAX = 2048 };

/* --- the row ------------------------------------------------------------------------------------------------ */

static void range_codec(struct codec codec, struct hash_range *range)
{
	codec_u64(codec, &range->first);
	codec_u64(codec, &range->last);
}

static void handoff_codec(struct codec codec, struct archive_handoff *handoff)
{
	codec_u64(codec, &handoff->index);
	codec_u64(codec, &handoff->version);
	codec_u64(codec, &handoff->since);
	codec_u64(codec, &handoff->operation);
	codec_u64(codec, &handoff->map_epoch);
	range_codec(codec, &handoff->range);
}

static void stream_codec(struct codec codec, struct archive_stream *stream)
{
	codec_u64(codec, &stream->id);
	codec_u64(codec, &stream->started);
	codec_u64(codec, &stream->map_epoch);
	codec_bool(codec, &stream->gap);
	codec_u64(codec, &stream->position.index);
	codec_u64(codec, &stream->position.version);
	range_codec(codec, &stream->position.range);
	codec_u64(codec, &stream->scan.base);
	codec_u64(codec, &stream->scan.cursor);
	codec_u64(codec, &stream->scan.bytes);
	range_codec(codec, &stream->scan.range);
}

static void marks_codec(struct codec codec, struct archive_marks *marks)
{
	codec_u64(codec, &marks->group);
	range_codec(codec, &marks->range);
	codec_u64(codec, &marks->map_epoch);
	codec_u64(codec, &marks->forgotten);
	handoff_codec(codec, &marks->open);
	CODEC_COUNT(codec, uint8_t, marks->stream_count, ARCHIVE_STREAMS_MAX);
	for (uint32_t i = 0; i < marks->stream_count; i++)
		stream_codec(codec, &marks->streams[i]);
	CODEC_COUNT(codec, uint8_t, marks->resize_count, ARCHIVE_RESIZES_MAX);
	for (uint32_t i = 0; i < marks->resize_count; i++)
		handoff_codec(codec, &marks->resizes[i]);
}

static void store(struct archive_marks *marks, struct engine_batch *batch)
{
	uint8_t row[ROW_SIZE_MAX];
	struct packer packer;

	pack_init(&packer, row, sizeof(row));
	pack_u8(&packer, ROW_VERSION);
	marks_codec(codec_writer(&packer), marks);
	assert(!packer.overflow);
	engine_batch_put(batch, ENGINE_SPACE_MARKS, bytes_text(MARK_KEY), pack_result(&packer));
}

/* The row is the parent's, at the split point. The parent archives the child's hashes up to there. */
static void inherit(struct archive_marks *marks, uint64_t group)
{
	const struct archive_handoff split = marks->open;

	marks->group = group;
	marks->range = split.range;
	marks->map_epoch = split.map_epoch + 1; /* No earlier map gives the child a range. */
	marks->forgotten = marks->resize_count = 0;
	marks->open = (struct archive_handoff){ 0 };
	for (uint32_t i = 0; i < marks->stream_count; i++)
		marks->streams[i].position = (struct archive_position){ split.index, split.version, split.range };
}

static enum status decode(struct driver *driver, struct bytes row)
{
	struct unpacker unpacker;
	struct archive_marks *marks = calloc(1, sizeof(*marks));

	if (marks == NULL)
		return STATUS_NO_MEMORY;
	replica_archive(driver)->marks = marks;
	unpack_init(&unpacker, row);
	if (unpack_u8(&unpacker) != ROW_VERSION)
		return STATUS_UNSUPPORTED;
	marks_codec(codec_reader(&unpacker), marks);
	if (!unpack_end(&unpacker) || (marks->group != driver_group_id(driver) && marks->open.index == 0))
		return STATUS_CORRUPT;
	if (marks->group != driver_group_id(driver))
		inherit(marks, driver_group_id(driver));
	return STATUS_OK;
}

static enum status archive_load(struct driver *driver)
{
	struct buffer *row = NULL;
	enum status status = engine_get(driver_engine(driver), ENGINE_SPACE_MARKS, bytes_text(MARK_KEY), &row);

	if (status != STATUS_OK)
		return status == STATUS_NOT_FOUND ? STATUS_OK : status;
	status = decode(driver, buffer_bytes(row));
	buffer_unref(row);
	return status == STATUS_OK ? archive_effects_load(&replica_archive(driver)->effects, driver_engine(driver))
				   : status;
}

static void archive_forget(struct driver *driver)
{
	free(replica_archive(driver)->marks);
	replica_archive(driver)->marks = NULL;
	archive_effects_free(&replica_archive(driver)->effects);
}

/* --- ARCHIVE commands --------------------------------------------------------------------------------------- */

const struct archive_marks *driver_archive(const struct driver *driver)
{
	return replica_archive(driver)->marks;
}

const struct archive_stream *archive_stream_find(const struct archive_marks *marks, uint64_t id)
{
	for (uint32_t i = 0; marks != NULL && i < marks->stream_count; i++)
		if (marks->streams[i].id == id)
			return &marks->streams[i];
	return NULL;
}

/* A handoff that the proposer's map does not show may have changed the range. */
static bool misses_handoff(const struct driver *driver, uint64_t map_epoch)
{
	struct command fence;

	for (uint32_t i = 0; driver_fence_at(driver, i, &fence); i++)
		if (fence.range && fence.map_epoch > map_epoch)
			return true;
	return map_epoch < driver_move_epoch(driver);
}

static void start(struct archive_marks *marks, struct archive_stream *stream, const struct entry *entry,
	const struct command *command, const struct archive_step *step)
{
	if (marks->open.index != 0 || !hash_range_equal(marks->range, step->range) ||
		(stream == NULL && marks->stream_count == ARCHIVE_STREAMS_MAX))
		return;
	if (stream == NULL)
		stream = &marks->streams[marks->stream_count++];
	*stream = (struct archive_stream){ .id = step->stream,
		.started = entry->version,
		.map_epoch = command->map_epoch,
		.gap = step->gap,
		.position = { entry->index, entry->version, step->range },
		.scan = { .base = step->base, .range = step->range } };
}

static void set_range(struct archive_marks *marks, const struct entry *entry, const struct command *command,
	const struct archive_step *step)
{
	struct archive_handoff resize = marks->open;

	if (step->index != resize.index || command->map_epoch < resize.map_epoch ||
		command->map_epoch < marks->map_epoch)
		return;
	marks->open = (struct archive_handoff){ 0 };
	marks->map_epoch = command->map_epoch;
	if (hash_range_equal(marks->range, step->range))
		return;
	marks->range = resize.range = step->range;
	if (resize.index == 0 || marks->resize_count == ARCHIVE_RESIZES_MAX)
		marks->forgotten = entry->index;
	else
		marks->resizes[marks->resize_count++] = resize;
}

static void apply_step(struct archive_marks *marks, const struct entry *entry, const struct command *command,
	const struct archive_step *step)
{
	struct archive_stream *stream = (struct archive_stream *)archive_stream_find(marks, step->stream);

	if (step->kind == ARCHIVE_RANGE)
		set_range(marks, entry, command, step);
	if (step->started != (stream == NULL ? 0 : stream->started))
		return;
	if (step->kind == ARCHIVE_START)
		start(marks, stream, entry, command, step);
	if (stream == NULL)
		return;
	if (step->kind == ARCHIVE_STOP) {
		*stream = marks->streams[--marks->stream_count];
	} else if (step->kind == ARCHIVE_ADVANCE && step->index >= stream->position.index) {
		stream->position = (struct archive_position){ step->index, step->version, step->range };
	} else if (step->kind == ARCHIVE_SCAN && step->base >= stream->scan.base) {
		stream->scan = (struct archive_scan){ step->base, step->cursor, step->bytes, step->range };
		stream->gap = false;
	}
}

/* Drops what every stream has passed. */
static void release(struct driver *driver, struct engine_batch *batch)
{
	struct archive_marks *marks = replica_archive(driver)->marks;
	uint64_t lowest = UINT64_MAX;

	for (uint32_t i = 0; i < marks->stream_count; i++)
		if (marks->streams[i].position.index < lowest)
			lowest = marks->streams[i].position.index;
	archive_effects_drop(&replica_archive(driver)->effects, batch, lowest);
	while (marks->resize_count > 0 && marks->resizes[0].index < lowest)
		memmove(marks->resizes, marks->resizes + 1, --marks->resize_count * sizeof(*marks->resizes));
}

enum status archive_apply(struct driver *driver, struct change_record *change)
{
	const struct command *command = &change->command;
	struct engine_batch *batch = change->batch;
	struct archive_step step;
	bool valid = archive_step_decode(command->value, &step);

	assert(valid); /* command_decode has checked it. */
	replica_archive(driver)->commands++;
	if (replica_archive(driver)->marks == NULL) {
		if (step.kind != ARCHIVE_START || misses_handoff(driver, command->map_epoch))
			return STATUS_OK;
		replica_archive(driver)->marks = malloc(sizeof(*replica_archive(driver)->marks));
		if (replica_archive(driver)->marks == NULL)
			return STATUS_NO_MEMORY;
		*replica_archive(driver)->marks = (struct archive_marks){
			.group = driver_group_id(driver), .range = step.range, .map_epoch = command->map_epoch
		};
	}
	apply_step(replica_archive(driver)->marks, &change->entry, command, &step);
	release(driver, batch);
	if (replica_archive(driver)->marks->stream_count > 0) {
		store(replica_archive(driver)->marks, batch);
		return STATUS_OK;
	}
	engine_batch_delete(batch, ENGINE_SPACE_MARKS, bytes_text(MARK_KEY));
	archive_forget(driver);
	return STATUS_OK;
}

/* --- other commands ----------------------------------------------------------------------------------------- */

uint64_t driver_handoff_version(const struct driver *driver)
{
	const struct archive_marks *marks = replica_archive(driver)->marks;

	if (marks == NULL || marks->open.index == 0 || !hash_range_equal(marks->open.range, marks->range) ||
		archive_effects_next(&replica_archive(driver)->effects, marks->open.index) != UINT64_MAX)
		return driver_version_max(driver);
	return marks->open.version;
}

static void note_handoff(
	struct driver *driver, struct engine_batch *batch, const struct entry *entry, const struct command *command)
{
	struct archive_marks *marks = replica_archive(driver)->marks;
	struct archive_handoff handoff = { entry->index, entry->version, entry->version, command->operation,
		command->map_epoch, { command->hash_first, command->hash_last } };
	struct import_batch import;

	if (command->kind == COMMAND_IMPORT && import_batch_decode(command->value, &import) && import.closes) {
		handoff.since = command->version;
		handoff.map_epoch = import.stage_epoch;
	} else if (command->kind != COMMAND_FENCE) {
		return;
	}
	if (marks->open.index != 0 && marks->open.operation != command->operation)
		marks->forgotten = entry->index; /* The outcome of the earlier one will never be logged. */
	/* The destination may already have the version of a fence that is being repeated. */
	if (command->kind == COMMAND_FENCE && marks->open.operation == command->operation &&
		archive_effects_next(&replica_archive(driver)->effects, marks->open.index) == UINT64_MAX)
		marks->open.map_epoch = handoff.map_epoch;
	else
		marks->open = handoff;
	store(marks, batch);
}

static unsigned effect_of(const struct change_record *change)
{
	const struct command *command = &change->command;
	const struct driver_outcome *outcome = &change->outcome;
	const bool done = outcome->status == STATUS_OK;

	if (outcome->duplicate)
		return 0;
	if (command_is_write(command->kind))
		return (done && command_changes_keys(command) ? ARCHIVE_ROWS : 0U) |
		       (outcome->claimed ? ARCHIVE_CLAIM : 0U);
	if (!done || command->kind == COMMAND_EXPIRE) /* The archived row has its expiry time. */
		return 0;
	if (command_has_trait(command->kind, COMMAND_REMOVES))
		return change->obsoletes || change->ended ? ARCHIVE_ROWS : 0;
	return command_has_trait(command->kind, COMMAND_STORES) ? ARCHIVE_ROWS : 0;
}

void archive_break(struct driver *driver, struct engine_batch *batch, uint64_t index)
{
	if (replica_archive(driver)->marks == NULL)
		return;
	replica_archive(driver)->marks->forgotten = index;
	store(replica_archive(driver)->marks, batch);
}

enum status archive_consume(struct driver *driver, const struct change_record *change)
{
	struct archive_effects *effects = &replica_archive(driver)->effects;
	struct archive_marks *marks = replica_archive(driver)->marks;

	if (marks == NULL)
		return STATUS_OK;
	if (change->command.range) { /* The rows of a split or merge stay in their policy. */
		if (change->outcome.status == STATUS_OK)
			note_handoff(driver, change->batch, &change->entry, &change->command);
		return STATUS_OK;
	}
	const unsigned effect = effect_of(change);
	if (effect == 0)
		return STATUS_OK;
	if (archive_effects_full(effects)) {
		const uint64_t dropped = archive_effects_drop_oldest(effects, change->batch);

		marks->forgotten = dropped > marks->forgotten ? dropped : marks->forgotten;
		store(marks, change->batch);
	}
	return archive_effects_add(
		effects, change->batch, change->entry.index, effect, command_row_version(&change->command, UINT64_MAX));
}

void archive_store(struct driver *driver, struct engine_batch *batch)
{
	archive_effects_store(&replica_archive(driver)->effects, batch);
}

const struct replica_feature archive_feature = {
	.state_size = sizeof(struct archive),
	.load = archive_load,
	.forget = archive_forget,
	.check = archive_check,
};
