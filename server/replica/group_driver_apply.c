/* server/group_driver_apply.c: committed entries become state. What one turn committed goes into one engine batch (up
 * to a bound) together with the applied index, the marks and the session records, so that a crash leaves the state of
 * exactly one index. Outcomes are reported after the batch is in.
 *
 * What an entry does depends on the log before it and on nothing else: a compare-and-set and a delete read the version
 * from the batch's own overlay first, then from the engine; a blind put reads nothing. They find nothing where the
 * value has ended by their own entry's version time, and take it away then: the EXPIRE is only later. A transaction
 * judges all that it expects before it writes anything, and so happens as a whole or not at all. A write under a fence,
 * of a transaction one key, is not recorded in its session: it happened nowhere, and its client sends it again
 * elsewhere. */
#include "server/replica/group_driver_internal.h"

#include <assert.h>
#include <stdlib.h>

#include "replication/group/hlc.h"
#include "server/replica/rows/absent_run.h"
#include "server/replica/feed/capture.h"
#include "server/replica/feed/move.h"
#include "server/replica/rows/session_rows.h"
#include "wire/command_keys.h"
#include "wire/large.h"

enum { STORED_HEAD = 8 + 8, BULK_BYTES = 8 << 10 };

struct applying {
	struct entry entry;
	struct buffer *body; /* a reference; the overlay's keys lie in it */
	struct command command;
	struct driver_outcome outcome;
};
struct apply {
	struct applying *at;
	uint32_t count;
	uint64_t first;
	bool ended;	/* the entry at hand found a value that had reached its end, and took it away */
	bool deletes;	/* The batch deletes a key. */
	bool obsoletes; /* The current entry deletes or overwrites a value. */
	bool creates;	/* The engine has none of the current entry's keys; see absent_run.h. */
	struct engine_batch *batch;
	struct overlay overlay;
	struct markers *markers;
	size_t found_size; /* Bytes of the row that state_of last read from the engine; 0 if it read none. */
	struct sweeps *sweeps;
	struct upload_tracker *uploads;
	struct deletion_stamps *deletions;
	struct feed_batch capture;
};

enum status stored_value_decode(struct bytes row, struct stored_value *value)
{
	*value = (struct stored_value){ 0 };
	if (row.size < STORED_HEAD)
		return STATUS_CORRUPT;
	struct unpacker unpacker;
	unpack_init(&unpacker, row);
	value->version = unpack_u64(&unpacker);
	value->expires_us = unpack_row_expiry(&unpacker, &value->large);
	value->value = unpack_raw(&unpacker, row.size - STORED_HEAD);
	return STATUS_OK;
}

/* --- one command ------------------------------------------------------------------------------------ */

/* What the key has at this point of the batch. */
static enum status state_of(struct driver *driver, struct apply *apply, struct bytes key, struct key_state *state)
{
	apply->found_size = 0;
	if (overlay_find(&apply->overlay, key, state))
		return STATUS_OK;
	*state = (struct key_state){ 0 };
	if (apply->creates)
		return STATUS_OK;
	struct buffer *row = NULL;
	enum status status = engine_get(driver->engine, ENGINE_SPACE_KEYS, key, &row);
	if (status == STATUS_NOT_FOUND)
		return STATUS_OK;
	struct stored_value value;
	if (status == STATUS_OK)
		status = stored_value_decode(buffer_bytes(row), &value);
	if (status == STATUS_OK)
		*state = (struct key_state){ value.version, value.expires_us };
	apply->found_size = buffer_bytes(row).size;
	buffer_unref(row);
	return status;
}

/* An erasure on demand compacts only deleted keys, so another subject's row is deleted rather than overwritten. That
 * changes no state. */
static void prepare_index_row(struct driver *driver, struct apply *apply, struct bytes key, struct bytes value)
{
	struct key_state earlier;

	alias_writes_note(&driver->alias_writes, key, value);
	if (overlay_find(&apply->overlay, key, &earlier) ||
		(!apply->creates && alias_row_changes_owner(driver->engine, key, value)))
		engine_batch_delete(apply->batch, ENGINE_SPACE_KEYS, key);
}

static void write_row(struct driver *driver, struct apply *apply, struct bytes key, struct bytes value,
	struct key_state state, bool large)
{
	uint8_t head[STORED_HEAD];
	struct packer packer;
	struct key_state earlier;
	apply->obsoletes = apply->obsoletes || overlay_find(&apply->overlay, key, &earlier) ||
			   (!apply->creates && obsolete_put_replaces(driver, key));
	pack_init(&packer, head, sizeof(head));
	pack_u64(&packer, state.version);
	pack_row_expiry(&packer, state.expires_us, large);
	if (large_row_of(key) == LARGE_ROW_CHUNK) {
		engine_batch_bulk(apply->batch);
		driver->flush.chunks += value.size > LARGE_CHUNK_SIZE ? (uint32_t)(value.size / LARGE_CHUNK_SIZE) : 1;
		upload_tracker_chunk_written(apply->uploads, key, value.size);
	}
	if (key_may_be_index_row(key))
		prepare_index_row(driver, apply, key, value);
	engine_batch_put_two(apply->batch, ENGINE_SPACE_KEYS, key, pack_result(&packer), value);
	expire_note(driver, apply->batch, key, state);
	markers_key_written(apply->markers, key);
	upload_tracker_written(apply->uploads, key, false);
	overlay_set(&apply->overlay, key, state);
	feed_capture_row_written(&apply->capture, key, value);
}

static void write_value(
	struct driver *driver, struct apply *apply, struct bytes key, struct bytes value, struct key_state state)
{
	write_row(driver, apply, key, value, state, false);
}

/* `was`: what the key had. */
static void write_absence(struct apply *apply, struct bytes key, struct key_state was)
{
	if (was.version != 0)
		engine_batch_frees(apply->batch, apply->found_size);
	else if (large_row_of(key) == LARGE_ROW_CHUNK)
		engine_batch_frees(apply->batch, LARGE_CHUNK_SIZE);
	engine_batch_delete(apply->batch, ENGINE_SPACE_KEYS, key);
	apply->deletes = apply->obsoletes = true;
	deletion_stamps_note(apply->deletions, key);
	expire_forget(apply->batch, key, was);
	markers_key_written(apply->markers, key);
	sweeps_note_deletion(apply->sweeps, apply->batch, key);
	upload_tracker_written(apply->uploads, key, true);
	overlay_set(&apply->overlay, key, (struct key_state){ 0 });
	feed_capture_row_written(&apply->capture, key, bytes_of(NULL, 0));
}

static void value_ends(struct apply *apply, struct bytes key, struct key_state *state)
{
	feed_capture_expiry(&apply->capture, key);
	write_absence(apply, key, *state);
	apply->ended = true;
	*state = (struct key_state){ 0 };
}

/* What the key has for a write of that version: a value that has ended by then goes. */
static enum status state_at(
	struct driver *driver, struct apply *apply, struct bytes key, uint64_t version, struct key_state *state)
{
	enum status status = state_of(driver, apply, key, state);
	if (status == STATUS_OK && expire_found(*state, version))
		value_ends(apply, key, state);
	return status;
}

static struct txn_entry txn_entry_of(struct apply *apply, struct applying *at)
{
	return (struct txn_entry){ apply->batch, &at->entry, &at->command, at->body, &at->outcome, &apply->obsoletes };
}

static bool key_is_locked(struct driver *driver, struct apply *apply, struct applying *at)
{
	if (driver->intents.table == NULL)
		return false;
	const struct txn_entry entry = txn_entry_of(apply, at);
	return intents_block_write(driver, &entry);
}

static enum status expire_apply(struct driver *driver, struct apply *apply, struct applying *at)
{
	struct key_state state;
	if (key_is_locked(driver, apply, at) || feed_capture_holds_expiry(&apply->capture, at->command.key))
		return STATUS_OK;
	enum status status = state_of(driver, apply, at->command.key, &state);
	if (status == STATUS_OK && expire_reached(state, at->entry.version))
		value_ends(apply, at->command.key, &state);
	return status;
}

/* A life begins with the version: whoever applies it, and whenever, comes to the same end. None is above LIFE_US_MAX:
 * what takes the row to another shard can say no later one. */
uint64_t driver_expires_us(const struct command *command, uint64_t version)
{
	const uint64_t begin_us = hlc_wall_us(version);
	if (command->life_us == 0)
		return command->expires_us;
	return command->life_us < LIFE_US_MAX - begin_us ? begin_us + command->life_us : LIFE_US_MAX;
}

/* What a transaction finds of a key that it expects something of. Only of keys that it writes too may it be the first
 * to say that their value has ended: on the others no read is held, and they are there until the EXPIRE. */
static enum status state_expected(struct driver *driver, struct apply *apply, const struct applying *at,
	struct bytes key, struct key_state *state)
{
	enum status status = state_of(driver, apply, key, state);
	if (status != STATUS_OK || !expire_found(*state, at->entry.version) || !txn_writes(at->command.value, key))
		return status;
	return state_at(driver, apply, key, at->entry.version, state);
}

/* What it expects is held against the state before it. The first that differs is the answer. */
static enum status txn_judge(struct driver *driver, struct apply *apply, struct applying *at)
{
	struct unpacker parts;
	struct txn_part part;
	enum status status = STATUS_OK;
	unpack_init(&parts, at->command.value);
	for (uint32_t i = 0; status == STATUS_OK && txn_part_next(&parts, &part); i++) {
		struct key_state current;
		if (part.kind != TXN_EXPECT)
			continue;
		status = state_expected(driver, apply, at, part.key, &current);
		if (status != STATUS_OK || current.version == part.version)
			continue;
		at->outcome.status = STATUS_CONFLICT;
		at->outcome.version = current.version;
		at->outcome.part = i;
		break;
	}
	return status;
}

/* Its writes are blind: what is left of the ends of former values is cleaned away. */
static enum status txn_apply(struct driver *driver, struct apply *apply, struct applying *at)
{
	const uint64_t version = command_row_version(&at->command, at->entry.version);
	const uint64_t expires_us = driver_expires_us(&at->command, version);
	struct unpacker parts;
	struct txn_part part;
	at->outcome.version = version;
	/* The expectations of a COMMIT were checked by its PREPARE. */
	enum status status = at->command.txn_step.size == 0 ? txn_judge(driver, apply, at) : STATUS_OK;
	if (status != STATUS_OK || at->outcome.status != STATUS_OK)
		return status;
	unpack_init(&parts, at->command.value);
	while (txn_part_next(&parts, &part)) {
		if (part.kind == TXN_PUT)
			write_row(driver, apply, part.key, part.value,
				(struct key_state){ part.version != 0 ? part.version : version,
					part.ends ? part.expires_us : expires_us },
				part.large);
		else if (part.kind == TXN_DELETE)
			write_absence(apply, part.key, (struct key_state){ 0 });
	}
	return STATUS_OK;
}

/* Sets the outcome to NOT_HOME unless the guard holds. If it does, writes the claim. */
static enum status guard_apply(struct driver *driver, struct apply *apply, struct applying *at)
{
	const struct command_guard *guard = &at->command.guard;
	struct key_state written;
	struct marker_row row = { 0 };
	enum status status = STATUS_OK;
	if (overlay_find(&apply->overlay, guard->marker, &written))
		row.version = written.version;
	else
		status = markers_lookup(driver, guard->marker, &row);
	const bool late = guard->deadline_us != 0 && hlc_wall_us(at->entry.version) >= guard->deadline_us;
	if (status != STATUS_OK || row.version != guard->version || late) {
		at->outcome.status = STATUS_NOT_HOME;
		at->outcome.body = at->body;
		return status;
	}
	if (guard->claim.size > 0)
		write_value(driver, apply, guard->marker, guard->claim, (struct key_state){ at->entry.version, 0 });
	at->outcome.claimed = guard->claim.size > 0;
	if (at->outcome.claimed)
		feed_capture_claim(&apply->capture, guard);
	if (guard->kind == GUARD_ARRIVES)
		apply->markers->arrival_index = at->entry.index;
	return STATUS_OK;
}

static enum status txn_write(struct driver *driver, struct apply *apply, struct applying *at)
{
	apply->creates = absent_run_check(driver->engine, at->command.value, false) == STATUS_OK;
	if (apply->creates && at->command.value.size >= BULK_BYTES)
		engine_batch_bulk(apply->batch);
	const enum status status = txn_apply(driver, apply, at);
	apply->creates = false;
	return status;
}

/* A write of one key. Its row says whether it reads the key, compares its version, and stores or deletes. */
static enum status key_apply(struct driver *driver, struct apply *apply, struct applying *at)
{
	const struct command *command = &at->command;
	struct key_state current = { 0 };
	if (!command_has_trait(command->kind, COMMAND_OVERWRITES)) {
		enum status status = state_at(driver, apply, command->key, at->entry.version, &current);
		if (status != STATUS_OK)
			return status;
	}
	at->outcome.version = at->entry.version;
	if (command_has_trait(command->kind, COMMAND_COMPARES) && current.version != command->version) {
		at->outcome.status = STATUS_CONFLICT;
		at->outcome.version = current.version;
	} else if (command_has_trait(command->kind, COMMAND_STORES)) {
		expire_forget(apply->batch, command->key, current);
		write_value(driver, apply, command->key, command->value,
			(struct key_state){ at->entry.version, driver_expires_us(command, at->entry.version) });
	} else if (current.version != 0) {
		write_absence(apply, command->key, current);
	} else {
		at->outcome.status = STATUS_NOT_FOUND;
	}
	return STATUS_OK;
}

/* A PREPARE or LOCK. */
static enum status prepare_apply(struct driver *driver, struct apply *apply, struct applying *at)
{
	const struct txn_entry entry = txn_entry_of(apply, at);
	enum status status = intents_make_table(driver);
	if (status == STATUS_OK && intents_admit(driver, &entry))
		status = txn_judge(driver, apply, at);
	return status == STATUS_OK ? intents_end_prepare(driver, &entry) : status;
}

/* Any later step. Locks have kept fences and subject jobs away from a piece's keys, and repeating it changes nothing.
 */
static enum status resolve_apply(struct driver *driver, struct apply *apply, struct applying *at)
{
	const struct txn_entry entry = txn_entry_of(apply, at);
	const enum status status = intents_resolve(driver, &entry);
	if (status != STATUS_OK || at->outcome.status != STATUS_OK || at->outcome.duplicate ||
		at->command.value.size == 0)
		return status;
	return txn_write(driver, apply, at);
}

/* One fenced key keeps the whole transaction out. */
static bool write_fenced(const struct driver *driver, const struct command *command)
{
	struct txn_part part;
	bool fenced = false;
	if (driver->fence_count == 0)
		return false;
	if (command->guard.kind != GUARD_NONE)
		return driver_guard_fenced(driver, command);
	struct command_parts parts = command_parts_of(command);
	while (!fenced && command_parts_next(&parts, &part))
		fenced = state_key_fenced(driver, part.key);
	return fenced;
}

/* --- keys that go to other shards ------------------------------------------------------------------------ */

/* What that shard answered is answered here too. To who asks how far this log was then: by now, it was. */
static void inherit(
	struct driver *driver, struct apply *apply, const struct applying *at, struct bytes packed, uint64_t newest_us)
{
	struct unpacker records;
	struct command_record record;
	struct session_result known;
	unpack_init(&records, packed);
	while (command_record_next(&records, &record)) {
		struct session_result result = { .client = record.client,
			.sequence = record.sequence,
			.version = record.version,
			.index = at->entry.index,
			.start_us = newest_us,
			.status = record.status,
			.part = record.part };
		const struct session_write write = { .client = record.client, .sequence = record.sequence };
		if (session_check(driver->sessions, &write, &known) == SESSION_NEW)
			session_rows_record(driver->sessions, apply->batch, result);
	}
}

static enum status write_feed_row(struct driver *driver, struct apply *apply, const struct command_row *row)
{
	apply->obsoletes = true;
	return feed_move_import(driver, apply->batch, &apply->overlay, row);
}

/* Batches are ordered by position, not by version, so rows are written without reading the old ones. */
static enum status import_apply(struct driver *driver, struct apply *apply, struct applying *at)
{
	struct import_batch import;
	struct unpacker rows;
	struct command_row row;
	bool valid = import_batch_decode(at->command.value, &import);
	assert(valid); /* command_decode has checked it. */
	enum status status =
		move_marks_admit(&driver->move_marks, apply->batch, &at->command, &import, &at->outcome.status);
	if (status != STATUS_OK || at->outcome.status != STATUS_OK)
		return status;
	if (import.rows.size >= BULK_BYTES)
		engine_batch_bulk(apply->batch);
	session_raise_bounds(driver->sessions, (struct session_bounds){ import.floor_us, import.newest_us });
	inherit(driver, apply, at, import.records, import.newest_us);
	unpack_init(&rows, import.rows);
	while (status == STATUS_OK && command_row_next(COMMAND_ADOPT, &rows, &row)) {
		if (key_is_feed_row(row.key))
			status = write_feed_row(driver, apply, &row);
		else if (row.version == 0)
			write_absence(apply, row.key, (struct key_state){ 0 });
		else
			write_row(driver, apply, row.key, row.value, (struct key_state){ row.version, row.expires_us },
				row.large);
	}
	return status;
}

static enum status adopt_apply(struct driver *driver, struct apply *apply, struct applying *at)
{
	struct unpacker rows;
	struct command_row row;
	struct key_state current;
	feed_mark_lost(driver, apply->batch, 0, FEED_LOSS_MOVE); /* A move that began at level 1 has no feed rows. */
	for (unpack_init(&rows, at->command.value); command_row_next(COMMAND_ADOPT, &rows, &row);) {
		const enum status status = state_of(driver, apply, row.key, &current);
		if (status != STATUS_OK)
			return status;
		if (current.version < row.version)
			write_row(driver, apply, row.key, row.value, (struct key_state){ row.version, row.expires_us },
				row.large);
	}
	return STATUS_OK;
}

static enum status purge_apply(struct driver *driver, struct apply *apply, struct applying *at)
{
	struct unpacker rows;
	struct command_row row;
	struct key_state current = { 0 };
	for (unpack_init(&rows, at->command.value); command_row_next(COMMAND_PURGE, &rows, &row);) {
		const enum status status = key_is_feed_row(row.key) ? write_feed_row(driver, apply,
									      &(struct command_row){ .key = row.key })
								    : state_of(driver, apply, row.key, &current);
		if (status != STATUS_OK)
			return status;
		if (!key_is_feed_row(row.key) && current.version == row.version) {
			write_absence(apply, row.key, current);
			feed_move_purged(driver, apply->batch, &at->command, row.key);
		}
	}
	return STATUS_OK;
}

static enum status sweep_step_apply(struct driver *driver, struct apply *apply, struct applying *at)
{
	const enum status status = sweep_apply(driver, apply->batch, &at->command, &apply->ended);
	apply->deletes = apply->ended; /* It is alone in its batch. */
	deletion_stamps_clear(apply->deletions);
	return status;
}

/* Precedes a fence and each step of a move. A leader that has missed an operation's progress may propose a step that
 * is out of date. So each step's map must be at least as new as that of all earlier ones. False: it is not. */
static bool admit_move(struct driver *driver, struct apply *apply, struct applying *at)
{
	const struct command *command = &at->command;
	markers_clear(apply->markers); /* Rows of other shards may also go without a log entry. */
	if (!command->ordered && !command_has_trait(command->kind, COMMAND_MOVES)) /* A fence of level 1. */
		return true;
	if (command->map_epoch < driver->move_epoch) {
		at->outcome.status = STATUS_STALE_MAP;
		return false;
	}
	driver->move_epoch = command->map_epoch;
	state_put_move(driver, apply->batch);
	/* The source shard has applied writes of these keys whose session records are not here. */
	if (command->retry)
		session_set_evicted_ever(driver->sessions);
	return true;
}

static enum status fence_apply(struct driver *driver, struct apply *apply, struct applying *at)
{
	const struct command *command = &at->command;
	const struct txn_entry entry = txn_entry_of(apply, at);
	if (intents_block_fence(driver, &entry)) {
		at->outcome.status = STATUS_LOCKED;
		return STATUS_OK;
	}
	if (!admit_move(driver, apply, at))
		return STATUS_OK;
	at->outcome.status = command->split ? split_point_admit(driver, command) : STATUS_OK;
	if (at->outcome.status == STATUS_OK)
		at->outcome.status = state_fence(driver, apply->batch, command, buffer_bytes(at->body));
	feed_move_fenced(driver);
	return driver->failed ? at->outcome.status : STATUS_OK;
}

static enum status unfence_apply(struct driver *driver, struct apply *apply, struct applying *at)
{
	if (!admit_move(driver, apply, at))
		return STATUS_OK;
	/* A writer with an older map could believe that the keys which have left still live here. */
	if (at->command.map_epoch > driver->write_epoch)
		driver->write_epoch = at->command.map_epoch;
	state_put_move(driver, apply->batch);
	state_unfence(driver, apply->batch, at->command.operation);
	return STATUS_OK;
}

/* --- dispatch ----------------------------------------------------------------------------------------------- */

/* A handler puts the command's result into at->outcome. It returns an error only if this replica cannot go on.
 * The switch has no default, so that a kind without a handler fails the build. */
#pragma GCC diagnostic error "-Wswitch"
static enum status run_handler(struct driver *driver, struct apply *apply, struct applying *at)
{
	const struct command *command = &at->command;
	switch ((enum command_kind)command->kind) {
	case COMMAND_PUT:
	case COMMAND_DELETE:
	case COMMAND_CAS:
		return key_apply(driver, apply, at);
	case COMMAND_TXN:
		return command->txn_step.size == 0 ? txn_write(driver, apply, at) : prepare_apply(driver, apply, at);
	case COMMAND_EXPIRE: /* Also behind a fence: nobody reads there, and a copy expires on its own. */
		return expire_apply(driver, apply, at);
	case COMMAND_FENCE:
		return fence_apply(driver, apply, at);
	case COMMAND_UNFENCE:
		return unfence_apply(driver, apply, at);
	case COMMAND_ADOPT:
		return adopt_apply(driver, apply, at);
	case COMMAND_CLOSE: /* admit_move() does all its work. */
		return STATUS_OK;
	case COMMAND_PURGE:
		return purge_apply(driver, apply, at);
	case COMMAND_INHERIT:
		inherit(driver, apply, at, command->value, 0);
		return STATUS_OK;
	case COMMAND_IMPORT:
		return import_apply(driver, apply, at);
	case COMMAND_CHECKPOINT:
		return move_marks_checkpoint(&driver->move_marks, apply->batch, command, driver->now_ns);
	case COMMAND_SWEEP:
		return sweep_step_apply(driver, apply, at);
	case COMMAND_ARCHIVE:
		return archive_apply(driver, apply->batch, &at->entry, command);
	case COMMAND_FEED:
		return feed_apply(driver, apply->batch, &at->entry, command, &at->outcome.status);
	}
	return STATUS_UNSUPPORTED;
}

/* Exactly once: true when the session decides the outcome and nothing is to be applied. */
static bool session_decides(struct driver *driver, struct applying *at)
{
	const struct command *command = &at->command;
	if (command->client == 0)
		return false;
	struct session_result result;
	const struct session_write write = session_write_of(command);
	const uint64_t now_us = hlc_wall_us(at->entry.version);
	switch (session_check(driver->sessions, &write, &result)) {
	case SESSION_NEW:
		if (session_admits(driver->sessions, command->start_us, now_us))
			return false;
		at->outcome.status = STATUS_STALE_MAP;
		at->outcome.version = session_start_us(driver->sessions, now_us);
		return true;
	case SESSION_REPEAT:
		at->outcome.status = (enum status)result.status;
		at->outcome.version = result.version;
		at->outcome.part = result.part;
		at->outcome.index = result.index;
		at->outcome.duplicate = true;
		return true;
	case SESSION_UNKNOWN:
		break;
	}
	at->outcome.status = STATUS_UNKNOWN_OUTCOME;
	return true;
}

/* A retry of an older client has no start time, but an origin may have given one to the first copy. */
static uint64_t start_to_record(const struct driver *driver, const struct applying *at)
{
	if (at->command.start_us != 0 || session_bounds(driver->sessions).newest_us == 0)
		return at->command.start_us;
	return session_start_us(driver->sessions, hlc_wall_us(at->entry.version));
}

/* Runs the handler of a client's write unless its session, a fence, a lock or its guard decides the outcome. */
static enum status client_write_apply(struct driver *driver, struct apply *apply, struct applying *at)
{
	const struct command *command = &at->command;
	enum status status = STATUS_OK;
	if (txn_step_kind(command->txn_step) >= TXN_STEP_COMMIT)
		return resolve_apply(driver, apply, at);
	if (session_decides(driver, at))
		return STATUS_OK;
	if (command->map_epoch < driver->write_epoch || write_fenced(driver, command)) {
		at->outcome.status = STATUS_STALE_MAP;
		return STATUS_OK;
	}
	if (command->txn_step.size == 0 && key_is_locked(driver, apply, at)) {
		at->outcome.status = STATUS_LOCKED;
		return STATUS_OK;
	}
	if (guard_has_marker(&command->guard))
		status = guard_apply(driver, apply, at);
	if (status != STATUS_OK || at->outcome.status != STATUS_OK) /* Like a fence, a guard leaves no record. */
		return status;
	status = run_handler(driver, apply, at);
	if (status == STATUS_OK && command->client != 0 && at->outcome.status != STATUS_LOCKED) {
		struct session_result result = { .client = command->client,
			.sequence = command->sequence,
			.version = at->outcome.version,
			.index = at->entry.index,
			.start_us = start_to_record(driver, at),
			.status = at->outcome.status,
			.part = at->outcome.part };
		session_rows_record(driver->sessions, apply->batch, result);
	}
	return status;
}

static enum status command_apply(struct driver *driver, struct apply *apply, struct applying *at)
{
	const enum status status = command_decode(buffer_bytes(at->body), &at->command);
	if (status != STATUS_OK) {
		at->outcome.status = STATUS_INVALID; /* on every replica alike: the body is under a checksum */
		return status == STATUS_UNSUPPORTED ? status : STATUS_OK;
	}
	if (!feed_capture_admits(&apply->capture, &at->command)) {
		at->outcome.status = STATUS_STALE_MAP;
		return STATUS_OK;
	}
	if (command_is_write(at->command.kind))
		return client_write_apply(driver, apply, at);
	if (command_has_trait(at->command.kind, COMMAND_MOVES) && !admit_move(driver, apply, at))
		return STATUS_OK;
	return run_handler(driver, apply, at);
}

static enum effect effect_of(const struct applying *at, bool ended)
{
	const enum command_scope scope = command_scope(at->command.kind);
	bool did = at->outcome.status == STATUS_OK && !at->outcome.duplicate;
	if (at->command.kind == COMMAND_EXPIRE ||
		scope == COMMAND_ON_SELECTION) /* They succeed without deleting, too. */
		return ended ? EFFECT_WHOLE : EFFECT_NONE;
	if (did && scope != COMMAND_ON_NO_KEY && txn_step_writes(txn_step_kind(at->command.txn_step)))
		return EFFECT_WHOLE;
	if (!ended)
		return EFFECT_NONE;
	return scope == COMMAND_ON_KEY ? EFFECT_ENDED : EFFECT_UNTOLD;
}

enum status driver_apply_membership(struct driver *driver, const struct entry *entry, struct bytes body)
{
	struct unpacker unpacker;
	unpack_init(&unpacker, body);
	struct membership membership;
	enum status status = membership_decode(&unpacker, &membership);
	if (status != STATUS_OK)
		return status;
	membership.index = entry->index;
	driver->membership = membership;
	return STATUS_OK;
}

static enum status entry_apply(struct driver *driver, struct apply *apply, struct applying *at)
{
	assert(at->entry.index == driver->applied + 1 + (uint64_t)(at - apply->at));
	at->outcome = (struct driver_outcome){
		.status = STATUS_OK, .index = at->entry.index, .degraded = at->entry.index <= driver->degraded
	};
	if (at->entry.version > driver->version_max)
		driver->version_max = at->entry.version;
	driver->applied_size += at->entry.size;
	driver->applied_count++;
	enum status status = STATUS_OK;
	apply->ended = apply->obsoletes = false;
	feed_capture_begin_entry(&apply->capture, &at->entry);
	if (at->entry.kind == ENTRY_MEMBERSHIP) {
		status = driver_apply_membership(driver, &at->entry, buffer_bytes(at->body));
		if (status == STATUS_OK)
			state_put_membership(apply->batch, &driver->membership);
		driver->flush_due = driver->label_due = true;
	} else if (at->entry.kind == ENTRY_COMMAND && at->entry.size > 0) { /* a witness has no bodies */
		status = command_apply(driver, apply, at);
		if (status == STATUS_OK)
			status = archive_note(driver, apply->batch, &at->entry, &at->command, &at->outcome,
				apply->obsoletes || apply->ended);
	}
	if (status != STATUS_OK) /* Its effect is unknown, and a snapshot may replace it. */
		return status;
	if (apply->obsoletes || apply->ended)
		obsolete_note(driver, at->entry.index);
	enum effect effect = effect_of(at, apply->ended);
	/* Behind a fence its version may be above those with which the key goes on elsewhere: no change can be told by
	 * it. */
	if (effect == EFFECT_WHOLE && at->command.kind == COMMAND_EXPIRE && state_key_fenced(driver, at->command.key))
		effect = EFFECT_UNTOLD;
	driver_effect_note(driver, at->entry.index, effect);
	if (effect == EFFECT_WHOLE)
		feed_capture_command(&apply->capture, &at->command);
	return apply->capture.status;
}

/* --- one batch -------------------------------------------------------------------------------------- */

/* Committed entries from `applied` on, as many as go together, with their bodies. None: the next one is awaited from a
 * peer, or could not be read (the driver has failed). */
static enum status apply_gather(struct driver *driver, struct apply *apply, uint64_t upto)
{
	assert(upto <= driver->commit);
	uint64_t count_max = upto - driver->applied;
	if (count_max > APPLY_ENTRIES_MAX)
		count_max = APPLY_ENTRIES_MAX;
	apply->first = driver->applied + 1;
	apply->at = calloc((size_t)count_max, sizeof(*apply->at));
	if (!apply->at)
		return STATUS_NO_MEMORY;
	uint64_t size = 0;
	while (apply->count < count_max && size < APPLY_BYTES_MAX) {
		struct applying *at = &apply->at[apply->count];
		enum status status = driver_log_entry(driver, apply->first + apply->count, &at->entry, &at->body);
		if (status == STATUS_NOT_FOUND) { /* lost by the disk, and awaited */
			driver->apply_stalled = true;
			break;
		}
		if (status != STATUS_OK)
			return status;
		/* A sweep reads the engine, which has nothing of this batch yet. */
		const bool sweeps = sweep_is_entry(&at->entry, buffer_bytes(at->body));
		if (apply->count > 0 && (sweeps || feed_begins_batch(&at->entry, buffer_bytes(at->body)))) {
			buffer_unref(at->body);
			break;
		}
		size += at->entry.size;
		apply->count++;
		if (sweeps || split_point_ends_batch(&at->entry, buffer_bytes(at->body)))
			break;
	}
	return STATUS_OK;
}

static void apply_release(struct apply *apply)
{
	for (uint32_t i = 0; i < apply->count; i++)
		buffer_unref(apply->at[i].body);
	free(apply->at);
	feed_capture_end(&apply->capture);
	overlay_deinit(&apply->overlay);
	if (apply->batch)
		engine_batch_free(apply->batch);
}

static enum status apply_write(struct driver *driver, struct apply *apply)
{
	size_t keys = 0;
	apply->deletions = &driver->deletions;
	apply->deletions->index = driver->applied + apply->count;
	apply->deletions->unnoted = driver->last_deletion;
	apply->markers = &driver->markers;
	markers_batch_begin(driver);
	for (uint32_t i = 0; i < apply->count; i++)
		keys += apply->at[i].entry.kind == ENTRY_COMMAND ? command_rows(buffer_bytes(apply->at[i].body)) : 0;
	enum status status = overlay_init(&apply->overlay, keys);
	if (status != STATUS_OK)
		return status;
	apply->sweeps = &driver->sweeps;
	apply->uploads = &driver->uploads;
	apply->batch = engine_batch_new();
	if (!apply->batch)
		return STATUS_NO_MEMORY;
	apply->capture = (struct feed_batch){ .driver = driver, .batch = apply->batch };
	for (uint32_t i = 0; i < apply->count; i++) {
		status = entry_apply(driver, apply, &apply->at[i]);
		if (status != STATUS_OK)
			return status;
	}
	const struct entry *last = &apply->at[apply->count - 1].entry;
	archive_effects_store(&driver->archive.effects, apply->batch);
	feed_queues_store(&driver->feeds, apply->batch);
	state_put_mark(driver, apply->batch);
	divergence_put_terms(driver, apply->batch, last->index);
	status = engine_apply(driver->engine, apply->batch, last->index, last->term);
	if (status != STATUS_OK)
		return status;
	driver->flush.rows += keys;
	if (apply->deletes)
		driver->last_deletion = last->index;
	driver->applied_term = last->term;
	driver->applied = driver->engine_applied = last->index;
	markers_batch_end(driver);
	return STATUS_OK;
}

void driver_answer(struct driver *driver, uint64_t index, uint64_t term, const struct driver_outcome *outcome)
{
	struct waiter *waiter = waiters_first(&driver->waiters);
	if (!waiter || waiter->index != index)
		return;
	assert(waiter->term == term);
	uint64_t token = waiter->token;
	const struct write_times times = waiter->times;
	struct driver_outcome told = *outcome;
	told.times = &times;
	/* A fence says that this copy happened nowhere; another one may come when the fence is gone. */
	if (waiter->doubtful &&
		(told.status == STATUS_STALE_MAP || told.status == STATUS_NOT_HOME || told.status == STATUS_LOCKED))
		told.status = STATUS_UNKNOWN_OUTCOME;
	waiters_pop_first(&driver->waiters);
	driver_tell(driver, token, &told);
}

/* Also of a retry, whose parts are those of the first copy. */
static struct bytes key_that_differs(const struct applying *at)
{
	struct txn_part part = { 0 };
	if (at->command.kind == COMMAND_TXN && at->outcome.status == STATUS_CONFLICT)
		txn_part_at(at->command.value, at->outcome.part, &part);
	return part.key;
}

/* True if the entry's proposer is here, and will propose it again when the lock is gone. */
static bool waits_for_lock(struct driver *driver, const struct applying *at)
{
	const struct waiter *waiter = waiters_first(&driver->waiters);
	if (at->outcome.status != STATUS_LOCKED || !waiter || waiter->index != at->entry.index ||
		!intents_park(driver, waiter, &at->entry, at->body))
		return false;
	waiters_pop_first(&driver->waiters);
	return true;
}

static void apply_report(struct driver *driver, struct apply *apply)
{
	for (uint32_t i = 0; i < apply->count; i++) {
		struct applying *at = &apply->at[i];
		if (waits_for_lock(driver, at))
			continue;
		at->outcome.key = key_that_differs(at);
		if (at->command.split && at->outcome.status == STATUS_OK)
			split_point_reached(driver, &at->command);
		const bool fence = at->command.kind != 0 && !command_is_of_keys(at->command.kind);
		if (fence && at->outcome.status == STATUS_OK)
			driver->owner->fenced(driver->owner->arg, driver, &at->command);
		if (driver->leads && driver->owner->applied && at->outcome.status != STATUS_NOT_HOME &&
			(guard_has_marker(&at->command.guard) || at->command.kind == COMMAND_EXPIRE))
			driver->owner->applied(driver->owner->arg, driver, &at->command);
		if (driver->owner->decided && !at->outcome.duplicate)
			driver->owner->decided(driver->owner->arg, &at->command, &at->outcome);
		driver_answer(driver, at->entry.index, at->entry.term, &at->outcome);
	}
}

/* True if the batch has to wait for rows to be loaded. */
static bool apply_prefetch(struct driver *driver, const struct apply *apply)
{
	uint32_t i = 0;
	for (; driver->owner->block && i < apply->count && !prefetch_is_full(&driver->prefetch); i++)
		if (apply->at[i].entry.kind == ENTRY_COMMAND)
			prefetch_note(driver, buffer_bytes(apply->at[i].body));
	return prefetch_start(driver, driver->applied + i);
}

static bool apply_awaits_sweep(struct driver *driver, const struct apply *apply)
{
	return apply->count == 1 && sweep_is_entry(&apply->at->entry, buffer_bytes(apply->at->body)) &&
	       sweep_read_ahead(driver, apply->at->body);
}

static void apply_batch(struct driver *driver)
{
	struct apply apply = { 0 };
	const bool prefetched = driver->prefetch.index > driver->applied && driver->prefetch.index <= driver->commit;
	enum status status = apply_gather(driver, &apply, prefetched ? driver->prefetch.index : driver->commit);
	if (status == STATUS_OK &&
		(apply_awaits_sweep(driver, &apply) || (!prefetched && apply_prefetch(driver, &apply)))) {
		apply_release(&apply);
		return;
	}
	if (status == STATUS_OK && apply.count > 0)
		status = apply_write(driver, &apply);
	if (status == STATUS_OK)
		apply_report(driver, &apply);
	else if (status == STATUS_NO_SPACE) /* of a flush: what this batch has touched here is loaded again */
		driver->flush.restore_due = true;
	else
		driver_engine_failed(driver, status, "a committed entry could not be applied");
	apply_release(&apply);
}

bool driver_applicable(const struct driver *driver)
{
	return driver->applied < driver->commit && !driver->prefetch.job && !driver->apply_stalled &&
	       !driver->flush.restore_due && !driver->reseed.running && !driver->split.paused &&
	       !sweeps_reading(&driver->sweeps);
}

enum status driver_apply_again(struct driver *driver, uint64_t upto)
{
	enum status status = STATUS_OK;
	while (status == STATUS_OK && driver->applied < upto) {
		struct apply apply = { 0 };
		status = apply_gather(driver, &apply, upto);
		if (status == STATUS_OK && apply.count == 0)
			status = STATUS_CORRUPT; /* it was here once, and the journal has lost it */
		if (status == STATUS_OK)
			status = apply_write(driver, &apply);
		apply_release(&apply);
	}
	return status;
}

void driver_apply(struct driver *driver, struct node_time time)
{
	uint64_t before = driver->applied;
	if (!driver_applicable(driver))
		return;
	if (driver_is_meta(driver))
		meta_apply_batch(driver);
	else
		apply_batch(driver); /* the rest in the next turn */
	if (driver->failed || driver->applied == before)
		return;
	struct group_event event = { .kind = GROUP_APPLIED };
	event.applied.index = driver->applied;
	driver_step(driver, &event, time);
	driver_rounds_applied(driver);
	driver_held_applied(driver);
	driver_answer_duplicates(driver);
	intents_wake(driver);
}
