/* Steps of a cross-shard transaction. Level 2. Pure; what is decoded borrows from the bytes. The protocol is described
 * in docs/internals/transactions.md.
 *
 * A step is an OPERATION_TXN, or a COMMAND_TXN, whose `txn_step` field holds an encoded struct txn_step. It is routed,
 * guarded and authorized like any single-shard transaction. */
#ifndef DOMICILE_WIRE_COMMAND_TXN_H
#define DOMICILE_WIRE_COMMAND_TXN_H

#include "base/pack.h"

enum txn_step_kind {
	/* Checks the parts' expectations and locks their keys. Needs a session. Answers:
	 *   OK           The piece is prepared, at the reply's version.
	 *   CONFLICT     An expectation failed, as in a single-shard transaction. The piece can never be prepared.
	 *   TXN_ABORTED  The piece can never be prepared. The reply's version shows the shard's clock.
	 * Any other refusal is final only if no earlier attempt may have been proposed. */
	TXN_STEP_PREPARE = 1,
	/* For a consistent read. Takes shared locks on the keys and ranges of EXPECT parts, whatever their versions and
	 * also behind other transactions' intents. Never commits; TXN_STEP_ABORT releases it. Answers OK or
	 * TXN_ABORTED. */
	TXN_STEP_LOCK,
	/* Resolve one piece. A client sends one EXPECT part with any key of the piece, for routing. Both are
	 * idempotent. The answer is OK; its version is 0 unless this very request found the piece still held, and
	 * resolved it. A COMMIT whose additions have to wait for earlier ones is only recorded; the leader repeats it.
	 */
	TXN_STEP_COMMIT, /* Only once every piece is prepared. In the log, its parts are the piece's writes. */
	TXN_STEP_ABORT,	 /* Only once some piece can never be prepared. */
	/* The rest are logged by leaders, without parts. `list` holds struct txn_item. */
	TXN_STEP_PREVENT, /* Aborts each transaction unless all of its pieces in this shard are prepared. */
	TXN_STEP_DISCARD, /* Drops every piece of transactions that are known to be aborted. */
	TXN_STEP_FORGET,  /* Drops records that no shard needs any more. */
};

enum {
	TXN_PIECES_MAX = 20000,
	TXN_SHARDS_MAX = 1024,
	TXN_ITEMS_MAX = 1024, /* In one step or message. */
	TXN_PARTICIPANT_SIZE = 8 + 2,
	TXN_ITEM_SIZE = 16 + 8 + 1,
	TXN_STEP_HEAD_MAX = 1 + 16 + 2 + 8 + 8 + 4, /* An encoded step without its list. */
	TXN_STEP_SIZE_MAX = TXN_STEP_HEAD_MAX + TXN_ITEMS_MAX * TXN_ITEM_SIZE,
	/* A shard aborts a transaction whose `start_us` is this far ahead of its clock, or more than TXN_AGE_MAX_US
	 * behind it. A client then corrects its clock from the answer. */
	TXN_AHEAD_MAX_US = 10 * 1000 * 1000,
	TXN_AGE_MAX_US = 60 * 1000 * 1000,
};

/* Random, and new for each attempt. Knowing it is the right to resolve the transaction. */
struct txn_id {
	uint64_t high, low;
};

static inline bool txn_id_equal(struct txn_id a, struct txn_id b)
{
	return a.high == b.high && a.low == b.low;
}

struct txn_step {
	uint8_t kind;	   /* enum txn_step_kind */
	struct txn_id id;  /* PREPARE to ABORT. */
	uint16_t piece;	   /* PREPARE to ABORT. From 0; a PREPARE's pieces are numbered in the order of `list`. */
	uint64_t start_us; /* PREPARE, LOCK: Unix time at which this attempt began. The same in all its pieces. */
	uint64_t first_us; /* PREPARE: `start_us` of the first attempt. In a conflict the older transaction waits. */
	uint64_t version;  /* COMMIT: the highest version at which a piece was prepared. */
	struct bytes list; /* PREPARE: every struct txn_participant, by rising shard ID. The same in all pieces. */
	/* PREPARE without writes (level 5): it checks what was read under a LOCK, and passes the writers behind that.
	 */
	bool under_lock;
	/* PREPARE, level 5: every other piece is prepared, and one of them writes the entry of this piece's subject.
	 * The subject's marker is therefore claimed only if this piece is prepared. */
	bool creates_subject;
};

void txn_step_encode(const struct txn_step *step, struct packer *packer);
bool txn_step_decode(struct bytes bytes, struct txn_step *step); /* False: malformed. */
/* Of a step that has been validated; 0 if `bytes` is empty. */
static inline uint8_t txn_step_kind(struct bytes bytes)
{
	return bytes.size > 0 ? *(const uint8_t *)bytes.data : 0;
}

static inline bool txn_step_resolves(uint8_t kind)
{
	return kind == TXN_STEP_COMMIT || kind == TXN_STEP_ABORT;
}

/* Whether the parts of a COMMAND_TXN with this step, or with none (0), are written when it succeeds. */
static inline bool txn_step_writes(uint8_t kind)
{
	return kind == 0 || kind == TXN_STEP_COMMIT;
}

struct txn_participant {
	uint64_t shard;
	uint16_t pieces; /* At least 1. */
};
void txn_participant_pack(const struct txn_participant *participant, struct packer *packer);
bool txn_participant_next(struct unpacker *list, struct txn_participant *participant);
/* The shard to which a list assigns a piece; 0 if there is no such piece. */
uint64_t txn_shard_of_piece(struct bytes list, uint32_t piece);
uint32_t txn_pieces_in_shard(struct bytes list, uint64_t shard);

/* What one shard knows of a transaction. */
enum txn_state {
	TXN_INCOMPLETE = 1, /* Some of its pieces here are not prepared, and may yet be. */
	TXN_ARRIVING,	    /* One was prepared here a moment ago, whether or not it was the last. */
	TXN_PREPARED,	    /* All of its pieces here are prepared; `value` is their highest version. */
	TXN_COMMITTED,	    /* It committed at version `value`. */
	TXN_ABORTED,
	TXN_RESOLVED, /* Answers TXN_QUERY_RESOLVED: no piece is held here any more. */
};

enum txn_query_kind {
	TXN_QUERY_STATE = 1, /* Changes nothing. */
	TXN_QUERY_PREVENT,   /* Answered after a TXN_STEP_PREVENT. `value` is the transaction's `start_us`. */
	TXN_QUERY_RESOLVED,  /* About committed transactions. `value` is the commit version. */
};

/* Which new pieces a node has memory for; each value admits fewer than the one before. In health replies. */
enum txn_room {
	TXN_ROOM_ALL,
	TXN_ROOM_OLDEST, /* Small pieces, LOCKs, and the pieces of the oldest transaction. */
	TXN_ROOM_SMALL,
	TXN_ROOM_NONE,
};

/* One transaction in a query, an answer or a leader's step. */
struct txn_item {
	struct txn_id id;
	uint64_t value;
	uint8_t state; /* enum txn_state in an answer; otherwise 0. */
};
void txn_item_pack(const struct txn_item *item, struct packer *packer);
bool txn_item_next(struct unpacker *items, struct txn_item *item);
bool txn_items_valid(struct bytes items);

#endif
