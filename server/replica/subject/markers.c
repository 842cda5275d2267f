/* See server/replica/subject/markers.h. A slot always equals the engine's row: apply empties it when it writes the row,
 * and later entries of the same batch find the row in their overlay first. */
#include "server/replica/subject/markers.h"

#include <stdlib.h>

#include "replication/group/hlc.h"
#include "server/replica/duplicates.h"
#include "server/replica/group_driver_internal.h"
#include "server/replica/subject/marker_slot.h"
#include "wire/command_keys.h"
#include "wire/txn.h"

enum {
	SLOTS_MAX = 16384, /* Up to 1.1 MiB per replica. */
	CACHE_LINE = 64,
	LOAD_KEYS_MAX = 64,
};

_Static_assert(sizeof(struct marker_slot) == CACHE_LINE, "a slot fills one cache line");

/* --- the cache ---------------------------------------------------------------------------------------------- */

void markers_clear(struct markers *markers)
{
	free(markers->cache.slots);
	markers->cache = (struct hash_slots){ 0 };
}

void markers_batch_begin(struct driver *driver)
{
	if (driver->markers.applied == driver->applied)
		return;
	markers_clear(&driver->markers);
	driver->markers.applied = driver->markers.arrival_index = driver->applied;
}

void markers_batch_end(struct driver *driver)
{
	driver->markers.applied = driver->applied;
}

uint64_t driver_arrival_index(struct driver *driver)
{
	markers_batch_begin(driver);
	return driver->markers.arrival_index;
}

void markers_key_written(struct markers *markers, struct bytes key)
{
	struct hash128 subject;

	if (markers->cache.count == 0 || guard_parse_key(key, &subject) == 0)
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

	markers_batch_begin(driver);
	(void)guard_parse_key(key, &subject);
	const struct marker_slot *slot = hash_slots_find(&driver->markers.cache, subject);
	if (slot != NULL && slot->used) {
		*row = (struct marker_row){ .version = slot->version,
			.marker = { .state = slot->state,
				.id = slot->id,
				.generation = slot->generation,
				.peer = slot->peer,
				.keep_until_us = slot->keep_until_us } };
		return STATUS_OK;
	}
	const enum status status = marker_read(driver->engine, key, may_block, row);
	if (status == STATUS_OK)
		remember(&driver->markers, subject, row);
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

/* --- fences ------------------------------------------------------------------------------------------------- */

static bool reserved_key_fenced(const struct driver *driver, struct bytes key)
{
	struct hash128 subject;

	(void)guard_parse_key(key, &subject);
	for (uint32_t i = 0; i < driver->fence_count; i++) {
		const struct fence *fence = &driver->fences[i];

		if (fence->range ? hash_within(subject.low, fence->hash_first, fence->hash_last)
				 : !fence->exact && bytes_starts_with(key, buffer_bytes(fence->prefix)))
			return true;
	}
	return false;
}

bool driver_guard_fenced(const struct driver *driver, const struct command *command)
{
	struct txn_part part;

	if (driver->fence_count == 0)
		return false;
	if (guard_has_marker(&command->guard))
		return reserved_key_fenced(driver, command->guard.marker);
	for (struct command_parts parts = command_parts_of(command); command_parts_next(&parts, &part);)
		if (reserved_key_fenced(driver, part.key))
			return true;
	return false;
}

/* --- the leader's check ------------------------------------------------------------------------------------- */

static bool queued_guard(const struct driver *driver, uint32_t position, struct command_guard *guard)
{
	const struct bytes body = buffer_bytes(driver->proposals.about[driver->proposals.begin + position].body);

	return !driver_is_meta(driver) && command_peek_guard(body, guard) && guard_has_marker(guard);
}

/* A new leader's log may hold a committed LEFT marker that it has not applied yet. */
static bool is_behind(const struct driver *driver)
{
	return driver->applied_term != group_status(driver->group, driver->now_ns).term;
}

bool markers_screen_waits(const struct driver *driver)
{
	struct command_guard guard;

	return queued_guard(driver, 0, &guard) && (driver->markers.loading || is_behind(driver));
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

	job->pool.driver->markers.loading = false;
	job->pool.driver->markers.loaded = job->count;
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
	driver->markers.loading = true;
	driver_job_start(&job->pool, driver, &load_type, job);
	return true;
}

/* OK, NOT_HOME, BUSY if the marker is cold, or the engine's error. */
static enum status screen_guard(struct driver *driver, const struct command_guard *guard, struct node_time time)
{
	struct marker_row row;

	if (guard->deadline_us != 0 && hlc_wall_us(hlc_next(driver->version_max, time.wall_us)) >= guard->deadline_us)
		return STATUS_NOT_HOME;
	/* An origin can apply an entry before the leader does. The subject cannot have left since that entry. */
	if (guard->version > driver->version_max)
		return STATUS_OK;
	enum status status = lookup(driver, guard->marker, driver->owner->block == NULL, &row);
	if (status == STATUS_BUSY && driver->markers.loaded > 0) {
		driver->markers.loaded--;
		status = lookup(driver, guard->marker, true, &row);
	}
	return status == STATUS_OK && row.version != guard->version ? STATUS_NOT_HOME : status;
}

static bool queued_is_stale(const struct driver *driver, uint32_t position)
{
	const struct bytes body = buffer_bytes(driver->proposals.about[driver->proposals.begin + position].body);
	struct command write;

	return command_decode(body, &write) == STATUS_OK && driver_write_is_stale(driver, &write);
}

uint32_t markers_screen(struct driver *driver, uint32_t count, struct node_time time, enum status *refusal)
{
	struct command_guard guard;
	enum status status = STATUS_OK;
	uint32_t passed = 0;
	bool ready = false;

	*refusal = STATUS_OK;
	for (; passed < count; passed++) {
		if (!queued_guard(driver, passed, &guard))
			continue;
		if (!ready && (driver->markers.loading || is_behind(driver)))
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
