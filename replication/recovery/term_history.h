/* Where the recent terms of a log began, kept after the entries are compacted. It exposes two results of an undetected
 * rollback that Raft's log matching cannot see: two leaders that used the same term, and a snapshot that would replace
 * committed entries. Each record is true by itself, so a missing record never causes a false alarm. Pure. */
#ifndef DOMICILE_REPLICATION_RECOVERY_TERM_HISTORY_H
#define DOMICILE_REPLICATION_RECOVERY_TERM_HISTORY_H

#include "base/pack.h"
#include "wire/message.h"

struct term_record {
	uint64_t term;
	uint64_t first;		/* Index of the term's first entry, the leader's no-op. */
	uint64_t id;		/* Version of that entry. Two leaders of one term have different ids. */
	uint64_t previous_term; /* Term of the entry before it; 0 if unknown. */
};

enum { TERM_HISTORY_MAX = TERM_HISTORY_SIZE_MAX / sizeof(struct term_record) };

struct term_history {
	uint32_t count;
	struct term_record at[TERM_HISTORY_MAX]; /* By increasing `first`. */
};

/* Replaces the records from `record.first` on. A full history drops its oldest record. */
void term_history_add(struct term_history *history, struct term_record record);
void term_history_truncate(struct term_history *history, uint64_t from_index);
uint64_t term_history_id(const struct term_history *history, uint64_t term); /* 0 if unknown. */
/* Whether this log has `term` from another leader than the one with `id`. An id of 0 is unknown and never differs. */
bool term_history_differs(const struct term_history *history, uint64_t term, uint64_t id);
/* Whether the log described by `other` cannot contain `committed`, an entry of the log described by `own`. */
bool term_history_conflicts(
	const struct term_history *own, struct log_position committed, const struct term_history *other);

/* Encodes the records of terms that began at or before `last_index`; no bytes if there are none. */
void term_history_encode(const struct term_history *history, uint64_t last_index, struct packer *packer);
enum status term_history_decode(struct bytes bytes, struct term_history *history) MUST;

#endif
