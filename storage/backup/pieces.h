/* Finds the finished scans of a base in a target. */
#ifndef DOMICILE_STORAGE_BACKUP_PIECES_H
#define DOMICILE_STORAGE_BACKUP_PIECES_H

#include "storage/backup/manifest.h"

/* Sets the policy's pieces from the chunks of policy->base that were read no later than policy->base_cut. NOT_FOUND if
 * they do not cover the ring. The pieces belong to the manifest, also after a failure. Blocks. */
enum status backup_pieces_find(
	struct backup_store *store, struct backup_manifest_policy *policy, struct backup_error *error) MUST;

/* NOT_FOUND unless the target lists every chunk of the pieces with its size. Blocks. */
enum status backup_pieces_check(
	struct backup_store *store, const struct backup_manifest_policy *policy, struct backup_error *error) MUST;

#endif
