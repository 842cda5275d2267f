/* A cluster's settings in a target: one object for the newest record (policy/backup/settings_record.h), and one for the
 * newest CRL of each CA. Names carry the map's epoch or the CRL's number, so writers need no coordination, and a late
 * one cannot undo a revocation. All calls block. */
#ifndef DOMICILE_STORAGE_BACKUP_SETTINGS_H
#define DOMICILE_STORAGE_BACKUP_SETTINGS_H

#include "base/backup_key.h"
#include "base/buffer.h"
#include "policy/backup/lost_future.h"
#include "policy/backup/settings_record.h"
#include "storage/backup/names.h"

struct backup_crl {
	struct settings_crl id;
	struct buffer *der;
};

/* The settings of one moment. It has a reference to each of its buffers. */
struct backup_settings {
	uint8_t cluster[BACKUP_CLUSTER_SIZE];
	uint64_t epoch;
	struct buffer *map;
	struct backup_salt salt; /* Random. Each object's salt is derived from it. */
	uint32_t crl_count;
	struct backup_crl crls[SETTINGS_CRLS_MAX];
};
void backup_settings_free(struct backup_settings *settings);			       /* Accepts NULL. */
struct backup_name backup_settings_prefix(const uint8_t cluster[BACKUP_CLUSTER_SIZE]); /* Of its objects. Pure. */

/* Stores whatever is not older than what the target has, and removes what that replaces. */
enum status backup_settings_put(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_settings *settings, struct backup_error *error) MUST;
/* NOT_FOUND if the target's map, or one of its CRLs, is older than these. Does not use settings->map. */
enum status backup_settings_are_stored(
	struct backup_store *store, const struct backup_settings *settings, struct backup_error *error) MUST;

/* An encoded record with the cluster's newest map and CRLs. Below FEATURE_FULL_BACKUP, that is the newest map among its
 * manifests and archived rules. CORRUPT if an object is damaged, or known to be missing. */
enum status backup_settings_get(struct backup_store *store, const struct backup_key *catalog,
	const uint8_t cluster[BACKUP_CLUSTER_SIZE], struct buffer **record, struct backup_error *error) MUST;
enum status backup_settings_get_crl(struct backup_store *store, const struct backup_key *catalog,
	const uint8_t cluster[BACKUP_CLUSTER_SIZE], const uint8_t ca[SHA256_SIZE], struct buffer **der,
	struct backup_error *error) MUST;
/* Reads everything that a restore would. */
enum status backup_settings_check(struct backup_store *store, const struct backup_key *catalog,
	const uint8_t cluster[BACKUP_CLUSTER_SIZE], struct backup_error *error) MUST;

/* Finds the cluster's newest settings, rules and manifest. An object counts only if it authenticates. */
enum status backup_newest_find(struct backup_store *store, const struct backup_key *catalog,
	const uint8_t cluster[BACKUP_CLUSTER_SIZE], struct backup_newest *newest, struct backup_error *error) MUST;
/* Whether the newest stored map shows that a recovery has fenced the node. A damaged map shows nothing. */
enum status backup_settings_have_fenced(struct backup_store *store, const struct backup_key *catalog,
	const uint8_t cluster[BACKUP_CLUSTER_SIZE], uint64_t node, bool *fenced, struct backup_error *error) MUST;

#endif
