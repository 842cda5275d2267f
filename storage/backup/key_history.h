/* Stores the history of a rotated master key (base/backup_key.h), with which its key file opens the older backups. The
 * objects are named after the catalog key and encrypted with it, so a node can check them but not unwrap them. There
 * are two copies, and nothing deletes them. Every call blocks. */
#ifndef DOMICILE_STORAGE_BACKUP_KEY_HISTORY_H
#define DOMICILE_STORAGE_BACKUP_KEY_HISTORY_H

#include "base/backup_key.h"
#include "base/buffer.h"
#include "storage/backup/store.h"

enum { KEY_HISTORY_COPIES = 2 };

enum status key_history_put(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_salt *const salts[KEY_HISTORY_COPIES], struct bytes history,
	struct backup_error *error) MUST;
/* Needs one intact copy. NOT_FOUND if there is no copy, as for a target's first key. */
enum status key_history_get(struct backup_store *store, const struct backup_key *catalog, struct buffer **history,
	struct backup_error *error) MUST;
/* Whether the target has seen more rotations than `catalog` has, so that its newest objects may need a later key. */
enum status key_history_is_ahead(
	struct backup_store *store, const struct backup_key *catalog, bool *ahead, struct backup_error *error) MUST;
/* CORRUPT if a copy is missing or altered. */
enum status key_history_check(
	struct backup_store *store, const struct backup_key *catalog, struct backup_error *error) MUST;

#endif
