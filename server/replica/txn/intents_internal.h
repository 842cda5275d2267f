/* The transaction state of one replica, shared by the files of this folder and the features that meet locks:
 *
 *   intents_table.c    records, pieces and locks in memory, and their rows
 *   intents_apply.c    what log entries do to them
 *   intents_additions.c  additions that share a key, and the order in which they are written
 *   intents_wait.c     reads and writes that wait for locks
 *   intents_recover.c  queries, recovery and the removal of records
 *
 * Fields are replicated state unless they say otherwise. */
#ifndef DOMICILE_SERVER_REPLICA_INTENTS_INTERNAL_H
#define DOMICILE_SERVER_REPLICA_INTENTS_INTERNAL_H

#include "base/hash_table.h"
#include "base/list.h"
#include "replication/txn/outcome.h"
#include "server/replica/feature.h"
#include "server/replica/txn/intents.h"
#include "wire/txn_range.h"

struct txn_record {
	struct hash_link by_id;
	struct list link; /* In `open` while it has pieces, and otherwise in `closed`. */
	struct list pieces;
	struct txn_id id;
	struct txn_standing standing;
	uint64_t begun_ns;	/* Local: when it was created. */
	uint64_t asked_ns;	/* Local: when recovery began; 0 if it has not. */
	uint64_t touched_ns;	/* Local: when a piece was last prepared or committed. */
	uint64_t arriving_ns;	/* Local: when a participant last answered TXN_ARRIVING; 0 if none has. */
	struct txn_vote *votes; /* Local: one per participant, once the leader has begun to ask. */
	bool decided;		/* Local: recovery has been counted. */
	uint32_t list_size;
	uint8_t list[]; /* The participants. Empty for a reader, and for a transaction that was only prevented. */
};

struct txn_lock {
	struct hash_link by_key;
	struct bytes key;
	struct txn_piece *piece;
	bool exclusive; /* It is an intent. */
	bool commutes;	/* An intent to add `amount` without a bound, which shares the key with others like it. */
	int64_t amount;
};

struct txn_piece {
	struct hash_link by_number;
	struct list link; /* In its record. */
	struct txn_record *record;
	struct buffer *body; /* Of the PREPARE or LOCK. The next two fields and the locks borrow from it. */
	struct command command;
	struct txn_step step;
	uint64_t version;
	uint64_t index;		  /* Local: its locks have been held since this log index. */
	uint64_t expiry_us;	  /* Local: the earliest row of the expiry index that was skipped for it; 0 if none. */
	struct list of_ranges;	  /* In the table's `range_pieces`, if `range_count` is not 0. */
	struct txn_range *ranges; /* Locked against all writes. In the piece's own memory. */
	uint32_t range_count;
	bool writes;
	bool commutes; /* One of its locks does. */
	bool queued;   /* Local, while deferred COMMITs are being proposed: its own is among them. */
	/* Local: another addition to its counter may have been written while this piece was prepared. Since
	 * `overtaken_ns`, that counter has always had such a piece. */
	bool overtaken;
	uint64_t overtaken_ns;
	uint32_t lock_count;
	struct txn_lock locks[];
};

struct intent_table {
	struct txn_admission admission;
	struct hash_table records, pieces, locks;
	struct list open, closed;
	struct list range_pieces;
	uint64_t bytes;	     /* Of the pieces' bodies and the records' lists. */
	uint64_t tombstones; /* Records with TXN_ABORTED. */
	uint64_t commits;    /* Records with TXN_COMMITTED. */
};

struct lock_waiter {
	struct proposal write; /* Without a body for a read. */
	uint64_t term;	       /* Term of the entry that met the lock; 0 for a read or a held write. */
	uint64_t key_hash, until_ns;
	bool held; /* It has not been proposed, and waits for the owner's holds_write() instead of a lock. */
	uint64_t held_since_ns;
};

struct intents {
	struct intent_table *table; /* NULL until the shard has taken part in a transaction. */
	/* The rest is local, and outlives the table when the state is reloaded. */
	struct lock_waiter *waiters;
	size_t waiter_count, waiter_capacity;
	uint64_t waiting_bytes; /* Of the waiting writes; at most `tail_size_max` plus one write. */
	uint64_t wait_until_ns; /* The earliest `until_ns`; valid while there are waiters. */
	bool released;		/* Locks or records were dropped since the waiters were last checked. */
	uint32_t maintaining;	/* Undecided proposals with TOKEN_TXN_MAINTAIN, */
	uint32_t preventing;	/* and with TOKEN_TXN_PREVENT. */
	uint32_t deferring;	/* The same with TOKEN_TXN_DEFERRED. */
	bool has_deferred;	/* A deferred COMMIT may have become ready since the leader last looked. */
	uint64_t ask_ns;	/* No query about open records is sent before this time, */
	uint64_t collect_ns;	/* and none about closed ones before this one. */
	uint64_t report_ns;	/* No warning about a stuck transaction is logged before this time. */
	uint64_t *partial;	/* Versions of the transactions of which a rebuild may have lost a part. */
	uint32_t partial_count;
};

/* intents_table.c. A function that takes a batch writes the matching rows; the batch is NULL while they are loaded. */
enum status intents_make_table(struct driver *driver) MUST;
void intents_store_admission(const struct driver *driver, struct engine_batch *batch);
struct txn_record *txn_record_find(const struct driver *driver, struct txn_id id);
struct txn_record *txn_record_add(struct driver *driver, const struct txn_step *step); /* NULL: out of memory. */
void txn_record_set_outcome(struct driver *driver, struct engine_batch *batch, struct txn_record *record,
	uint8_t outcome, uint64_t version);
void txn_record_remove(struct driver *driver, struct engine_batch *batch, struct txn_record *record);
struct txn_piece *txn_piece_find(const struct driver *driver, const struct txn_step *step);
enum status txn_piece_add(
	struct driver *driver, struct engine_batch *batch, struct buffer *body, uint64_t version) MUST;
/* Also removes the record, if it then has neither pieces nor an outcome. */
void txn_piece_remove(struct driver *driver, struct engine_batch *batch, struct txn_piece *piece);
/* Iterate over the locks on a key. NULL: there are no more. */
struct txn_lock *txn_lock_first(const struct driver *driver, struct bytes key);
struct txn_lock *txn_lock_next(const struct txn_lock *lock);
/* Whether an addition needs no exclusive lock. Sets *amount if so. */
bool txn_part_commutes(const struct txn_part *part, int64_t *amount);
bool txn_piece_has_in_range(const struct txn_piece *piece, struct bytes key);

/* intents_additions.c */
/* For a PREPARE with additions that its locks admit. Like sums_check(), but may also set TXN_ABORTED. */
change_fn additions_prepare;
/* For the COMMIT of a piece with additions that need not wait. Writes all its parts. */
enum status additions_commit(struct driver *driver, struct change_record *change) MUST;
/* For a committed piece: whether another addition to one of its counters may have to be written first. */
bool additions_must_wait(const struct driver *driver, const struct txn_piece *piece);
/* Before a committed piece is written and removed. */
void additions_note_overtaken(struct driver *driver, const struct txn_piece *piece);

/* intents_recover.c */
/* Proposes a leader's step. The token is one of TOKEN_TXN_*. */
void intents_propose(struct driver *driver, const struct txn_step *step, uint64_t token, struct node_time time);

/* intents_apply.c */
/* For a write or EXPIRE without a step. True if it has to wait for a lock. */
bool intents_block_write(struct driver *driver, struct change_record *change);
/* Whether a parked write or fence would get STATUS_LOCKED again. */
bool intents_still_block(const struct driver *driver, const struct command *command);
/* True if a new fence has to wait for transactions, which are then drained. */
bool intents_block_fence(struct driver *driver, struct change_record *change);
/* Called for a key that has expired. True if it is locked; the index is then read again when the lock is released.
 * *first says whether this is the first such key of that piece. */
bool intents_defer_expiry(struct driver *driver, struct bytes key, uint64_t when_us, bool *first);

/* intents_check.c */
void intents_check(const struct driver *driver);

#endif
