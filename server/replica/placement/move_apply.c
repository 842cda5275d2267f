/* Applies the commands that move keys between shards, except SWEEP (sweep.c) and CHECKPOINT (move_marks.c). Runs on the
 * event loop. See docs/internals/placement.md. */
#include <assert.h>

#include "server/replica/feature.h"
#include "server/replica/feed/move.h"
#include "server/replica/placement/move_marks.h"
#include "server/replica/placement/split_point.h"
#include "server/replica/subject/markers.h"
#include "server/replica/txn/intents_internal.h"
#include "wire/command_keys.h"

/* Precedes a fence and each step of a move. False: the command is out of date. */
static bool admit_move(struct driver *driver, struct change_record *change)
{
	const struct command *command = &change->command;

	markers_clear(driver); /* Rows of other shards may also go without a log entry. */
	if (!command->ordered && !command_has_trait(command->kind, COMMAND_MOVES)) /* A fence of level 1. */
		return true;
	if (!state_admit_move(driver, change->batch, command))
		change->outcome.status = STATUS_STALE_MAP;
	return change->outcome.status == STATUS_OK;
}

enum status move_check_command(struct driver *driver, struct change_record *change)
{
	if (command_has_trait(change->command.kind, COMMAND_MOVES))
		(void)admit_move(driver, change);
	return STATUS_OK;
}

/* --- the source --------------------------------------------------------------------------------------------- */

enum status fence_apply(struct driver *driver, struct change_record *change)
{
	const struct command *command = &change->command;
	enum status *verdict = &change->outcome.status;

	if (intents_block_fence(driver, change)) {
		*verdict = STATUS_LOCKED;
		return STATUS_OK;
	}
	if (!admit_move(driver, change))
		return STATUS_OK;
	*verdict = command->split ? split_point_admit(driver, command) : STATUS_OK;
	if (*verdict == STATUS_OK)
		*verdict = state_fence(driver, change->batch, command, buffer_bytes(change->body));
	feed_move_fenced(driver);
	return driver_failed(driver) ? *verdict : STATUS_OK;
}

/* M7: fences are set and lifted in the order of their map epochs, so that a stale leader cannot lift the fence of a
 * later handover. */
enum status unfence_apply(struct driver *driver, struct change_record *change)
{
	if (admit_move(driver, change))
		state_unfence(driver, change->batch, &change->command);
	return STATUS_OK;
}

static enum status write_feed_row(struct driver *driver, struct change_record *change, const struct command_row *row)
{
	change->obsoletes = true;
	return feed_move_import(driver, change->batch, &change->apply->overlay, row);
}

static enum status purge_row(struct driver *driver, struct change_record *change, const struct command_row *row)
{
	struct key_state current;

	if (key_is_feed_row(row->key))
		return write_feed_row(driver, change, &(struct command_row){ .key = row->key });
	const enum status status = apply_find(driver, change, row->key, &current);

	if (status == STATUS_OK && current.version == row->version) {
		apply_delete(driver, change, row->key, current);
		if (move_is_source(driver, &change->command))
			feed_move_purged(driver, change->batch, &change->command, row->key);
	}
	return status;
}

enum status purge_apply(struct driver *driver, struct change_record *change)
{
	enum status status = STATUS_OK;
	struct unpacker rows;
	struct command_row row;

	unpack_init(&rows, change->command.value);
	while (status == STATUS_OK && command_row_next(COMMAND_PURGE, &rows, &row))
		status = purge_row(driver, change, &row);
	return status;
}

/* --- the destination ---------------------------------------------------------------------------------------- */

/* Takes over the source's deduplication records. They get this entry's index, by which their writes are here. None is
 * pinned, because a delayed first copy names the source. */
static void inherit(struct driver *driver, const struct change_record *change, struct bytes packed, uint64_t newest_us)
{
	struct unpacker records;
	struct command_record record;
	struct session_result known;

	unpack_init(&records, packed);
	while (command_record_next(&records, &record)) {
		const struct session_result result = { .client = record.client,
			.sequence = record.sequence,
			.version = record.version,
			.index = change->entry.index,
			.start_us = newest_us,
			.status = record.status,
			.part = record.part,
			.masked_sum = record.masked_sum };
		const struct session_write write = { .client = record.client, .sequence = record.sequence };

		if (session_check(driver_sessions(driver), &write, &known) == SESSION_NEW)
			session_rows_record(driver_sessions(driver), change->batch, result);
	}
}

enum status inherit_apply(struct driver *driver, struct change_record *change)
{
	inherit(driver, change, change->command.value, 0);
	return STATUS_OK;
}

/* move_check_command() has done all its work. */
enum status close_apply(struct driver *driver, struct change_record *change)
{
	(void)driver;
	(void)change;
	return STATUS_OK;
}

static void put_row(struct driver *driver, struct change_record *change, const struct command_row *row)
{
	apply_put(driver, change,
		&(struct row_change){ row->key, row->value, { row->version, row->expires_us }, .large = row->large });
}

/* Keeps a time from a peer clear of SESSION_START_UNKNOWN. */
static uint64_t capped_us(uint64_t time_us)
{
	return time_us < INT64_MAX ? time_us : INT64_MAX;
}

/* M6: the closing batch raises the destination's versions above the source's, and holds its local reads. Versions never
 * go backwards, and a lagging replica must not answer.
 *
 * Batches are ordered by position, not by version, so rows are written without reading the old ones. */
enum status import_apply(struct driver *driver, struct change_record *change)
{
	struct import_batch import;
	struct unpacker rows;
	struct command_row row;
	const bool valid = import_batch_decode(change->command.value, &import);

	assert(valid); /* command_decode has checked it. */
	enum status status = move_marks_admit(driver, change, &import);
	if (status != STATUS_OK || change->outcome.status != STATUS_OK)
		return status;
	if (import.rows.size >= APPLY_BULK_BYTES)
		engine_batch_bulk(change->batch);
	const struct session_bounds bounds = { capped_us(import.floor_us), capped_us(import.newest_us) };

	session_raise_bounds(driver_sessions(driver), bounds);
	inherit(driver, change, import.records, bounds.newest_us);
	unpack_init(&rows, import.rows);
	while (status == STATUS_OK && command_row_next(COMMAND_ADOPT, &rows, &row)) {
		if (key_is_feed_row(row.key))
			status = write_feed_row(driver, change, &row);
		else if (row.version == 0)
			apply_delete(driver, change, row.key, (struct key_state){ 0 });
		else
			put_row(driver, change, &row);
	}
	return status;
}

enum status adopt_apply(struct driver *driver, struct change_record *change)
{
	struct unpacker rows;
	struct command_row row;
	struct key_state current;

	feed_mark_lost(driver, change->batch, 0, FEED_LOSS_MOVE); /* A move that began at level 1 has no feed rows. */
	for (unpack_init(&rows, change->command.value); command_row_next(COMMAND_ADOPT, &rows, &row);) {
		const enum status status = apply_find(driver, change, row.key, &current);

		if (status != STATUS_OK)
			return status;
		if (current.version < row.version)
			put_row(driver, change, &row);
	}
	return STATUS_OK;
}
