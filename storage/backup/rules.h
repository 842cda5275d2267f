/* The rules that a restore needs: policies, bindings, regions, the cluster's ID and its hash secret. They are stored as
 * an encoded cluster map, in each manifest and in an object of their own whenever they change. */
#ifndef DOMICILE_STORAGE_BACKUP_RULES_H
#define DOMICILE_STORAGE_BACKUP_RULES_H

#include "base/backup_key.h"
#include "base/buffer.h"
#include "policy/map/map.h"
#include "storage/backup/archive.h"

struct buffer *backup_rules_encode(const struct cluster_map *map) MUST; /* NULL: out of memory. */
/* Release *map with backup_rules_free(). */
enum status backup_rules_decode(struct bytes rules, struct cluster_map **map, struct backup_error *error) MUST;
void backup_rules_free(struct cluster_map *map);
/* The same rules for a reader that supports feature levels up to `level`, which is at least FEATURE_BACKUP. */
enum status backup_rules_for_level(
	struct buffer *rules, uint8_t level, struct buffer **converted, struct backup_error *error) MUST;

/* To archive rules, call backup_blob_put() with backup_name_rules() and the catalog key. Segments, watermarks and later
 * rules name the epochs that were archived before them, so a missing object is known.
 *
 * Both calls block, consider only epochs above the manifest's, and fail with CORRUPT if rules are missing. This one
 * finds the rules at `version`. *rules is NULL if they are still the manifest's. */
enum status backup_rules_find(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_manifest *manifest, const struct backup_archive *archive, uint64_t version,
	struct buffer **rules, struct backup_error *error) MUST;
/* Checks that the rules of every later version exist. */
enum status backup_rules_check(struct backup_store *store, const struct backup_manifest *manifest,
	const struct backup_archive *archive, struct backup_error *error) MUST;

#endif
