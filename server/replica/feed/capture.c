/* See feed/capture.h. A change is queued in its own batch, and only if it took effect.
 *
 * FQ3: copies and leftovers make no events. With feeds, an imported key does not expire until the switch, nor a frozen
 * subject's key until it reopens. */
#include "server/replica/feed/capture.h"

#include "base/array.h"
#include "base/time_units.h"
#include "replication/group/hlc.h"
#include "server/replica/feature.h"
#include "server/replica/rows/entry_rows.h"
#include "server/replica/subject/markers.h"
#include "wire/large.h"

static_assert((int)FEED_ROW_PREFIX_MAX == (int)BINDING_PREFIX_MAX, "a SYNC can name every binding");

struct marker_write {
	struct bytes key, value;
};

/* Zero between batches. */
struct feed_batch {
	struct driver *driver;
	struct engine_batch *batch;
	uint64_t version;	      /* Of the entry being applied. */
	uint32_t order;		      /* Of its next row. */
	enum status status;	      /* The first failure. */
	struct marker_write *markers; /* Those that the batch has written, which the engine does not have yet. */
	uint32_t marker_count;
};

bool feed_binding_of(struct bytes bindings, struct bytes key, struct map_binding *binding)
{
	struct feed_binding listed;
	struct unpacker list;

	for (unpack_init(&list, bindings); feed_binding_next(&list, &listed);) {
		if (!bytes_starts_with(key, listed.prefix))
			continue;
		binding->subject = listed.kind;
		binding->prefix_size = (uint16_t)listed.prefix.size;
		if (listed.prefix.size > 0)
			memcpy(binding->prefix, listed.prefix.data, listed.prefix.size);
		return true;
	}
	return false;
}

struct feed_row feed_row_of_value(const struct stored_value *value)
{
	struct feed_row row = { .kind = FEED_ROW_PUT, .version = value->version, .expires_us = value->expires_us };
	struct large_manifest manifest;

	if (!value->large)
		row.value = value->value;
	else if (large_manifest_decode(value->value, &manifest))
		row.large_size = manifest.size;
	return row;
}

static struct feed_batch *capture_for(struct driver *driver, const struct change_record *change)
{
	struct feed_batch *capture = replica_feed_capture(driver);

	capture->batch = change->batch;
	capture->version = change->entry.version;
	return capture;
}

void feed_capture_begin(struct driver *driver, const struct apply *apply)
{
	(void)apply;
	replica_feed_capture(driver)->driver = driver;
}

void feed_capture_end(struct driver *driver)
{
	free(replica_feed_capture(driver)->markers);
	*replica_feed_capture(driver) = (struct feed_batch){ 0 };
}

static bool binding_of(const struct feed_batch *capture, struct bytes key, struct map_binding *binding)
{
	return feed_binding_of(replica_feeds(capture->driver)->sync.bindings, key, binding);
}

static void queue_row(struct feed_batch *capture, uint64_t feed, struct bytes owner, const struct feed_row *row)
{
	feed_row_add(capture->driver, capture->batch,
		&(struct feed_key){ feed, capture->version, capture->order++, owner }, row);
}

/* --- markers ------------------------------------------------------------------------------------------------ */

/* As of this point of the batch. Its state is 0 if there is none. */
static struct subject_marker marker_of(struct feed_batch *capture, struct bytes key)
{
	struct marker_row row = { 0 };

	for (uint32_t i = capture->marker_count; i-- > 0;) {
		if (!bytes_equal(capture->markers[i].key, key))
			continue;
		const enum status status = subject_marker_decode(capture->markers[i].value, &row.marker);
		return status == STATUS_OK ? row.marker : (struct subject_marker){ 0 };
	}
	if (capture->status == STATUS_OK)
		capture->status = markers_lookup(capture->driver, key, &row);
	return row.marker;
}

/* --- keys --------------------------------------------------------------------------------------------------- */

static bool is_reserved(const struct feed_batch *capture, struct bytes key)
{
	struct map_binding binding;

	return memchr(key.data, SUBJECT_RESERVED_BYTE, key.size) != NULL && binding_of(capture, key, &binding) &&
	       key.size > binding.prefix_size &&
	       ((const uint8_t *)key.data)[binding.prefix_size] == SUBJECT_RESERVED_BYTE;
}

static void queue_change(struct feed_batch *capture, struct bytes key, const struct feed_row *row)
{
	const struct feed_queues *queues = replica_feeds(capture->driver);

	if (key.size == 0 || key_is_internal(key) || is_reserved(capture, key))
		return;
	for (uint32_t i = 0; i < queues->count; i++)
		if (feed_queue_captures(&queues->at[i]) && bytes_starts_with(key, queues->at[i].prefix))
			queue_row(capture, queues->at[i].id, key, row);
}

/* The state of the key's subject in this home. A key outside the subject bindings counts as OPEN. */
static uint8_t home_state(struct feed_batch *capture, struct bytes key)
{
	uint8_t marker[SUBJECT_ROW_KEY_MAX];
	struct map_binding binding;
	struct subject subject;

	if (!binding_of(capture, key, &binding))
		return SUBJECT_OPEN;
	if (subject_with_secret(driver_options(capture->driver)->hash_secret, &binding, key, &subject) !=
		SUBJECT_KEY_USER)
		return 0;
	return marker_of(capture, subject_row_key(&subject, SUBJECT_ROW_MARKER, marker)).state;
}

bool feed_capture_holds_expiry(struct driver *driver, struct bytes key)
{
	struct feed_batch *capture = replica_feed_capture(driver), outside = { .driver = driver };

	return replica_feeds(driver)->count > 0 && !key_is_internal(key) &&
	       home_state(capture->driver != NULL ? capture : &outside, key) == SUBJECT_FROZEN;
}

/* FQ3: a copy or a leftover of a subject's key expires too, while the key lives on in another home. */
static bool is_at_home(struct feed_batch *capture, struct bytes key)
{
	const uint8_t state = home_state(capture, key);

	return state == SUBJECT_OPEN || state == SUBJECT_FROZEN;
}

void feed_capture_expiry(struct driver *driver, struct change_record *change, struct bytes key)
{
	struct feed_batch *capture = capture_for(driver, change);

	if (!key_is_internal(key) && is_at_home(capture, key))
		queue_change(capture, key, &(struct feed_row){ .kind = FEED_ROW_EXPIRE, .version = capture->version });
}

static void capture_write(struct feed_batch *capture, const struct command *command)
{
	struct entry_rows rows = entry_rows_of(command, capture->version);

	for (struct command_row row; entry_rows_next(&rows, &row);) {
		struct feed_row change = { .kind = FEED_ROW_DELETE, .version = rows.stamp };

		if (row.version != 0) /* A restored key may keep its version, but those in a feed must rise. */
			change = feed_row_of_value(
				&(struct stored_value){ rows.stamp, row.expires_us, row.value, row.large });
		queue_change(capture, row.key, &change);
	}
}

/* --- subjects ----------------------------------------------------------------------------------------------- */

/* Whether the feed may have keys of the subject. Without a name, or with tags, only the binding tells. */
static bool covers_subject(const struct feed_queue *queue, const struct map_binding *binding, struct bytes name)
{
	const struct bytes scope = bytes_of(binding->prefix, binding->prefix_size);

	if (!feed_queue_captures(queue))
		return false;
	if (name.size == 0 || binding->subject == SUBJECT_BY_TAG)
		return bytes_starts_with(scope, queue->prefix) || bytes_starts_with(queue->prefix, scope);
	return bytes_starts_with(name, queue->prefix) ||
	       (binding->subject == SUBJECT_BY_SEGMENT && bytes_starts_with(queue->prefix, name) &&
		       ((const uint8_t *)queue->prefix.data)[name.size] == '/');
}

/* A subject's ID is above the version of any earlier erasure, whatever this home's clock says. */
static void capture_claim(struct feed_batch *capture, const struct command_guard *guard)
{
	const struct feed_queues *queues = replica_feeds(capture->driver);
	struct feed_row row = { .kind = FEED_ROW_CREATED, .version = capture->version };
	struct subject_marker marker;
	struct map_binding binding;

	if (!binding_of(capture, guard->marker, &binding))
		return;
	if (subject_marker_decode(guard->claim, &marker) == STATUS_OK && marker.id > row.version)
		row.version = marker.id;
	for (uint32_t i = 0; i < queues->count; i++)
		if (covers_subject(&queues->at[i], &binding, bytes_of(NULL, 0)))
			queue_row(capture, queues->at[i].id, guard->marker, &row);
}

/* The writes of a subject that is created again must have higher positions than its erasure in another home. The
 * ID comes from a client, so it may move this shard's versions only as far as clocks may differ. Each may
 * be a second off the majority's before it is corrected. */
uint32_t feed_screen_claims(struct driver *driver, uint32_t count, struct node_time time, enum status *refusal)
{
	struct subject_marker marker;
	struct command_guard guard;

	(void)refusal;
	for (uint32_t i = 0; i < count && replica_feeds(driver)->sync.bindings.size > 0; i++)
		if (command_peek_guard(driver_queued_body(driver, i), &guard) && guard.claim.size > 0 &&
			subject_marker_decode(guard.claim, &marker) == STATUS_OK &&
			hlc_wall_us(marker.id) <= time.wall_us + 2 * SECOND_US)
			driver_raise_versions(driver, marker.id);
	return count;
}

/* Notes markers also without feeds, since a later entry of the batch may start one. */
void feed_capture_row(struct driver *driver, struct change_record *change, const struct row_change *row)
{
	struct feed_batch *capture = replica_feed_capture(driver);

	if (guard_is_marker_key(row->key) &&
		!ARRAY_APPEND(capture->markers, capture->marker_count, (struct marker_write){ row->key, row->value }))
		capture->status = STATUS_NO_MEMORY;
	if (row->claims)
		capture_claim(capture_for(driver, change), &change->command.guard);
}

static bool guard_is_event(const struct command_guard *guard)
{
	return guard->kind == GUARD_LEAVES || guard->kind == GUARD_ARRIVES;
}

/* Refuses a subject's step that lacks the name because its proposer's map may not have had the feeds. If the map was
 * new enough, the step loses the feed instead. */
enum status feed_check_command(struct driver *driver, struct change_record *change)
{
	const struct command *command = &change->command;
	struct map_binding binding;

	if (guard_is_event(&command->guard) && command->guard.name.size == 0 &&
		command->map_epoch < replica_feeds(driver)->map_epoch &&
		feed_binding_of(replica_feeds(driver)->sync.bindings, command->guard.marker, &binding))
		change->outcome.status = STATUS_STALE_MAP;
	return STATUS_OK;
}

static void capture_event(struct feed_batch *capture, const struct command_guard *guard)
{
	const struct feed_queues *queues = replica_feeds(capture->driver);
	struct feed_row row = { .kind = FEED_ROW_ARRIVED, .version = capture->version };
	struct map_binding binding;

	if (!binding_of(capture, guard->marker, &binding))
		return;
	const struct subject_marker marker = marker_of(capture, guard->marker);
	if (guard->kind == GUARD_LEAVES)
		row.kind = marker.state == SUBJECT_ERASING ? FEED_ROW_ERASED : FEED_ROW_LEFT;
	if (row.kind == FEED_ROW_ERASED && row.version <= marker.id) /* It follows the subject's CREATED. */
		row.version = marker.id + 1;
	for (uint32_t i = 0; i < queues->count; i++) {
		if (!covers_subject(&queues->at[i], &binding, guard->name))
			continue;
		if (guard->name.size > 0)
			queue_row(capture, queues->at[i].id, guard->name, &row);
		else /* A repair by the cluster check, which knows only the subject's hash. */
			feed_mark_lost(capture->driver, capture->batch, queues->at[i].id, FEED_LOSS_RECOVERY);
	}
}

enum status feed_capture_consume(struct driver *driver, const struct change_record *change)
{
	struct feed_batch *capture = capture_for(driver, change);
	const struct command *command = &change->command;

	if (replica_feeds(driver)->count > 0 && change->effect == EFFECT_WHOLE && command_is_write(command->kind)) {
		if (guard_is_event(&command->guard))
			capture_event(capture, &command->guard);
		else if (!guard_is_job_step(&command->guard))
			capture_write(capture, command);
	}
	capture->order = 0;
	return capture->status;
}

const struct replica_feature feed_capture_feature = {
	.state_size = sizeof(struct feed_batch),
};
