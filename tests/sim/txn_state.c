/* See txn_state.h. It reads the tables in memory rather than their rows, because apply decides by the tables. */
#include "tests/sim/txn_state.h"

#include "base/hash.h"
#include "server/replica/txn/intents_internal.h"

#define HASH_FIELDS(seed, ...)                                                                                         \
	hash64_seeded(bytes_of((const uint64_t[]){ __VA_ARGS__ }, sizeof((const uint64_t[]){ __VA_ARGS__ })), seed)

static uint64_t hash_record(const struct txn_record *record)
{
	const struct txn_standing *standing = &record->standing;
	/* An incomplete transaction's version may be that of an aborted piece, which a restart forgets. Nothing is
	 * decided by it until all pieces are held. */
	const bool has_version = standing->outcome != 0 || standing->held == standing->expected;

	return HASH_FIELDS(hash64(bytes_of(record->list, record->list_size)), record->id.high, record->id.low,
		standing->outcome, standing->held, standing->expected, standing->start_us,
		has_version ? standing->version : 0);
}

static uint64_t digest_record(const struct hash_link *link)
{
	return hash_record(LIST_ENTRY(link, const struct txn_record, by_id));
}

static uint64_t digest_piece(const struct hash_link *link)
{
	const struct txn_piece *piece = LIST_ENTRY(link, const struct txn_piece, by_number);

	return HASH_FIELDS(hash64(buffer_bytes(piece->body)), piece->version, piece->writes);
}

static uint64_t digest_lock(const struct hash_link *link)
{
	const struct txn_lock *lock = LIST_ENTRY(link, const struct txn_lock, by_key);
	const struct txn_step *holder = &lock->piece->step;

	return HASH_FIELDS(hash64(lock->key), holder->id.high, holder->id.low, holder->piece, lock->exclusive);
}

static uint64_t digest_all(const struct hash_table *table, uint64_t digest(const struct hash_link *link))
{
	uint64_t sum = 0;

	HASH_TABLE_EACH_SAFE(link, table)
	{
		sum += digest(link);
	}
	return sum;
}

static uint64_t digest_table(const struct intent_table *table)
{
	uint8_t admission[TXN_ADMISSION_SIZE_MAX];
	struct packer packer;

	pack_init(&packer, admission, sizeof(admission));
	txn_admission_encode(&table->admission, &packer);
	return HASH_FIELDS(hash64(pack_result(&packer)), table->bytes, table->commits, table->tombstones) +
	       digest_all(&table->records, digest_record) + digest_all(&table->pieces, digest_piece) +
	       digest_all(&table->locks, digest_lock);
}

uint64_t txn_state_digest(const struct driver *driver)
{
	static const struct intent_table empty;

	return replica_intents(driver)->table != NULL
		       ? digest_table(replica_intents(driver)->table) - digest_table(&empty)
		       : 0;
}
