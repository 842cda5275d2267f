/* What watches see of subjects. Reserved rows and the rows that a job copies or deletes are not changes. Instead there
 * is a gap where a subject leaves or arrives, because changes from two shards have no common order. */
#include "base/buffer.h"
#include "server/node/subject/request.h"
#include "server/node/watch/subjects.h"
#include "server/node/watch/watch.h"
#include "server/replica/watch/changes.h"

static void look_again(struct node *node, struct hosted *hosted, uint64_t token)
{
	(void)token;
	LIST_EACH_SAFE(link, hosted->awaiting)
	{
		pending_subject(WATCH_OF(link))->loading = false;
	}
	watches_look(node, hosted);
}

enum watch_verdict subject_watch_admit(struct node *node, struct hosted *hosted, struct pending *pending, bool due)
{
	uint8_t bytes[SUBJECT_ROW_KEY_MAX];
	struct marker_row row;

	if (pending_subject(pending)->expected.id == 0)
		return WATCH_REPORT;
	const struct bytes key = subject_read_marker_key(pending, bytes);
	const enum status status = marker_in_effect(hosted, key, false, &row);
	if (status == STATUS_BUSY && !due &&
		(pending_subject(pending)->loading || marker_load(node, hosted, key, look_again, 0))) {
		pending_subject(pending)->loading = true;
		return WATCH_WAIT;
	}
	if (status != STATUS_OK) {
		gateway_busy(node, pending->connection, pending->request, BUSY_REQUESTS,
			"this replica cannot read the subject's marker now; retry shortly");
		return WATCH_REFUSED;
	}
	if (marker_is_past(&row, &pending_subject(pending)->expected)) {
		marker_refuse(node, hosted, pending, &row, pending->read.session_index);
		return WATCH_REFUSED;
	}
	return row.marker.id < pending_subject(pending)->expected.id ? WATCH_UNCLAIMED : WATCH_REPORT;
}

bool subject_watch_interrupted(
	const struct node *node, const struct pending *pending, const struct driver_changes *changes)
{
	const struct bytes prefix = buffer_bytes(pending->key);
	struct subject subject;

	if ((changes->guard.kind != GUARD_LEAVES && changes->guard.kind != GUARD_ARRIVES) ||
		subject_of_key(node_map_in_force(node), changes->guard.marker, &subject) != SUBJECT_KEY_RESERVED)
		return false;
	if (pending_subject(pending)->expected.id != 0)
		return hash128_equal(subject.hash, pending_subject(pending)->hash);
	const struct bytes own = bytes_of(subject.binding->prefix, subject.binding->prefix_size);
	return bytes_starts_with(own, prefix) || bytes_starts_with(prefix, own);
}

enum watch_verdict subject_watch_judge(
	struct node *node, struct hosted *hosted, const struct driver_changes *changes, struct bytes key)
{
	uint8_t bytes[SUBJECT_ROW_KEY_MAX];
	struct subject subject;
	struct marker_row row;
	const enum subject_match match = subject_of_key(node_map_in_force(node), key, &subject);

	if (match != SUBJECT_KEY_USER)
		return match == SUBJECT_KEY_OUTSIDE ? WATCH_REPORT : WATCH_SKIP;
	if (changes->guard.kind == GUARD_CLIENT)
		return WATCH_REPORT;
	/* An expiry has no guard. It counts only if the row was valid here, and not a copy or a leftover. */
	const struct bytes marker = subject_row_key(&subject, SUBJECT_ROW_MARKER, bytes);
	const enum status status = marker_in_effect(hosted, marker, false, &row);
	if (status != STATUS_OK)
		return status == STATUS_BUSY && marker_load(node, hosted, marker, look_again, 0) ? WATCH_WAIT
												 : WATCH_GAP;
	if (row.version == 0 || row.version > changes->version)
		return WATCH_GAP; /* The marker of that time is no longer known. */
	return row.marker.state == SUBJECT_OPEN || row.marker.state == SUBJECT_FROZEN ? WATCH_REPORT : WATCH_SKIP;
}
