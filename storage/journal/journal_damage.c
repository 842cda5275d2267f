/* Damage in the journal's files: unreadable blocks, segments that must be replaced, and what is left of the logs after
 * records were lost whose names are unknown. A damaged segment is emptied and unlinked like an erased one. */
#include <stdio.h>
#include <string.h>

#include "storage/journal/journal_internal.h"

enum status journal_read_around(
	struct disk_file *file, uint64_t offset, void *data, size_t size, size_t *got, uint64_t *unreadable_end)
{
	uint64_t file_size;
	enum status status = disk_read(file, offset, data, size, got);

	if (status != STATUS_IO || (status = disk_size(file, &file_size)) != STATUS_OK)
		return status;
	if (offset + size > file_size)
		size = file_size > offset ? (size_t)(file_size - offset) : 0;
	for (*got = 0; *got < size;) {
		const uint64_t at = offset + *got, block_end = align_up(at + 1, JOURNAL_BLOCK);
		const size_t part = block_end - at < size - *got ? (size_t)(block_end - at) : size - *got;
		uint8_t *to = (uint8_t *)data + *got;
		size_t part_got;

		status = disk_read(file, at, to, part, &part_got);
		if (status != STATUS_OK && status != STATUS_IO)
			return status;
		if (status == STATUS_IO || part_got < part) {
			memset(to, 0, part);
			if (unreadable_end && block_end > *unreadable_end)
				*unreadable_end = block_end;
		}
		*got += part;
	}
	return STATUS_OK;
}

bool journal_read_error_passed(struct disk_file *file, uint64_t unreadable_end)
{
	uint8_t byte;
	size_t got;

	return unreadable_end != 0 && disk_read(file, unreadable_end - JOURNAL_BLOCK, &byte, 1, &got) == STATUS_OK;
}

enum status journal_probe_device(const char *dir)
{
	const struct bytes content = bytes_text("probe");
	char path[DISK_PATH_MAX];
	struct disk_file *file = NULL;

	if (snprintf(path, sizeof(path), "%s/PROBE", dir) >= (int)sizeof(path))
		return STATUS_TOO_LARGE;
	enum status status = disk_open(path, DISK_CREATE, &file);

	if (status == STATUS_OK)
		status = disk_write(file, 0, &content, 1);
	if (status == STATUS_OK)
		status = disk_sync(file);
	disk_close(file);
	if (file != NULL && status != STATUS_IO)
		status = disk_remove(path);
	return status == STATUS_NO_SPACE ? STATUS_OK : status; /* A full disk has answered too. */
}

void journal_note_damage(struct journal *journal, uint64_t sequence, bool unreadable)
{
	journal->stats.damaged++;
	journal->stats.unreadable += unreadable;
	if (sequence > journal->damaged_segment)
		journal->damaged_segment = sequence;
}

bool journal_has_damaged_files(const struct journal *journal)
{
	return journal->segment_count > 0 && journal->segments[0].sequence <= journal->damaged_segment;
}

bool journal_write_failed(const struct journal *journal)
{
	return journal->write_failed;
}

uint64_t journal_next_lost(const struct journal *journal, uint64_t group, uint64_t after, uint64_t *term)
{
	const struct group_log *log = index_find(&journal->index, group);

	for (uint32_t i = 0; log && i < log->run_count; i++) {
		const struct run *run = &log->runs[i];

		if (!run->lost || run->first + run->count - 1 <= after)
			continue;
		*term = run->term;
		return run->first > after ? run->first : after + 1;
	}
	return 0;
}

/* --- holes -------------------------------------------------------------------------------------------------------
 *
 * A hole may have held a CUT or a RESET, so entries from its two sides may never have been in one log. Joining them
 * would break Raft's Log Matching property. Two neighbours are known to belong together if
 *   - they have the same term, since one leader then wrote both;
 *   - both were written before the first hole, or both after the last; or
 *   - the lower one was committed before the first hole, so that nothing has replaced it.
 * Otherwise the upper one is declared lost with an unknown term, and the replica cannot use its log across that index.
 */

void journal_note_hole(struct journal *journal, struct journal_holes *holes, struct journal_position at)
{
	for (size_t i = 0; holes->first.segment == 0 && i < journal->index.slot_count; i++) {
		struct group_log *log = journal->index.slots[i];

		if (log)
			log->committed_before_hole =
				log->commit_hint > log->base_index ? log->commit_hint : log->base_index;
	}
	if (holes->first.segment == 0)
		holes->first = at;
	holes->last = at;
}

enum side { BEFORE_HOLES, AMONG_HOLES, AFTER_HOLES };

static enum side side_of(const struct journal_holes *holes, const struct run *run, uint64_t index)
{
	const uint64_t offset = run_offset(run, index); /* 0 for an entry that has just been found lost. */

	if (run->segment < holes->first.segment ||
		(run->segment == holes->first.segment && offset != 0 && offset < holes->first.offset))
		return BEFORE_HOLES;
	if (run->segment > holes->last.segment ||
		(run->segment == holes->last.segment && offset != 0 && offset >= holes->last.offset))
		return AFTER_HOLES;
	return AMONG_HOLES;
}

/* Whether run i may not continue the entry, or the base, that directly precedes it. A gap speaks for itself. */
static bool may_not_follow(const struct journal_holes *holes, const struct group_log *log, uint32_t i)
{
	const struct run *run = &log->runs[i], *before = &log->runs[i > 0 ? i - 1 : 0];
	const uint64_t previous = i > 0 ? before->first + before->count - 1 : log->base_index;
	const enum side side = side_of(holes, run, run->first);

	if (previous + 1 != run->first || previous <= log->committed_before_hole)
		return false;
	if (run->term == (i > 0 ? before->term : log->base_term))
		return false;
	if (i == 0)
		return side != AFTER_HOLES;
	return side == AMONG_HOLES || side != side_of(holes, before, previous);
}

enum status journal_separate_at_holes(struct journal *journal, const struct journal_holes *holes, struct group_log *log)
{
	enum status status = STATUS_OK;

	if (holes->first.segment == 0)
		return STATUS_OK;
	for (uint32_t i = log->run_count; i-- > 0 && status == STATUS_OK;)
		if (may_not_follow(holes, log, i))
			status = index_put(&journal->index, log, log->runs[i].first, 0, log->runs[i].segment, 0, true);
	/* A later hint may be about entries that a hole held. All ones is not an index, and must stay. */
	if (log->commit_hint != UINT64_MAX && log->commit_hint > log->committed_before_hole)
		log->commit_hint = log->committed_before_hole;
	return status;
}
