/* The intervals of time that a target's backups and archived changes can restore. */
#ifndef DOMICILE_STORAGE_BACKUP_WINDOWS_H
#define DOMICILE_STORAGE_BACKUP_WINDOWS_H

#include "storage/backup/listing.h"

/* Versions from policy->base_cut to `through` can be restored. If `through` is below the manifest's cut, segments that
 * the backup needs are missing. */
struct backup_window {
	const struct backup_manifest *manifest;
	const struct backup_manifest_policy *policy;
	uint64_t through;
};

/* One window for each policy of each manifest, sorted by stream and then by cut. They borrow from the listing, and the
 * caller frees the array. Judges by the segments' names, without reading them. Blocks. */
enum status backup_windows_find(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_listing *listing, struct backup_window **windows, size_t *count,
	struct backup_error *error) MUST;

#endif
