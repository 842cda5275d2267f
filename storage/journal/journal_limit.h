/* Keeps the journal's files within a size. The journal drops no entry itself: it names those that are in the way, and
 * their owners trim them. Runs on the journal's thread. */
#ifndef DOMICILE_STORAGE_JOURNAL_LIMIT_H
#define DOMICILE_STORAGE_JOURNAL_LIMIT_H

#include "storage/journal/journal.h"

uint64_t journal_size(const struct journal *journal); /* Bytes of all segment files, free ones included. */

/* Sizes new segments for `limit` bytes, unlinks the free ones above it, and rewrites the terms and votes that would
 * keep old ones. Call it again, and flush, for as long as it returns true: segments beyond the limit are left. */
bool journal_set_limit(struct journal *journal, uint64_t limit);

/* The group's last entry in a segment that has to go for the journal to stay within `limit` bytes; 0 if there is none.
 * The segment being written never has to go. */
uint64_t journal_last_beyond(const struct journal *journal, uint64_t group, uint64_t limit);

#endif
