/* A node's data keys, kept in the file DATA_KEYS. An outer key (key_service.h) wraps a root key, which wraps the data
 * keys. New policies and new data keys therefore need no call to the key service.
 *
 * A key is durable before anything is encrypted with it, and its ID is never used again. Any thread may call. The calls
 * that change the file block, but do not hold up the others. All queries accept NULL, which has no keys. */
#ifndef DOMICILE_STORAGE_ENCRYPTION_DATA_KEYS_H
#define DOMICILE_STORAGE_ENCRYPTION_DATA_KEYS_H

#include "storage/encryption/key_service.h"

enum {
	DATA_KEY_NONE = 0, /* The key ID of plain text. */
	NODE_POLICY = 0,   /* The policy ID of what belongs to the node itself, including meta's replica. */
};

struct data_keys;

struct root_key {
	uint32_t id;
	uint64_t created_us;		    /* Since 1970. */
	char outer_key[OUTER_KEY_NAME_MAX]; /* The name that the outer key had when it wrapped this one. */
	struct wrapped_secret wrapped;
	bool unlocked; /* Its secret is in memory. */
};

struct data_key {
	uint32_t id, root;
	uint64_t policy;
	uint64_t created_us; /* Since 1970. */
	bool active;	     /* New bytes of the policy use it. A policy that has keys has exactly one such. */
	bool unlocked;	     /* Its secret is in memory. */
};

/* How a store reports the bytes that a key protects. It may report a key several times. */
typedef void key_usage_fn(void *arg, uint32_t key, uint64_t bytes);

typedef enum status data_keys_random_fn(void *arg, void *out, size_t size);
/* Loads the file, if there is one. Every key starts locked. `random` is NULL outside the simulator and tests: the
 * kernel is then asked each time, because it reseeds after a VM is restored and a generator in this process would not.
 */
enum status data_keys_open(const char *dir, data_keys_random_fn *random, void *arg, struct data_keys **keys) MUST;
/* For a job that may outlive the node. The last data_keys_close() frees them. Returns its argument. */
struct data_keys *data_keys_ref(struct data_keys *keys);
void data_keys_close(struct data_keys *keys);

/* --- for stores ----------------------------------------------------------------------------------------------- */

/* The key for new bytes of a policy: its active key, or the node's if it has none yet. DATA_KEY_NONE only if the node
 * does not encrypt. The key may be locked, and the write must then fail. */
uint32_t data_keys_for_writing(struct data_keys *keys, uint64_t policy);
/* The same, but KEY_UNAVAILABLE if that key is locked. */
enum status data_keys_writable(struct data_keys *keys, uint64_t policy, uint32_t *key) MUST;
/* KEY_UNAVAILABLE: the key is locked, retired or unknown. The cipher has a copy of the key, so free it soon. */
enum status data_keys_cipher(struct data_keys *keys, uint32_t key, struct cipher **cipher) MUST;
bool data_keys_find(struct data_keys *keys, uint32_t key, struct data_key *found); /* False if retired or unknown. */
bool data_keys_retired(struct data_keys *keys, uint32_t key);
enum status data_keys_random(struct data_keys *keys, void *out, size_t size) MUST;

/* --- for the node --------------------------------------------------------------------------------------------- */

/* Copies, for the caller to free. Roots are in order of creation; data keys by policy and then in that order. */
enum status data_keys_list_roots(struct data_keys *keys, struct root_key **roots, size_t *count) MUST;
enum status data_keys_list(struct data_keys *keys, struct data_key **list, size_t *count) MUST;
bool data_keys_policy_locked(struct data_keys *keys, uint64_t policy); /* Any of its keys is. */

/* DENIED: this is not the root's secret. NOT_FOUND: there is no such root. */
enum status data_keys_unlock(struct data_keys *keys, uint32_t root, const struct cipher_secret *secret) MUST;
/* Forgets the root's secret and its data keys, except those of NODE_POLICY: with them the node stays in the cluster,
 * reports the lock and serves the policies of other roots. May wait for a change of the file. */
void data_keys_lock(struct data_keys *keys, uint32_t root);

/* Stores a new, unlocked root and sets root->id. If `replaces` is not 0, the same atomic write moves that root's data
 * keys to the new one and deletes it; KEY_UNAVAILABLE if it is locked. */
enum status data_keys_add_root(
	struct data_keys *keys, struct root_key *root, const struct cipher_secret *secret, uint32_t replaces) MUST;
enum status data_keys_remove_root(struct data_keys *keys, uint32_t root) MUST; /* CONFLICT: it has data keys. */

struct key_request {
	uint64_t policy;
	uint32_t root;
};
/* Gives each policy a new active key, in one atomic write. The first key of NODE_POLICY turns encryption on.
 * KEY_UNAVAILABLE: a root is locked or unknown. */
enum status data_keys_generate(
	struct data_keys *keys, const struct key_request *requests, size_t count, uint64_t now_us) MUST;
/* Destroys keys, in one atomic write; the caller has shown that no file needs them. CONFLICT: an active key would go
 * and leave an older key of its policy, or it is the node's. */
enum status data_keys_retire(struct data_keys *keys, const uint32_t *ids, size_t count) MUST;

#endif
