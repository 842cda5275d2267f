/* Finds the periods in which an archive's versions do not tell the time. Nodes record them as clock marks. Archives
 * without marks give them away by versions that are later than the object that holds them. */
#ifndef DOMICILE_STORAGE_BACKUP_CLOCK_MARKS_H
#define DOMICILE_STORAGE_BACKUP_CLOCK_MARKS_H

#include "storage/backup/archive.h"
#include "storage/backup/listing.h"

/* Blocks. */
enum status backup_clock_mark_put(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_salt *salt, const struct backup_stream_id *stream, struct clock_doubt doubt,
	struct backup_error *error) MUST;

struct backup_doubts {
	struct clock_doubt *at; /* Ascending and disjoint. The caller frees it, also after a failure. */
	size_t count;
};
/* `listing` is that of the archive's target, and `now_us` the wall clock. Does no I/O. False if out of memory. */
bool backup_doubts_find(const struct backup_archive *archive, const struct backup_listing *listing, uint64_t now_us,
	struct backup_doubts *doubts) MUST;
/* The period that has this time, or NULL. */
const struct clock_doubt *backup_doubt_at(const struct backup_doubts *doubts, uint64_t wall_us);

#endif
