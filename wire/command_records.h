/* The payload of COMMAND_RECORDS, which changes a shard's erasure records (docs/internals/erasure.md). It is one
 * byte of enum records_step, followed by that step's items. Feature level 4. Pure. */
#ifndef DOMICILE_WIRE_COMMAND_RECORDS_H
#define DOMICILE_WIRE_COMMAND_RECORDS_H

#include "base/hash.h"
#include "base/pack.h"

enum records_step {
	RECORDS_ADD = 1,   /* struct record_row */
	RECORDS_DELIVERED, /* struct record_cursor. They replace all of the shard's cursors. */
	RECORDS_PRUNE,	   /* The positions of the rows to delete, as u64, rising. */
	RECORDS_ADD_IF,	   /* Level 5: struct record_condition, and then a whole RECORDS_ADD step. */
	RECORDS_WATCH,	   /* Level 5: one struct record_watch. */
};
enum {
	RECORD_BODY_MAX = 704, /* Bytes. */
	RECORD_ROW_SIZE_MAX = 16 + 8 + 4 + RECORD_BODY_MAX,
	RECORDS_PER_STEP_MAX = 256,
	RECORDS_STEP_SIZE_MAX = 1 + RECORDS_PER_STEP_MAX * RECORD_ROW_SIZE_MAX,
	RECORD_CURSORS_MAX = 16,
};

struct record_row {
	struct hash128 id; /* A row is not added if one with its ID has at least its version. */
	uint64_t version;  /* Of the erasure. A row that is added with 0 gets that of the entry. */
	struct bytes body; /* storage/backup/exclusion_record.h. Borrowed. */
};

/* The target has the records that concern it, up to the position. */
struct record_cursor {
	uint64_t target;
	uint64_t store; /* Changes if the target's URL may lead to another store. */
	uint64_t position;
};

/* The step does nothing unless the row with this key has this version. Version 0 expects no row. */
struct record_condition {
	struct bytes key;
	uint64_t version;
};
enum { RECORD_CONDITION_HEAD_SIZE = 1 + 4 + 8 }; /* Bytes that a RECORDS_ADD_IF adds, besides its key. */

/* A key or prefix whose deletions the shard is to note (server/replica/erasure/absences.h). */
struct record_watch {
	uint8_t hash_secret[HASH_SECRET_SIZE];
	uint32_t prefix_size; /* 0 for a key. */
	struct hash128 name;
};
enum { RECORDS_WATCH_SIZE = 1 + HASH_SECRET_SIZE + 4 + 16 }; /* Of the step. */

/* Begins a RECORDS_ADD_IF. The caller appends the RECORDS_ADD. */
void records_begin_add_if(const struct record_condition *condition, struct packer *step);
/* Returns the RECORDS_ADD within a RECORDS_ADD_IF, or nothing if that is malformed. Returns any other step whole, with
 * an empty key in the condition. `condition` may be NULL. */
struct bytes records_step_split(struct bytes step, struct record_condition *condition);

void record_row_encode(const struct record_row *row, struct packer *packer);
void record_cursor_encode(const struct record_cursor *cursor, struct packer *packer);
void record_watch_encode(const struct record_watch *watch, struct packer *packer);
/* These return false at the end, and for a malformed item, which sets unpacker->bad. */
bool record_row_next(struct unpacker *unpacker, struct record_row *row);
bool record_cursor_next(struct unpacker *unpacker, struct record_cursor *cursor);
bool record_watch_next(struct unpacker *unpacker, struct record_watch *watch);
uint8_t records_step_kind(struct bytes step); /* enum records_step, or 0 if the step is malformed. */

/* The ID of the record that a subject's job leaves. `row` is the type of its outbox row, or 0 for the record of the
 * subject's first erasure on demand. */
static inline struct hash128 record_id_of_subject(struct hash128 subject, uint8_t row)
{
	return (struct hash128){ .high = subject.high ^ row, .low = subject.low };
}

/* The ID of the record of the first erasure that deleted keys of this key or prefix. */
static inline struct hash128 record_id_of_deleted(struct hash128 name)
{
	return record_id_of_subject(name, UINT8_MAX);
}

#endif
