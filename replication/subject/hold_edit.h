/* What a request, or the passing of time, does to a subject's hold row. Pure. See docs/internals/holds.md. */
#ifndef DOMICILE_REPLICATION_SUBJECT_HOLD_EDIT_H
#define DOMICILE_REPLICATION_SUBJECT_HOLD_EDIT_H

#include "wire/hold.h"

struct hold_verdict {
	enum status answer; /* Given once the row, changed or not, is committed. */
	const char *why;    /* NULL if the answer is OK. */
	bool changed;
	uint64_t id; /* Of the hold that was placed. */
};

/* Each of these may be repeated. The row borrows the texts that it takes. */
struct hold_verdict hold_place(struct hold_row *row, const struct hold *hold, uint64_t now_us);
struct hold_verdict hold_release(struct hold_row *row, uint64_t id);
/* HELD: the erasure is in the row. OK: there is no hold, and the policy `retains` nothing, so the caller erases now. */
struct hold_verdict hold_defer(
	struct hold_row *row, enum deferred_kind kind, struct bytes name, bool retains, uint64_t now_us);

/* Releases the holds whose end has come, and returns whether there were any. */
bool hold_release_ended(struct hold_row *row, uint64_t now_us);
uint64_t hold_next_end_us(const struct hold_row *row); /* UINT64_MAX if no hold has an end. */
void hold_drop_erasure(struct hold_row *row, uint32_t at);
void hold_move_erasure_first(struct hold_row *row, uint32_t at);

/* Whether the next step of a key's or prefix's erasure is a record. Otherwise it is a deletion. */
bool hold_needs_record(const struct deferred_erasure *erasure);
/* These advance the row's first erasure, and drop it after its last step. `complete`: no key of it is left. */
void hold_note_deletion(struct hold_row *row, bool found, bool complete);
void hold_note_record(struct hold_row *row);

#endif
