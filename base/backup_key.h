/* The keys of a backup target. All are derived from its master key with HKDF-SHA-256. */
#ifndef DOMICILE_BASE_BACKUP_KEY_H
#define DOMICILE_BASE_BACKUP_KEY_H

#include "base/bytes.h"
#include "base/status.h"

enum { BACKUP_KEY_SIZE = 32, BACKUP_SALT_SIZE = 32, BACKUP_TARGET_SALT_SIZE = 16, BACKUP_FINGERPRINT_SIZE = 16 };

struct backup_key {
	uint8_t bytes[BACKUP_KEY_SIZE];
};
/* Selects the key of one object. Never use a salt twice. */
struct backup_salt {
	uint8_t bytes[BACKUP_SALT_SIZE];
};

/* The salt gives targets that share a key file unrelated keys. */
struct backup_key backup_key_master(struct bytes key_file, const uint8_t target_salt[BACKUP_TARGET_SALT_SIZE]);
/* For objects without user data: manifests, rules, watermarks, exclusions and the identity. */
struct backup_key backup_key_catalog(const struct backup_key *master);
/* For a policy's chunks and segments. */
struct backup_key backup_key_policy(const struct backup_key *master, const char *policy_name);
struct backup_key backup_key_object(const struct backup_key *key, const struct backup_salt *salt);
/* Identifies a key without revealing it. A target's fingerprint is that of its catalog key. */
void backup_key_fingerprint(const struct backup_key *key, uint8_t fingerprint[BACKUP_FINGERPRINT_SIZE]);
/* Zeroes memory that held a secret. */
void backup_wipe(void *secret, size_t size);

#endif
