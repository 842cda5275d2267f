/* The content of DATA_KEYS, with the secrets of what is unlocked. data_keys.c shares it between threads. */
#ifndef DOMICILE_STORAGE_ENCRYPTION_KEY_TABLE_H
#define DOMICILE_STORAGE_ENCRYPTION_KEY_TABLE_H

#include "base/aes.h"
#include "storage/encryption/data_keys.h"

enum {
	ROOT_PROOF_SIZE = 16 + AES_WRAP_OVERHEAD,
	WRAPPED_DATA_KEY_SIZE = CIPHER_SECRET_SIZE + 16 + AES_WRAP_OVERHEAD,
};

struct root_entry {
	struct root_key root;
	uint8_t proof[ROOT_PROOF_SIZE]; /* Zeros, wrapped by the root. It recognizes the right secret. */
	struct cipher_secret secret;
};

struct key_entry {
	struct data_key key;
	uint8_t wrapped[WRAPPED_DATA_KEY_SIZE]; /* The secret, the key's ID and its policy, wrapped by the root. */
	struct cipher_secret secret;
};

struct key_table {
	struct root_entry *roots;
	struct key_entry *keys; /* By policy, and then by age. The last key of a policy is its active one. */
	uint32_t *retired;	/* IDs of destroyed data keys. */
	uint32_t root_count, key_count, retired_count;
};

/* The copy has room for `spare` more items in each array. Free it also after a failure. */
enum status key_table_copy(const struct key_table *table, size_t spare, struct key_table *copy) MUST;
void key_table_free(struct key_table *table); /* Wipes the secrets. */

struct buffer *key_table_encode(const struct key_table *table) MUST; /* NULL if out of memory. */
/* CORRUPT. Free the table also after a failure. */
enum status key_table_decode(struct bytes bytes, struct key_table *table) MUST;

/* NULL if there is none. */
struct root_entry *key_table_root(const struct key_table *table, uint32_t id);
struct key_entry *key_table_key(const struct key_table *table, uint32_t id);
struct key_entry *key_table_active(const struct key_table *table, uint64_t policy);
bool key_table_retired(const struct key_table *table, uint32_t id);

/* These need room in the table. They take the secret from the entry, and set the fields that derive from it. */
void key_table_add_root(struct key_table *table, const struct root_entry *root);
void key_table_add_key(struct key_table *table, const struct key_entry *key);
void key_table_retire(struct key_table *table, struct key_entry *key);

void key_table_remove_root(struct key_table *table, struct root_entry *root);
void key_table_rewrap(struct key_entry *key, const struct root_entry *root); /* Both are unlocked. */
/* DENIED: the secret is wrong. CORRUPT: a data key does not unwrap. Nothing changes in either case. */
enum status key_table_unlock(struct key_table *table, struct root_entry *root, const struct cipher_secret *secret) MUST;
void key_table_lock(struct key_table *table, struct root_entry *root);

#endif
