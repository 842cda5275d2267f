/* Finds the clusters that have stored backups or exclusions in a target. Blocks. */
#ifndef DOMICILE_STORAGE_BACKUP_CLUSTERS_H
#define DOMICILE_STORAGE_BACKUP_CLUSTERS_H

#include "base/backup_key.h"
#include "base/buffer.h"
#include "storage/backup/store.h"

/* On success, *encoded has one struct history_cluster for each. Exclusions that name no cluster are left out. */
enum status backup_list_clusters(struct backup_store *store, const struct backup_key *catalog, struct buffer **encoded,
	struct backup_error *error) MUST;

#endif
