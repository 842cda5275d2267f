/* Decides up to which version a set of segments holds every change. Does no I/O. */
#ifndef DOMICILE_STORAGE_BACKUP_COVERAGE_H
#define DOMICILE_STORAGE_BACKUP_COVERAGE_H

#include <stddef.h>

#include "base/codec.h"
#include "base/status.h"

/* The hashes first..last, inclusive, in the stamp interval (after, through]. */
struct backup_rect {
	uint64_t first, last;
	uint64_t after, through;
};

static inline bool backup_rect_valid(const struct backup_rect *rect)
{
	return rect->first <= rect->last && rect->after <= rect->through;
}
static inline bool backup_rect_shares_hashes(const struct backup_rect *a, const struct backup_rect *b)
{
	return a->first <= b->last && b->first <= a->last;
}

enum { BACKUP_RECT_SIZE = 32 }; /* Encoded bytes. */
void backup_rect_codec(struct codec codec, struct backup_rect *rect);
void backup_rect_encode(const struct backup_rect *rect, struct packer *packer);
struct backup_rect backup_rect_decode(struct unpacker *unpacker); /* An invalid one makes the unpacker bad. */

/* Sorts them by hash range, and joins those of one range that touch. Returns how many are left. */
size_t backup_rects_join(struct backup_rect *rects, size_t count);
/* Whether one of them has the hash range of `rect` and all of its versions. They come from backup_rects_join(). */
bool backup_rects_contain(const struct backup_rect *joined, size_t count, const struct backup_rect *rect);

/* Finds the earliest hole that `have` leaves in the hash ranges of `need`, each taken from its `after` onwards.
 * hole->after is the highest version up to which all of them are covered. hole->through is where coverage resumes, or
 * UINT64_MAX. `need` must not be empty. Sorts `have`. Fails only with NO_MEMORY. */
enum status backup_coverage_hole(struct backup_rect *have, size_t have_count, const struct backup_rect *need,
	size_t need_count, struct backup_rect *hole) MUST;
/* The same, but skips the holes after which coverage never resumes. If all are such, hole->through is UINT64_MAX. */
enum status backup_coverage_inner_hole(struct backup_rect *have, size_t have_count, const struct backup_rect *need,
	size_t need_count, struct backup_rect *hole) MUST;

#endif
