/* Finds what a target can restore, and the rules that go with a version. Blocks. */
#ifndef DOMICILE_STORAGE_BACKUP_RESTORE_POINT_H
#define DOMICILE_STORAGE_BACKUP_RESTORE_POINT_H

#include "policy/restore.h"
#include "storage/backup/manifest.h"

/* Loads the source's manifest, and replaces its rules with those at the source's version. The caller clears the
 * manifest whatever the result. */
enum status backup_load_source(struct backup_store *store, const struct backup_key *catalog,
	const struct restore_source *source, struct backup_manifest *manifest, struct backup_error *error) MUST;

/* Encodes a struct restore_point for each policy of each backup. `windows` also lists their archives, to find how far
 * beyond its cut each can be restored. */
enum status backup_list_points(struct backup_store *store, const struct backup_key *catalog, const char *target,
	bool windows, struct buffer **points, struct backup_error *error) MUST;

#endif
