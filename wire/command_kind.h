/* The kinds of a shard's log commands, one row each. The list makes both the enum and the table, so no kind lacks a
 * row. The codec follows the row, and so do backups, watches, moves, locks and prefetching. Pure.
 *
 * To add a kind, append a row here and a case to run_handler() in server/replica/group_driver_apply.c, which does not
 * compile without it. Numbers and bodies are stored, so a released row keeps both. An older replica stops at a kind
 * that it does not know: propose one only if map_feature() allows it. */
#ifndef DOMICILE_WIRE_COMMAND_KIND_H
#define DOMICILE_WIRE_COMMAND_KIND_H

#include <stdbool.h>
#include <stdint.h>

/* How a command names the keys that it may change. wire/command_keys.h iterates over them. */
enum command_scope {
	COMMAND_ON_NO_KEY,
	COMMAND_ON_KEY,	      /* `key`. With COMMAND_STORES, `value` is what is stored, except in an ADD. */
	COMMAND_ON_PARTS,     /* `value` holds the parts of a transaction (wire/txn.h). */
	COMMAND_ON_ROWS,      /* `value` holds struct command_row. */
	COMMAND_ON_SELECTION, /* `value` selects keys without naming them (wire/command_sweep.h). */
};

enum command_trait {
	/* A client's write. Any replica may forward it, and it passes the checks of sessions, fences, locks and guards.
	 */
	COMMAND_FROM_CLIENT = 1 << 0,
	COMMAND_STORES = 1 << 1,     /* It may add data, so a full disk refuses it. */
	COMMAND_REMOVES = 1 << 2,    /* It only deletes. */
	COMMAND_OVERWRITES = 1 << 3, /* It does not read the rows that it replaces. */
	COMMAND_COMPARES = 1 << 4,   /* It fails with CONFLICT unless `key` has `version`. */
	/* A step in moving keys between shards. It fails with STALE_MAP if an earlier step had a newer map. */
	COMMAND_MOVES = 1 << 5,
	COMMAND_RAISES_VERSIONS = 1 << 6, /* Its entry and all later ones get a version above `version`. */
	COMMAND_WAKES_MOVER = 1 << 7,	  /* The node's mover runs after it was applied. */
};

/* What a body may hold besides its kind and map epoch. The names are those of struct command. */
enum command_body {
	/* The low byte is stored, as the body's flags. Four bits have another meaning in a client's write. */
	BODY_RETRY = 1 << 0,
	BODY_EXACT = 1 << 1,
	BODY_RANGE = 1 << 2, /* Level 2, except in a FENCE. */
	BODY_LIFE = 1 << 3,
	BODY_EXPIRES = 1 << 4,
	BODY_ORDERED = 1 << 5,
	BODY_GUARD = 1 << 6,		   /* Level 2. */
	BODY_SPLIT = 1 << 7,		   /* FEATURE_SPLIT_IN_PLACE */
	BODY_TXN_STEP = BODY_EXACT,	   /* FEATURE_TRANSACTIONS */
	BODY_FRONT_END = BODY_RANGE,	   /* FEATURE_TRANSACTIONS */
	BODY_BY_WRITER = BODY_ORDERED,	   /* FEATURE_WATCH_TURNS */
	BODY_OWN_RESERVATION = BODY_SPLIT, /* FEATURE_WATCH_TURNS */
	BODY_FLAGS = 0xff,
	/* Every body of the kind has these. */
	BODY_SESSION = 1 << 8, /* client, sequence and low_water */
	BODY_OPERATION = 1 << 9,
	BODY_VERSION = 1 << 10,
	BODY_KEY = 1 << 11,
	BODY_ROW_KEY = 1 << 12, /* `key`, which may be that of an internal row (wire/row.h) */
	BODY_FENCE = 1 << 13,	/* exact_hash, or hash_first and hash_last, or `key` */
	BODY_VALUE = 1 << 14,
	BODY_OPERATION_FLOOR = 1 << 15,

	BODY_OF_WRITE = BODY_SESSION | BODY_RETRY | BODY_GUARD,
	BODY_OF_STORE = BODY_OF_WRITE | BODY_VALUE | BODY_LIFE | BODY_EXPIRES,
	BODY_OF_MOVE = BODY_OPERATION | BODY_VALUE,
};

struct command;
struct command_info {
	uint8_t scope;	    /* enum command_scope */
	uint16_t traits;    /* enum command_trait */
	uint32_t body;	    /* enum command_body */
	uint32_t value_max; /* Bytes. */
	/* Checks a decoded command's payload, so that apply never meets a malformed one halfway. May be NULL. */
	bool (*is_valid)(const struct command *command);
};

/* Name, number, and the fields of struct command_info. Only wire/command.c evaluates the fields. */
/* clang-format off */
#define COMMAND_KIND_LIST(X) \
	X(COMMAND_PUT, 1, .scope = COMMAND_ON_KEY, \
		.traits = COMMAND_FROM_CLIENT | COMMAND_STORES | COMMAND_OVERWRITES, \
		.body = BODY_OF_STORE | BODY_KEY, .value_max = VALUE_SIZE_MAX) \
	X(COMMAND_DELETE, 2, .scope = COMMAND_ON_KEY, \
		.traits = COMMAND_FROM_CLIENT | COMMAND_REMOVES, \
		.body = BODY_OF_WRITE | BODY_KEY) \
	X(COMMAND_CAS, 3, .scope = COMMAND_ON_KEY, \
		.traits = COMMAND_FROM_CLIENT | COMMAND_STORES | COMMAND_COMPARES, \
		.body = BODY_OF_STORE | BODY_KEY | BODY_VERSION | BODY_FRONT_END, .value_max = VALUE_SIZE_MAX) \
	/* Writes several keys or none, or is a step of a transaction across shards (wire/command_txn.h). */ \
	X(COMMAND_TXN, 4, .scope = COMMAND_ON_PARTS, \
		.traits = COMMAND_FROM_CLIENT | COMMAND_STORES, \
		.body = BODY_OF_STORE | BODY_TXN_STEP | BODY_FRONT_END | BODY_BY_WRITER | BODY_OWN_RESERVATION, \
		.value_max = TXN_SIZE_MAX, .is_valid = txn_is_valid) \
	/* Deletes `key` if it has expired by the time in this entry's version. */ \
	X(COMMAND_EXPIRE, 5, .scope = COMMAND_ON_KEY, \
		.traits = COMMAND_REMOVES, \
		.body = BODY_ROW_KEY) \
	/* From here on the shard refuses one key, a prefix or a hash range. */ \
	X(COMMAND_FENCE, 6, .scope = COMMAND_ON_NO_KEY, \
		.traits = COMMAND_WAKES_MOVER, \
		.body = BODY_OPERATION | BODY_FENCE | BODY_EXACT | BODY_RANGE | BODY_ORDERED | BODY_SPLIT, \
		.is_valid = fence_is_valid) \
	X(COMMAND_UNFENCE, 7, .scope = COMMAND_ON_NO_KEY, \
		.traits = COMMAND_WAKES_MOVER, \
		.body = BODY_OPERATION | BODY_ORDERED) \
	/* Stores rows of another shard, unless they are older than those here. */ \
	X(COMMAND_ADOPT, 8, .scope = COMMAND_ON_ROWS, \
		.traits = COMMAND_MOVES | COMMAND_STORES | COMMAND_RAISES_VERSIONS | COMMAND_WAKES_MOVER, \
		.body = BODY_OF_MOVE | BODY_VERSION | BODY_RETRY, \
		.value_max = COMMAND_ROWS_BYTES_MAX, .is_valid = rows_are_valid) \
	/* All adopted rows have arrived. */ \
	X(COMMAND_CLOSE, 9, .scope = COMMAND_ON_NO_KEY, \
		.traits = COMMAND_MOVES | COMMAND_RAISES_VERSIONS | COMMAND_WAKES_MOVER, \
		.body = BODY_OPERATION | BODY_VERSION | BODY_RETRY) \
	/* Deletes rows that belong to another shard, if they still have the versions named. */ \
	X(COMMAND_PURGE, 10, .scope = COMMAND_ON_ROWS, \
		.traits = COMMAND_MOVES | COMMAND_REMOVES, \
		.body = BODY_OF_MOVE | BODY_RANGE, \
		.value_max = COMMAND_ROWS_BYTES_MAX, .is_valid = rows_are_valid) \
	/* Stores the session records (struct command_record) of the shard that adopted rows come from. */ \
	X(COMMAND_INHERIT, 11, .scope = COMMAND_ON_NO_KEY, \
		.traits = COMMAND_MOVES | COMMAND_WAKES_MOVER, \
		.body = BODY_OF_MOVE | BODY_RETRY, \
		.value_max = COMMAND_ROWS_BYTES_MAX, .is_valid = records_are_valid) \
	/* Level 2. Rows and records from the source of an online move (wire/command_copy.h). */ \
	X(COMMAND_IMPORT, 12, .scope = COMMAND_ON_ROWS, \
		.traits = COMMAND_MOVES | COMMAND_STORES | COMMAND_OVERWRITES | COMMAND_RAISES_VERSIONS, \
		.body = BODY_OF_MOVE | BODY_VERSION | BODY_OPERATION_FLOOR | BODY_RETRY | BODY_RANGE, \
		.value_max = COMMAND_ROWS_BYTES_MAX, .is_valid = import_is_valid) \
	/* Level 2. The progress of an online move's source (wire/command_copy.h). */ \
	X(COMMAND_CHECKPOINT, 13, .scope = COMMAND_ON_NO_KEY, \
		.traits = COMMAND_MOVES, \
		.body = BODY_OF_MOVE | BODY_OPERATION_FLOOR, \
		.value_max = COMMAND_ROWS_BYTES_MAX, .is_valid = checkpoint_is_valid) \
	/* Level 2. Deletes the next rows that a move has left behind. */ \
	X(COMMAND_SWEEP, 14, .scope = COMMAND_ON_SELECTION, \
		.traits = COMMAND_MOVES | COMMAND_REMOVES, \
		.body = BODY_OF_MOVE | BODY_OPERATION_FLOOR | BODY_RANGE, \
		.value_max = COMMAND_ROWS_BYTES_MAX, .is_valid = sweep_is_valid) \
	/* Level 2. The progress of a backup (wire/command_archive.h). */ \
	X(COMMAND_ARCHIVE, 15, .scope = COMMAND_ON_NO_KEY, \
		.body = BODY_VALUE, .value_max = ARCHIVE_STEP_SIZE, .is_valid = archive_is_valid) \
	/* Level 3. Starts or stops feeds, or removes rows from one (wire/command_feed.h). */ \
	X(COMMAND_FEED, 16, .scope = COMMAND_ON_NO_KEY, \
		.body = BODY_VALUE, .value_max = FEED_STEP_SIZE_MAX, .is_valid = feed_is_valid) \
	/* Level 4. Adds to a counter (wire/command_add.h). The TTL is that of a key which it creates. */ \
	X(COMMAND_ADD, 17, .scope = COMMAND_ON_KEY, \
		.traits = COMMAND_FROM_CLIENT | COMMAND_STORES, \
		.body = BODY_OF_STORE | BODY_KEY, .value_max = ADDITION_SIZE, .is_valid = add_is_valid) \
	/* Level 4. Adds or removes erasure records, or notes their delivery (wire/command_records.h). */ \
	X(COMMAND_RECORDS, 18, .scope = COMMAND_ON_NO_KEY, \
		.body = BODY_VALUE, .value_max = RECORDS_STEP_SIZE_MAX, .is_valid = records_step_is_valid) \
	/* Level 5. A step in comparing the shard's copies (wire/copy_check_step.h). */ \
	X(COMMAND_COPY_CHECK, 19, .scope = COMMAND_ON_NO_KEY, \
		.body = BODY_VALUE, .value_max = COPY_CHECK_STEP_SIZE_MAX, .is_valid = copy_check_is_valid) \
	/* Level 5. The policy's `retain`, and the time (wire/command_retain.h). */ \
	X(COMMAND_RETAIN, 20, .scope = COMMAND_ON_NO_KEY, \
		.body = BODY_VALUE, .value_max = RETAIN_STEP_SIZE, .is_valid = retain_is_valid)
/* clang-format on */

enum command_kind {
#define X(name, number, ...) name = (number),
	COMMAND_KIND_LIST(X)
#undef X
};

/* The number of rows. If the list skips a number, the table does not compile. */
#define X(...) 0,
enum { COMMAND_KIND_LAST = sizeof((char[]){ COMMAND_KIND_LIST(X) }) };
#undef X

extern const struct command_info command_kinds[COMMAND_KIND_LAST + 1];

/* Kind 0 and unknown kinds get a row of zeros. */
static inline const struct command_info *command_info(uint8_t kind)
{
	return &command_kinds[kind <= COMMAND_KIND_LAST ? kind : 0];
}

static inline enum command_scope command_scope(uint8_t kind)
{
	return (enum command_scope)command_info(kind)->scope;
}

static inline bool command_has_trait(uint8_t kind, enum command_trait trait)
{
	return (command_info(kind)->traits & trait) != 0;
}

static inline bool command_is_write(uint8_t kind)
{
	return command_has_trait(kind, COMMAND_FROM_CLIENT);
}

/* Whether it concerns only keys that this shard serves, and names them all. */
static inline bool command_is_of_keys(uint8_t kind)
{
	return command_scope(kind) == COMMAND_ON_KEY || command_scope(kind) == COMMAND_ON_PARTS;
}

#endif
