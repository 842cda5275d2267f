/* Reads several keys as of one instant. Each key is read twice, and the second round starts after the first has ended.
 * If no key changed, all rows were current between the rounds. A strong read waits for intents, so it cannot miss part
 * of a transaction that was committed by then.
 *
 * After two failures the keys are also locked, so that writers cannot starve the read. The result never depends on
 * those locks: they may be refused, or expire. */
#include "client/routing/txn/coordinator_internal.h"

enum { ATTEMPTS_WITHOUT_LOCKS = 2 };

static void changed(struct coordinator *coordinator)
{
	coordinator_fail_attempt(coordinator, "other clients kept changing the keys until the timeout");
}

void snapshot_begin(struct coordinator *coordinator)
{
	coordinator->bytes_read = 0;
	coordinator->snapshot = coordinator->piece_count <= 1;
	if (coordinator->spec.absence_count > 0)
		coordinator_queue_all(coordinator, PHASE_READING_ABSENT, PIECE_READ);
	else if (coordinator->attempts > ATTEMPTS_WITHOUT_LOCKS || coordinator->spec.request.only_locks)
		coordinator_queue_all(coordinator, PHASE_LOCKING, PIECE_LOCK);
	else
		coordinator_queue_all(coordinator, PHASE_READING, PIECE_READ);
}

static void finish(struct coordinator *coordinator, enum status status, const char *text)
{
	coordinator_decide(coordinator, status, text);
	coordinator_fail_attempt(coordinator, ""); /* Releases the locks. */
}

void snapshot_advance(struct coordinator *coordinator)
{
	if (coordinator->spec.request.only_locks) {
		coordinator->phase = PHASE_HOLDING;
		coordinator_decide(coordinator, STATUS_OK, "");
		return;
	}
	coordinator->outcome.is_snapshot = coordinator->snapshot || coordinator->phase == PHASE_CHECKING;
	if (coordinator->phase == PHASE_LOCKING)
		coordinator_queue_all(coordinator, PHASE_READING, PIECE_READ);
	else if (coordinator->phase == PHASE_READING && !coordinator->snapshot && !coordinator->spec.reads_once)
		coordinator_queue_all(coordinator, PHASE_CHECKING, PIECE_READ);
	else
		finish(coordinator, STATUS_OK, "");
}

static bool keep(
	struct coordinator *coordinator, struct piece_member *member, const struct reply_row *row, uint64_t index)
{
	static const struct reply_row absent;

	member->part.version = row->version;
	member->read_index = index;
	coordinator->bytes_read += member->part.key.size + row->value.size;
	if (row->large && coordinator->spec.request.limit != 1) {
		coordinator->outcome.key = member->part.key;
		finish(coordinator, STATUS_TOO_LARGE, "a value is larger than 1 MiB; read that key alone, as a stream");
		return false;
	}
	if (coordinator->bytes_read > COORDINATOR_BYTES_MAX)
		finish(coordinator, STATUS_TOO_LARGE, "the keys and values exceed 16 MiB; read fewer keys at a time");
	else if (!coordinator->spec.keep(coordinator->spec.arg, member->position, row->version != 0 ? row : &absent))
		finish(coordinator, STATUS_NO_MEMORY, "");
	return !coordinator->failed;
}

/* Whether the row was the same throughout, and not only at both ends. Versions are never reused, but a key can be put
 * and deleted again. The row of an absent key has a log index after which it was not deleted. */
static bool is_unchanged(const struct reply_row *row, uint64_t version, uint64_t index)
{
	return row->version == version && (version != 0 || row->expires_us <= index);
}

struct read_source read_source_of(const struct piece_result *result)
{
	const struct operation_machine *operation = result->operation;

	return (struct read_source){ .shard = result->shard,
		.map_epoch = result->reply->map_epoch,
		.subject_id = operation->step != 0 ? operation->subject.place.id : 0,
		.generation = operation->step != 0 ? operation->subject.place.generation : 0 };
}

bool check_row_count(struct coordinator *coordinator, const struct piece_result *result, uint32_t asked)
{
	const struct message_reply *reply = result->reply;

	if (reply->row_count > 0 && reply->row_count <= asked && reply->more == (reply->row_count < asked))
		return true;
	finish(coordinator, STATUS_INVALID, "the node's reply has the wrong number of rows");
	return false;
}

/* Remembers the source of the piece's first reply. False: this reply has another. */
static bool same_source(struct piece *piece, const struct piece_result *result)
{
	const struct read_source source = read_source_of(result);

	if (piece->source.shard == 0)
		piece->source = source;
	return memcmp(&piece->source, &source, sizeof(source)) == 0;
}

static void rows_read(struct coordinator *coordinator, struct piece *piece, const struct piece_result *result)
{
	const struct message_reply *reply = result->reply;
	const bool comparable = same_source(piece, result);

	coordinator->snapshot &= reply->version == 1 && !reply->more;
	for (uint32_t i = 0; i < reply->row_count && !coordinator->failed; i++) {
		struct piece_member *member = &coordinator->members[piece->first + piece->rows_read++];
		const struct reply_row *row = &reply->rows[i];
		const bool first_round = coordinator->phase == PHASE_READING;
		if ((row->version == 0 && !comparable) ||
			(!first_round && !is_unchanged(row, member->part.version, member->read_index)))
			changed(coordinator);
		else if (first_round)
			keep(coordinator, member, row, reply->index);
	}
	if (piece->rows_read == piece->count)
		piece->rows_read = 0;
	else if (!coordinator->failed)
		coordinator_queue(coordinator, piece, PIECE_READ);
}

/* The subject has no home, no marker yet, or is being erased. If that holds in both rounds, it can have had keys in
 * between only if it was erased: then either the erasure is still running, or the directory entry has changed. */
static void found_keyless(struct coordinator *coordinator, struct piece *piece, const struct piece_result *result)
{
	const uint64_t erasing_id = result->operation->subject.erasing_id;

	if (coordinator->phase == PHASE_READING ? piece->rows_read > 0
						: !piece->keyless || piece->erasing_id != erasing_id) {
		changed(coordinator);
		return;
	}
	piece->keyless = true;
	piece->erasing_id = erasing_id;
	for (uint32_t i = 0; coordinator->phase == PHASE_READING && i < piece->count; i++)
		if (!keep(coordinator, &coordinator->members[piece->first + i], &(struct reply_row){ 0 }, 0))
			return;
	if (coordinator->snapshot || coordinator->spec.reads_once)
		return;
	piece->at_entry = true;
	coordinator_queue(coordinator, piece, PIECE_READ);
}

static void entry_read(struct coordinator *coordinator, struct piece *piece, const struct piece_result *result)
{
	const struct reply_row *row = &result->reply->rows[0];
	const bool comparable = same_source(piece, result);

	if (coordinator->phase == PHASE_READING) {
		piece->entry_version = row->version;
		piece->entry_index = result->reply->index;
	} else if (!comparable || !is_unchanged(row, piece->entry_version, piece->entry_index)) {
		changed(coordinator);
	}
}

void snapshot_ended(struct coordinator *coordinator, struct piece *piece, const struct piece_result *result)
{
	const bool at_entry = piece->at_entry;
	const uint32_t asked = at_entry ? 1 : piece->count - piece->rows_read;

	piece->at_entry = false;
	if (result->status == STATUS_NOT_FOUND)
		found_keyless(coordinator, piece, result);
	else if (result->status != STATUS_OK)
		coordinator_refused(coordinator, piece, result);
	else if (!check_row_count(coordinator, result, asked))
		return;
	else if (at_entry)
		entry_read(coordinator, piece, result);
	else if (piece->keyless)
		changed(coordinator);
	else
		rows_read(coordinator, piece, result);
}
