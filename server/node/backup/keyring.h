/* The secrets that a node holds for its backup targets, kept in the file BACKUP_KEYS. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_BACKUP_KEYRING_H
#define DOMICILE_SERVER_NODE_BACKUP_KEYRING_H

#include "base/buffer.h"
#include "policy/backup/secrets.h"

struct backup_link;
struct data_keys;

struct keyring_entry {
	struct buffer *encoded;
	struct backup_secrets secrets; /* Borrows from `encoded`. */
	uint8_t fingerprint[BACKUP_FINGERPRINT_SIZE];
	uint64_t grace_ns;	  /* Until then it is kept even if the map lacks the target. */
	struct backup_link *link; /* The open store; NULL until it is first used. */
	uint64_t ledger_sequence; /* Of the record that its key was replaced; 0: none. */
	bool retired;		  /* Its key was replaced, and it may be deleted. */
};

enum { KEYRING_ENTRIES_MAX = 2 * BACKUP_TARGETS_MAX };

struct keyring {
	const char *directory;
	struct data_keys *data_keys; /* They encrypt the file. */
	struct keyring_entry entries[KEYRING_ENTRIES_MAX];
	uint32_t count;
};

enum status keyring_load(struct keyring *keyring, const char *directory, struct data_keys *keys, uint64_t now_ns) MUST;
void keyring_clear(struct keyring *keyring);
/* The entry with the target's name, URL and key, or NULL. Valid until the keyring changes. */
struct keyring_entry *keyring_find(struct keyring *keyring, const struct backup_target *target);
/* Adds or replaces an entry, and saves the file. `secrets` may borrow from the entry that it replaces. */
enum status keyring_put(struct keyring *keyring, const struct backup_secrets *secrets, uint64_t now_ns) MUST;
/* Whether the entry has the new key of a rotation that the map does not have yet. */
bool keyring_is_successor(const struct keyring_entry *entry, const struct backup_target *target);
/* Whether the entry is the target's, but has a key that the target does not have any more and will not get. */
bool keyring_is_replaced(
	const struct keyring_entry *entry, const struct cluster_map *map, const struct backup_target *target);
/* Deletes the retired entries and those of removed targets. Returns when to call it again if the map does not change.
 */
uint64_t keyring_forget_removed(struct keyring *keyring, const struct cluster_map *map, uint64_t now_ns);

bool keyring_policy_key(const struct backup_secrets *secrets, const char *policy, struct backup_key *key);

/* The key of a deleted policy stays, for restores. Beyond this many bytes of such keys, each new policy displaces the
 * one that was deleted first. `backup target add` brings back those that still have backups. */
enum { KEYRING_DELETED_BYTES = 128 << 10 };
/* Packs the keys of deleted policies that stay when `own` gains the `offered` keys. They are in order of deletion if
 * the caller always stores the other policies' keys after them. */
void keyring_pack_deleted_keys(
	const struct backup_secrets *own, struct bytes offered, const struct cluster_map *map, struct packer *kept);

#endif
