/* Decides which transactions may take locks in a shard. The state is replicated, and all times are those of log
 * entries, so every replica decides alike. Pure. See docs/internals/transactions.md. */
#ifndef DOMICILE_REPLICATION_TXN_ADMISSION_H
#define DOMICILE_REPLICATION_TXN_ADMISSION_H

#include "wire/command_txn.h"

enum {
	TXN_RESERVATIONS_MAX = 32,
	TXN_RESERVATION_US = 1000 * 1000,
	TXN_STARVED_US = 250 * 1000, /* A transaction that has been retried for so long reserves keys too. */
	TXN_DRAIN_US = 3 * 1000 * 1000,
	TXN_ADMISSION_SIZE_MAX = 8 + 8 + 1 + TXN_RESERVATIONS_MAX * (8 + 8 + 8),
};

/* Keeps new locks off a key for a writer that found it locked. A stream of others could otherwise starve it. */
struct txn_reservation {
	uint64_t key; /* A keyed hash. */
	uint64_t until_us;
	uint64_t first_us; /* Of the transaction; only younger ones are kept off. 0 for a plain write, which keeps all
			      off. */
};

struct txn_admission {
	uint64_t floor_us;	 /* The highest `start_us` of any aborted transaction whose record was dropped. */
	uint64_t drain_until_us; /* A fence is waiting, so no transaction may begin here before this time. */
	uint32_t reservation_count;
	struct txn_reservation reservations[TXN_RESERVATIONS_MAX];
};

/* Whether a transaction without a record in this shard can never be prepared here. */
bool txn_is_too_old(const struct txn_admission *admission, uint64_t start_us);
/* Whether a transaction without a record in this shard may take its first locks. */
bool txn_may_begin(const struct txn_admission *admission, uint64_t start_us, uint64_t now_us);
/* Whether a piece or a commit of the transaction may have a version with this time. A commit raises the versions of
 * all participants, so without a bound one shard's wrong clock would expire the others' keys. */
bool txn_is_in_time(uint64_t start_us, uint64_t version_us);
/* Called when the record of an aborted transaction is dropped. */
void txn_raise_floor(struct txn_admission *admission, uint64_t start_us);

void txn_reserve(struct txn_admission *admission, uint64_t key, uint64_t first_us, uint64_t now_us);
bool txn_is_reserved(const struct txn_admission *admission, uint64_t key, uint64_t first_us, uint64_t now_us);
/* Whether the transaction that began at `first_us` made the key's reservation. */
bool txn_is_reserved_by(const struct txn_admission *admission, uint64_t key, uint64_t first_us);
/* Drops the key's reservation, and all that have expired. Returns whether there were any. */
bool txn_unreserve(struct txn_admission *admission, uint64_t key, uint64_t now_us);

/* Wait-die: only an older transaction waits for a younger one, so there is no cycle. Nobody waits for the holder of a
 * TXN_STEP_LOCK, because its reads wait for intents of any age. */
bool txn_may_wait_for(const struct txn_step *waiter, const struct txn_step *holder);

void txn_admission_encode(const struct txn_admission *admission, struct packer *packer);
bool txn_admission_decode(struct bytes bytes, struct txn_admission *admission); /* False: malformed. */

#endif
