/* Which backups in a target may hold data that was erased from the cluster, and until when. Pure. */
#ifndef DOMICILE_STORAGE_BACKUP_HOLDERS_H
#define DOMICILE_STORAGE_BACKUP_HOLDERS_H

#include "policy/erase_backups.h"
#include "policy/erase_request.h"
#include "storage/backup/listing.h"

struct backup_holders {
	uint32_t count;
	struct backup_label labels[ERASE_BACKUPS_NAMED_MAX]; /* Of the oldest. */
	uint64_t until_us;				     /* As in struct erase_backups. */
};

/* A backup of one of the request's policies counts if its scan began before `erased_us`, even if it is still running.
 * So does a damaged one. */
void backup_holders_find(const struct backup_listing *listing, const struct cluster_map *map,
	const struct backup_target *target, const struct erase_request *request, uint64_t erased_us,
	struct backup_holders *holders);

#endif
