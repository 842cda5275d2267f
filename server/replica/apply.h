/* What a feature sees and may do while a shard's committed entries are applied. Whatever it writes must depend only on
 * the log, so that all replicas agree. Runs on the event loop. */
#ifndef DOMICILE_SERVER_REPLICA_APPLY_H
#define DOMICILE_SERVER_REPLICA_APPLY_H

#include "base/number.h"
#include "server/replica/core.h"
#include "server/replica/rows/overlay.h"

enum { APPLY_BULK_BYTES = 8 << 10 }; /* A command with so many bytes of new rows makes its batch a bulk load. */

enum batch_bound { BATCH_FIRST = 1, BATCH_LAST = 2 };

/* What an entry did to keys. Stored in two bits. */
enum effect {
	EFFECT_NONE = 0,
	EFFECT_WHOLE,  /* All that its command says. */
	EFFECT_ENDED,  /* It only deleted its key's expired value. */
	EFFECT_UNTOLD, /* It deleted expired values of some of its keys, or of a key that is moving to another shard. */
};

/* One entry and what it changed. Checks and the command's handler fill it in, and then every consumer reads it. */
struct change_record {
	struct apply *apply;
	struct engine_batch *batch; /* That of `apply`. */
	struct entry entry;
	struct buffer *body;	/* The command and the overlay's keys borrow from it. */
	struct command command; /* Zero if the entry has none. */
	struct driver_outcome outcome;
	bool ended;		   /* It deleted an expired value, or it is a sweep that deleted rows. */
	bool obsoletes;		   /* It deleted or overwrote data, which an erasure must then remove from disk. */
	enum effect effect;	   /* Set after the handler. */
	char sum[NUMBER_SIZE_MAX]; /* The command's `value` points here once an ADD has succeeded. */
};

/* Consecutive entries that go to the engine in one atomic write. */
struct apply {
	struct change_record *changes;
	uint32_t count;
	struct engine_batch *batch; /* NULL until the first entry is applied. */
	struct overlay overlay;	    /* The keys that the batch has changed so far. */
	bool deletes;		    /* The batch deletes a key. */
	uint64_t unlisted_rows;	    /* Rows that were deleted although no command names them. */
	bool creates;		    /* The engine has none of the current entry's keys; see rows/absent_run.h. */
	size_t found_size;	    /* Bytes of the row that apply_find() last read from the engine, or 0. */
	/* Owned. The parts of transactions whose additions were replaced by puts. Their commands borrow from these. */
	struct buffer **rewritten;
	uint32_t rewritten_count;
};

/* One row that an entry writes or deletes. */
struct row_change {
	struct bytes key, value;
	struct key_state state;	     /* The new one. Zero for a deletion. */
	const struct key_state *was; /* Set for deletions and single-key writes. Zero if the key was not read. */
	bool large;		     /* The value is a manifest. */
	bool claims;		     /* It is the marker that the command's guard claims. */
};

/* Puts the command's result into change->outcome. Returns an error only if this replica cannot go on. */
typedef enum status change_fn(struct driver *driver, struct change_record *change);

/* What the key has at this point of the batch. */
enum status apply_find(struct driver *driver, struct change_record *change, struct bytes key, struct key_state *state);
/* The same, but it deletes a value that has expired by the entry's time. */
enum status apply_find_unexpired(
	struct driver *driver, struct change_record *change, struct bytes key, struct key_state *state);
/* These three change a key's row, and call the row hooks. */
void apply_put(struct driver *driver, struct change_record *change, const struct row_change *row);
void apply_delete(struct driver *driver, struct change_record *change, struct bytes key, struct key_state was);
void apply_expire(struct driver *driver, struct change_record *change, struct bytes key, struct key_state was);
/* Whether the value has expired by the entry's time; see entry_time_us(). */
bool expire_reached(struct key_state state, const struct change_record *change);

/* For a COMMAND_TXN: sets the outcome to CONFLICT at the first expectation that the state does not meet. */
change_fn apply_expectations;
/* For a COMMAND_TXN: writes its parts. Checks the expectations first, unless it is a step across shards. */
change_fn apply_parts;
/* For a COMMAND_TXN: writes its puts and deletes, and checks nothing. */
void apply_writes(struct driver *driver, struct change_record *change);

/* For the steps of a move. */

/* False if a command from a newer map has moved keys here. Otherwise it keeps out those from older ones. */
bool state_admit_move(struct driver *driver, struct engine_batch *batch, const struct command *command);
/* BUSY: the replica has as many fences as it may keep. */
enum status state_fence(
	struct driver *driver, struct engine_batch *batch, const struct command *command, struct bytes body) MUST;
void state_unfence(struct driver *driver, struct engine_batch *batch, const struct command *command);

#endif
