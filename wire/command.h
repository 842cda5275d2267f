/* wire/command.h: the body of a shard's ENTRY_COMMAND: what every replica applies, in the log's order.
 * Pure encoder and decoder; a decoded command borrows from the body. The first byte is a format version. */
#ifndef DOMICILE_WIRE_COMMAND_H
#define DOMICILE_WIRE_COMMAND_H

#include "base/bytes.h"
#include "base/status.h"
#include "base/pack.h"
#include "wire/command_guard.h"
#include "wire/command_kind.h"
#include "wire/command_txn.h"

/* What an ADOPT and a PURGE carry in `value`. */
struct command_row {
	uint64_t version;
	struct bytes key, value; /* value: ADOPT */
	uint64_t expires_us;	 /* ADOPT: when the value ends; 0: never */
	bool large;		 /* ADOPT, level 2: the value is a manifest (wire/large.h). */
};
enum {
	COMMAND_ROWS_MAX = 256,				 /* rows in one command */
	COMMAND_ROWS_BYTES = 256 << 10,			 /* packed; one row may exceed it alone */
	COMMAND_ROWS_BYTES_MAX = (1 << 20) + 4096 + 192, /* ... which then is this large at most */
};

struct command {
	uint8_t kind;	/* enum command_kind */
	bool retry;	/* may be a second copy: without a record of the first, answer unknown outcome. ADOPT, CLOSE,
			 * INHERIT:   from here on no record proves nothing */
	bool exact;	/* FENCE: `exact_hash` says which key; else `key` is a prefix, unless */
	bool range;	/* FENCE: it is the keys of hash_first..hash_last. IMPORT, PURGE, SWEEP: of a split or merge */
	bool split;	/* FENCE of a range: replicas checkpoint their state at this entry, for a split in place. */
	bool ordered;	/* FENCE, UNFENCE (level 2): subject to the same map epoch check as ADOPT. */
	bool front_end; /* CAS, TXN (level 2): from a node's Redis or HTTP port. It has no effect on apply. */
	/* TXN (level 3): its caller may write every key that it expects. `front_end` implies the same. */
	bool by_writer;
	bool knows_own_reservation; /* PREPARE (level 3): a reservation with its `first_us` is its own. */
	uint64_t client, sequence, low_water;
	uint64_t start_us;  /* Level 4: see replication/session.h. If not 0, it is stored in place of low_water. */
	uint64_t map_epoch; /* of the map by which the proposer judged it */
	uint64_t version;   /* CAS: expected, 0 = absent. ADOPT, CLOSE: no version there is above it */
	/* PUT, CAS, TXN: when the value ends: so long after the entry's own version time, or at that instant. At most
	 * one of the two is not 0; none: never. Up to LIFE_US_MAX. */
	uint64_t life_us, expires_us;
	/* Level 4, a client's write or an EXPIRE: the leader's Unix time, if the log's versions were ahead of it. It
	 * then replaces the version's time for TTLs and expiry. Otherwise 0. */
	uint64_t clock_us;
	uint64_t operation;	  /* from FENCE on: id of the operation that wants it */
	uint64_t operation_floor; /* IMPORT, CHECKPOINT, SWEEP: all operations with a lower ID have ended. */
	uint64_t exact_hash[2];
	uint64_t hash_first, hash_last;
	struct bytes key, value;    /* TXN: value is the parts; ADOPT, PURGE: the rows; INHERIT: the records */
	struct command_guard guard; /* Writes under a subject binding. */
	struct bytes txn_step;	    /* Level 2, TXN: an encoded struct txn_step, or empty. */
};

/* Whether a write that succeeds changes its keys. Of the steps of a cross-shard transaction, only a COMMIT does. */
static inline bool command_changes_keys(const struct command *command)
{
	return command_is_write(command->kind) && txn_step_writes(txn_step_kind(command->txn_step));
}

/* Whether a body of this kind can carry `clock_us`. */
static inline bool command_takes_clock(uint8_t kind)
{
	return command_is_write(kind) || kind == COMMAND_EXPIRE;
}

/* For struct entry: the hash of its only key, or 0. */
uint64_t command_key_hash(const struct command *command);
/* The version of the values that a decoded write stores, if its log entry has `entry_version`. */
uint64_t command_row_version(const struct command *command, uint64_t entry_version);

/* Rows of a kind, one after the other. False: no room (nothing was packed), or one of the bounds above is reached. */
bool command_row_add(uint8_t kind, struct packer *packer, const struct command_row *row);
/* False: no more, or malformed (the unpacker says which). */
bool command_row_next(uint8_t kind, struct unpacker *rows, struct command_row *row);
/* A record of a session: a write that was applied, and what was answered. */
struct command_record {
	uint64_t client, sequence, version;
	uint32_t status, part; /* part: struct session_result */
	uint64_t masked_sum;   /* Level 4: as in struct session_result. */
};
static inline size_t command_record_size(const struct command_record *record)
{
	return 3 * 8 + 2 * 4 + (record->masked_sum != 0 ? sizeof(record->masked_sum) : 0);
}
/* As many as COMMAND_ROWS_BYTES hold. False: no room; no more, or malformed. */
bool command_record_add(struct packer *packer, const struct command_record *record);
bool command_record_next(struct unpacker *records, struct command_record *record);
/* How many keys a body writes at most. */
uint32_t command_rows(struct bytes body);
/* The kind that a body claims to have, or 0; it is not validated. */
uint8_t command_peek_kind(struct bytes body);
/* The numbers that a body starts with, before any key or value. The body is not validated. */
struct command_head {
	size_t size;	 /* In bytes; 0 if the body is too short. */
	uint64_t client; /* 0 unless they include a session. */
	uint64_t sequence;
};
struct command_head command_peek_head(struct bytes body);
/* Decodes only the guard. False: the body has none. */
bool command_peek_guard(struct bytes body, struct command_guard *guard);
/* The body claims to be a FENCE with `split`; it is not validated. */
bool command_is_split(struct bytes body);

/* A body carries only the fields that its kind's row names (wire/command_kind.h). The others decode as zero. */
void command_encode(const struct command *command, struct packer *packer);
enum status command_decode(struct bytes body, struct command *command) MUST; /* CORRUPT, UNSUPPORTED */

#endif
