/* The keys of a backup target. All are derived from its master key with HKDF-SHA-256. Catalog and policy keys have
 * the generations of the master key; object keys and fingerprints are those of the current generation. */
#ifndef DOMICILE_BASE_BACKUP_KEY_H
#define DOMICILE_BASE_BACKUP_KEY_H

#include "base/bytes.h"
#include "base/status.h"

enum { BACKUP_KEY_SIZE = 32, BACKUP_SALT_SIZE = 32, BACKUP_TARGET_SALT_SIZE = 16, BACKUP_FINGERPRINT_SIZE = 16 };

enum {
	BACKUP_ROTATIONS_MAX = 60, /* Of one target's master key. */
	BACKUP_OTHER_KEYS_MAX =
		BACKUP_ROTATIONS_MAX + 3, /* Leaves room for the keys of rotations that are under way. */
	BACKUP_HISTORY_MAX = 8 + BACKUP_ROTATIONS_MAX * BACKUP_KEY_SIZE, /* Bytes of backup_key_wrap_history(). */
};

/* Each rotation of the master key adds a generation to every key. One generation encrypts, and all of them decrypt. */
struct backup_key {
	uint8_t bytes[BACKUP_KEY_SIZE]; /* The current generation. */
	uint32_t other_count;
	uint8_t others[BACKUP_OTHER_KEYS_MAX][BACKUP_KEY_SIZE]; /* Only for reading; the earlier ones newest first. */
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

/* One generation alone: 0 is the current one, and 1 to other_count are the others. */
struct backup_key backup_key_generation(const struct backup_key *key, uint32_t generation);
/* Whether a generation has this fingerprint. `generation` may be NULL. */
bool backup_key_find(
	const struct backup_key *key, const uint8_t fingerprint[BACKUP_FINGERPRINT_SIZE], uint32_t *generation);
/* Whether `key` decrypts everything that `other` does. */
bool backup_key_includes(const struct backup_key *key, const struct backup_key *other);
bool backup_key_equal(const struct backup_key *a, const struct backup_key *b);
/* Appends the generations of `other` that `key` lacks. False if some did not fit. */
bool backup_key_extend(struct backup_key *key, const struct backup_key *other);

/* The history of a master key is its earlier generations, encrypted under the current one with AES key wrap (RFC 3394).
 * The key has from 1 to BACKUP_ROTATIONS_MAX of them. Returns the size. */
size_t backup_key_wrap_history(const struct backup_key *master, uint8_t out[BACKUP_HISTORY_MAX]);
/* Replaces the earlier generations. False, and no change, if the history is altered or belongs to another key. */
bool backup_key_unwrap_history(struct backup_key *master, struct bytes history) MUST;

/* Zeroes memory that held a secret. */
void backup_wipe(void *secret, size_t size);

#endif
