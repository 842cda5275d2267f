/* Reads batches of exclusions, several at a time, while other nodes may merge them. Blocks. */
#ifndef DOMICILE_STORAGE_BACKUP_EXCLUSION_READER_H
#define DOMICILE_STORAGE_BACKUP_EXCLUSION_READER_H

#include "storage/backup/exclusion.h"

/* `status` is OK, CORRUPT, or NOT_FOUND for a batch that was pruned or is lost. With OK the items have their origins,
 * and may be changed but not kept; otherwise `batch` is NULL and the reader's error has the cause. Any result but OK
 * ends the reading, and is returned from it. */
typedef enum status exclusion_visit_fn(
	void *arg, struct exclusion_object object, enum status status, struct exclusion_batch *batch);

/* E20: in place of a batch that has been merged, it visits the merged one, which may have more items. */
enum status exclusion_batches_read(struct backup_store *store, const struct backup_key *catalog,
	const struct exclusion_object *objects, size_t count, exclusion_visit_fn *visit, void *arg,
	struct backup_error *error) MUST;

#endif
