/* What `backup prune` and `backup verify` do for archived ledgers and access logs. Both calls block. */
#ifndef DOMICILE_STORAGE_BACKUP_LOG_UPKEEP_H
#define DOMICILE_STORAGE_BACKUP_LOG_UPKEEP_H

#include "policy/backup/log_archive_rules.h"
#include "storage/backup/prune.h"
#include "storage/backup/verify.h"

/* Deletes the access records of this cluster and its ancestors that have passed `keep`, and counts them in *pruned. */
enum status log_archive_prune(struct backup_store *store, const struct backup_key *catalog,
	const struct log_retention *retention, bool dry_run, struct backup_pruned *pruned,
	struct backup_error *error) MUST;

/* Checks the policy's access logs against their indexes, for each cluster that has one of the request's backups. A
 * cluster's ledgers are checked together with the first policy of its newest backup. */
enum status log_archive_verify(const struct backup_verify *request, const struct log_retention *retention,
	struct backup_verification *result, struct backup_error *error) MUST;

#endif
