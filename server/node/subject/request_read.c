/* Marker checks for GETs and scans. Rows that are read on a pool thread lie between two checks: a subject that is open
 * with the same id and generation before and after had valid rows in between. */
#include <string.h>

#include "base/buffer.h"
#include "server/node/core.h"
#include "server/node/gateway/gateway.h"
#include "server/node/subject/request.h"
#include "server/node/reply.h"

void subject_read_begin(struct pending *pending, const struct message_request *ask, const struct subject_route *route)
{
	pending->subject.hint = route->kind == ROUTE_ENTRIES && ask->level == READ_NEAREST;
	if (route->kind != ROUTE_SUBJECT)
		return;
	pending->subject.expected = ask->subject;
	pending->subject.hash = route->subject.hash;
	pending->subject.prefix_size = route->subject.binding->prefix_size;
}

struct bytes subject_read_marker_key(const struct pending *pending, uint8_t out[SUBJECT_ROW_KEY_MAX])
{
	struct map_binding binding; /* Only its prefix is read. The map may have changed since the request arrived. */

	binding.prefix_size = pending->subject.prefix_size;
	memcpy(binding.prefix, pending->key->data, binding.prefix_size);
	return subject_row_key(&(struct subject){ &binding, pending->subject.hash }, SUBJECT_ROW_MARKER, out);
}

uint64_t subject_read_marker_hash(const struct pending *pending)
{
	uint8_t key[SUBJECT_ROW_KEY_MAX];

	return pending->subject.expected.id == 0 ? 0 : hash64(subject_read_marker_key(pending, key));
}

static bool settled_marker(struct hosted *hosted, const struct subject *subject, struct marker_row *row)
{
	uint8_t bytes[SUBJECT_ROW_KEY_MAX];
	const struct bytes key = subject_row_key(subject, SUBJECT_ROW_MARKER, bytes);

	return driver_key_settled(hosted->driver, hash64(key)) &&
	       marker_in_effect(hosted, key, false, row) == STATUS_OK;
}

bool subject_open_at_once(struct hosted *hosted, const struct subject *subject, const struct request_subject *expected)
{
	struct marker_row row;

	return settled_marker(hosted, subject, &row) && marker_is_open(&row, expected);
}

static struct hosted *local_replica(const struct node *node, uint64_t policy, struct bytes key)
{
	const struct map_shard *shard = map_shard_of(node_map_in_force(node), policy, key);
	struct hosted *hosted = shard != NULL ? node_hosted(node, shard->id) : NULL;

	return hosted != NULL && !hosted->doomed && !driver_is_witness(hosted->driver) ? hosted : NULL;
}

/* At most one marker of a subject is open at a time, so no expectation is needed. */
struct hosted *subject_local_home(struct node *node, const struct map_binding *binding, struct bytes key)
{
	struct subject subject;
	struct marker_row row;

	if (subject_in_binding(node_map_in_force(node), binding, key, &subject) != SUBJECT_KEY_USER)
		return NULL;
	for (unsigned i = 0; i < binding->among_count; i++) {
		struct hosted *hosted = local_replica(node, binding->among[i], key);

		if (hosted != NULL && settled_marker(hosted, &subject, &row) && row.marker.state == SUBJECT_OPEN)
			return hosted;
	}
	return NULL;
}

static void refuse_unreadable(struct node *node, struct pending *pending)
{
	pending_answered(pending, STATUS_BUSY);
	gateway_busy(node, pending->connection, pending->request, BUSY_REQUESTS,
		"this replica cannot read the subject's marker now; retry shortly");
}

static void resume(struct node *node, struct hosted *hosted, uint64_t token)
{
	gateway_readable(node, hosted, token, STATUS_OK, 0);
}

bool subject_read_admit(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token)
{
	uint8_t bytes[SUBJECT_ROW_KEY_MAX];
	const struct bytes key = subject_read_marker_key(pending, bytes);
	struct marker_row row;
	const enum status status = marker_in_effect(hosted, key, false, &row);

	if (status == STATUS_BUSY && marker_load(node, hosted, key, resume, token))
		return false;
	pending->subject.admitted = status == STATUS_OK && marker_is_open(&row, &pending->subject.expected);
	if (pending->subject.admitted)
		return true;
	const bool current = pending->by == READ_BY_ROUND ||
			     (pending->by == READ_BY_LEASE && driver_may_read(hosted->driver, node_clock_ns(node)));
	if (status != STATUS_OK) {
		refuse_unreadable(node, pending);
	} else if (current || marker_is_past(&row, &pending->subject.expected)) {
		marker_refuse(node, hosted, pending, &row, driver_applied(hosted->driver));
	} else {
		pending->by = READ_BY_ROUND;
		pending->path = PATH_READINDEX;
		driver_read(hosted->driver, token, node_time(node));
		return false;
	}
	pending_release(node, pending);
	return false;
}

/* The marker was read a moment ago, so it is almost always cached. */
bool subject_read_refused(struct node *node, const struct hosted *hosted, struct pending *pending)
{
	uint8_t key[SUBJECT_ROW_KEY_MAX];
	struct marker_row row;

	if (driver_marker(hosted->driver, subject_read_marker_key(pending, key), true, &row) != STATUS_OK)
		refuse_unreadable(node, pending);
	else if (!marker_is_open(&row, &pending->subject.expected))
		marker_refuse(node, hosted, pending, &row, driver_applied(hosted->driver));
	else
		return false;
	return true;
}

bool subject_rows_under(const struct node *node, struct hosted *hosted, struct bytes prefix)
{
	const struct cluster_map *map = node_map_in_force(node);
	bool stores = false;

	if (hosted->gateway->no_subjects_epoch == map->epoch)
		return false;
	for (uint32_t i = map->binding_count; i-- > 0 && !map->bindings[i].exact;) {
		const struct map_binding *binding = &map->bindings[i];
		const struct bytes own = bytes_of(binding->prefix, binding->prefix_size);

		if (binding->subject == SUBJECT_NONE ||
			(binding->directory != hosted->policy && !subject_may_live_in(binding, hosted->policy)))
			continue;
		if (bytes_starts_with(own, prefix) || bytes_starts_with(prefix, own))
			return true;
		stores = true;
	}
	if (!stores)
		hosted->gateway->no_subjects_epoch = map->epoch;
	return false;
}
