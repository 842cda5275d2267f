/* Chooses the data key of a journal entry, and encrypts and decrypts its body. The journal holds a copy of a key from
 * an append until the entry is durable, so a flush does not depend on the key staying unlocked. Runs on the journal's
 * thread, except where noted. */
#ifndef DOMICILE_STORAGE_JOURNAL_KEYS_H
#define DOMICILE_STORAGE_JOURNAL_KEYS_H

#include "base/hash_table.h"
#include "storage/journal/journal_record.h"

struct held_key {
	struct hash_link link;
	uint64_t references;  /* Pending entries and planned copies. */
	struct sealer sealer; /* Only a running flush uses its cipher and nonce. */
	bool fresh;	      /* The nonce was drawn, and nothing is sealed with it yet. Also the flush's. */
};

/* Zeroed, it encrypts nothing. */
struct journal_keys {
	struct data_keys *data_keys;
	struct hash_table held;	    /* By key ID. */
	struct hash_table policies; /* By group. */
	bool encrypting;	    /* Encryption has begun, perhaps before this open. It never ends. */
};

void journal_keys_deinit(struct journal_keys *keys); /* No key is held. */
enum status journal_keys_declare(struct journal_keys *keys, uint64_t group, uint64_t policy) MUST;
void journal_keys_forget(struct journal_keys *keys, uint64_t group);
/* At open: an entry of the group has this key, which tells its policy. */
enum status journal_keys_infer(struct journal_keys *keys, uint64_t group, uint32_t key) MUST;
bool journal_keys_encrypt(const struct journal_keys *keys); /* New entries are encrypted, or refused. */
void journal_keys_report(const struct journal_keys *keys, key_usage_fn *fn, void *arg); /* The held keys. */

/* A reference to the key for the group's new entries; NULL for plain text and after a failure. KEY_UNAVAILABLE: it is
 * locked, or encryption has begun and the keys are missing. */
enum status journal_key_hold(struct journal_keys *keys, uint64_t group, struct held_key **key) MUST;
void journal_key_release(struct journal_keys *keys, struct held_key *key); /* Accepts NULL. */

/* --- for a running flush --- */

/* Must precede the key's first use in each batch. Repeating it before that use costs nothing. Accepts NULL. */
enum status journal_key_renew(struct data_keys *data_keys, struct held_key *key) MUST;
/* The record's packed body is at stored + ENCRYPTION_OVERHEAD. Makes `stored` and the record the encrypted ones. */
void journal_encrypt(struct held_key *key, struct record *record, uint8_t *stored);
/* Turns a verified record and its stored body into plain ones. KEY_UNAVAILABLE and NO_MEMORY change neither. Any
 * thread. */
enum status journal_decrypt(struct data_keys *data_keys, struct record *record, uint8_t *stored) MUST;

#endif
