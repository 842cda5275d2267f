/* Reads evidence of absence (client/routing/txn/absence.h). A read returns it. A commit compares it with the caller's,
 * once it has locked those keys and before it prepares any write, so nothing can change them between check and commit.
 */
#include "client/routing/txn/coordinator_internal.h"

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

/* A home that has no marker yet has had no key of the subject, so its refusal is evidence like a read's. */
static void found_keyless(struct coordinator *coordinator, struct piece *piece, const struct piece_result *result)
{
	const struct subject_flow *flow = &result->operation->subject;
	const bool unclaimed = flow->unmarked && flow->erasing_id == 0 && flow->place.home != 0 &&
			       flow->place.home == flow->refused_home;

	piece->erasing_id = flow->erasing_id;
	piece->source = (struct read_source){ .shard = unclaimed ? flow->refused_shard : 0,
		.subject_id = flow->place.id,
		.generation = flow->place.generation };
	piece->entry_index = flow->refused_index;
	piece->at_entry = true;
	coordinator_queue(coordinator, piece, PIECE_READ);
}

/* The same as absence_continues(), but the entry may have been created since. It must be the first, because the keys of
 * a subject that was erased meanwhile have left no trace. */
static bool is_same_subject(const struct key_absence *earlier, const struct key_absence *later, uint64_t deleted_index)
{
	struct key_absence without_entry = *later;

	without_entry.entry_version = 0;
	without_entry.deleted_index = deleted_index;
	return absence_continues(earlier, earlier->entry_version == 0 ? &without_entry : later);
}

/* The subject has a home and has never had keys. From here on, that home's log shows whether they stay absent. */
static void continue_at_home(
	struct coordinator *coordinator, struct piece *piece, const struct key_absence *found, uint64_t deleted_index)
{
	const struct piece_member *members = &coordinator->members[piece->first];

	for (uint32_t i = 0; i < piece->count && !coordinator->failed; i++)
		if (!is_same_subject(&coordinator->spec.absences[members[i].position], found, deleted_index))
			report_change(coordinator, &members[i], 0);
	if (coordinator->failed)
		return;
	piece->source.map_epoch = found->source.map_epoch;
	for (uint32_t i = 0; i < piece->count; i++)
		coordinator->spec.absences[members[i].position] =
			(struct key_absence){ .source = piece->source, .index = piece->entry_index };
	piece->shard = piece->source.shard;
	piece->at_entry = false;
}

static void entry_read(struct coordinator *coordinator, struct piece *piece, const struct piece_result *result)
{
	const struct reply_row *row = &result->reply->rows[0];
	struct key_absence found = absence_of(result, row);

	found.keyless = true;
	found.entry_version = row->version;
	found.erasing_id = piece->erasing_id;
	if (coordinator->phase == PHASE_READING_KEYLESS && piece->source.shard != 0) {
		continue_at_home(coordinator, piece, &found, row->expires_us);
		return;
	}
	for (uint32_t i = 0; i < piece->count && !coordinator->failed; i++) {
		const struct piece_member *member = &coordinator->members[piece->first + i];
		struct key_absence *callers = &coordinator->spec.absences[member->position];
		if (coordinator_reads(coordinator))
			*callers = found;
		else if (!absence_continues(callers, &found))
			report_change(coordinator, member, 0);
	}
}

void absence_ended(struct coordinator *coordinator, struct piece *piece, const struct piece_result *result)
{
	const bool is_locked = !coordinator_reads(coordinator) && coordinator->phase == PHASE_READING_ABSENT;

	if (result->status != STATUS_OK && result->status != STATUS_NOT_FOUND) {
		coordinator_refused(coordinator, piece, result);
	} else if (result->status == STATUS_NOT_FOUND && is_locked) {
		report_change(coordinator, &coordinator->members[piece->first], 0); /* Its subject has been erased. */
	} else if (result->status == STATUS_NOT_FOUND) {
		found_keyless(coordinator, piece, result);
	} else if (check_row_count(coordinator, result, piece->at_entry ? 1 : piece->count - piece->rows_read)) {
		if (piece->at_entry)
			entry_read(coordinator, piece, result);
		else
			rows_read(coordinator, piece, result);
	}
}
