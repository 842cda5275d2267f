/* See sweep.h. A sweep is stored as one mark. Its key is "sweep/", the operation and the cursor, and its value is the
 * phase epoch and whether the sweep is done. The cursor is in the key because erasure removes deleted marks from the
 * disk, but not overwritten ones. */
#include "server/replica/placement/sweep.h"

#include <assert.h>
#include <stdlib.h>

#include "base/array.h"
#include "policy/map/subject.h"
#include "server/replica/expiry/expire.h"
#include "server/replica/feature.h"
#include "server/replica/feed/move.h"
#include "server/replica/placement/move_marks.h"
#include "server/replica/row_reader.h"
#include "server/replica/txn/deletion_stamps.h"
#include "wire/row.h"
#include "wire/command_sweep.h"

#define MARK_PREFIX "sweep/"
enum { PREFIX_SIZE = sizeof(MARK_PREFIX) - 1, MARK_KEY_MAX = PREFIX_SIZE + 8 + ROW_KEY_MAX, MARK_VALUE_SIZE = 8 + 1 };
static const uint64_t RECENT_NS = 5000000000;
static_assert((int)SUBJECT_BY_KEY == (int)SWEEP_SUBJECT_KIND_MAX, "a step can name every kind of subject");

struct sweep {
	uint64_t operation, phase_epoch;
	bool done;
	/* The next row to visit, which exists, or the beginning of a feed row's key. NULL: the first row, or done. */
	struct buffer *cursor;
};

/* What one step deletes. */
struct sweep_page {
	struct row_reader reader; /* Its `last` is the cursor after the step; NULL at the end. */
	uint64_t index; /* Of the step's entry; 0 if the state has been reloaded since. Only the event loop uses it. */
	struct buffer *body; /* What `step` borrows from; NULL if the page does not outlive the apply. */
	struct sweep_step step;
	uint8_t secret[16];
	struct buffer *first; /* The cursor before the step. */
	bool feeds_follow;    /* The feed rows come after this iterator. */
	bool starts_pass;     /* A selected feed row owes an erasure pass. */
	size_t spent;	      /* Of the step's budget. */
	struct packer rows;   /* For each selected row: key, version, expiry time and stored size. */
	uint8_t storage[];
};

struct sweeps {
	struct sweep *at; /* Replicated: one for each recent operation. */
	uint32_t count;
	struct sweep_page *page;  /* Read ahead for the next entry, or NULL. */
	uint64_t active_until_ns; /* Another step is expected before this time; 0 after a last one. */
};

/* --- the replicated state ----------------------------------------------------------------------------------- */

static struct bytes mark_key(const struct sweep *sweep, uint8_t key[MARK_KEY_MAX])
{
	struct packer packer;

	pack_init(&packer, key, MARK_KEY_MAX);
	pack_raw(&packer, MARK_PREFIX, PREFIX_SIZE);
	pack_u64(&packer, sweep->operation);
	if (sweep->cursor != NULL)
		pack_raw(&packer, sweep->cursor->data, sweep->cursor->size);
	assert(!packer.overflow);
	return pack_result(&packer);
}

static void put_mark(const struct sweep *sweep, struct engine_batch *batch)
{
	uint8_t key[MARK_KEY_MAX], value[MARK_VALUE_SIZE];
	struct packer packer;

	pack_init(&packer, value, sizeof(value));
	pack_u64(&packer, sweep->phase_epoch);
	pack_u8(&packer, sweep->done);
	engine_batch_put(batch, ENGINE_SPACE_MARKS, mark_key(sweep, key), pack_result(&packer));
}

static void delete_mark(struct sweep *sweep, struct engine_batch *batch)
{
	uint8_t key[MARK_KEY_MAX];

	engine_batch_delete(batch, ENGINE_SPACE_MARKS, mark_key(sweep, key));
	buffer_unref(sweep->cursor);
	sweep->cursor = NULL;
}

static struct sweep *find_sweep(const struct sweeps *sweeps, uint64_t operation, uint64_t phase_epoch)
{
	for (uint32_t i = 0; i < sweeps->count; i++)
		if (sweeps->at[i].operation == operation && sweeps->at[i].phase_epoch == phase_epoch)
			return &sweeps->at[i];
	return NULL;
}

static bool add_sweep(struct sweeps *sweeps, struct sweep sweep)
{
	return ARRAY_APPEND(sweeps->at, sweeps->count, sweep);
}

/* Drops the command's own operation, whose mark is about to be replaced, and those that have ended. A late step of an
 * ended operation comes from an older map than this command, and is rejected for that. */
static void drop_sweeps(struct sweeps *sweeps, struct engine_batch *batch, const struct command *command)
{
	for (uint32_t i = sweeps->count; i-- > 0;) {
		struct sweep *sweep = &sweeps->at[i];

		if (sweep->operation != command->operation && sweep->operation >= command->operation_floor)
			continue;
		delete_mark(sweep, batch);
		*sweep = sweeps->at[--sweeps->count];
	}
}

bool driver_swept(const struct driver *driver, uint64_t operation, uint64_t phase_epoch)
{
	const struct sweep *sweep = find_sweep(replica_sweeps(driver), operation, phase_epoch);

	return sweep != NULL && sweep->done;
}

bool driver_is_sweeping(const struct driver *driver, uint64_t now_ns)
{
	return now_ns < replica_sweeps(driver)->active_until_ns;
}

/* A consumer deletes feed rows all the time, so the sweep goes back only to the first row of the same log entry. */
static void shorten_cursor(struct sweep *sweep, struct engine_batch *batch)
{
	uint8_t key[MARK_KEY_MAX];

	engine_batch_delete(batch, ENGINE_SPACE_MARKS, mark_key(sweep, key));
	sweep->cursor->size = FEED_KEY_STEM_SIZE;
}

/* The cursor must not keep a deleted key on disk. Starting again only costs time. */
void sweeps_note_deletion(struct driver *driver, struct engine_batch *batch, struct bytes key)
{
	const struct sweeps *sweeps = replica_sweeps(driver);

	for (uint32_t i = 0; i < sweeps->count; i++) {
		struct sweep *sweep = &sweeps->at[i];

		if (sweep->cursor == NULL || !bytes_equal(buffer_bytes(sweep->cursor), key))
			continue;
		if (key_is_feed_row(key))
			shorten_cursor(sweep, batch);
		else
			delete_mark(sweep, batch);
		put_mark(sweep, batch);
	}
}

void sweeps_row_deleted(struct driver *driver, struct change_record *change, const struct row_change *row)
{
	sweeps_note_deletion(driver, change->batch, row->key);
}

static enum status load_mark(void *arg, struct bytes key, struct bytes value)
{
	struct sweeps *sweeps = arg;
	struct unpacker name, fields;
	struct sweep sweep = { 0 };

	unpack_init(&name, key);
	(void)unpack_raw(&name, PREFIX_SIZE);
	sweep.operation = unpack_u64(&name);
	unpack_init(&fields, value);
	sweep.phase_epoch = unpack_u64(&fields);
	sweep.done = unpack_u8(&fields) != 0;
	if (name.bad || key.size > MARK_KEY_MAX || !unpack_end(&fields))
		return STATUS_CORRUPT;
	if (name.at < name.size) {
		sweep.cursor = buffer_copy(unpack_raw(&name, name.size - name.at));
		if (sweep.cursor == NULL)
			return STATUS_NO_MEMORY;
	}
	if (add_sweep(sweeps, sweep))
		return STATUS_OK;
	buffer_unref(sweep.cursor);
	return STATUS_NO_MEMORY;
}

static enum status sweeps_load(struct driver *driver)
{
	return rows_load(
		driver_engine(driver), ENGINE_SPACE_MARKS, bytes_text(MARK_PREFIX), load_mark, replica_sweeps(driver));
}

/* --- reading a step's rows ---------------------------------------------------------------------------------- */

static void free_page(void *arg)
{
	struct sweep_page *page = arg;

	row_reader_clear(&page->reader);
	buffer_unref(page->body);
	buffer_unref(page->first);
	free(page);
}

static bool is_reading(const struct sweeps *sweeps)
{
	return sweeps->page != NULL && pool_job_running(&sweeps->page->reader.job);
}

/* A job owns the page. It may have closed its iterator already, but a replay of the log would still take the page. */
bool sweeps_reading(const struct driver *driver)
{
	return is_reading(replica_sweeps(driver));
}

static void drop_page(struct sweeps *sweeps)
{
	assert(!is_reading(sweeps));
	if (sweeps->page != NULL)
		pool_job_release(&sweeps->page->reader.job, free_page, sweeps->page);
	sweeps->page = NULL;
}

static void sweeps_forget(struct driver *driver)
{
	struct sweeps *sweeps = replica_sweeps(driver);

	while (sweeps->count > 0)
		buffer_unref(sweeps->at[--sweeps->count].cursor);
	free(sweeps->at);
	sweeps->at = NULL;
	if (is_reading(sweeps))
		sweeps->page->index = 0;
	else
		drop_page(sweeps);
}

static enum status open_page(struct driver *driver, uint64_t operation, const struct sweep_step *step)
{
	const struct sweep *sweep = find_sweep(replica_sweeps(driver), operation, step->phase_epoch);
	const size_t capacity = (size_t)step->budget + ROW_KEY_MAX + SWEEP_ROW_COST; /* The last row may exceed it. */

	drop_page(replica_sweeps(driver));
	struct sweep_page *page = malloc(sizeof(*page) + capacity);
	if (page == NULL)
		return STATUS_NO_MEMORY;
	*page = (struct sweep_page){ .reader.job = { .engine = driver_engine(driver), .status = STATUS_CANCELLED },
		.index = driver_applied(driver) + 1,
		.step = *step,
		.first = sweep != NULL && sweep->cursor != NULL ? buffer_ref(sweep->cursor) : NULL };
	memcpy(page->secret, driver_options(driver)->hash_secret, sizeof(page->secret));
	pack_init(&page->rows, page->storage, capacity);
	replica_sweeps(driver)->page = page;
	page->feeds_follow = feed_scan_follows(driver, step->prefix, buffer_bytes(page->first));
	return engine_iter_open(driver_engine(driver), ENGINE_SPACE_KEYS,
		feed_scan_prefix(step->prefix, buffer_bytes(page->first)), buffer_bytes(page->first),
		&page->reader.job.iter);
}

/* What map_key_hash gave in the proposer's map. */
static uint64_t ring_hash(const struct sweep_step *step, struct bytes key, const uint8_t hash_secret[16])
{
	const struct sweep_subject_binding *found = sweep_step_subject_binding(step, key);

	if (found == NULL)
		return hash_key(key);
	const struct map_binding binding = { .subject = found->kind, .prefix_size = (uint16_t)found->prefix.size };
	return subject_key_hash(hash_secret, &binding, key);
}

bool sweep_selects(const struct sweep_step *step, struct bytes key, const uint8_t hash_secret[16])
{
	key = key_owner(key);
	if (!bytes_starts_with(key, step->prefix) || !sweep_step_overlaps(step, key) ||
		!hash_within(ring_hash(step, key, hash_secret), step->hash_first, step->hash_last))
		return false;
	return step->kept_key_count == 0 || !sweep_step_keeps_key(step, hash_keyed(key, hash_secret));
}

static enum status visit_row(void *arg, struct bytes key, struct bytes row)
{
	struct sweep_page *page = arg;
	struct stored_value stored;

	if (page->spent >= page->step.budget)
		return STATUS_END; /* This row is the next step's first. */
	if (key.size > ROW_KEY_MAX || stored_value_decode(row, &stored) != STATUS_OK)
		return STATUS_CORRUPT;
	page->spent += key.size + row.size + SWEEP_ROW_COST;
	if (!sweep_selects(&page->step, key, page->secret))
		return STATUS_OK;
	page->starts_pass |= key_is_feed_row(key) && feed_row_owes_pass(row);
	pack_bytes(&page->rows, key);
	pack_u64(&page->rows, stored.version);
	pack_u64(&page->rows, stored.expires_us);
	pack_u32(&page->rows, (uint32_t)row.size);
	assert(!page->rows.overflow);
	return STATUS_OK;
}

/* The iterator starts after the cursor. */
static enum status visit_cursor(struct sweep_page *page)
{
	struct buffer *row = NULL;
	enum status status = engine_get(page->reader.job.engine, ENGINE_SPACE_KEYS, buffer_bytes(page->first), &row);

	if (status == STATUS_OK)
		status = visit_row(page, buffer_bytes(page->first), buffer_bytes(row));
	buffer_unref(row);
	return status == STATUS_NOT_FOUND ? STATUS_CORRUPT : status;
}

/* Every replica must stop at the same row, so only the step's budget bounds the scan. */
static enum status read_page(void *arg)
{
	const struct row_limits none = { .visited_rows = UINT32_MAX, .visited_bytes = SIZE_MAX };
	struct sweep_page *page = arg;
	const struct bytes first = buffer_bytes(page->first);
	const bool exists = first.size > (key_is_feed_row(first) ? FEED_KEY_STEM_SIZE : 0);
	enum status status = exists ? visit_cursor(page) : STATUS_OK;

	if (status == STATUS_OK)
		status = row_reader_scan(&page->reader, page->reader.job.iter, none, visit_row, page);
	return status == STATUS_OK && page->feeds_follow ? row_reader_turn_to_feeds(&page->reader) : status;
}

static const struct pool_job_type page_type = { .run = read_page };

static bool has_page(const struct driver *driver)
{
	return replica_sweeps(driver)->page != NULL &&
	       replica_sweeps(driver)->page->index == driver_applied(driver) + 1;
}

/* A sweep reads the engine, which has nothing of its batch yet. */
unsigned sweep_batch_bounds(struct bytes body)
{
	return command_peek_kind(body) == COMMAND_SWEEP ? BATCH_FIRST | BATCH_LAST : 0;
}

/* This affects timing only. After a failure, sweep_apply reads the rows itself and reports the error. */
bool sweep_read_ahead(struct driver *driver, const struct apply *apply)
{
	struct buffer *body = apply->changes[0].body;
	struct command command;
	struct sweep_step step;

	if (apply->count != 1 || apply->changes[0].entry.kind != ENTRY_COMMAND ||
		command_peek_kind(buffer_bytes(body)) != COMMAND_SWEEP)
		return false;
	if (driver_owner(driver)->block == NULL || has_page(driver) ||
		command_decode(buffer_bytes(body), &command) != STATUS_OK || !sweep_step_decode(command.value, &step))
		return false;
	if (command.map_epoch < driver_move_epoch(driver) ||
		driver_swept(driver, command.operation, step.phase_epoch) ||
		open_page(driver, command.operation, &step) != STATUS_OK)
		return false;
	replica_sweeps(driver)->page->body = buffer_ref(body);
	driver_job_start(&replica_sweeps(driver)->page->reader.job, driver, &page_type, replica_sweeps(driver)->page);
	return sweeps_reading(driver);
}

/* --- applying a step ---------------------------------------------------------------------------------------- */

static void delete_rows(struct driver *driver, struct change_record *change, const struct sweep_page *page)
{
	const struct command *command = &change->command;
	const bool is_source = move_is_source(driver, command);
	struct engine_batch *batch = change->batch;
	struct unpacker rows;

	if (page->starts_pass)
		feed_start_pass(driver);
	unpack_init(&rows, pack_result(&page->rows));
	while (rows.at < rows.size) {
		const struct bytes key = unpack_bytes(&rows, ROW_KEY_MAX);
		struct key_state state = { .version = unpack_u64(&rows) };

		state.expires_us = unpack_u64(&rows);
		const uint32_t size = unpack_u32(&rows);

		if (feed_move_keeps(driver, command, key))
			continue;
		engine_batch_frees(batch, size);
		change->apply->unlisted_rows++;
		if (key_is_feed_row(key)) {
			feed_row_delete(driver, batch, key, size);
			continue;
		}
		engine_batch_delete(batch, ENGINE_SPACE_KEYS, key);
		expire_forget(batch, key, state);
		sweeps_note_deletion(driver, batch, key);
		HOOKS_RUN(on_row_swept, driver, change, key);
		if (is_source)
			feed_move_purged(driver, batch, command, key);
	}
}

/* M14: a step sees exactly the state before its entry, including the cursor, so that all replicas delete the same
 * rows. */
enum status sweep_apply(struct driver *driver, struct change_record *change)
{
	const struct command *command = &change->command;
	struct engine_batch *batch = change->batch;
	struct sweeps *sweeps = replica_sweeps(driver);
	struct sweep_step step;
	const bool valid = sweep_step_decode(command->value, &step);

	assert(valid); /* command_decode has checked it. */
	deletion_stamps_clear(driver);
	if (driver_swept(driver, command->operation, step.phase_epoch))
		return STATUS_OK; /* The keys may live here again by now. */
	if (!has_page(driver) || sweeps->page->reader.job.status != STATUS_OK) {
		enum status status = open_page(driver, command->operation, &step);

		if (status == STATUS_OK) {
			status = read_page(sweeps->page);
			pool_job_end(&sweeps->page->reader.job, status);
		}
		if (status != STATUS_OK) {
			drop_page(sweeps);
			return status;
		}
	}
	struct sweep_page *page = sweeps->page;
	const struct sweep sweep = { command->operation, step.phase_epoch, page->reader.ended, page->reader.last };
	drop_sweeps(sweeps, batch, command);
	delete_rows(driver, change, page);
	sweeps->active_until_ns = sweep.done ? 0 : driver_now_ns(driver) + RECENT_NS;
	change->apply->deletes = change->ended = page->rows.size > 0; /* It is alone in its batch. */
	const bool added = add_sweep(sweeps, sweep);
	if (added) {
		put_mark(&sweep, batch);
		page->reader.last = NULL;
	}
	drop_page(sweeps);
	return added ? STATUS_OK : STATUS_NO_MEMORY;
}

const struct replica_feature sweeps_feature = {
	.state_size = sizeof(struct sweeps),
	.load = sweeps_load,
	.forget = sweeps_forget,
};
