/* Handles the replies to a restore's batches. If a batch conflicts, its keys are read and compared, and the rest is
 * written with the versions that were read. Batches then start with the reads, until one finds all of its keys absent.
 * After any other failure its rows are judged and routed again, by a fresh map and if need be under a new ticket. */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/time_units.h"
#include "server/daemon/restore/writer_internal.h"
#include "wire/alias.h"
#include "wire/hold.h"
#include "wire/large.h"

enum {
	REFUSALS_MAX = 3, /* Attempts, since a refusal may come from an old map. */
	RETRY_PAUSE_MS = 100,
	STALL_S = 300, /* The job fails if nothing succeeds for so long. */
	DOWN_S = 10,   /* The same if the policy is locked, or too few of its nodes answer. */
	FULL_S = 5,    /* The same if it is out of space. One refused call lasts longer, so it ends the job. */
};

/* A large value counts once, with the first of its chunks that is refused. */
void restore_count_refused(struct restore_writer *writer, const struct restore_row *row, const char *format, ...)
{
	struct restore_progress *progress = writer->progress;
	va_list arguments;

	if (restore_is_upload_row(row->key) && !restore_large_give_up(writer, row->key))
		return;
	va_start(arguments, format);
	if (progress->counts[RESTORE_REFUSED]++ == 0)
		vsnprintf(progress->cause, sizeof(progress->cause), format, arguments);
	va_end(arguments);
}

void restore_count_written(struct restore_writer *writer, bool entry, const struct restore_row *row)
{
	uint64_t *counts = writer->progress->counts;
	struct large_manifest manifest;

	if (entry) {
		counts[RESTORE_SUBJECTS]++;
	} else if (!restore_is_upload_row(row->key)) {
		const bool large = row->large && large_manifest_decode(row->value, &manifest);

		counts[row->expected == 0 ? RESTORE_WRITTEN : RESTORE_REPLACED]++;
		counts[RESTORE_BYTES] += key_owner(row->key).size + (large ? manifest.size : row->value.size);
	}
}

/* The directory, if it has refused this node the index row of an alias. Its advice to gateways is of no use here. */
static const struct policy *refusing_directory(
	const struct cluster_map *map, const struct restore_row *row, const struct restore_reply *call)
{
	const struct map_binding *binding = key_is_alias_row(row->key) ? map_binding_of(map, row->key) : NULL;

	if (binding == NULL || call->status != STATUS_RESIDENCY_REFUSED ||
		strstr(call->message, "transit: stay") == NULL)
		return NULL;
	return map_policy_find(map, binding->directory);
}

static void give_up(struct restore_writer *writer, const struct restore_row *row, uint64_t found_home,
	const struct restore_reply *call)
{
	const struct policy *found = map_policy_find(writer->map, found_home);
	const struct policy *directory = refusing_directory(writer->map, row, call);

	if (directory != NULL)
		restore_count_refused(writer, row,
			"the nodes of policy %s cannot look up its aliases in directory %s; give the directory "
			"`transit: any`, or a copy in their region",
			writer->origin->name, directory->name);
	else if (found == NULL || restore_approves(writer, found))
		restore_count_refused(writer, row, "%s", call->message);
	else if (writer->closed != 0)
		restore_refuse_closed(writer, row, found);
	else
		restore_count_refused(writer, row,
			"a subject of policy %s now has its home in policy %s, which allows other places; move it back "
			"with `domctl subject move`, or accept that with --relocate",
			writer->origin->name, found->name);
}

/* The fence refuses with ACCESS_DENIED. A subject in another home needs a new ticket too, because the exclusion of its
 * move may not be loaded yet. A new map may lead to nodes that an earlier erasure did not poll, so the exclusions are
 * loaded after it (F6). */
static void catch_up(struct restore_writer *writer, const struct restore_batch *batch, bool needs_ticket)
{
	if (batch->sent_maps == writer->maps) {
		writer->refresh.pause_until_ns = restore_now(writer) + RETRY_PAUSE_MS * MS_NS;
		writer->refresh.map = writer->refresh.exclusions = true;
	}
	writer->refresh.ticket = needs_ticket && batch->ticket == writer->ticket.id;
}

static bool has_stalled(const struct restore_writer *writer, unsigned seconds)
{
	return restore_now(writer) > writer->success_ns + seconds * SECOND_NS;
}

/* The ticket is newer than the batch, so it shows which nodes have answered since the batch failed. */
static enum status check_available(
	struct restore_writer *writer, const struct restore_batch *batch, const struct restore_reply *call)
{
	const struct outage_group group = { batch->route.policy, batch->route.shard };
	char phrase[RESTORE_CAUSE_MAX];
	struct text text;

	/* Locked replicas answer BUSY, and elect no leader. If all are locked, the call ends without a quorum. */
	for (size_t i = 0; (call->status == STATUS_BUSY || call->locked) && i < writer->ticket.uncollected_count; i++)
		if (writer->ticket.uncollected[i].policy == group.policy)
			return backup_fail(writer->error, STATUS_QUORUM_UNAVAILABLE, "%s", call->message);
	if (!outage_breaks_quorum(&writer->ticket.outage, writer->map, group))
		return call->status == STATUS_BUSY ? restore_check_evacuation(writer, group) : STATUS_OK;
	text_init(&text, phrase, sizeof(phrase));
	outage_describe(&writer->ticket.outage, writer->map, group, &text);
	return backup_fail(writer->error, STATUS_QUORUM_UNAVAILABLE, "%s", phrase);
}

/* Reads succeed on a full disk, so success_ns does not show this stall. */
static enum status check_space(
	struct restore_writer *writer, const struct restore_batch *batch, const struct restore_reply *call)
{
	if (call->status != STATUS_BUSY || strstr(call->message, status_text(STATUS_NO_SPACE)) == NULL)
		return STATUS_OK;
	if (writer->full_ns == 0)
		writer->full_ns = batch->sent_ns;
	if (restore_now(writer) - writer->full_ns < FULL_S * SECOND_NS)
		return STATUS_OK;
	return backup_fail(writer->error, STATUS_QUORUM_UNAVAILABLE, "%s", call->message);
}

static bool is_refusal(const struct restore_reply *call)
{
	return call->status == STATUS_RESIDENCY_REFUSED || call->status == STATUS_INVALID ||
	       call->status == STATUS_POLICY_MISMATCH || call->status == STATUS_HELD;
}

static uint64_t home_found(const struct restore_batch *batch, const struct restore_reply *call)
{
	return call->status == STATUS_POLICY_MISMATCH && batch->route.shard == 0 ? call->home : 0;
}

/* Prepares to route the rows of the batch under review again. */
static enum status retry(struct restore_writer *writer, const struct restore_reply *call)
{
	struct restore_review *review = &writer->review;
	const bool refused = is_refusal(call), fenced = call->status == STATUS_ACCESS_DENIED;

	if (writer->port->moment.stop)
		return restore_cancelled(writer->error);
	if (call->status == STATUS_NO_MEMORY)
		return backup_no_memory(writer->error);
	/* Nothing was written while the target was unreachable. */
	if (writer->port->moment.resumed_ns > writer->success_ns)
		writer->success_ns = writer->port->moment.resumed_ns;
	if (!refused && has_stalled(writer, STALL_S))
		return backup_fail(writer->error, STATUS_QUORUM_UNAVAILABLE, "no write has succeeded for %d s: %s",
			STALL_S, call->message);
	review->stage = REVIEW_FAILURE;
	review->failure = call;
	review->may_be_down =
		!refused && !fenced && review->batch->ticket == writer->ticket.id && has_stalled(writer, DOWN_S);
	catch_up(writer, review->batch, fenced || home_found(review->batch, call) != 0 || review->may_be_down);
	return STATUS_OK;
}

static enum status retry_row(struct restore_writer *writer, struct restore_row *row)
{
	const struct restore_review *review = &writer->review;
	const uint64_t found_home = home_found(review->batch, review->failure);

	row->expected = 0;
	row->history.alias_exists = false;
	if (review->failure->status == STATUS_HELD && review->batch->count > 1)
		row->history.alone = true;
	else
		row->history.refusals += is_refusal(review->failure);
	row->history.found_home = found_home != 0 ? found_home : row->history.found_home;
	if (row->history.refusals < REFUSALS_MAX)
		return restore_route_again(writer, row, review->batch->route.entries);
	give_up(writer, row, found_home, review->failure);
	return STATUS_OK;
}

/* An alias has several writes, so a stop does not come between them. */
static enum status end_review(struct restore_writer *writer)
{
	const bool stops = writer->port->moment.stop && writer->review.batch->alias == NULL;

	restore_batch_free(writer, writer->review.batch);
	writer->review.batch = NULL;
	return stops ? restore_cancelled(writer->error) : STATUS_OK;
}

static bool is_unchanged(const struct restore_reply *read, const struct restore_row *row)
{
	return read->large == row->large && bytes_equal(read->value, row->value) &&
	       read->expires_us < row->expires_us + 1000 && row->expires_us < read->expires_us + 1000;
}

/* All reads have succeeded. Counts the rows that need no write, and adds the others to `rest`. */
static bool compare(struct restore_writer *writer, const struct restore_batch *batch, struct restore_batch *rest)
{
	struct restore_cursor rows = restore_batch_rows(batch);
	struct restore_row row;

	writer->read_first = false;
	for (uint32_t i = 0; restore_batch_next(&rows, &row); i++) {
		const struct restore_reply *read = &batch->calls.at[i];
		const bool found = read->status == STATUS_OK;

		writer->read_first |= found;
		row.expected = found ? read->version : 0;
		if (found && batch->route.entries)
			continue;
		/* A subject's present holds always stay, and no flag replaces them. */
		if (found && (key_is_hold_row(row.key) || (!batch->hides_values && is_unchanged(read, &row))))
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

static uint64_t rows_written(const struct restore_writer *writer)
{
	const uint64_t *counts = writer->progress->counts;

	return counts[RESTORE_WRITTEN] + counts[RESTORE_REPLACED] + counts[RESTORE_SUBJECTS];
}

/* Whether this is a dry run that has counted another row since rows_written() was `before`. */
static bool would_write(const struct restore_writer *writer, uint64_t before)
{
	return writer->request->mode != RESTORE_WRITE && rows_written(writer) > before;
}

static enum status finish_reads(struct restore_writer *writer, struct restore_batch *batch)
{
	for (uint32_t i = 0; i < batch->calls.count; i++)
		if (batch->calls.at[i].status != STATUS_OK && batch->calls.at[i].status != STATUS_NOT_FOUND)
			return retry(writer, &batch->calls.at[i]);
	if (batch->route.probe != PROBE_NONE) {
		writer->review.stage = REVIEW_PROBED_ROWS;
		writer->review.confirmed = restore_finish_probe(writer, batch);
		return STATUS_OK;
	}
	writer->success_ns = restore_now(writer);
	const uint64_t written = rows_written(writer);
	struct restore_batch *rest = restore_batch_new(&batch->route, batch->ticket);
	const bool compared = rest != NULL && compare(writer, batch, rest);
	enum status status = compared ? STATUS_OK : backup_no_memory(writer->error);

	if (compared && (rest->count > 0 || would_write(writer, written)))
		status =
			restore_predict_space(writer, (struct outage_group){ batch->route.policy, batch->route.shard });
	if (status == STATUS_OK && rest->count > 0)
		restore_send_write(writer, rest);
	else
		restore_batch_free(writer, rest);
	return status == STATUS_OK ? end_review(writer) : status;
}

static void finish_write(struct restore_writer *writer, const struct restore_batch *batch)
{
	struct restore_cursor rows = restore_batch_rows(batch);
	struct restore_row row;

	writer->success_ns = restore_now(writer);
	writer->full_ns = 0;
	restore_window_sample(&writer->window, batch->parts.size, writer->success_ns - batch->sent_ns);
	while (restore_batch_next(&rows, &row)) {
		restore_count_written(writer, batch->route.entries, &row);
	}
}

static enum status finish_alias(struct restore_writer *writer, struct restore_batch *batch)
{
	const struct alias_outcome outcome = restore_alias_continue(writer, batch);

	if (outcome.next == ALIAS_NO_SPACE)
		return STATUS_QUORUM_UNAVAILABLE;
	if (outcome.next == ALIAS_SENT) {
		writer->review.batch = NULL;
		return STATUS_OK;
	}
	if (outcome.next == ALIAS_COUNTED) {
		writer->full_ns = 0;
		writer->success_ns = restore_now(writer);
		return end_review(writer);
	}
	if (outcome.next == ALIAS_ROUTE_AGAIN || has_stalled(writer, STALL_S) || writer->port->moment.stop)
		return retry(writer, outcome.failure);
	writer->review.stage = REVIEW_ALIAS;
	catch_up(writer, batch, outcome.failure->status == STATUS_ACCESS_DENIED);
	return check_space(writer, batch, outcome.failure);
}

/* NULL while its calls are open. */
static struct restore_batch *take_oldest(struct restore_writer *writer)
{
	struct restore_batch *batch = LIST_ENTRY(writer->sent.next, struct restore_batch, link);

	assert(writer->sent_count > 0 && writer->review.batch == NULL);
	if (restore_awaits(writer->port, &batch->calls))
		return NULL;
	list_remove(&batch->link);
	writer->sent_count--;
	writer->sent_rows -= batch->count;
	writer->sent_bytes -= batch->parts.size;
	if (batch->calls.count > 0 && batch->calls.at[0].yields)
		writer->window.shared_ns = restore_now(writer);
	return batch;
}

enum status restore_finish_oldest(struct restore_writer *writer)
{
	struct restore_batch *batch = take_oldest(writer);

	if (batch == NULL)
		return STATUS_OK;
	writer->review = (struct restore_review){ .batch = batch, .rows = restore_batch_rows(batch) };
	if (batch->calls.out_of_memory)
		return backup_no_memory(writer->error);
	if (batch->alias != NULL)
		return finish_alias(writer, batch);
	if (batch->reads)
		return finish_reads(writer, batch);
	if (batch->calls.at[0].status == STATUS_OK) {
		finish_write(writer, batch);
		return end_review(writer);
	}
	if (batch->calls.at[0].status != STATUS_CONFLICT)
		return retry(writer, &batch->calls.at[0]);
	writer->review.batch = NULL;
	restore_calls_clear(writer->port, &batch->calls);
	restore_send_reads(writer, batch);
	return STATUS_OK;
}

enum status restore_continue_review(struct restore_writer *writer)
{
	struct restore_review *review = &writer->review;
	struct restore_batch *batch = review->batch;
	struct restore_row row;

	if (review->stage == REVIEW_ALIAS) {
		review->batch = NULL;
		(void)restore_alias_read(writer, batch);
		return STATUS_OK;
	}
	if (review->stage == REVIEW_FAILURE) {
		const enum status status =
			review->may_be_down ? check_available(writer, batch, review->failure) : STATUS_OK;

		review->stage = REVIEW_FAILED_ROWS;
		return status == STATUS_OK ? check_space(writer, batch, review->failure) : status;
	}
	if (restore_batch_next(&review->rows, &row))
		return review->stage == REVIEW_FAILED_ROWS ? retry_row(writer, &row)
							   : restore_route_probed(writer, &row);
	restore_send_all_open(writer);
	return end_review(writer);
}

/* So that a job that fails or is cancelled counts all that it wrote. */
void restore_drop_oldest(struct restore_writer *writer)
{
	struct restore_batch *batch = take_oldest(writer);

	if (batch != NULL && batch->alias == NULL && !batch->reads && batch->calls.count > 0 &&
		batch->calls.at[0].status == STATUS_OK)
		finish_write(writer, batch);
	restore_batch_free(writer, batch);
}
