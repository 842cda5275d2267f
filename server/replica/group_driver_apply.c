/* Turns a shard's committed entries into state. What one turn has committed goes into one engine batch, up to a bound,
 * together with the applied index, the marks and the session records. A crash therefore leaves the state of exactly one
 * index. Outcomes are reported after the batch is written. Runs on the event loop.
 *
 * An entry's effect depends only on the log before it. A compare-and-set or a delete reads the batch's overlay and then
 * the engine; a blind put reads nothing. A value that has expired by the entry's time counts as absent and is
 * deleted, even before its EXPIRE. A transaction checks all its expectations before it writes anything. A write that
 * meets a fence leaves no session record, because its client sends it again elsewhere. */
#include "server/replica/group_driver_internal.h"

#include <assert.h>
#include <stdlib.h>

#include "replication/group/hlc.h"
#include "server/replica/rows/absent_run.h"
#include "server/replica/rows/entry_rows.h"
#include "server/replica/rows/range_rows.h"
#include "server/replica/rows/session_rows.h"
#include "wire/command_keys.h"
#include "wire/large.h"
#include "wire/txn_range.h"

enum { PREFETCH_GROUP = 16 };

/* --- rows --------------------------------------------------------------------------------------------------- */

enum status apply_find(struct driver *driver, struct change_record *change, struct bytes key, struct key_state *state)
{
	struct apply *apply = change->apply;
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

void apply_put(struct driver *driver, struct change_record *change, const struct row_change *row)
{
	uint8_t head[STORED_HEAD];
	struct packer packer = { .data = head, .capacity = sizeof(head) };
	HOOKS_RUN(on_row_writing, driver, change, row);
	pack_u64(&packer, row->state.version);
	pack_row_expiry(&packer, row->state.expires_us, row->large);
	if (large_row_of(row->key) == LARGE_ROW_CHUNK) {
		const size_t size = row->value.size;
		engine_batch_bulk(change->batch);
		driver->flush.chunks += size > LARGE_CHUNK_SIZE ? (uint32_t)(size / LARGE_CHUNK_SIZE) : 1;
	}
	engine_batch_put_two(change->batch, ENGINE_SPACE_KEYS, row->key, bytes_of(head, packer.size), row->value);
	overlay_set(&change->apply->overlay, row->key, row->state)->value = row->large ? bytes_of(NULL, 0) : row->value;
	HOOKS_RUN(on_row_written, driver, change, row);
}

void apply_delete(struct driver *driver, struct change_record *change, struct bytes key, struct key_state was)
{
	const struct row_change row = { .key = key, .was = &was };
	if (was.version != 0)
		engine_batch_frees(change->batch, change->apply->found_size);
	else if (large_row_of(key) == LARGE_ROW_CHUNK)
		engine_batch_frees(change->batch, LARGE_CHUNK_SIZE);
	engine_batch_delete(change->batch, ENGINE_SPACE_KEYS, key);
	change->apply->deletes = change->obsoletes = true;
	overlay_set(&change->apply->overlay, key, row.state);
	HOOKS_RUN(on_row_deleted, driver, change, &row);
}

void apply_expire(struct driver *driver, struct change_record *change, struct bytes key, struct key_state was)
{
	HOOKS_RUN(on_row_expiring, driver, change, key);
	apply_delete(driver, change, key, was);
	change->ended = true;
}

bool expire_reached(struct key_state state, const struct change_record *change)
{
	return state.expires_us != 0 && state.expires_us <= entry_time_us(&change->command, change->entry.version);
}

/* After a leader's clock was ahead, versions stand still in the future. They then say nothing about an expiry time that
 * had already passed by the value's own version. Unless the entry has the leader's clock, that is left to the
 * EXPIRE. */
static bool expire_found(struct key_state state, const struct change_record *change)
{
	return expire_reached(state, change) &&
	       (change->command.clock_us != 0 || state.expires_us > hlc_wall_us(state.version));
}

enum status apply_find_unexpired(
	struct driver *driver, struct change_record *change, struct bytes key, struct key_state *state)
{
	bool preserved;
	enum status status = apply_find(driver, change, key, state);
	if (status != STATUS_OK || !expire_found(*state, change))
		return status;
	status = holds_preserve(driver, change, key, state->version, &preserved);
	if (status == STATUS_OK && !preserved) {
		apply_expire(driver, change, key, *state);
		*state = (struct key_state){ 0 };
	}
	return status;
}

/* --- clients' writes ---------------------------------------------------------------------------------------- */

/* A transaction may find a key expired only if it also writes it. No read is held on the others, so they stay until
 * their EXPIRE. */
static enum status find_expected(
	struct driver *driver, struct change_record *change, struct bytes key, struct key_state *state)
{
	const enum status status = apply_find(driver, change, key, state);
	if (status != STATUS_OK || !expire_found(*state, change) || !txn_writes(change->command.value, key))
		return status;
	return apply_find_unexpired(driver, change, key, state);
}

enum status apply_expectations(struct driver *driver, struct change_record *change)
{
	struct unpacker parts;
	struct txn_part part;
	enum status status = STATUS_OK;
	unpack_init(&parts, change->command.value);
	for (uint32_t i = 0; status == STATUS_OK && txn_part_next(&parts, &part); i++) {
		struct key_state current = { 0 };
		if (part.kind != TXN_EXPECT)
			continue;
		if (part.is_range)
			status = range_rows_compare(driver->engine, &change->apply->overlay, &part, true);
		else if ((status = find_expected(driver, change, part.key, &current)) == STATUS_OK &&
			 current.version != part.version)
			status = STATUS_CONFLICT;
		if (status != STATUS_CONFLICT)
			continue;
		change->outcome.status = STATUS_CONFLICT;
		change->outcome.version = current.version;
		change->outcome.part = i;
		return STATUS_OK;
	}
	return status;
}

/* The writes are blind, so the expiry index keeps stale rows of former values until it is cleaned. */
void apply_writes(struct driver *driver, struct change_record *change)
{
	const uint64_t version = command_row_version(&change->command, change->entry.version);
	const uint64_t expires_us = entry_expires_us(&change->command, version);
	struct unpacker parts;
	struct txn_part part;
	change->outcome.version = version;
	unpack_init(&parts, change->command.value);
	while (txn_part_next(&parts, &part)) {
		const struct row_change row = { .key = part.key,
			.value = part.value,
			.state = { part.version != 0 ? part.version : version,
				part.ends ? part.expires_us : expires_us },
			.large = part.large };
		if (part.kind == TXN_PUT)
			apply_put(driver, change, &row);
		else if (part.kind == TXN_DELETE)
			apply_delete(driver, change, part.key, (struct key_state){ 0 });
	}
}

enum status apply_parts(struct driver *driver, struct change_record *change)
{
	struct apply *apply = change->apply;
	apply->creates = absent_run_check(driver->engine, change->command.value, false) == STATUS_OK;
	if (apply->creates && change->command.value.size >= APPLY_BULK_BYTES)
		engine_batch_bulk(change->batch);
	/* The expectations of a COMMIT were checked by its PREPARE. */
	const enum status status = change->command.txn_step.size == 0 ? apply_expectations(driver, change) : STATUS_OK;
	if (status == STATUS_OK && change->outcome.status == STATUS_OK)
		apply_writes(driver, change);
	apply->creates = false;
	return status;
}

/* A write of one key. Its traits say whether it reads the key, compares its version, and stores or deletes. */
static enum status key_apply(struct driver *driver, struct change_record *change)
{
	const struct command *command = &change->command;
	const uint64_t version = change->entry.version;
	struct key_state current = { 0 };
	if (!command_has_trait(command->kind, COMMAND_OVERWRITES)) {
		enum status status = apply_find_unexpired(driver, change, command->key, &current);
		if (status != STATUS_OK)
			return status;
	}
	change->outcome.version = version;
	if (command_has_trait(command->kind, COMMAND_COMPARES) && current.version != command->version) {
		change->outcome.status = STATUS_CONFLICT;
		change->outcome.version = current.version;
	} else if (command_has_trait(command->kind, COMMAND_STORES)) {
		const struct key_state state = { version, entry_expires_us(command, version) };
		apply_put(driver, change,
			&(struct row_change){
				.key = command->key, .value = command->value, .state = state, .was = &current });
	} else if (current.version != 0) {
		apply_delete(driver, change, command->key, current);
	} else {
		change->outcome.status = STATUS_NOT_FOUND;
	}
	return STATUS_OK;
}

/* An exact fence does not say which key it is for. */
static bool fenced_below(const struct driver *driver, struct bytes prefix)
{
	for (const struct fence *fence = driver->fences; fence < driver->fences + driver->fence_count; fence++)
		if (fence->exact || (!fence->range && bytes_starts_with(buffer_bytes(fence->prefix), prefix)))
			return true;
	return false;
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
		fenced = state_key_fenced(driver, part.key) || (part.is_range && fenced_below(driver, part.key));
	return fenced;
}

/* --- dispatch ----------------------------------------------------------------------------------------------- */

/* Stops at the first hook that fails or sets the outcome. */
#define RUN_UNTIL_REFUSED(event, driver, change)                                                                       \
	({                                                                                                             \
		enum status hook_status = STATUS_OK;                                                                   \
		HOOKS_EACH(hook, event)                                                                                \
		{                                                                                                      \
			if (hook_status == STATUS_OK && (change)->outcome.status == STATUS_OK)                         \
				hook_status = (event)[hook](driver, change);                                           \
		}                                                                                                      \
		hook_status;                                                                                           \
	})

static enum status txn_step_apply(struct driver *driver, struct change_record *change)
{
	return RUN_UNTIL_REFUSED(txn_step_handlers, driver, change);
}

#define HANDLER_CASE(kind, function)                                                                                   \
	case kind:                                                                                                     \
		return function(driver, change);

/* The switch has no default, so that a kind without a handler fails the build. */
#pragma GCC diagnostic error "-Wswitch"
static enum status run_handler(struct driver *driver, struct change_record *change)
{
	switch ((enum command_kind)change->command.kind) {
	case COMMAND_PUT:
	case COMMAND_DELETE:
	case COMMAND_CAS:
		return key_apply(driver, change);
	case COMMAND_TXN:
		if (change->command.txn_step.size > 0)
			return txn_step_apply(driver, change);
		return txn_adds(change->command.value) ? sums_apply_txn(driver, change) : apply_parts(driver, change);
		FEATURE_COMMANDS(HANDLER_CASE)
	}
	return STATUS_UNSUPPORTED;
}

/* Exactly once: true when the session decides the outcome and nothing is to be applied. */
static bool session_decides(struct driver *driver, struct change_record *change)
{
	const struct command *command = &change->command;
	if (command->client == 0)
		return false;
	struct session_result result;
	const struct session_write write = session_write_of(command);
	const uint64_t now_us = hlc_wall_us(change->entry.version);
	switch (session_check(driver->sessions, &write, &result)) {
	case SESSION_NEW:
		if (session_admits(driver->sessions, command->start_us, now_us))
			return false;
		change->outcome.status = STATUS_STALE_MAP;
		change->outcome.version = session_start_us(driver->sessions, now_us);
		return true;
	case SESSION_REPEAT:
		change->outcome.status = (enum status)result.status;
		change->outcome.version = result.version;
		change->outcome.part = result.part;
		change->outcome.masked_sum = result.masked_sum;
		change->outcome.index = result.index;
		change->outcome.duplicate = true;
		return true;
	case SESSION_UNKNOWN:
		break;
	}
	change->outcome.status = STATUS_UNKNOWN_OUTCOME;
	return true;
}

/* An origin that does not know of level 4 yet gives a retry no start time, but another may have given the first copy
 * one. */
static uint64_t start_to_record(const struct driver *driver, const struct change_record *change)
{
	if (change->command.start_us != 0 || session_bounds(driver->sessions).newest_us == 0)
		return change->command.start_us;
	return session_start_us(driver->sessions, hlc_wall_us(change->entry.version));
}

/* Runs the handler of a client's write unless its session, a fence or a check decides the outcome. */
static enum status client_write_apply(struct driver *driver, struct change_record *change)
{
	const struct command *command = &change->command;
	/* Locks have kept fences and subject jobs away from a piece's keys, and a repetition changes nothing. */
	if (txn_step_kind(command->txn_step) >= TXN_STEP_COMMIT)
		return txn_step_apply(driver, change);
	if (session_decides(driver, change))
		return STATUS_OK;
	if (command->map_epoch < driver->write_epoch || write_fenced(driver, command)) {
		change->outcome.status = STATUS_STALE_MAP;
		return STATUS_OK;
	}
	enum status status = RUN_UNTIL_REFUSED(write_checks, driver, change);
	if (status != STATUS_OK || change->outcome.status != STATUS_OK) /* Like a fence, a check leaves no record. */
		return status;
	status = run_handler(driver, change);
	if (status == STATUS_OK && command->client != 0 && change->outcome.status != STATUS_LOCKED) {
		struct session_result result = { .client = command->client,
			.sequence = command->sequence,
			.version = change->outcome.version,
			.index = change->entry.index,
			.start_us = start_to_record(driver, change),
			.status = change->outcome.status,
			.part = change->outcome.part,
			.masked_sum = change->outcome.masked_sum };
		session_rows_record(driver->sessions, change->batch, result);
	}
	return status;
}

static enum status command_apply(struct driver *driver, struct change_record *change)
{
	enum status status = command_decode(buffer_bytes(change->body), &change->command);
	if (status != STATUS_OK) {
		change->outcome.status = STATUS_INVALID; /* on every replica alike: the body is under a checksum */
		return status == STATUS_UNSUPPORTED ? status : STATUS_OK;
	}
	status = RUN_UNTIL_REFUSED(command_checks, driver, change);
	if (status != STATUS_OK || change->outcome.status != STATUS_OK)
		return status;
	return command_is_write(change->command.kind) ? client_write_apply(driver, change)
						      : run_handler(driver, change);
}

static enum effect effect_of(const struct driver *driver, const struct change_record *change)
{
	const bool ended = change->ended;
	const enum command_scope scope = command_scope(change->command.kind);
	bool did = change->outcome.status == STATUS_OK && !change->outcome.duplicate;
	/* Behind a fence, its version may be above those that the key gets in its new shard. */
	if (change->command.kind == COMMAND_EXPIRE && ended && state_key_fenced(driver, change->command.key))
		return EFFECT_UNTOLD;
	if (change->command.kind == COMMAND_EXPIRE ||
		scope == COMMAND_ON_SELECTION) /* They succeed without deleting, too. */
		return ended ? EFFECT_WHOLE : EFFECT_NONE;
	if (did && scope != COMMAND_ON_NO_KEY && txn_step_writes(txn_step_kind(change->command.txn_step)))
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

static enum status entry_apply(struct driver *driver, struct change_record *change)
{
	assert(change->entry.index == driver->applied + 1 + (uint64_t)(change - change->apply->changes));
	change->outcome = (struct driver_outcome){
		.status = STATUS_OK, .index = change->entry.index, .degraded = change->entry.index <= driver->degraded
	};
	if (change->entry.version > driver->version_max)
		driver->version_max = change->entry.version;
	driver->applied_size += change->entry.size;
	driver->applied_count++;
	enum status status = STATUS_OK;
	if (change->entry.kind == ENTRY_MEMBERSHIP) {
		status = driver_apply_membership(driver, &change->entry, buffer_bytes(change->body));
		if (status == STATUS_OK)
			state_put_membership(change->batch, &driver->membership);
		driver->flush_due = driver->label_due = true;
	} else if (change->entry.kind == ENTRY_COMMAND && change->entry.size > 0) { /* a witness has no bodies */
		status = command_apply(driver, change);
	}
	if (status != STATUS_OK) /* Its effect is unknown, and a snapshot may replace it. */
		return status;
	change->effect = effect_of(driver, change);
	HOOKS_EACH(i, change_consumers)
	{
		if (status == STATUS_OK)
			status = change_consumers[i](driver, change);
	}
	return status;
}

/* --- one batch -------------------------------------------------------------------------------------- */

static unsigned bounds_of(const struct change_record *change)
{
	unsigned bounds = 0;
	if (change->entry.kind != ENTRY_COMMAND)
		return 0;
	const struct bytes body = buffer_bytes(change->body);
	HOOKS_EACH(i, batch_bounds)
	{
		bounds |= batch_bounds[i](body);
	}
	return bounds;
}

/* Whether the owner puts this entry off, and with it all later ones. Expectations cost as much as writes. */
static __attribute__((noinline)) bool awaits_slice(struct driver *driver, const struct change_record *change)
{
	struct command command;
	struct txn_part part;
	struct txn_range range;
	uint32_t rows = 0;
	if (driver->owner->takes_slice == NULL || change->entry.kind != ENTRY_COMMAND ||
		command_decode(buffer_bytes(change->body), &command) != STATUS_OK)
		return false;
	for (struct command_parts parts = command_parts_of(&command); command_parts_next(&parts, &part);)
		rows += 1 + (part.is_range && txn_range_of(&part, &range) ? range.rows : 0);
	driver->awaits_slice = rows >= BULK_ROWS_MIN && !driver->owner->takes_slice(driver->owner->arg, driver, rows);
	return driver->awaits_slice;
}

void driver_slice_granted(struct driver *driver)
{
	driver->awaits_slice = false;
}

/* Committed entries from `applied` on, as many as go together, with their bodies. None: the next one is awaited from a
 * peer, has to wait for a slice if `yields`, or could not be read (the driver has failed). */
static enum status apply_gather(struct driver *driver, struct apply *apply, uint64_t upto, bool yields)
{
	assert(upto <= driver->commit);
	uint64_t count_max = upto - driver->applied;
	if (count_max > APPLY_ENTRIES_MAX)
		count_max = APPLY_ENTRIES_MAX;
	apply->changes = malloc((size_t)count_max * sizeof(*apply->changes));
	if (!apply->changes)
		return STATUS_NO_MEMORY;
	uint64_t size = 0;
	while (apply->count < count_max && size < APPLY_BYTES_MAX) {
		struct change_record *change = &apply->changes[apply->count];
		*change = (struct change_record){ 0 };
		enum status status =
			driver_log_entry(driver, driver->applied + 1 + apply->count, &change->entry, &change->body);
		if (status == STATUS_NOT_FOUND) { /* lost by the disk, and awaited */
			driver->apply_stalled = true;
			break;
		}
		if (status != STATUS_OK)
			return status;
		const unsigned bounds = bounds_of(change);
		if ((apply->count > 0 && (bounds & BATCH_FIRST) != 0) ||
			(change->entry.key_hash == 0 && yields && awaits_slice(driver, change))) {
			buffer_unref(change->body);
			break;
		}
		size += change->entry.size;
		apply->count++;
		if ((bounds & BATCH_LAST) != 0)
			break;
	}
	return STATUS_OK;
}

static void apply_release(struct apply *apply)
{
	for (uint32_t i = 0; i < apply->count; i++)
		buffer_unref(apply->changes[i].body);
	free(apply->changes);
	while (apply->rewritten_count > 0)
		buffer_unref(apply->rewritten[--apply->rewritten_count]);
	free(apply->rewritten);
	overlay_deinit(&apply->overlay);
	if (apply->batch)
		engine_batch_free(apply->batch);
}

static void prefetch_sessions(const struct driver *driver, const struct change_record *changes, uint32_t count)
{
	struct session_write writes[PREFETCH_GROUP];
	uint32_t found = 0;
	for (uint32_t i = 0; i < count && i < PREFETCH_GROUP; i++) {
		const struct command_head head = command_peek_head(buffer_bytes(changes[i].body));
		if (changes[i].entry.kind == ENTRY_COMMAND && head.client != 0)
			writes[found++] = (struct session_write){ .client = head.client, .sequence = head.sequence };
	}
	if (found > 0) /* A witness has neither bodies nor a table. */
		session_prefetch(driver->sessions, writes, found);
}

static enum status write_batch(struct driver *driver, struct apply *apply)
{
	size_t keys = 0;
	for (uint32_t i = 0; i < apply->count; i++)
		keys += apply->changes[i].entry.kind == ENTRY_COMMAND
				? command_rows(buffer_bytes(apply->changes[i].body))
				: 0;
	enum status status = overlay_init(&apply->overlay, keys);
	if (status != STATUS_OK)
		return status;
	apply->batch = engine_batch_new();
	if (!apply->batch)
		return STATUS_NO_MEMORY;
	for (uint32_t i = 0; i < apply->count; i++) {
		if (i % PREFETCH_GROUP == 0 && apply->count - i > 1)
			prefetch_sessions(driver, &apply->changes[i], apply->count - i);
		apply->changes[i].apply = apply;
		apply->changes[i].batch = apply->batch;
		status = entry_apply(driver, &apply->changes[i]);
		if (status != STATUS_OK)
			return status;
	}
	const struct entry *last = &apply->changes[apply->count - 1].entry;
	HOOKS_RUN(on_batch_store, driver, apply->batch);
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
	return STATUS_OK;
}

static enum status apply_write(struct driver *driver, struct apply *apply)
{
	HOOKS_RUN(on_batch_begin, driver, apply);
	const enum status status = write_batch(driver, apply);
	driver->flush.rows += apply->unlisted_rows;
	HOOKS_RUN(on_batch_end, driver);
	return status;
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
		(told.status == STATUS_STALE_MAP || told.status == STATUS_NOT_HOME || told.status == STATUS_LOCKED ||
			told.status == STATUS_HELD || told.status == STATUS_BUSY))
		told.status = STATUS_UNKNOWN_OUTCOME;
	waiters_pop_first(&driver->waiters);
	driver_tell(driver, token, &told);
}

/* Also of a retry, whose parts are those of the first copy. */
static struct bytes key_that_differs(const struct change_record *change)
{
	struct txn_part part = { 0 };
	if (change->command.kind == COMMAND_TXN && change->outcome.status == STATUS_CONFLICT)
		txn_part_at(change->command.value, change->outcome.part, &part);
	return part.key;
}

/* True if the entry's proposer is here, and will propose it again when the lock is gone. */
static bool waits_for_lock(struct driver *driver, const struct change_record *change)
{
	const struct waiter *waiter = waiters_first(&driver->waiters);
	if (change->outcome.status != STATUS_LOCKED || !waiter || waiter->index != change->entry.index ||
		!HOOKS_ANY(parks_waiter, driver, waiter, change))
		return false;
	waiters_pop_first(&driver->waiters);
	return true;
}

static void apply_report(struct driver *driver, struct apply *apply)
{
	for (uint32_t i = 0; i < apply->count; i++) {
		struct change_record *change = &apply->changes[i];
		if (waits_for_lock(driver, change))
			continue;
		change->outcome.key = key_that_differs(change);
		const bool fence = change->command.kind != 0 && !command_is_of_keys(change->command.kind);
		if (fence && change->outcome.status == STATUS_OK) {
			HOOKS_RUN(on_shard_command, driver, &change->command);
			driver->owner->fenced(driver->owner->arg, driver, &change->command);
		}
		if (driver->leads && driver->owner->applied && change->outcome.status != STATUS_NOT_HOME &&
			(guard_has_marker(&change->command.guard) || change->command.kind == COMMAND_EXPIRE))
			driver->owner->applied(driver->owner->arg, driver, &change->command);
		if (driver->owner->decided && !change->outcome.duplicate)
			driver->owner->decided(driver->owner->arg, &change->command, &change->outcome);
		driver_answer(driver, change->entry.index, change->entry.term, &change->outcome);
	}
}

static void apply_batch(struct driver *driver)
{
	struct apply apply = { 0 };
	const uint64_t limit = HOOKS_LOWEST(batch_limits, driver);
	enum status status = apply_gather(driver, &apply, limit < driver->commit ? limit : driver->commit, true);
	if (status == STATUS_OK && apply.count > 0 && HOOKS_ANY(delays_batch, driver, &apply)) {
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
	return driver->applied < driver->commit && !driver->apply_stalled && !driver->awaits_slice &&
	       !driver->flush.restore_due && !driver->reseed.running && !HOOKS_ANY(pauses_apply, driver);
}

enum status driver_apply_again(struct driver *driver, uint64_t upto)
{
	enum status status = STATUS_OK;
	while (status == STATUS_OK && driver->applied < upto) {
		struct apply apply = { 0 };
		status = apply_gather(driver, &apply, upto, false);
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
	HOOKS_RUN(on_applied, driver);
}
