/* The invariants of a replica's transaction records, pieces, locks and waiters. The T rules are stated in
 * intents_apply.c and replication/txn/. */
#include <assert.h>

#include "server/replica/txn/intents_internal.h"

/* What the table's counters must say. */
struct totals {
	uint64_t records, pieces, locks, bytes, commits, tombstones;
};

static bool is_reader(const struct txn_piece *piece)
{
	return piece->step.kind == TXN_STEP_LOCK;
}

/* T9: an intent excludes the locks of other transactions. Only a reader's lock is granted beside it, and additions
 * without bounds share their key. */
static void check_lock(const struct driver *driver, const struct txn_lock *lock)
{
	bool indexed = false;

	for (const struct txn_lock *other = txn_lock_first(driver, lock->key); other; other = txn_lock_next(other)) {
		indexed = indexed || other == lock;
		if (lock->exclusive && other->piece->record != lock->piece->record)
			assert(is_reader(other->piece) || (lock->commutes && other->commutes));
	}
	assert(indexed);
	LIST_EACH_SAFE(link, &replica_intents(driver)->table->range_pieces)
	{
		const struct txn_piece *reader = LIST_ENTRY(link, struct txn_piece, of_ranges);

		if (lock->exclusive && reader->record != lock->piece->record) /* T14 */
			assert(is_reader(reader) || !txn_piece_has_in_range(reader, lock->key));
	}
}

static bool locks_key(const struct txn_piece *piece, struct bytes key)
{
	for (uint32_t i = 0; i < piece->lock_count; i++)
		if (bytes_equal(piece->locks[i].key, key))
			return true;
	return false;
}

/* T7: neither a fence nor a subject's job can take away a locked key. */
static void check_keys_stay(const struct driver *driver, const struct txn_piece *piece)
{
	const struct command_guard *guard = &piece->command.guard;

	if (guard_has_marker(guard))
		assert(locks_key(piece, guard->marker));
	if (guard->kind != GUARD_NONE)
		assert(!driver_guard_fenced(driver, &piece->command));
	for (uint32_t i = 0; guard->kind == GUARD_NONE && i < piece->lock_count; i++)
		assert(!state_key_fenced(driver, piece->locks[i].key));
}

static void check_piece(const struct driver *driver, const struct txn_record *record, const struct txn_piece *piece)
{
	bool writes = false;

	assert(piece->record == record && txn_piece_find(driver, &piece->step) == piece);
	assert(txn_id_equal(piece->step.id, record->id) && piece->step.start_us == record->standing.start_us);
	assert(bytes_equal(piece->step.list, bytes_of(record->list, record->list_size)));
	assert(piece->index <= driver_applied(driver));
	assert(piece->version <= record->standing.version); /* T1: no piece commits below its PREPARE. */
	if (!is_reader(piece))				    /* T3 */
		assert(txn_shard_of_piece(piece->step.list, piece->step.piece) == driver_group_id(driver));
	for (uint32_t i = 0; i < piece->lock_count; i++) {
		assert(piece->locks[i].piece == piece);
		check_lock(driver, &piece->locks[i]);
		writes = writes || piece->locks[i].exclusive;
	}
	assert(piece->writes == writes);
	assert(!writes || !is_reader(piece));
	check_keys_stay(driver, piece);
}

static void check_record(const struct driver *driver, const struct txn_record *record, struct totals *totals)
{
	const struct txn_standing *standing = &record->standing;
	uint32_t held = 0;

	assert(txn_record_find(driver, record->id) == record);
	LIST_EACH_SAFE(link, &record->pieces)
	{
		const struct txn_piece *piece = LIST_ENTRY(link, struct txn_piece, link);

		check_piece(driver, record, piece);
		held++;
		totals->locks += piece->lock_count;
		totals->bytes += piece->body->size;
	}
	assert(standing->held == held);
	assert(record->list_size == 0 || held <= standing->expected);
	assert(held > 0 || standing->outcome != 0);
	assert(held == 0 || standing->outcome != TXN_ABORTED);	 /* T2: a tombstone holds no lock. */
	assert(standing->version <= driver_version_max(driver)); /* T5: later writes get higher versions. */
	totals->records++;
	totals->pieces += held;
	totals->bytes += record->list_size;
	totals->commits += standing->outcome == TXN_COMMITTED;
	totals->tombstones += standing->outcome == TXN_ABORTED;
}

static void check_table(const struct driver *driver, const struct intent_table *table)
{
	struct totals totals = { 0 };

	LIST_EACH_SAFE(link, &table->open)
	{
		assert(LIST_ENTRY(link, struct txn_record, link)->standing.held > 0);
		check_record(driver, LIST_ENTRY(link, struct txn_record, link), &totals);
	}
	LIST_EACH_SAFE(link, &table->closed)
	{
		assert(LIST_ENTRY(link, struct txn_record, link)->standing.held == 0);
		check_record(driver, LIST_ENTRY(link, struct txn_record, link), &totals);
	}
	assert(table->records.count == totals.records);
	assert(table->pieces.count == totals.pieces);
	assert(table->locks.count == totals.locks);
	/* Admission depends on these, so a replica that miscounts would diverge. */
	assert(table->bytes == totals.bytes);
	assert(table->commits == totals.commits && table->tombstones == totals.tombstones);
}

/* T10: the timer covers every waiter, so no wait is endless. */
static void check_waiters(const struct intents *intents)
{
	uint64_t bytes = 0;

	for (size_t i = 0; i < intents->waiter_count; i++) {
		const struct lock_waiter *waiter = &intents->waiters[i];

		assert(intents->wait_until_ns <= waiter->until_ns);
		assert(!waiter->held || waiter->write.body != NULL);
		bytes += buffer_bytes(waiter->write.body).size;
	}
	assert(intents->waiting_bytes == bytes);
}

void intents_check(const struct driver *driver)
{
	if (replica_intents(driver)->table != NULL)
		check_table(driver, replica_intents(driver)->table);
	check_waiters(replica_intents(driver));
}
