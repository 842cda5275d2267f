/* Merges a target's small batches of exclusions, so that their number does not grow with each erasure. A merged batch
 * is an ordinary one, which every release reads. Any number of nodes may merge at once, and stop at any point.
 *
 * E19: a batch is deleted only after the following are stored, in this order: the list of the batches that its
 * successor replaces, both copies of that successor, and an index that has the successor. So every exclusion is in
 * some batch at all times, and the index always leads to it. See docs/internals/erasure.md. Blocks. */
#ifndef DOMICILE_STORAGE_BACKUP_EXCLUSION_MERGE_H
#define DOMICILE_STORAGE_BACKUP_EXCLUSION_MERGE_H

#include "storage/backup/exclusion.h"

enum { EXCLUSION_MERGE_MIN = 8 }; /* Fewer unmerged batches than this are left alone. */

/* Does a bounded amount of work, and sets *changed if a later call may find more. `salt` is random, and `now` is a
 * version. */
enum status exclusions_merge(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_salt *salt, uint64_t now, bool *changed, struct backup_error *error) MUST;

#endif
