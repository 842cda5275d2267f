/* Finds what a target can restore, and the rules that go with a version. Blocks. */
#ifndef DOMICILE_STORAGE_BACKUP_RESTORE_POINT_H
#define DOMICILE_STORAGE_BACKUP_RESTORE_POINT_H

#include "policy/restore/timeline.h"
#include "storage/backup/replay.h"

/* Loads the source's manifest, and replaces its rules with those at the source's version. The caller clears the
 * manifest whatever the result. */
enum status backup_load_source(struct backup_store *store, const struct backup_key *catalog,
	const struct restore_source *source, struct backup_manifest *manifest, struct backup_error *error) MUST;

/* Encodes the answer to RESTORE_DETAIL_BASE. */
enum status backup_get_base_cut(struct backup_store *store, const struct backup_key *catalog,
	const struct restore_source *source, struct buffer **answer, struct backup_error *error) MUST;

/* If the options' version is an uneven end (struct restore_reach), makes it `uneven_end`, and lowers the version to the
 * last one that every shard has archived. `cut` is the manifest's. */
enum status backup_allow_uneven_end(
	struct backup_replay_options *options, uint64_t cut, struct backup_error *error) MUST;

/* Encodes a struct restore_point for each policy of each backup. With more detail it also lists their archives, to find
 * how far beyond its cut each can be restored. `now_us` is the wall clock. */
enum status backup_list_points(struct backup_store *store, const struct backup_key *catalog, const char *target,
	enum restore_detail detail, uint64_t now_us, struct buffer **points, struct backup_error *error) MUST;

#endif
