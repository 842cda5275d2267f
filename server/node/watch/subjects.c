/* What watches see of subjects. Reserved rows and the rows that a job copies or deletes are not changes. Instead there
 * is a gap where a subject leaves or arrives, because changes from two shards have no common order. */
#include "base/buffer.h"
#include "server/node/subject/request.h"
#include "server/node/watch/subjects.h"
#include "server/node/watch/watch.h"
#include "server/replica/watch/changes.h"

/* Only this watch: the others would each start another load. */
static void look_again(struct node *node, struct hosted *hosted, uint64_t token)
{
	struct pending *pending = pending_find(node, token);

	if (pending == NULL)
		return;
	pending_subject(pending)->loading = false;
	watch_resume(node, hosted, pending);
}

static enum watch_verdict refuse_unreadable(struct node *node, const struct pending *pending)
{
	gateway_busy(node, pending->connection, pending->request, BUSY_REQUESTS,
		"this replica cannot read the subject's marker now; retry shortly");
	return WATCH_REFUSED;
}

/* A watch has one load at a time. That may end, and release the watch, before this returns WAIT. */
static enum watch_verdict await_marker(
	struct node *node, struct hosted *hosted, struct pending *pending, struct bytes key)
{
	if (pending_subject(pending)->loading)
		return WATCH_WAIT;
	pending_subject(pending)->loading = true;
	if (!marker_load(node, hosted, key, look_again, pending_token(node, pending)))
		return refuse_unreadable(node, pending);
	return WATCH_WAIT;
}

enum watch_verdict subject_watch_await(
	struct node *node, struct hosted *hosted, struct pending *pending, const struct cold_marker *cold)
{
	if (pending_subject(pending)->loaded)
		return WATCH_REPORT;
	return await_marker(node, hosted, pending, bytes_of(cold->key, cold->size));
}

enum watch_verdict subject_watch_admit(struct node *node, struct hosted *hosted, struct pending *pending, bool due)
{
	uint8_t bytes[SUBJECT_ROW_KEY_MAX];
	struct marker_row row;

	if (pending_subject(pending)->expected.id == 0)
		return WATCH_REPORT;
	const struct bytes key = subject_read_marker_key(pending, bytes);
	const enum status status = marker_of_request(hosted, pending, key, &row);
	if (status == STATUS_BUSY && !due)
		return await_marker(node, hosted, pending, key);
	if (status != STATUS_OK)
		return refuse_unreadable(node, pending);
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

enum watch_verdict subject_watch_judge(const struct node *node, const struct hosted *hosted,
	const struct driver_changes *changes, struct bytes key, struct cold_marker *cold)
{
	struct subject subject;
	struct marker_row row;
	const enum subject_match match = subject_of_key(node_map_in_force(node), key, &subject);

	if (match != SUBJECT_KEY_USER)
		return match == SUBJECT_KEY_OUTSIDE ? WATCH_REPORT : WATCH_SKIP;
	if (changes->guard.kind == GUARD_CLIENT)
		return WATCH_REPORT;
	/* An expiry has no guard. It counts only if the row was valid here, and not a copy or a leftover. */
	const struct bytes marker = subject_row_key(&subject, SUBJECT_ROW_MARKER, cold->key);
	const enum status status = marker_in_effect(hosted, marker, false, &row);
	if (status == STATUS_BUSY) {
		cold->size = marker.size;
		return WATCH_WAIT;
	}
	if (status != STATUS_OK)
		return WATCH_GAP;
	if (row.version == 0 || row.version > changes->version)
		return WATCH_GAP; /* The marker of that time is no longer known. */
	return row.marker.state == SUBJECT_OPEN || row.marker.state == SUBJECT_FROZEN ? WATCH_REPORT : WATCH_SKIP;
}
