/* Hands out one group's log, at open or after its key has come back. A group is handed out whole or reported as locked,
 * and an entry whose key is unavailable is never taken for a lost one. Runs on the journal's thread, and blocks. */
#include <assert.h>

#include "storage/journal/journal_internal.h"

/* --- locked groups -------------------------------------------------------------------------------------------- */

struct availability {
	struct data_keys *keys;
	bool all; /* Every key that was checked is available. */
};

static void check_key(void *arg, uint32_t key, uint64_t bytes)
{
	struct availability *availability = arg;
	struct data_key found;

	(void)bytes;
	if (availability->all && key != DATA_KEY_NONE)
		availability->all = data_keys_find(availability->keys, key, &found) && found.unlocked;
}

/* A damaged header names no key. */
static enum status check_run(const struct journal *journal, const struct run *run, struct availability *availability)
{
	const struct segment *segment = journal_segment(journal, run->segment);
	uint32_t checked = DATA_KEY_NONE;

	assert(segment);
	for (uint32_t i = 0; i < run->count && !run->lost && segment->encrypted && availability->all; i++) {
		const uint64_t offset = run_offset(run, run->first + i);
		uint8_t head[RECORD_HEADER_SIZE];
		struct record record;
		size_t got;
		const enum status status = journal_read_around(segment->file, offset, head, sizeof(head), &got, NULL);

		if (status != STATUS_OK)
			return status;
		if (got < sizeof(head) ||
			!record_parse(head, record_seed(journal->incarnation, run->segment, offset), &record))
			continue;
		if (record.key != checked)
			check_key(availability, record.key, 0);
		checked = record.key;
	}
	return STATUS_OK;
}

/* KEY_UNAVAILABLE if that holds for any durable entry of the log. */
static enum status check_keys(const struct journal *journal, const struct group_log *log)
{
	struct availability availability = { .keys = journal->keys.data_keys, .all = true };
	enum status status = STATUS_OK;

	for (uint32_t i = 0; i < log->run_count && status == STATUS_OK; i++)
		status = check_run(journal, &log->runs[i], &availability);
	return status == STATUS_OK && !availability.all ? STATUS_KEY_UNAVAILABLE : status;
}

bool journal_has_all_keys(const struct journal *journal)
{
	struct availability availability = { .keys = journal->keys.data_keys, .all = true };

	journal_usage_report(&journal->usage, check_key, &availability);
	return availability.all;
}

/* --- entries -------------------------------------------------------------------------------------------------- */

/* A gap has no record: its term is that of its neighbours when they agree. */
static uint64_t term_of_lost(const struct group_log *log, uint64_t index)
{
	const struct run *run = run_find(log, index);
	uint64_t before, after;

	if (run)
		return run->term;
	index_terms_around(log, index, &before, &after);
	return before == after ? before : 0;
}

/* So that the loss outlives the segment that shows it. */
static enum status note_lost(struct journal *journal, struct group_log *log, uint64_t index, uint64_t term)
{
	const struct record record = { .type = RECORD_LOST, .group = log->group, .index = index, .term = term };
	const struct run *run = run_find(log, index);

	if (run && run->lost && run_offset(run, index) != 0)
		return STATUS_OK;
	return journal_push(journal, log, &record, NULL);
}

typedef enum status entry_fn(
	struct journal *journal, struct group_log *log, uint64_t index, const struct journal_recovery *to);

/* At open, when no entry is pending. */
static enum status recover_entry(
	struct journal *journal, struct group_log *log, uint64_t index, const struct journal_recovery *to)
{
	const struct run *run = run_find(log, index);
	struct record record = { 0 };
	struct buffer *body = NULL;
	enum status status = STATUS_CORRUPT;

	if (run && !run->lost) {
		const struct segment *segment = journal_segment(journal, run->segment);

		assert(segment);
		status = journal_read_record(
			journal, segment->file, run->segment, run_offset(run, index), &record, &body);
	}
	if (status == STATUS_OK && to->entry) {
		const struct journal_entry entry = journal_entry_of_record(&record, body);

		to->entry(to->arg, &entry);
	}
	buffer_unref(body);
	if (status == STATUS_OK || (status == STATUS_KEY_UNAVAILABLE && !to->entry))
		return journal_keys_infer(&journal->keys, log->group, record.key);
	if (status != STATUS_CORRUPT)
		return status;
	const uint64_t term = term_of_lost(log, index);
	if (to->corrupt)
		to->corrupt(to->arg, log->group, index, term);
	return note_lost(journal, log, index, term);
}

static enum status replay_entry(
	struct journal *journal, struct group_log *log, uint64_t index, const struct journal_recovery *to)
{
	struct journal_entry entry;
	struct buffer *body;
	const enum status status = journal_read_entry(journal, log->group, index, &entry, &body);

	if (status == STATUS_OK && to->entry)
		to->entry(to->arg, &entry);
	if (status == STATUS_CORRUPT && to->corrupt)
		to->corrupt(to->arg, log->group, index, term_of_lost(log, index));
	buffer_unref(body);
	return status == STATUS_CORRUPT ? STATUS_OK : status;
}

/* --- groups --------------------------------------------------------------------------------------------------- */

static enum status hand_out_log(
	struct journal *journal, struct group_log *log, const struct journal_recovery *to, entry_fn *hand_out_entry)
{
	enum status status = STATUS_OK;

	if (log->base_index > 0 && to->reset)
		to->reset(to->arg, log->group, log->base_index, log->base_term);
	if (to->state)
		to->state(to->arg, log->group, log->term, log->vote);
	for (uint64_t at = log->base_index + 1; at <= log->last && status == STATUS_OK; at++)
		status = hand_out_entry(journal, log, at, to);
	if (status == STATUS_OK && to->cut)
		to->cut(to->arg, log->group, log->last + 1);
	return status;
}

enum status journal_hand_out(
	struct journal *journal, struct group_log *log, const struct journal_recovery *to, bool has_all_keys)
{
	static const struct journal_recovery nobody;
	const enum status status = has_all_keys ? STATUS_OK : check_keys(journal, log);

	if (status == STATUS_OK)
		return hand_out_log(journal, log, to, recover_entry);
	if (status != STATUS_KEY_UNAVAILABLE || (to->entry && !to->locked))
		return status;
	if (to->locked)
		to->locked(to->arg, log->group);
	return hand_out_log(journal, log, &nobody, recover_entry); /* For its policy and its losses. */
}

enum status journal_replay(struct journal *journal, uint64_t group, const struct journal_recovery *recovery)
{
	struct group_log *log = index_find(&journal->index, group);

	if (journal->failed)
		return STATUS_IO;
	if (!log)
		return STATUS_OK;
	const enum status status = check_keys(journal, log);
	if (status == STATUS_KEY_UNAVAILABLE && recovery->locked)
		recovery->locked(recovery->arg, group);
	return status == STATUS_OK ? hand_out_log(journal, log, recovery, replay_entry) : status;
}
