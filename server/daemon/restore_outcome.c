/* Handles the replies to a restore's batches. If a batch conflicts, its keys are read and compared, and the rest is
 * written with the versions that were read. Batches then start with the reads, until one finds all of its keys absent.
 * After any other failure its rows are routed again by a fresh map. Runs on the restore's thread. */
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/large_key.h"
#include "client/restore.h"
#include "server/daemon/restore_writer_internal.h"
#include "storage/backup/array.h"

enum {
	REFUSALS_MAX = 3, /* Attempts, since a refusal may come from an old map. */
	RETRY_PAUSE_US = 100000,
	STALL_S = 300, /* The job fails if nothing succeeds for so long. */
};

void restore_count_refused(struct restore_writer *writer, uint32_t count, const char *what, const char *why)
{
	struct restore_progress *progress = writer->progress;

	if (writer->removal.begun) /* The row was counted in the first pass. */
		return;
	if (progress->counts[RESTORE_REFUSED] == 0)
		snprintf(progress->cause, sizeof(progress->cause), "%s%s", what, why);
	progress->counts[RESTORE_REFUSED] += count;
}

void restore_count_written(struct restore_writer *writer, bool entry, const struct restore_row *row)
{
	uint64_t *counts = writer->progress->counts;

	if (entry) {
		counts[RESTORE_SUBJECTS]++;
		return;
	}
	counts[row->expected == 0 ? RESTORE_WRITTEN : RESTORE_REPLACED] += !key_is_internal(row->key);
	counts[RESTORE_BYTES] += (key_is_internal(row->key) ? 0 : row->key.size) + row->value.size;
}

/* The value is incomplete, so its manifest must not be written. */
static enum status refuse_chunk(struct restore_writer *writer, const struct restore_row *chunk, const dom_call *call)
{
	bool first = false;
	const enum status status = restore_large_give_up(writer, key_owner(chunk->key), &first);

	restore_count_refused(writer, first, "", dom_call_message(call));
	return status;
}

static enum status retry(
	struct restore_writer *writer, struct restore_batch *batch, enum dom_status why, const dom_call *call)
{
	const bool refused = why == DOM_RESIDENCY_REFUSED || why == DOM_INVALID || why == DOM_POLICY_MISMATCH;
	enum status status = STATUS_OK;
	struct unpacker parts;
	struct restore_row row;

	writer->removal.incomplete |= (why == DOM_UNKNOWN_OUTCOME || why == DOM_CLOSED) && !writer->removal.begun;
	if (writer->gate->stop)
		return restore_cancelled(writer->error);
	if (why == DOM_NO_MEMORY)
		return backup_no_memory(writer->error);
	unpack_init(&parts, pack_result(&batch->parts));
	if (refused && batch->refusals + 1 >= REFUSALS_MAX && restore_batch_next(&parts, &row) &&
		key_is_internal(row.key))
		return refuse_chunk(writer, &row, call);
	if (refused && batch->refusals + 1 >= REFUSALS_MAX) {
		writer->removal.doubtful += writer->removal.begun ? batch->count : 0;
		restore_count_refused(writer, batch->count, "", dom_call_message(call));
		return STATUS_OK;
	}
	if (!refused && clock_boot_ns() - writer->success_ns > UINT64_C(1000000000) * STALL_S)
		return backup_fail(writer->error, STATUS_QUORUM_UNAVAILABLE, "no write has succeeded for %d s: %s",
			STALL_S, dom_call_message(call));
	if (batch->sent_ns > writer->map_ns) {
		usleep(RETRY_PAUSE_US);
		status = restore_refresh_map(writer);
	}
	unpack_init(&parts, pack_result(&batch->parts));
	while (status == STATUS_OK && restore_batch_next(&parts, &row)) {
		row.expected = 0;
		row.moved_to = batch->route.moved ? batch->route.policy : 0;
		status = (batch->route.entries ? restore_route_entry : restore_route_key)(
			writer, &row, batch->refusals + refused);
	}
	restore_send_all_open(writer);
	return status;
}

static bool is_unchanged(const dom_call *read, const struct restore_row *row)
{
	const struct bytes value = client_restore_value(read);
	const uint64_t found_us = (uint64_t)dom_call_expires_ms(read, 0) * 1000;

	return dom_call_is_large(read, 0) == row->large && bytes_equal(value, row->value) &&
	       found_us < row->expires_us + 1000 && row->expires_us < found_us + 1000;
}

/* All reads have succeeded. Counts the rows that need no write, and adds the others to `rest`. */
static bool compare(struct restore_writer *writer, const struct restore_batch *batch, struct restore_batch *rest)
{
	struct unpacker parts;
	struct restore_row row;

	writer->read_first = false;
	unpack_init(&parts, pack_result(&batch->parts));
	for (uint32_t i = 0; restore_batch_next(&parts, &row); i++) {
		const dom_call *read = batch->reads[i];
		const bool found = dom_call_status(read) == DOM_OK;

		writer->read_first |= found;
		row.expected = found ? dom_call_version(read, 0) : 0;
		if (found && batch->route.entries)
			continue;
		if (found && is_unchanged(read, &row))
			writer->progress->counts[RESTORE_UNCHANGED]++;
		else if (found && !writer->request->overwrite)
			writer->progress->counts[RESTORE_DIFFERING]++;
		else if (writer->request->mode != RESTORE_WRITE)
			restore_count_written(writer, batch->route.entries, &row);
		else if (!restore_batch_append(rest, &row))
			return false;
	}
	return true;
}

static int compare_versions(const void *a, const void *b)
{
	return BACKUP_ORDER(*(const uint64_t *)a, *(const uint64_t *)b);
}

/* All reads have succeeded. Adds the rows that this writer wrote to `rest`. An application may write an erased key
 * again, even with its old value, so the version decides. */
static bool find_own(struct restore_removal *removal, const struct restore_batch *batch, struct restore_batch *rest)
{
	struct unpacker parts;
	struct restore_row row;

	unpack_init(&parts, pack_result(&batch->parts));
	for (uint32_t i = 0; restore_batch_next(&parts, &row); i++) {
		if (dom_call_status(batch->reads[i]) != DOM_OK || !is_unchanged(batch->reads[i], &row))
			continue;
		row.expected = dom_call_version(batch->reads[i], 0);
		if (removal->count == 0 || bsearch(&row.expected, removal->versions, removal->count,
						   sizeof(row.expected), compare_versions) == NULL)
			removal->doubtful += removal->incomplete;
		else if (!restore_batch_append(rest, &row))
			return false;
	}
	return true;
}

/* Without reads, only a write of each key by itself shows which ones exist. */
static enum status write_blindly(struct restore_writer *writer, const struct restore_batch *batch)
{
	struct unpacker parts;
	struct restore_row row;

	unpack_init(&parts, pack_result(&batch->parts));
	while (restore_batch_next(&parts, &row)) {
		if (writer->request->mode != RESTORE_WRITE) {
			restore_count_written(writer, false, &row);
			continue;
		}
		struct restore_batch *single = restore_batch_new(&batch->route);
		if (single == NULL || !restore_batch_append(single, &row)) {
			restore_batch_free(single);
			return backup_no_memory(writer->error);
		}
		single->blind = true;
		single->refusals = batch->refusals;
		restore_send_write(writer, single);
	}
	return STATUS_OK;
}

static enum status finish_reads(struct restore_writer *writer, struct restore_batch *batch)
{
	for (uint32_t i = 0; i < batch->count; i++) {
		const enum dom_status status = restore_await(batch->reads[i]);

		if (status == DOM_RESIDENCY_REFUSED && batch->route.moved)
			return write_blindly(writer, batch);
		if (status != DOM_OK && status != DOM_NOT_FOUND)
			return retry(writer, batch, status, batch->reads[i]);
	}
	writer->success_ns = clock_boot_ns();
	struct restore_batch *rest = restore_batch_new(&batch->route);
	const bool compared = rest != NULL && (writer->removal.begun ? find_own(&writer->removal, batch, rest)
								     : compare(writer, batch, rest));
	if (!compared || rest->count == 0) {
		restore_batch_free(rest);
		return compared ? STATUS_OK : backup_no_memory(writer->error);
	}
	rest->refusals = batch->refusals;
	(writer->removal.begun ? restore_send_deletes : restore_send_write)(writer, rest);
	return STATUS_OK;
}

static enum status finish_write(struct restore_writer *writer, const struct restore_batch *batch)
{
	struct restore_removal *removal = &writer->removal;
	const uint64_t version = dom_call_version(batch->write, 0);
	struct unpacker parts;
	struct restore_row row;

	writer->success_ns = clock_boot_ns();
	if (removal->begun) {
		writer->progress->counts[RESTORE_EXCLUDED] += batch->count;
		return STATUS_OK;
	}
	restore_window_sample(&writer->window, batch->parts.size, writer->success_ns - batch->sent_ns);
	unpack_init(&parts, pack_result(&batch->parts));
	while (restore_batch_next(&parts, &row)) {
		row.expected = batch->replaces ? UINT64_MAX : row.expected;
		restore_count_written(writer, batch->route.entries, &row);
	}
	return BACKUP_APPEND(removal->versions, removal->count, version) ? STATUS_OK : backup_no_memory(writer->error);
}

enum status restore_finish_oldest(struct restore_writer *writer)
{
	struct restore_batch *batch = LIST_ENTRY(list_pop_front(&writer->sent), struct restore_batch, link);
	enum status status = STATUS_OK;

	writer->sent_count--;
	writer->sent_rows -= batch->count;
	writer->sent_bytes -= batch->parts.size;
	if (batch->reads != NULL) {
		status = finish_reads(writer, batch);
	} else if (restore_await(batch->write) == DOM_OK) {
		status = finish_write(writer, batch);
	} else if (restore_await(batch->write) == DOM_CONFLICT && batch->blind && !writer->request->overwrite) {
		writer->progress->counts[RESTORE_DIFFERING]++;
	} else if (restore_await(batch->write) == DOM_CONFLICT) {
		restore_batch_end_calls(batch);
		batch->replaces = batch->blind;
		(batch->blind ? restore_send_write : restore_send_reads)(writer, batch);
		return STATUS_OK;
	} else {
		status = retry(writer, batch, restore_await(batch->write), batch->write);
	}
	restore_batch_free(batch);
	return status == STATUS_OK && writer->gate->stop ? restore_cancelled(writer->error) : status;
}

void restore_writer_end_writes(struct restore_writer *writer, struct restore_written *written)
{
	struct restore_removal *removal = &writer->removal;

	LIST_EACH_SAFE(link, &writer->sent)
	{
		const struct restore_batch *batch = LIST_ENTRY(link, struct restore_batch, link);

		if (batch->write != NULL && restore_await(batch->write) == DOM_OK)
			removal->incomplete |= finish_write(writer, batch) != STATUS_OK;
		else if (batch->write != NULL)
			removal->incomplete |= restore_await(batch->write) != DOM_CONFLICT;
	}
	backup_sort(removal->versions, removal->count, sizeof(*removal->versions), compare_versions);
	*written = (struct restore_written){ removal->versions, removal->count,
		removal->incomplete || written->incomplete };
	removal->versions = NULL;
}

void restore_writer_begin_removal(struct restore_writer *writer, const struct restore_written *written)
{
	assert(writer->sent_count == 0 && writer->removal.count == 0);
	writer->removal = (struct restore_removal){ true, written->versions, written->count, written->incomplete, 0 };
}
