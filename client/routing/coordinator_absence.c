/* Reads evidence of absence (client/routing/absence.h). A read returns it. A commit compares it with the caller's, once
 * it has locked those keys and before it prepares any write, so nothing can change them between check and commit. */
#include "client/routing/coordinator_internal.h"

bool absence_continues(const struct key_absence *earlier, const struct key_absence *later)
{
	if (!absence_is_known(earlier) || memcmp(&earlier->source, &later->source, sizeof(earlier->source)) != 0)
		return false;
	if (earlier->keyless != later->keyless || earlier->erasing_id != later->erasing_id ||
		earlier->entry_version != later->entry_version)
		return false;
	return later->entry_version != 0 || later->deleted_index <= earlier->index;
}

static void report_change(struct coordinator *coordinator, const struct piece_member *member, uint64_t version)
{
	if (coordinator_decide(coordinator, STATUS_CONFLICT, "")) {
		coordinator->outcome.key = member->part.key;
		coordinator->outcome.version = version;
	}
	coordinator_fail_attempt(coordinator, "");
}

static struct key_absence absence_of(const struct piece_result *result, const struct reply_row *row)
{
	return (struct key_absence){ .source = read_source_of(result),
		.index = result->reply->index,
		.deleted_index = row->version == 0 ? row->expires_us : 0 };
}

static void rows_read(struct coordinator *coordinator, struct piece *piece, const struct piece_result *result)
{
	for (uint32_t i = 0; i < result->reply->row_count && !coordinator->failed; i++) {
		const struct piece_member *member = &coordinator->members[piece->first + piece->rows_read++];
		const struct reply_row *row = &result->reply->rows[i];
		const struct key_absence found =
			row->version == 0 ? absence_of(result, row) : (struct key_absence){ 0 };
		struct key_absence *callers = &coordinator->spec.absences[member->position];
		assert(member->of_absence);
		if (coordinator_reads(coordinator))
			*callers = found;
		else if (!absence_continues(callers, &found))
			report_change(coordinator, member, row->version);
	}
	if (piece->rows_read == piece->count)
		piece->rows_read = 0;
	else if (!coordinator->failed)
		coordinator_queue(coordinator, piece, PIECE_READ);
}

static void entry_read(struct coordinator *coordinator, const struct piece *piece, const struct piece_result *result)
{
	struct key_absence found = absence_of(result, &result->reply->rows[0]);

	found.keyless = true;
	found.entry_version = result->reply->rows[0].version;
	found.erasing_id = piece->erasing_id;
	for (uint32_t i = 0; i < piece->count; i++)
		coordinator->spec.absences[coordinator->members[piece->first + i].position] = found;
}

void absence_ended(struct coordinator *coordinator, struct piece *piece, const struct piece_result *result)
{
	if (result->status != STATUS_OK && result->status != STATUS_NOT_FOUND) {
		coordinator_refused(coordinator, piece, result);
	} else if (!coordinator_reads(coordinator) && (piece->at_entry || result->status == STATUS_NOT_FOUND)) {
		report_change(coordinator, &coordinator->members[piece->first], 0); /* Its subject has been erased. */
	} else if (result->status == STATUS_NOT_FOUND) {
		piece->erasing_id = result->operation->subject.erasing_id;
		piece->at_entry = true;
		coordinator_queue(coordinator, piece, PIECE_READ);
	} else if (check_row_count(coordinator, result, piece->at_entry ? 1 : piece->count - piece->rows_read)) {
		if (piece->at_entry)
			entry_read(coordinator, piece, result);
		else
			rows_read(coordinator, piece, result);
	}
}
