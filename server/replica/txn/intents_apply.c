/* What log entries do to transaction records and locks. Everything here depends only on the log, so that all replicas
 * agree. See docs/internals/transactions.md. */
#include <assert.h>

#include "base/hash.h"
#include "replication/group/hlc.h"
#include "server/replica/rows/entry_rows.h"
#include "server/replica/subject/markers.h"
#include "server/replica/txn/intents_internal.h"
#include "wire/command_keys.h"
#include "wire/txn.h"

enum {
	RECORDS_MAX = 1 << 19, /* With so many, or so many bytes in them, no further transaction begins. */
	HELD_BYTES_MAX = 64 << 20,
	STUCK_US = 8 * 1000 * 1000, /* A transaction this old waits for another shard, so draining would not help. */
};

static uint64_t now_us(const struct change_record *change)
{
	return hlc_wall_us(change->entry.version);
}

static struct txn_step step_of(const struct command *command)
{
	struct txn_step step;
	const bool valid = txn_step_decode(command->txn_step, &step);

	assert(valid); /* command_decode has checked it. */
	return step;
}

/* --- conflicts ---------------------------------------------------------------------------------------------- */

struct conflict {
	struct bytes key;   /* Of a lock that is in the way; empty if none is. */
	bool shared;	    /* One of the locks on that key is shared. */
	bool fatal;	    /* A PREPARE may not wait for it. */
	struct bytes scope; /* See range_scope(). Empty unless the key is in a locked range. */
};

/* What all ranges that can contain a key have in common: the key's subject, or else its hash tag. */
static struct bytes range_scope(const struct command *command, struct bytes key)
{
	return guard_has_marker(&command->guard) ? command->guard.marker : hash_tag(key);
}

static bool is_own(const struct txn_step *step, const struct txn_piece *holder)
{
	return step != NULL && txn_id_equal(step->id, holder->step.id);
}

/* T10: a piece that shares a counter may itself wait for a transaction of any age, so no PREPARE waits for it. */
static void note_holder(struct conflict *conflict, struct bytes key, const struct txn_step *step,
	const struct txn_piece *holder, bool shared)
{
	conflict->key = key;
	conflict->shared = conflict->shared || shared || holder->commutes;
	conflict->fatal =
		conflict->fatal || (step != NULL && (holder->commutes || !txn_may_wait_for(step, &holder->step)));
}

/* Every lock counts, because their order changes when a replica reloads them. */
static void find_key_locks(const struct driver *driver, const struct txn_part *part, const struct txn_step *step,
	struct conflict *conflict)
{
	int64_t amount;
	const bool commutes = step != NULL && txn_part_commutes(part, &amount);

	for (const struct txn_lock *lock = txn_lock_first(driver, part->key); lock; lock = txn_lock_next(lock))
		if ((part->kind != TXN_EXPECT || lock->exclusive) && !(commutes && lock->commutes) &&
			!is_own(step, lock->piece))
			note_holder(conflict, part->key, step, lock->piece, !lock->exclusive);
}

/* T14: no key in a prepared range is written, whether or not it exists, until the piece is resolved. */
static void find_range_locks(
	const struct intent_table *table, struct bytes key, const struct txn_step *step, struct conflict *conflict)
{
	LIST_EACH_SAFE(link, &table->range_pieces)
	{
		const struct txn_piece *holder = LIST_ENTRY(link, struct txn_piece, of_ranges);

		if (is_own(step, holder) || !txn_piece_has_in_range(holder, key))
			continue;
		note_holder(conflict, key, step, holder, true);
		conflict->scope = range_scope(&holder->command, key);
	}
}

/* T14: a range is compared only while it has no intent, since that transaction may have committed. */
static void find_intents_in_range(const struct intent_table *table, const struct txn_part *part,
	const struct txn_step *step, struct conflict *conflict)
{
	struct txn_range range;

	if (table->locks.count == 0 || !txn_range_of(part, &range))
		return;
	HASH_TABLE_EACH_SAFE(link, &table->locks)
	{
		const struct txn_lock *lock = LIST_ENTRY(link, struct txn_lock, by_key);

		if (lock->exclusive && txn_range_has(&range, lock->key) && !is_own(step, lock->piece))
			note_holder(conflict, part->key, step, lock->piece, false);
	}
}

/* `step` is NULL for a command without one, which holds no locks and may therefore always wait.
 *
 * T12: the result must not depend on the order of locks in memory, or replicas would diverge after a restart. */
static struct conflict find_conflict(
	const struct driver *driver, const struct command *command, const struct txn_step *step)
{
	const struct intent_table *table = replica_intents(driver)->table;
	struct conflict conflict = { 0 };
	struct txn_part part;

	for (struct command_parts parts = command_parts_of(command);
		table != NULL && command_parts_next(&parts, &part);) {
		struct conflict here = { 0 };

		find_key_locks(driver, &part, step, &here);
		if (part.kind != TXN_EXPECT)
			find_range_locks(table, part.key, step, &here);
		else if (part.is_range)
			find_intents_in_range(table, &part, step, &here);
		if (here.key.size > 0)
			conflict = here;
		if (here.key.size > 0 && (step == NULL || here.fatal))
			break;
	}
	return conflict;
}

/* --- reservations ------------------------------------------------------------------------------------------- */

/* Versions that are ahead of the clock stand still, so by their time a reservation would not end. */
static uint64_t reservation_time_us(const struct change_record *change)
{
	return entry_time_us(&change->command, change->entry.version);
}

/* Keyed, because the row may outlive the key's erasure. */
static uint64_t reservation_key(const struct driver *driver, struct bytes key)
{
	return hash_keyed(key, driver_options(driver)->hash_secret).low;
}

/* Reservations are hashes, so a range cannot tell whether it has a reserved key. Its whole scope is reserved too. */
static uint64_t scope_key(const struct driver *driver, struct bytes scope)
{
	return hash_keyed(scope, driver_options(driver)->hash_secret).high;
}

static void reserve(
	struct driver *driver, struct change_record *change, const struct conflict *conflict, uint64_t first_us)
{
	struct txn_admission *admission = &replica_intents(driver)->table->admission;

	txn_reserve(admission, reservation_key(driver, conflict->key), first_us, reservation_time_us(change));
	if (conflict->scope.size > 0)
		txn_reserve(admission, scope_key(driver, conflict->scope), first_us, reservation_time_us(change));
	intents_store_admission(driver, change->batch);
}

/* The command has had its turn. One that only shares a lock has not ended a writer's wait.
 *
 * A transaction may lock an absent key in one piece and write it in a later one. Its reservation lasts until the
 * second, which has met no lock but that of the first. */
static void unreserve(struct driver *driver, struct change_record *change)
{
	struct txn_admission *admission = &replica_intents(driver)->table->admission;
	struct command_parts parts = command_parts_of(&change->command);
	struct txn_part part;
	bool changed = false;

	while (admission->reservation_count > 0 && command_parts_next(&parts, &part)) {
		if (change->command.knows_own_reservation ? part.kind == TXN_EXPECT
							  : txn_lock_first(driver, part.key) != NULL)
			continue;
		changed |= txn_unreserve(admission, reservation_key(driver, part.key), reservation_time_us(change));
		if (part.kind != TXN_EXPECT)
			changed |= txn_unreserve(admission, scope_key(driver, range_scope(&change->command, part.key)),
				reservation_time_us(change));
	}
	if (changed)
		intents_store_admission(driver, change->batch);
}

/* `key` is empty if the hash is that of a scope. */
static bool is_reserved(const struct driver *driver, const struct change_record *change, const struct txn_step *step,
	uint64_t hash, struct bytes key)
{
	const struct txn_admission *admission = &replica_intents(driver)->table->admission;

	if (change->command.knows_own_reservation && txn_is_reserved_by(admission, hash, step->first_us))
		return false;
	/* Age counts only among writers, or a reader could claim to be the oldest. */
	return txn_is_reserved(admission, hash, UINT64_MAX, reservation_time_us(change)) &&
	       (txn_is_reserved(admission, hash, step->first_us, reservation_time_us(change)) ||
		       !(key.size > 0 ? txn_writes(change->command.value, key)
				      : txn_write_count(change->command.value) > 0));
}

static bool has_read_lock(const struct driver *driver, struct bytes key)
{
	for (const struct txn_lock *lock = txn_lock_first(driver, key); lock != NULL; lock = txn_lock_next(lock))
		if (lock->piece->step.kind == TXN_STEP_LOCK)
			return true;
	return false;
}

/* The writers behind a LOCK have reserved its keys, and must not abort the check of what was read under it. No further
 * LOCK passes them, so their wait still ends. */
static bool meets_reservation(
	const struct driver *driver, const struct change_record *change, const struct txn_step *step)
{
	const struct bytes marker = change->command.guard.marker;
	struct txn_part part;

	if (replica_intents(driver)->table->admission.reservation_count == 0)
		return false;
	if (marker.size > 0 && is_reserved(driver, change, step, reservation_key(driver, marker), marker))
		return true;
	for (struct command_parts parts = command_parts_of(&change->command); command_parts_next(&parts, &part);) {
		if (step->under_lock && has_read_lock(driver, part.key))
			continue;
		if (is_reserved(driver, change, step, reservation_key(driver, part.key), part.key) ||
			(part.is_range &&
				is_reserved(driver, change, step,
					scope_key(driver, range_scope(&change->command, part.key)), bytes_of(NULL, 0))))
			return true;
	}
	return false;
}

/* T9: writes and expiry wait for both intents and shared locks, because expectations must hold at the commit point. */
bool intents_block_write(struct driver *driver, struct change_record *change)
{
	const struct intent_table *table = replica_intents(driver)->table;

	if (table == NULL || (table->locks.count == 0 && table->admission.reservation_count == 0))
		return false;
	const struct conflict conflict = find_conflict(driver, &change->command, NULL);
	if (conflict.key.size > 0)
		reserve(driver, change, &conflict, 0);
	else
		unreserve(driver, change);
	return conflict.key.size > 0;
}

enum status intents_check_write(struct driver *driver, struct change_record *change)
{
	if (replica_intents(driver)->table != NULL && change->command.txn_step.size == 0 &&
		intents_block_write(driver, change))
		change->outcome.status = STATUS_LOCKED;
	return STATUS_OK;
}

/* --- aborts ------------------------------------------------------------------------------------------------- */

/* The record is gone afterwards, unless it has an outcome. */
static void drop_pieces(struct driver *driver, struct change_record *change, struct txn_record *record)
{
	for (uint32_t left = record->standing.held; left > 0; left--) {
		struct txn_piece *piece = LIST_ENTRY(list_first(&record->pieces), struct txn_piece, link);

		change->obsoletes = change->obsoletes || piece->writes;
		txn_piece_remove(driver, change->batch, piece);
	}
}

/* T2: leaves a tombstone, unless the shard may already have reported the transaction as prepared. */
static enum status prevent(struct driver *driver, struct change_record *change, struct txn_id id, uint64_t start_us)
{
	struct txn_record *record = txn_record_find(driver, id);

	if (record == NULL && replica_intents(driver)->table != NULL &&
		replica_intents(driver)->table->records.count >= 2 * (size_t)RECORDS_MAX)
		return STATUS_OK; /* The other shard asks again. */
	if (record == NULL)
		record = txn_record_add(driver, &(struct txn_step){ .id = id, .start_us = start_us });
	if (record == NULL)
		return STATUS_NO_MEMORY;
	if (txn_is_preventable(&record->standing)) {
		txn_record_set_outcome(driver, change->batch, record, TXN_ABORTED, 0);
		drop_pieces(driver, change, record);
	}
	return STATUS_OK;
}

/* --- PREPARE and LOCK --------------------------------------------------------------------------------------- */

/* A fence has only its version's time, which stands still while it is ahead of the clock. The first transaction that
 * carries the leader's clock therefore limits the drain by that. */
static bool meets_drain(struct driver *driver, struct change_record *change)
{
	struct txn_admission *admission = &replica_intents(driver)->table->admission;
	const uint64_t time_us = entry_time_us(&change->command, change->entry.version);

	if (change->command.clock_us != 0 && admission->drain_until_us > time_us + TXN_DRAIN_US) {
		admission->drain_until_us = time_us + TXN_DRAIN_US;
		intents_store_admission(driver, change->batch);
	}
	return time_us < admission->drain_until_us;
}

static bool may_join(struct driver *driver, struct change_record *change, const struct txn_step *step,
	const struct txn_record *record)
{
	const struct intent_table *table = replica_intents(driver)->table;

	if (!txn_is_in_time(step->start_us, now_us(change)))
		return false;
	if (record != NULL)
		return record->standing.outcome != TXN_ABORTED && record->standing.start_us == step->start_us &&
		       bytes_equal(bytes_of(record->list, record->list_size), step->list) &&
		       table->bytes < 2 * (uint64_t)HELD_BYTES_MAX;
	return txn_may_begin(&table->admission, step->start_us, now_us(change)) && !meets_drain(driver, change) &&
	       table->records.count < RECORDS_MAX && table->bytes < HELD_BYTES_MAX;
}

static enum status judge_locks(struct driver *driver, struct change_record *change, const struct txn_step *step)
{
	if (meets_reservation(driver, change, step))
		return STATUS_TXN_ABORTED;
	if (step->kind == TXN_STEP_LOCK)
		return STATUS_OK;
	const struct conflict conflict = find_conflict(driver, &change->command, step);
	if (conflict.key.size == 0) {
		unreserve(driver, change);
		return STATUS_OK;
	}
	/* One that is aborted for an intent may not come back, and need not reserve: the oldest always waits. */
	if ((conflict.shared || !conflict.fatal) && step->first_us != 0 && step->first_us < now_us(change) &&
		now_us(change) - step->first_us >= TXN_STARVED_US && txn_writes(change->command.value, conflict.key))
		reserve(driver, change, &conflict, step->first_us);
	return conflict.fatal ? STATUS_TXN_ABORTED : STATUS_LOCKED;
}

/* True if the piece is new and admitted, so that its expectations decide.
 *
 * T3: a piece is prepared only in its listed shard, and only a replica of that shard answers for it, since recovery
 * asks there. Its session record moves with its keys, so that a retry does not find a committed transaction aborted. */
static bool intents_admit(struct driver *driver, struct change_record *change)
{
	const struct txn_step step = step_of(&change->command);
	const struct txn_record *record = txn_record_find(driver, step.id);
	const struct txn_piece *piece = txn_piece_find(driver, &step);
	struct driver_outcome *outcome = &change->outcome;

	outcome->version = change->entry.version;
	if (step.kind == TXN_STEP_PREPARE && txn_shard_of_piece(step.list, step.piece) != driver_group_id(driver)) {
		/* T3: recovery would not look here. The session record of an earlier copy would have come with the
		 * keys. */
		outcome->status = STATUS_TXN_ABORTED;
	} else if (piece != NULL || (record != NULL && record->standing.outcome == TXN_COMMITTED)) {
		outcome->version = piece != NULL ? piece->version : record->standing.version;
		outcome->duplicate = true;
	} else {
		outcome->status = may_join(driver, change, &step, record) ? judge_locks(driver, change, &step)
									  : STATUS_TXN_ABORTED;
	}
	return outcome->status == STATUS_OK && !outcome->duplicate && step.kind == TXN_STEP_PREPARE;
}

static enum status intents_end_prepare(struct driver *driver, struct change_record *change)
{
	const struct txn_step step = step_of(&change->command);
	const enum status status = change->outcome.status;

	if (status == STATUS_OK && !change->outcome.duplicate) {
		const enum status added = txn_piece_add(driver, change->batch, change->body, change->entry.version);
		if (added != STATUS_OK)
			return added;
		txn_piece_find(driver, &step)->index = change->entry.index;
		if (step.creates_subject && change->command.guard.claim.size > 0) /* C8 */
			markers_claim(driver, change);
		return STATUS_OK;
	}
	if (!change->command.retry || step.kind != TXN_STEP_PREPARE ||
		(status != STATUS_CONFLICT && status != STATUS_TXN_ABORTED))
		return STATUS_OK;
	/* A refused retry leaves a tombstone. The first copy may still arrive, and by then the session may have
	 * been evicted. Without room for a tombstone, or with one from the future that could not be dropped, the
	 * refusal is not final. */
	if (step.start_us <= now_us(change) + TXN_AHEAD_MAX_US &&
		replica_intents(driver)->table->records.count < RECORDS_MAX)
		return prevent(driver, change, step.id, step.start_us);
	change->outcome.status = STATUS_UNKNOWN_OUTCOME;
	return STATUS_OK;
}

static enum status prepare_apply(struct driver *driver, struct change_record *change)
{
	enum status status = intents_make_table(driver);

	if (status == STATUS_OK && intents_admit(driver, change))
		status = (txn_adds(change->command.value) ? additions_prepare : apply_expectations)(driver, change);
	return status == STATUS_OK ? intents_end_prepare(driver, change) : status;
}

/* --- the other steps ---------------------------------------------------------------------------------------- */

/* T5: a COMMIT writes the prepared values once, in an entry above the commit version, so a key's versions only rise. */
static enum status judge_commit(
	const struct change_record *change, const struct txn_step *step, const struct txn_piece *piece)
{
	const struct txn_standing *standing = &piece->record->standing;

	if (piece->step.kind != TXN_STEP_PREPARE || !txn_is_in_time(standing->start_us, hlc_wall_us(step->version)) ||
		(standing->outcome != 0 ? step->version != standing->version
					: txn_is_preventable(standing) || step->version < standing->version))
		return STATUS_INVALID;
	/* T5: later writes must get higher versions. The parts are missing if the proposer lacked the piece. */
	if (change->entry.version <= step->version ||
		!bytes_equal(change->command.value, piece->writes ? piece->command.value : bytes_of(NULL, 0)))
		return STATUS_BUSY;
	return STATUS_OK;
}

static void resolve_piece(struct driver *driver, struct change_record *change, const struct txn_step *step)
{
	struct txn_piece *piece = txn_piece_find(driver, step);

	if (piece == NULL || (step->kind == TXN_STEP_ABORT && piece->record->standing.outcome == TXN_COMMITTED)) {
		change->outcome.duplicate = true;
		return;
	}
	if (step->kind == TXN_STEP_COMMIT) {
		change->outcome.status = judge_commit(change, step, piece);
		if (change->outcome.status != STATUS_OK)
			return;
		if (piece->record->standing.outcome == 0) /* T1: other shards may still have to learn the outcome. */
			txn_record_set_outcome(driver, change->batch, piece->record, TXN_COMMITTED, step->version);
		piece->record->touched_ns = driver_now_ns(driver);
		if (additions_must_wait(driver, piece)) {
			change->outcome.duplicate = replica_intents(driver)->has_deferred = true;
			return;
		}
		additions_note_overtaken(driver, piece);
	}
	change->obsoletes = step->kind == TXN_STEP_ABORT && piece->writes;
	change->outcome.version = piece->version;
	txn_piece_remove(driver, change->batch, piece);
}

static void forget(struct driver *driver, struct engine_batch *batch, struct txn_record *record, uint8_t outcome)
{
	if (record->standing.held > 0 || record->standing.outcome != outcome)
		return;
	if (outcome == TXN_ABORTED) { /* T6: the floor takes over from the tombstone. */
		txn_raise_floor(&replica_intents(driver)->table->admission, record->standing.start_us);
		intents_store_admission(driver, batch);
	}
	txn_record_remove(driver, batch, record);
	replica_intents(driver)->released = true;
}

static enum status intents_resolve(struct driver *driver, struct change_record *change)
{
	const struct txn_step step = step_of(&change->command);
	enum status status = STATUS_OK;
	struct unpacker items;
	struct txn_item item;

	if (txn_step_resolves(step.kind))
		resolve_piece(driver, change, &step);
	unpack_init(&items, step.list);
	while (status == STATUS_OK && txn_item_next(&items, &item)) {
		struct txn_record *record = txn_record_find(driver, item.id);

		if (step.kind == TXN_STEP_PREVENT)
			status = prevent(driver, change, item.id, item.value);
		else if (record != NULL && step.kind == TXN_STEP_FORGET)
			forget(driver, change->batch, record, item.state);
		else if (record != NULL && record->standing.outcome == 0)
			drop_pieces(driver, change, record);
	}
	return status;
}

enum status intents_apply_step(struct driver *driver, struct change_record *change)
{
	if (txn_step_kind(change->command.txn_step) < TXN_STEP_COMMIT)
		return prepare_apply(driver, change);
	const enum status status = intents_resolve(driver, change);

	if (status != STATUS_OK || change->outcome.status != STATUS_OK || change->outcome.duplicate ||
		change->command.value.size == 0)
		return status;
	return txn_adds(change->command.value) ? additions_commit(driver, change) : apply_parts(driver, change);
}

/* --- fences and expiry -------------------------------------------------------------------------------------- */

/* The lowest version of what keeps a fence out; UINT64_MAX if nothing does. A split's parent keeps its ID, and so its
 * records. After any other move the shard may be removed. */
static uint64_t oldest_obstacle(const struct driver *driver, const struct command *fence)
{
	const struct txn_counts counts = driver_txn_counts(driver);
	uint64_t oldest = counts.pieces > 0 ? counts.oldest : UINT64_MAX;

	if (fence->split)
		return oldest;
	LIST_EACH_SAFE(link, &replica_intents(driver)->table->closed)
	{
		const struct txn_standing *standing = &LIST_ENTRY(link, struct txn_record, link)->standing;

		if (standing->outcome == TXN_COMMITTED && standing->version < oldest)
			oldest = standing->version;
	}
	return oldest;
}

/* T7: no key or subject leaves a shard that holds its locks, and no shard is removed while it holds records. Recovery
 * counts a shard that is gone as aborted. */
bool intents_block_fence(struct driver *driver, struct change_record *change)
{
	if (replica_intents(driver)->table == NULL || driver_fence_of(driver, change->command.operation))
		return false;
	struct txn_admission *admission = &replica_intents(driver)->table->admission;
	const uint64_t oldest = oldest_obstacle(driver, &change->command);
	const bool drains = oldest != UINT64_MAX && hlc_wall_us(oldest) + STUCK_US > now_us(change);
	if (drains || admission->drain_until_us != 0) {
		admission->drain_until_us = drains ? now_us(change) + TXN_DRAIN_US : 0;
		intents_store_admission(driver, change->batch);
	}
	return oldest != UINT64_MAX;
}

static bool has_stuck_record(struct list *records, uint64_t now_ns)
{
	LIST_EACH_SAFE(link, records)
	{
		const struct txn_record *record = LIST_ENTRY(link, struct txn_record, link);

		if ((record->standing.held > 0 || record->standing.outcome == TXN_COMMITTED) &&
			now_ns >= record->touched_ns + STUCK_US * UINT64_C(1000))
			return true;
	}
	return false;
}

bool intents_fence_is_stuck(const struct driver *driver, const struct command *fence, uint64_t now_ns)
{
	struct intent_table *table = replica_intents(driver)->table;

	return table != NULL && !driver_fence_of(driver, fence->operation) &&
	       (has_stuck_record(&table->open, now_ns) || (!fence->split && has_stuck_record(&table->closed, now_ns)));
}

bool intents_still_block(const struct driver *driver, const struct command *command)
{
	struct txn_step step;

	if (command->kind == COMMAND_FENCE)
		return replica_intents(driver)->table != NULL && oldest_obstacle(driver, command) != UINT64_MAX;
	const bool prepares = txn_step_decode(command->txn_step, &step);
	const struct conflict conflict = find_conflict(driver, command, prepares ? &step : NULL);
	return conflict.key.size > 0 && !conflict.fatal;
}

/* Any piece that locks the key, or NULL. */
static struct txn_piece *holder_of(const struct driver *driver, struct bytes key)
{
	const struct txn_lock *lock = txn_lock_first(driver, key);

	if (lock != NULL || replica_intents(driver)->table == NULL)
		return lock != NULL ? lock->piece : NULL;
	LIST_EACH_SAFE(link, &replica_intents(driver)->table->range_pieces)
	{
		if (txn_piece_has_in_range(LIST_ENTRY(link, struct txn_piece, of_ranges), key))
			return LIST_ENTRY(link, struct txn_piece, of_ranges);
	}
	return NULL;
}

bool intents_defer_expiry(struct driver *driver, struct bytes key, uint64_t when_us, bool *first)
{
	struct txn_piece *holder = holder_of(driver, key);

	if (holder == NULL)
		return false;
	*first = holder->expiry_us == 0;
	if (*first || when_us < holder->expiry_us)
		holder->expiry_us = when_us;
	return true;
}
