/* See term_history.h. */
#include "replication/recovery/term_history.h"

#include <string.h>

void term_history_truncate(struct term_history *history, uint64_t from_index)
{
	while (history->count > 0 && history->at[history->count - 1].first >= from_index)
		history->count--;
}

void term_history_add(struct term_history *history, struct term_record record)
{
	term_history_truncate(history, record.first);
	if (history->count == TERM_HISTORY_MAX) {
		history->count--;
		memmove(history->at, history->at + 1, history->count * sizeof(history->at[0]));
	}
	history->at[history->count++] = record;
}

uint64_t term_history_id(const struct term_history *history, uint64_t term)
{
	for (uint32_t i = history->count; i-- > 0;)
		if (history->at[i].term == term)
			return history->at[i].id;
	return 0;
}

bool term_history_differs(const struct term_history *history, uint64_t term, uint64_t id)
{
	uint64_t own = term_history_id(history, term);
	return own != 0 && id != 0 && own != id;
}

static bool record_excludes(const struct term_record *record, struct log_position entry)
{
	if (record->first <= entry.index)
		return record->term > entry.term;
	return record->term <= entry.term || (record->previous_term != 0 && record->previous_term < entry.term);
}

bool term_history_conflicts(
	const struct term_history *own, struct log_position committed, const struct term_history *other)
{
	for (uint32_t i = 0; i < other->count; i++) {
		const struct term_record *record = &other->at[i];
		if (term_history_differs(own, record->term, record->id))
			return true;
		if (committed.term != 0 && record_excludes(record, committed))
			return true;
	}
	return false;
}

void term_history_encode(const struct term_history *history, uint64_t last_index, struct packer *packer)
{
	for (uint32_t i = 0; i < history->count && history->at[i].first <= last_index; i++) {
		pack_u64(packer, history->at[i].term);
		pack_u64(packer, history->at[i].first);
		pack_u64(packer, history->at[i].id);
		pack_u64(packer, history->at[i].previous_term);
	}
}

enum status term_history_decode(struct bytes bytes, struct term_history *history)
{
	struct unpacker unpacker;
	unpack_init(&unpacker, bytes);
	history->count = 0;
	while (!unpack_end(&unpacker)) {
		struct term_record record;
		record.term = unpack_u64(&unpacker);
		record.first = unpack_u64(&unpacker);
		record.id = unpack_u64(&unpacker);
		record.previous_term = unpack_u64(&unpacker);
		if (unpacker.bad || history->count == TERM_HISTORY_MAX ||
			(history->count > 0 && record.first <= history->at[history->count - 1].first))
			return STATUS_CORRUPT;
		history->at[history->count++] = record;
	}
	return STATUS_OK;
}
