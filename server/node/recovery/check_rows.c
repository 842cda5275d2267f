/* Scans all rows of a shard for a check, and deletes those with a fault that the request names; see check_session.h.
 * A slice reads rows, and then the markers of their subjects. Only counts and hashes leave the node (K7). */
#include "base/time_units.h"
#include "policy/recovery/strays.h"
#include "replication/group/hlc.h"
#include "server/node/recovery/check_session.h"
#include "wire/txn.h"

enum {
	SLICES_MAX = 64, /* For one request, which also ends after this time: */
	REQUEST_MS = 250,
	ALIAS_BYTES_MAX = 128 << 10, /* It ends too once it has listed this much. */
	NO_FAULT = ROW_FAULTS,
	COMMAND_SIZE_MAX = 2 * (ROW_KEY_MAX + TXN_PART_HEAD_MAX) + SUBJECT_ROW_KEY_MAX + TXN_PART_HEAD_MAX,
};

struct scanned_row {
	struct bytes key;
	uint64_t version;
	/* If the row is a key of a subject that may live in this shard; otherwise `subject.binding` is NULL. */
	struct subject subject;
	const struct found_row *marker; /* The subject's job row follows. */
	uint64_t marker_version;
	bool open; /* The marker is OPEN, and older than the slice. */
};

static void retry(struct check_session *session)
{
	check_reply(session, CHECK_WAIT, false, bytes_of(NULL, 0));
}

/* The shard, unless the read has failed or the map has changed since the slice began. */
static const struct map_shard *slice_shard(const struct check_session *session, const struct row_reader *read)
{
	const bool valid =
		read->job.status == STATUS_OK && node_map_in_force(session->node)->epoch == session->map_epoch;

	return valid ? check_shard(session) : NULL;
}

/* Steps to the next row. Returns true if it starts a run of a subject's keys. */
static bool starts_run(const struct cluster_map *map, const struct map_shard *shard, const struct found_row *found,
	struct scanned_row *row)
{
	const struct subject previous = row->subject;

	row->key = buffer_bytes(found->key);
	if (subject_of_key(map, row->key, &row->subject) != SUBJECT_KEY_USER || !map_lives_in(map, shard, row->key))
		row->subject.binding = NULL;
	return row->subject.binding != NULL &&
	       (previous.binding == NULL || !hash128_equal(previous.hash, row->subject.hash));
}

/* K1: a marker that is newer than the slice says nothing about its rows. */
static unsigned judge_subject_row(const struct check_session *session, struct scanned_row *row)
{
	struct subject_marker marker;
	struct stored_value stored;

	row->marker_version = 0;
	if (row->marker->row == NULL)
		return ROWS_UNMARKED;
	if (stored_value_decode(buffer_bytes(row->marker->row), &stored) != STATUS_OK ||
		subject_marker_decode(stored.value, &marker) != STATUS_OK || stored.version > session->version_max)
		return NO_FAULT;
	row->marker_version = stored.version;
	row->open = marker.state == SUBJECT_OPEN;
	if (marker.state == SUBJECT_TOMBSTONE)
		return ROWS_BURIED;
	if (marker.state == SUBJECT_LEFT || marker.state == SUBJECT_ERASING)
		return marker.intact || row->marker[1].row != NULL ? NO_FAULT : ROWS_RETIRED;
	return marker.state == SUBJECT_OPEN && lost_erasures_have_key(session->erasures, row->key, row->version)
		       ? ROWS_ERASED
		       : NO_FAULT;
}

static unsigned judge_row(const struct check_session *session, const struct map_shard *shard, struct scanned_row *row)
{
	const struct cluster_map *map = node_map_in_force(session->node);
	const struct lost_period lost = { hlc_wall_us(session->loss.survived), hlc_wall_us(session->loss.resumed) };
	struct subject subject;

	if (row->subject.binding != NULL)
		return judge_subject_row(session, row);
	if (map_lives_in(map, shard, row->key))
		return subject_of_key(map, row->key, &subject) == SUBJECT_KEY_OUTSIDE &&
				       lost_erasures_have_key(session->erasures, row->key, row->version)
			       ? ROWS_ERASED
			       : NO_FAULT;
	const enum stray stray = stray_explain(map, shard, row->key, hlc_wall_us(row->version), lost);
	if (stray == STRAY_MOVING)
		return NO_FAULT;
	return stray == STRAY_LEFT_BEHIND ? ROWS_LEFT_BEHIND : ROWS_MISPLACED;
}

/* K8: if the key lives in another shard of the policy, backups must not take the purge for its deletion. */
static void purge_row(struct check_session *session, const struct scanned_row *row, unsigned fault)
{
	const struct cluster_map *map = node_map_in_force(session->node);
	const struct map_shard *owner = map_shard_of(map, session->hosted->policy, row->key);
	struct command command = { .kind = COMMAND_PURGE,
		.range = owner != NULL && map_lives_in(map, owner, row->key) };
	uint8_t packed[COMMAND_SIZE_MAX];
	struct packer rows;

	pack_init(&rows, packed, sizeof(packed));
	const bool added = command_row_add(
		COMMAND_PURGE, &rows, &(struct command_row){ .version = row->version, .key = row->key });
	assert(added);
	command.value = pack_result(&rows);
	check_propose(session, &command, fault);
}

/* An erased key of an open subject is deleted as by a client, so that watches and a running move see it. */
static void delete_row(struct check_session *session, const struct scanned_row *row, unsigned fault)
{
	struct command command = { .kind = COMMAND_TXN };
	uint8_t packed[COMMAND_SIZE_MAX];
	struct packer parts;

	pack_init(&parts, packed, sizeof(packed));
	if (fault == ROWS_ERASED)
		txn_part_pack(
			&(struct txn_part){ .kind = TXN_EXPECT, .key = row->key, .version = row->version }, &parts);
	txn_part_pack(&(struct txn_part){ .kind = TXN_DELETE, .key = row->key }, &parts);
	assert(!parts.overflow);
	command.value = pack_result(&parts);
	if (row->subject.binding != NULL)
		command.guard = (struct command_guard){ .kind = fault == ROWS_ERASED ? GUARD_CLIENT : GUARD_SILENT,
			.marker = buffer_bytes(row->marker->key),
			.version = row->marker_version };
	check_propose(session, &command, fault);
}

/* Returns true if it has proposed the row's deletion. */
static bool take_row(struct check_session *session, const struct map_shard *shard, struct scanned_row *row)
{
	const unsigned fault = judge_row(session, shard, row);

	if (fault == NO_FAULT)
		return false;
	session->totals.rows[fault]++;
	session->totals.written_since +=
		fault == ROWS_RETIRED && session->loss.resumed != 0 && row->version >= session->loss.resumed;
	if ((session->deletes >> fault & 1) == 0)
		return false;
	(fault == ROWS_LEFT_BEHIND || fault == ROWS_MISPLACED ? purge_row : delete_row)(session, row, fault);
	return true;
}

/* The same for a row that take_row() has left in place. */
static bool take_alias(struct check_session *session, const struct map_shard *shard, const struct scanned_row *row,
	const struct stored_value *stored)
{
	if (!map_lives_in(node_map_in_force(session->node), shard, row->key) ||
		!check_list_alias(session, row->key, stored, row->open))
		return false;
	delete_row(session, row, ROWS_ERASED);
	return true;
}

static void end_slice(struct check_session *session, bool proposed)
{
	const struct node *node = session->node;

	buffer_unref(session->scanned);
	session->scanned = session->rows->last;
	session->rows->last = NULL;
	session->totals.ended = session->scanned == NULL;
	if (proposed || session->totals.ended || ++session->slices == SLICES_MAX ||
		session->aliases.size > ALIAS_BYTES_MAX || node_now_ns(node) > session->used_ns + REQUEST_MS * MS_NS) {
		check_proposals_made(session);
		return;
	}
	session->proposals = 0;
	subject_read_free(session->rows);
	subject_read_free(session->markers);
	session->rows = session->markers = NULL;
	check_scan(session);
}

static void judge_slice(void *arg)
{
	struct check_session *session = arg;
	const struct row_reader *rows = session->rows, *markers = session->markers;
	const struct map_shard *shard = slice_shard(session, markers);
	struct scanned_row row = { 0 };
	struct stored_value stored;
	bool proposed = false;

	if (shard == NULL || markers->named < markers->count || !check_aliases_ready(session)) {
		retry(session);
		return;
	}
	session->proposals = 1;
	for (uint32_t i = 0, runs = 0; i < rows->count; i++) {
		if (starts_run(node_map_in_force(session->node), shard, &rows->rows[i], &row))
			row.marker = &markers->rows[2 * (size_t)runs++];
		if (stored_value_decode(buffer_bytes(rows->rows[i].row), &stored) != STATUS_OK)
			continue;
		row.version = stored.version;
		row.open = false;
		proposed = take_row(session, shard, &row) || take_alias(session, shard, &row, &stored) || proposed;
	}
	end_slice(session, proposed);
}

static void read_markers(void *arg)
{
	struct check_session *session = arg;
	const struct map_shard *shard = slice_shard(session, session->rows);
	struct row_reader *markers = session->markers = subject_read_new(READ_VALUES);
	bool valid = shard != NULL && markers != NULL;
	uint8_t key[SUBJECT_ROW_KEY_MAX];
	struct scanned_row row = { 0 };

	for (uint32_t i = 0; valid && i < session->rows->count; i++)
		valid = !starts_run(node_map_in_force(session->node), shard, &session->rows->rows[i], &row) ||
			(row_reader_add(markers, subject_row_key(&row.subject, SUBJECT_ROW_MARKER, key)) &&
				row_reader_add(markers, subject_row_key(&row.subject, SUBJECT_ROW_JOB, key)));
	if (!valid) {
		retry(session);
	} else if (markers->count == 0) {
		judge_slice(session);
	} else {
		subject_read_notify(markers, judge_slice, session);
		subject_read_start(markers, session->node, session->hosted, NULL, bytes_of(NULL, 0));
	}
}

void check_scan(struct check_session *session)
{
	if (session->totals.ended) /* The last answer was lost. */
		check_reply(session, CHECK_READY, true, bytes_of(NULL, 0));
	else
		check_read(session, bytes_of(NULL, 0), buffer_bytes(session->scanned), read_markers);
}
