/* Exclusions: what was erased or moved after a backup, so that a restore does not undo it. They name keys and subjects
 * by keyed hashes, and policy/map/history.h says whose restores obey them. Each batch is stored twice, under two
 * prefixes, so a restore survives the loss of either copy. See docs/internals/erasure.md. */
#ifndef DOMICILE_STORAGE_BACKUP_EXCLUSION_H
#define DOMICILE_STORAGE_BACKUP_EXCLUSION_H

#include "base/hash.h"
#include "storage/backup/listing.h"

enum exclusion_kind { EXCLUSION_KEY = 1, EXCLUSION_PREFIX, EXCLUSION_SUBJECT, EXCLUSION_MOVE };
enum { EXCLUSION_BATCH_MAX = 4096, EXCLUSION_PREFIX_MAX = 4096, EXCLUSION_COPIES = 2 };

/* The cluster that made an exclusion, as in struct exclusion_batch. */
struct exclusion_origin {
	uint8_t hash_secret[HASH_SECRET_SIZE];
	bool names_cluster;
	uint8_t cluster[LINEAGE_ID_SIZE];
};
struct exclusion_origin exclusion_origin_of(const struct cluster_map *map);
bool exclusion_origin_equal(const struct exclusion_origin *a, const struct exclusion_origin *b);

struct exclusion {
	uint8_t kind;	      /* enum exclusion_kind */
	uint8_t subject_by;   /* Of a subject: its binding's `subject`. Otherwise SUBJECT_NONE. */
	uint32_t prefix_size; /* Bytes of an erased prefix, or of the prefix of a subject's binding. */
	struct hash128 hash;  /* Of the key, prefix or subject. */
	uint64_t version;     /* When it was erased, or opened in its new home. */
	/* A move's new home. For an erasure, the policy that it counts for; empty means all. */
	char policy[POLICY_NAME_MAX];
	/* A batch stores neither of these for each item. */
	bool in_outbox; /* A row in its shard keeps it until the targets have it. */
	struct exclusion_origin origin;
};

/* Sorts by version, and drops repeated items. Returns how many are left. */
size_t exclusions_sort_distinct(struct exclusion *items, size_t count);

struct exclusion_batch {
	uint8_t hash_secret[HASH_SECRET_SIZE];
	struct exclusion *items; /* By rising version. */
	uint32_t count;		 /* 1 to EXCLUSION_BATCH_MAX. */
	/* From FEATURE_LINEAGE on, the cluster that wrote it. A batch without one counts for every restore. */
	bool names_cluster;
	uint8_t cluster[LINEAGE_ID_SIZE];
	char cluster_name[LINEAGE_NAME_MAX];
	struct lineage lineage;
};
void exclusion_batch_set_cluster(struct exclusion_batch *batch, const struct cluster_map *map); /* And its secret. */
/* The same for items that may be another cluster's. `map` supplies its name, if that is an ancestor. */
void exclusion_batch_set_origin(
	struct exclusion_batch *batch, const struct cluster_map *map, const struct exclusion_origin *origin);
struct exclusion_origin exclusion_batch_origin(const struct exclusion_batch *batch);
void exclusion_batch_encode(const struct exclusion_batch *batch, struct packer *packer);
/* On success the caller frees batch->items. CORRUPT or NO_MEMORY otherwise. */
enum status exclusion_batch_decode(struct bytes bytes, struct exclusion_batch *batch) MUST;

struct exclusion_object {
	uint64_t version; /* The highest in the batch. */
	uint64_t nonce;
};
int exclusion_object_compare(const void *a, const void *b);
struct backup_name exclusion_object_name(struct exclusion_object object, unsigned copy);

/* The nonce of a merged batch (exclusion_merge.h) tells how many items it has. One in a million batches from before
 * level 5 looks merged too, and is then only not merged. */
struct exclusion_object exclusion_object_merged(const struct exclusion_batch *batch, const struct backup_salt *salt);
uint32_t exclusion_object_merged_count(struct exclusion_object object); /* 0 if it is not merged. */
static inline bool exclusion_object_is_merged(struct exclusion_object object)
{
	return exclusion_object_merged_count(object) != 0;
}
/* Whether it is merged, and has no item above this version. */
static inline bool exclusion_object_is_settled(struct exclusion_object object, uint64_t version)
{
	return exclusion_object_is_merged(object) && object.version <= version;
}
/* Whether it may be the successor of a batch with this version. */
static inline bool exclusion_object_may_replace(struct exclusion_object object, uint64_t version)
{
	return exclusion_object_is_merged(object) && object.version >= version;
}
/* The object that lists the batches which a merged one replaces. */
struct backup_name exclusion_sources_name(struct exclusion_object merged);
/* False unless the name is that of a batch, of its copy or of its sources. */
bool exclusion_name_parse(const char *name, struct exclusion_object *object) MUST;

/* The rest blocks. This call sorts the items, and uses one salt for each copy. */
enum status exclusion_batch_put(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_salt salts[EXCLUSION_COPIES], struct exclusion_batch *batch,
	struct backup_error *error) MUST;
/* The same for sorted items, under a given name. */
enum status exclusion_batch_put_as(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_salt salts[EXCLUSION_COPIES], struct exclusion_object object,
	const struct exclusion_batch *batch, struct backup_error *error) MUST;
enum status exclusion_copy_get(struct backup_store *store, const struct backup_key *catalog,
	struct exclusion_object object, unsigned copy, struct exclusion_batch *batch, struct backup_error *error) MUST;
/* Continues exclusion_batch_get() after the first copy has failed with `first` and `error`. */
enum status exclusion_batch_fall_back(struct backup_store *store, const struct backup_key *catalog,
	struct exclusion_object object, enum status first, struct exclusion_batch *batch,
	struct backup_error *error) MUST;
/* Reads the first copy that is intact. NOT_FOUND only if no copy exists, which is also so once the batch is merged:
 * see exclusion_reader.h. */
enum status exclusion_batch_get(struct backup_store *store, const struct backup_key *catalog,
	struct exclusion_object object, struct exclusion_batch *batch, struct backup_error *error) MUST;
/* The batches that have at least one copy, sorted. On success the caller frees *objects. */
enum status exclusion_objects_list(
	struct backup_store *store, struct exclusion_object **objects, size_t *count, struct backup_error *error) MUST;
/* Removes both copies of each, and then the sources of those that are merged. */
enum status exclusion_batches_remove(struct backup_store *store, const struct exclusion_object *objects, size_t count,
	struct backup_error *error) MUST;
/* The Unix time of the oldest erasure that a backup in the listing may undo, with a day's margin (E6). 0 if that is
 * unknown, because a manifest is damaged or is not of `cluster` (E12). `cluster` may be NULL to leave out that check.
 */
uint64_t exclusions_needed_from_us(const struct backup_listing *listing, const uint8_t *cluster, uint64_t now_us);
/* Deletes the batches that are more than a day older than `now_us` and than every backup in the listing. */
enum status exclusions_prune(struct backup_store *store, const struct backup_listing *listing, uint64_t now_us,
	struct backup_error *error) MUST;

#endif
