/* See journal_limit.h. */
#include "storage/journal/journal_limit.h"

#include <assert.h>

#include "storage/journal/journal_internal.h"

enum {
	SEGMENTS_PER_LIMIT = 8,
	ROLL_SIZE_MIN = 4 << 20,
	OVERSIZE_MIN = 16 << 20, /* Above a segment that ends at ROLL_SIZE_MIN, with its reserve. */
};

uint64_t journal_size(const struct journal *journal)
{
	uint64_t size = journal->prepared.allocated;
	for (size_t i = 0; i < journal->segment_count; i++)
		size += journal->segments[i].allocated;
	return size;
}

/* The oldest segment that may stay. A quarter of the limit is left for what is written while the others are emptied,
 * and for a free segment to recycle. */
static uint64_t first_within(const struct journal *journal, uint64_t limit)
{
	if (journal->segment_count == 0)
		return 0;
	size_t first = journal->segment_count - 1;
	uint64_t size = journal->segments[first].allocated;
	while (first > 0 && size + journal->segments[first - 1].allocated <= limit - limit / 4)
		size += journal->segments[--first].allocated;
	return journal->segments[first].sequence;
}

uint64_t journal_last_beyond(const struct journal *journal, uint64_t group, uint64_t limit)
{
	const struct group_log *log = index_find(&journal->index, group);
	const uint64_t first = first_within(journal, limit);
	for (uint32_t i = log ? log->run_count : 0; i-- > 0;)
		if (log->runs[i].segment < first)
			return log->runs[i].first + log->runs[i].count - 1;
	return 0;
}

/* A segment from a time when the limit was higher. */
static bool is_oversize(const struct segment *segment, uint64_t limit)
{
	return segment->allocated > limit / 2 && segment->allocated > OVERSIZE_MIN;
}

/* This takes no write, so it works on a full disk. If a crash brings a file back, it is still free. */
static void unlink_free(struct journal *journal, uint64_t limit)
{
	char path[DISK_PATH_MAX];
	while (journal->segment_count > 0 && journal->segments[0].sequence < journal->needed &&
		(journal_size(journal) > limit || is_oversize(&journal->segments[0], limit))) {
		const uint64_t sequence = journal->segments[0].sequence;
		assert(index_segment_live(&journal->index, sequence) == 0);
		journal_path(journal->dir, sequence, path);
		if (disk_remove(path) != STATUS_OK)
			return;
		journal_segment_drop(journal, sequence, false);
	}
}

/* Every open begins a segment. Without this, each would abandon a reserve and need the space for another. The block
 * behind the last batch stays, because it holds the ACKED record. */
enum status journal_release_tails(struct journal *journal)
{
	uint64_t free_bytes;
	if (disk_free_bytes(journal->dir, &free_bytes) != STATUS_OK || free_bytes > OVERSIZE_MIN)
		return STATUS_OK;
	unlink_free(journal, 0);
	for (size_t i = 0; i < journal->segment_count; i++) {
		struct segment *segment = &journal->segments[i];
		const uint64_t size = align_up(segment->end, JOURNAL_BLOCK) + JOURNAL_BLOCK;
		if (segment->sequence < journal->needed || segment->end < JOURNAL_DATA_BEGIN ||
			size >= segment->allocated)
			continue;
		const enum status status = disk_truncate(segment->file, size);
		if (status == STATUS_OK)
			segment->allocated = size;
		else if (status != STATUS_NO_SPACE)
			return status;
	}
	return STATUS_OK;
}

/* Only a flush declares segments free, so one state is also written if they are empty and nothing else is pending. */
static void rewrite_states(struct journal *journal, uint64_t first)
{
	const bool oldest_is_empty = index_oldest_live(&journal->index) > journal->needed;
	for (size_t i = 0; i < journal->index.slot_count; i++) {
		struct group_log *log = journal->index.slots[i];
		if (!log || log->state_segment == 0 || log->state_ticket > journal->durable)
			continue;
		if (log->state_segment >= first && !(oldest_is_empty && journal->last == journal->durable))
			continue;
		if (journal_push_state(journal, log, RECORD_STATE) != STATUS_OK)
			return;
	}
}

bool journal_set_limit(struct journal *journal, uint64_t limit)
{
	if (journal->failed)
		return false;
	journal->roll_size = limit / SEGMENTS_PER_LIMIT > ROLL_SIZE_MIN ? limit / SEGMENTS_PER_LIMIT : ROLL_SIZE_MIN;
	if (!journal->flush) {
		unlink_free(journal, limit);
		if (journal->active && !journal->full &&
			is_oversize(&journal->segments[journal->segment_count - 1], limit))
			journal->roll_wanted = true;
	}
	const uint64_t first = first_within(journal, limit);
	bool beyond = false;
	for (size_t i = 0; i < journal->segment_count && journal->segments[i].sequence < first; i++)
		beyond = beyond || journal->segments[i].sequence >= journal->needed;
	if (beyond)
		rewrite_states(journal, first);
	return beyond || journal->roll_wanted || (journal->segment_count > 1 && journal_size(journal) > limit);
}
