/* Marker checks for GETs and scans. Rows that are read on a pool thread lie between two checks: a subject that is open
 * with the same id and generation before and after had valid rows in between. */
#include <string.h>

#include "base/buffer.h"
#include "server/node/gateway/at_once.h"
#include "server/node/subject/request.h"

void subject_track_read(struct node *node, const struct client_request *request, struct pending *pending)
{
	const struct subject_route *route = request_route(request);
	uint8_t marker[SUBJECT_ROW_KEY_MAX];

	(void)node;
	if (route->kind == ROUTE_PLAIN || pending->kind == PENDING_WRITE)
		return;
	pending->read.hint = route->kind == ROUTE_ENTRIES && request->message->ask.level == READ_NEAREST;
	if (route->kind != ROUTE_SUBJECT)
		return;
	pending->read.guard_hash = hash64(subject_row_key(&route->subject, SUBJECT_ROW_MARKER, marker));
	*pending_subject(pending) = (struct pending_subject){ .expected = request->message->ask.subject,
		.hash = route->subject.hash,
		.prefix_size = route->subject.binding->prefix_size };
}

struct bytes subject_read_marker_key(const struct pending *pending, uint8_t out[SUBJECT_ROW_KEY_MAX])
{
	struct map_binding binding; /* Only its prefix is read. The map may have changed since the request arrived. */

	binding.prefix_size = pending_subject(pending)->prefix_size;
	memcpy(binding.prefix, pending->key->data, binding.prefix_size);
	return subject_row_key(&(struct subject){ &binding, pending_subject(pending)->hash }, SUBJECT_ROW_MARKER, out);
}

/* A lookup changes the replica's marker cache, so a reactor bypasses it. It leaves markers with a job to the loop. */
static bool settled_marker(
	const struct hosted *hosted, const struct subject *subject, bool on_loop, struct marker_row *row)
{
	uint8_t bytes[SUBJECT_ROW_KEY_MAX];
	const struct bytes key = subject_row_key(subject, SUBJECT_ROW_MARKER, bytes);

	if (!driver_key_settled(hosted->driver, hash64(key)))
		return false;
	if (on_loop)
		return marker_in_effect(hosted, key, false, row) == STATUS_OK;
	return driver_rows_whole(hosted->driver) &&
	       marker_read(driver_engine(hosted->driver), key, false, row) == STATUS_OK && row->marker.peer == 0;
}

bool subject_open_at_once(const struct client_request *request)
{
	struct marker_row row;

	return settled_marker(request->hosted, &request_route(request)->subject, request->loop != NULL, &row) &&
	       marker_is_open(&row, &request->message->ask.subject);
}

/* Looks for the subject's home on this node. At most one of its markers is open at a time, so no expectation is needed.
 */
bool subject_route_key_read(const struct node *node, struct key_read *read)
{
	const struct map_binding *binding = read->binding;
	const bool on_loop = read->loop != NULL;
	struct subject subject;
	struct marker_row row;

	if (binding->subject == SUBJECT_NONE)
		return true;
	const struct cluster_map *map = node_map_in_force(node);

	if (subject_in_binding(map, binding, read->key, &subject) != SUBJECT_KEY_USER)
		return false;
	for (unsigned i = 0; i < binding->among_count; i++) {
		read->hosted = readable_replica(node, map_shard_of(map, binding->among[i], read->key), on_loop);
		if (read->hosted != NULL && settled_marker(read->hosted, &subject, on_loop, &row) &&
			row.marker.state == SUBJECT_OPEN)
			return true;
	}
	return false;
}

static bool refuse_unreadable(struct node *node, struct pending *pending)
{
	return pending_busy(
		node, pending, BUSY_REQUESTS, "this replica cannot read the subject's marker now; retry shortly");
}

static void resume(struct node *node, struct hosted *hosted, uint64_t token)
{
	pending_readable(node, hosted, token, STATUS_OK, 0);
}

static bool admit(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token)
{
	uint8_t bytes[SUBJECT_ROW_KEY_MAX];
	const struct bytes key = subject_read_marker_key(pending, bytes);
	struct marker_row row;
	const enum status status = marker_of_request(hosted, pending, key, &row);

	if (status == STATUS_BUSY && marker_load(node, hosted, key, resume, token))
		return false;
	pending_subject(pending)->admitted =
		status == STATUS_OK && marker_is_open(&row, &pending_subject(pending)->expected);
	if (pending_subject(pending)->admitted)
		return true;
	const bool current =
		pending->read.by == READ_BY_ROUND ||
		(pending->read.by == READ_BY_LEASE && driver_may_read(hosted->driver, node_clock_ns(node)));
	if (status != STATUS_OK) {
		refuse_unreadable(node, pending);
	} else if (current || marker_is_past(&row, &pending_subject(pending)->expected)) {
		marker_refuse(node, hosted, pending, &row, driver_applied(hosted->driver));
	} else {
		pending->read.by = READ_BY_ROUND;
		pending->path = PATH_READINDEX;
		driver_read(hosted->driver, token, node_time(node));
		return false;
	}
	pending_release(node, pending);
	return false;
}

bool subject_await_marker(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token)
{
	return pending_subject(pending)->expected.id == 0 || admit(node, hosted, pending, token);
}

/* SR5: a read checks the marker before and after it reads rows, and a read by lease waits for pending writes of the
 * marker. The marker was read a moment ago, so it is almost always cached. */
bool subject_recheck_marker(struct node *node, const struct hosted *hosted, struct pending *pending)
{
	uint8_t key[SUBJECT_ROW_KEY_MAX];
	struct marker_row row;

	if (!pending_subject(pending)->admitted)
		return true;
	if (driver_marker(hosted->driver, subject_read_marker_key(pending, key), true, &row) != STATUS_OK)
		return refuse_unreadable(node, pending);
	if (marker_is_open(&row, &pending_subject(pending)->expected))
		return true;
	marker_refuse(node, hosted, pending, &row, driver_applied(hosted->driver));
	return false;
}
