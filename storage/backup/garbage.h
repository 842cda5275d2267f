/* The second half of a prune: removes the objects of one cluster that no manifest needs and no writer will. */
#ifndef DOMICILE_STORAGE_BACKUP_GARBAGE_H
#define DOMICILE_STORAGE_BACKUP_GARBAGE_H

#include "storage/backup/prune.h"

/* `kept` has all remaining manifests of writers->cluster. Adds to the counts of objects and bytes. Blocks. */
enum status backup_collect_garbage(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_prune *writers, const struct backup_manifest *const *kept, size_t kept_count,
	struct backup_pruned *pruned, struct backup_error *error) MUST;
bool backup_policy_has_chunk(const struct backup_manifest_policy *policy, const struct backup_chunk *chunk);
bool backup_stream_is_live(const struct backup_prune *writers, uint64_t number);

#endif
