/* The index of a target lists its batches of exclusions, so that a restore notices one that was deleted (E11). Every
 * target with a backup has one, in two copies. Any node may update it. See docs/internals/erasure.md. */
#ifndef DOMICILE_STORAGE_BACKUP_EXCLUSION_INDEX_H
#define DOMICILE_STORAGE_BACKUP_EXCLUSION_INDEX_H

#include "storage/backup/exclusion.h"

enum { EXCLUSION_INDEX_FORMAT = 1 };
extern const char *const exclusion_index_names[EXCLUSION_COPIES];

struct exclusion_index {
	/* Sorted and distinct. A nonce of 0 stands for unknown batches up to that version: the index was lost. */
	struct exclusion_object *objects;
	size_t count;
};

/* Pure. The caller frees index->objects, also after a failure: CORRUPT or NO_MEMORY. */
enum status exclusion_index_decode(struct bytes bytes, struct exclusion_index *index) MUST;

/* The rest blocks. */
/* Adds the target's batches to its index. `now` is a version. BUSY if more batches have appeared meanwhile: this call
 * may then have overwritten a newer index, and must be repeated. The objects' salts are derived from `salt`, and differ
 * from it. */
enum status exclusion_index_update(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_salt *salt, uint64_t now, struct backup_error *error) MUST;
/* CORRUPT if the index, or a batch with a version above `after`, is missing. */
enum status exclusion_index_check(
	struct backup_store *store, const struct backup_key *catalog, uint64_t after, struct backup_error *error) MUST;

#endif
