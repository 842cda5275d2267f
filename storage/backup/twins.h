/* Tells a copy of a target from a second path to the same store, since both have its identity. A prune by age spares
 * the backups that were written to a twin, so a copy would otherwise keep those that it has inherited. Only reads.
 * Blocks. */
#ifndef DOMICILE_STORAGE_BACKUP_TWINS_H
#define DOMICILE_STORAGE_BACKUP_TWINS_H

#include "storage/backup/prune.h"

/* Another attached target with the identity of the pruned one. */
struct backup_twin {
	uint64_t target; /* ID. */
	struct backup_store *store;
	uint64_t last_backup; /* The ID of its latest completed backup, or 0. */
	uint64_t *streams;    /* The numbers of the streams that are being archived to it. */
	size_t stream_count;
};

/* Whether `store` has data that it may have inherited from the twin, which is not contacted. `target` is the ID of the
 * pruned target. False after a failure. */
bool backup_twin_has_left_data(struct backup_store *store, uint64_t target, const struct backup_twin *twin,
	const uint8_t cluster[BACKUP_CLUSTER_SIZE]);
/* If `twin` is proven to be another store than `store`, removes it and its streams from the request. Any failure proves
 * nothing. `reads` rises after each read of the twin, so that another thread can tell a slow twin from one that hangs.
 */
void backup_twin_dismiss_if_separate(
	struct backup_store *store, const struct backup_twin *twin, struct backup_prune *request, atomic_uint *reads);

#endif
