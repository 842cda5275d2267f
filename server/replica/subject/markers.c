/* See server/replica/subject/markers.h. A slot always equals the engine's row: apply empties it when it writes the row,
 * and later entries of the same batch find the row in their overlay first. */
#include "server/replica/subject/markers.h"

#include <stdlib.h>

#include "replication/group/hlc.h"
#include "server/replica/duplicates.h"
#include "server/replica/feature.h"
#include "server/replica/rows/load.h"
#include "server/replica/subject/marker_slot.h"
#include "wire/command_keys.h"
#include "wire/command_txn.h"
#include "wire/txn.h"

enum {
	SLOTS_MAX = 16384, /* Up to 1.1 MiB per replica. */
	CACHE_LINE = 64,
	LOAD_KEYS_MAX = 64,
};

_Static_assert(sizeof(struct marker_slot) == CACHE_LINE, "a slot fills one cache line");

/* --- the cache ---------------------------------------------------------------------------------------------- */

void markers_clear(struct driver *driver)
{
	struct markers *markers = replica_markers(driver);

	free(markers->cache.slots);
	markers->cache = (struct hash_slots){ 0 };
}

/* Any change of the applied index other than by a batch empties the cache. */
static void follow_applied(struct driver *driver)
{
	if (replica_markers(driver)->applied == driver_applied(driver))
		return;
	markers_clear(driver);
	replica_markers(driver)->applied = replica_markers(driver)->arrival_index = driver_applied(driver);
}

void markers_batch_begin(struct driver *driver, const struct apply *apply)
{
	(void)apply;
	follow_applied(driver);
}

void markers_batch_end(struct driver *driver)
{
	replica_markers(driver)->applied = driver_applied(driver);
}

uint64_t driver_arrival_index(struct driver *driver)
{
	follow_applied(driver);
	return replica_markers(driver)->arrival_index;
}

void markers_row_changed(struct driver *driver, struct change_record *change, const struct row_change *row)
{
	struct markers *markers = replica_markers(driver);
	struct hash128 subject;

	(void)change;
	if (markers->cache.count == 0 || guard_parse_key(row->key, &subject) == 0)
		return;
	struct marker_slot *slot = hash_slots_find(&markers->cache, subject);
	if (slot != NULL)
		slot->used = false;
}

/* Without memory the row is not cached. */
static void remember(struct markers *markers, struct hash128 subject, const struct marker_row *row)
{
	const struct subject_marker *marker = &row->marker;

	if (marker->round != 0 || marker->recoveries != 0)
		return;
	if (markers->cache.slots == NULL) {
		void *memory = aligned_alloc(CACHE_LINE, HASH_SLOTS_SIZE(SLOTS_MAX, sizeof(struct marker_slot)));

		if (memory == NULL)
			return;
		hash_slots_init(&markers->cache, memory, SLOTS_MAX, sizeof(struct marker_slot));
	}
	struct marker_slot *slot = hash_slots_take(&markers->cache, subject);
	*slot = (struct marker_slot){ .head = slot->head,
		.version = row->version,
		.id = marker->id,
		.peer = marker->peer,
		.keep_until_us = marker->keep_until_us,
		.generation = marker->generation,
		.state = marker->state,
		.used = true };
}

enum status marker_read(struct engine *engine, struct bytes key, bool may_block, struct marker_row *row)
{
	struct buffer *buffer = NULL;
	struct stored_value stored;
	enum status status = (may_block ? engine_get : engine_get_cached)(engine, ENGINE_SPACE_KEYS, key, &buffer);

	*row = (struct marker_row){ 0 };
	if (status != STATUS_OK)
		return status == STATUS_NOT_FOUND ? STATUS_OK : status;
	status = stored_value_decode(buffer_bytes(buffer), &stored);
	row->version = stored.version;
	if (subject_marker_decode(stored.value, &row->marker) != STATUS_OK)
		row->marker = (struct subject_marker){ 0 };
	buffer_unref(buffer);
	return status;
}

static enum status lookup(struct driver *driver, struct bytes key, bool may_block, struct marker_row *row)
{
	struct hash128 subject;

	follow_applied(driver);
	(void)guard_parse_key(key, &subject);
	const struct marker_slot *slot = hash_slots_find(&replica_markers(driver)->cache, subject);
	if (slot != NULL && slot->used) {
		*row = (struct marker_row){ .version = slot->version,
			.marker = { .state = slot->state,
				.id = slot->id,
				.generation = slot->generation,
				.peer = slot->peer,
				.keep_until_us = slot->keep_until_us } };
		return STATUS_OK;
	}
	const enum status status = marker_read(driver_engine(driver), key, may_block, row);
	if (status == STATUS_OK)
		remember(replica_markers(driver), subject, row);
	return status;
}

enum status markers_lookup(struct driver *driver, struct bytes key, struct marker_row *row)
{
	return lookup(driver, key, true, row);
}

enum status driver_marker(struct driver *driver, struct bytes key, bool may_block, struct marker_row *row)
{
	*row = (struct marker_row){ 0 };
	return driver_rows_whole(driver) ? lookup(driver, key, may_block, row) : STATUS_BUSY;
}

/* --- applying a guard --------------------------------------------------------------------------------------- */

void markers_claim(struct driver *driver, struct change_record *change)
{
	const struct command_guard *guard = &change->command.guard;

	assert(guard->claim.size > 0 && !change->outcome.claimed);
	change->outcome.claimed = true;
	apply_put(driver, change,
		&(struct row_change){ guard->marker, guard->claim, { change->entry.version, 0 }, .claims = true });
}

/* C8 */
static bool claims_once_prepared(const struct command *command)
{
	struct txn_step step;

	return command->txn_step.size > 0 && txn_step_decode(command->txn_step, &step) && step.creates_subject;
}

/* Sets the outcome to NOT_HOME unless the guard holds. If it does, writes the claim. */
static __attribute__((noinline)) enum status check_and_claim(struct driver *driver, struct change_record *change)
{
	const struct command_guard *guard = &change->command.guard;
	const bool late = guard->deadline_us != 0 && hlc_wall_us(change->entry.version) >= guard->deadline_us;
	struct key_state written;
	struct marker_row row = { 0 };
	enum status status = STATUS_OK;

	if (overlay_find(&change->apply->overlay, guard->marker, &written))
		row.version = written.version;
	else
		status = markers_lookup(driver, guard->marker, &row);
	if (status != STATUS_OK || row.version != guard->version || late) {
		change->outcome.status = STATUS_NOT_HOME;
		change->outcome.body = change->body;
		return status;
	}
	if (guard->claim.size > 0 && !claims_once_prepared(&change->command))
		markers_claim(driver, change);
	if (guard->kind == GUARD_ARRIVES)
		replica_markers(driver)->arrival_index = change->entry.index;
	return STATUS_OK;
}

/* SR1: a command is applied only if its marker has the guard's version, and a claim only before its deadline. */
enum status guard_apply(struct driver *driver, struct change_record *change)
{
	return guard_has_marker(&change->command.guard) ? check_and_claim(driver, change) : STATUS_OK;
}

/* --- the leader's check ------------------------------------------------------------------------------------- */

static bool queued_guard(const struct driver *driver, uint32_t position, struct command_guard *guard)
{
	return !driver_is_meta(driver) && command_peek_guard(driver_queued_body(driver, position), guard) &&
	       guard_has_marker(guard);
}

/* A new leader's log may hold a committed LEFT marker that it has not applied yet. */
static bool is_behind(const struct driver *driver)
{
	return driver_applied_term(driver) != group_status(driver_group(driver), driver_now_ns(driver)).term;
}

bool markers_screen_waits(const struct driver *driver)
{
	struct command_guard guard;

	return queued_guard(driver, 0, &guard) && (replica_markers(driver)->loading || is_behind(driver));
}

struct load_job {
	struct pool_job pool;
	struct buffer *keys[LOAD_KEYS_MAX];
	uint32_t count;
};

static enum status load_run(void *arg)
{
	const struct load_job *job = arg;

	for (uint32_t i = 0; i < job->count; i++)
		prefetch_row(job->pool.engine, buffer_bytes(job->keys[i]));
	return STATUS_OK;
}

static void load_done(void *arg)
{
	struct load_job *job = arg;

	replica_markers(job->pool.driver)->loading = false;
	replica_markers(job->pool.driver)->loaded = job->count;
	for (uint32_t i = 0; i < job->count; i++)
		buffer_unref(job->keys[i]);
	free(job);
}

static const struct pool_job_type load_type = { .run = load_run, .done = load_done };

/* Loads the cold markers of the first `count` proposals. False: out of memory. */
static bool load_start(struct driver *driver, uint32_t count)
{
	struct load_job *job = calloc(1, sizeof(*job));
	struct command_guard guard;
	struct marker_row row;

	if (job == NULL)
		return false;
	for (uint32_t i = 0; i < count && job->count < LOAD_KEYS_MAX; i++) {
		if (!queued_guard(driver, i, &guard) ||
			(i > 0 && lookup(driver, guard.marker, false, &row) != STATUS_BUSY))
			continue;
		job->keys[job->count] = buffer_copy(guard.marker);
		job->count += job->keys[job->count] != NULL;
	}
	replica_markers(driver)->loading = true;
	driver_job_start(&job->pool, driver, &load_type, job);
	return true;
}

/* OK, NOT_HOME, BUSY if the marker is cold, or the engine's error. */
static enum status screen_guard(struct driver *driver, const struct command_guard *guard, struct node_time time)
{
	struct marker_row row;

	if (guard->deadline_us != 0 &&
		hlc_wall_us(hlc_next(driver_version_max(driver), time.wall_us)) >= guard->deadline_us)
		return STATUS_NOT_HOME;
	/* An origin can apply an entry before the leader does. The subject cannot have left since that entry. */
	if (guard->version > driver_version_max(driver))
		return STATUS_OK;
	enum status status = lookup(driver, guard->marker, driver_owner(driver)->block == NULL, &row);
	if (status == STATUS_BUSY && replica_markers(driver)->loaded > 0) {
		replica_markers(driver)->loaded--;
		status = lookup(driver, guard->marker, true, &row);
	}
	return status == STATUS_OK && row.version != guard->version ? STATUS_NOT_HOME : status;
}

static bool queued_is_stale(const struct driver *driver, uint32_t position)
{
	const struct bytes body = driver_queued_body(driver, position);
	struct command write;

	return command_decode(body, &write) == STATUS_OK && driver_write_is_stale(driver, &write);
}

/* A write for a subject that has left must not enter the log, because its bytes would reach the former home's disks. */
uint32_t markers_screen(struct driver *driver, uint32_t count, struct node_time time, enum status *refusal)
{
	struct command_guard guard;
	enum status status = STATUS_OK;
	uint32_t passed = 0;
	bool ready = false;

	for (; passed < count; passed++) {
		if (!queued_guard(driver, passed, &guard))
			continue;
		if (!ready && (replica_markers(driver)->loading || is_behind(driver)))
			return passed;
		ready = true;
		status = driver_rows_whole(driver) ? screen_guard(driver, &guard, time) : STATUS_CLOSED;
		/* The marker may be absent only because it has moved to another shard. */
		if (status == STATUS_OK && guard.version == 0 && queued_is_stale(driver, passed))
			status = STATUS_STALE_MAP;
		if (status != STATUS_OK)
			break;
	}
	if (passed == 0 && (status != STATUS_BUSY || !load_start(driver, count)))
		*refusal = status == STATUS_NOT_HOME || status == STATUS_STALE_MAP ? status : STATUS_BUSY;
	return passed;
}

const struct replica_feature markers_feature = {
	.state_size = sizeof(struct markers),
	.free = markers_clear,
};
