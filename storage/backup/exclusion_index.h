/* The index of a target lists its batches of exclusions, so that a restore notices one that was deleted (E11). Every
 * target with a backup has one, in two copies. Any node may update it. A merged batch has a list of the same
 * form, its *sources*: all batches that it replaces, directly or not. See docs/internals/erasure.md. */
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
bool exclusion_index_has(const struct exclusion_index *index, struct exclusion_object object);
/* False if out of memory. */
bool exclusion_index_add(struct exclusion_index *index, const struct exclusion_index *more) MUST;
void exclusion_index_subtract(struct exclusion_index *index, const struct exclusion_index *others);

/* The rest blocks. A function that fills a struct exclusion_index adds to it, and the caller frees it in any case. */
/* Adds the target's batches to its index. `now` is a version. BUSY if more batches have appeared meanwhile: this call
 * may then have overwritten a newer index, and must be repeated. The objects' salts are derived from `salt`, and differ
 * from it. */
enum status exclusion_index_update(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_salt *salt, uint64_t now, struct backup_error *error) MUST;
/* The same, but it leaves out batches that have a successor. */
enum status exclusion_index_update_without(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_salt *salt, uint64_t now, const struct exclusion_index *replaced,
	struct backup_error *error) MUST;
/* E20: batches that together have all of the target's exclusions. A listing alone can miss both a batch that is being
 * merged and its successor, so this adds the merged batches in the index. Those may have been pruned. */
enum status exclusion_index_list(struct backup_store *store, const struct backup_key *catalog,
	struct exclusion_index *batches, struct backup_error *error) MUST;
/* CORRUPT if the index is missing, or a batch with a version above `after` is missing and has no successor. */
enum status exclusion_index_check(
	struct backup_store *store, const struct backup_key *catalog, uint64_t after, struct backup_error *error) MUST;

enum status exclusion_sources_put(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_salt *salt, struct exclusion_object merged, const struct exclusion_index *sources,
	struct backup_error *error) MUST;
enum status exclusion_sources_get(struct backup_store *store, const struct backup_key *catalog,
	struct exclusion_object merged, struct exclusion_index *sources, struct backup_error *error) MUST;
/* The sources of all merged batches in `listed` that may replace a batch of this version. Skips damaged ones. */
enum status exclusion_sources_collect(struct backup_store *store, const struct backup_key *catalog,
	const struct exclusion_index *listed, uint64_t version, struct exclusion_index *sources,
	struct backup_error *error) MUST;

#endif
