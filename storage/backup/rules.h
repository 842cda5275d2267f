/* The rules that a restore needs: policies, bindings, regions, the cluster's ID and its hash secret. They are stored as
 * an encoded cluster map, in each manifest and in an object of their own whenever they change. */
#ifndef DOMICILE_STORAGE_BACKUP_RULES_H
#define DOMICILE_STORAGE_BACKUP_RULES_H

#include "base/backup_key.h"
#include "base/buffer.h"
#include "policy/map.h"
#include "storage/backup/names.h"

struct buffer *backup_rules_encode(const struct cluster_map *map) MUST; /* NULL: out of memory. */
/* Release *map with backup_rules_free(). */
enum status backup_rules_decode(struct bytes rules, struct cluster_map **map, struct backup_error *error) MUST;
void backup_rules_free(struct cluster_map *map);

/* To archive rules, call backup_blob_put() with backup_name_rules() and the catalog key. This finds the archived rules
 * with the highest stamp in (after, through], and of those the highest epoch. NOT_FOUND if there are none. Blocks. */
enum status backup_rules_find(struct backup_store *store, const struct backup_key *catalog,
	const uint8_t cluster[BACKUP_CLUSTER_SIZE], uint64_t after, uint64_t through, struct buffer **rules,
	struct backup_error *error) MUST;

#endif
