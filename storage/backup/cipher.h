/* AES-256-GCM under the key of one object. The nonce is a counter, which must differ for each call. */
#ifndef DOMICILE_STORAGE_BACKUP_CIPHER_H
#define DOMICILE_STORAGE_BACKUP_CIPHER_H

#include "base/backup_key.h"

enum { BACKUP_TAG_SIZE = 16 };

struct backup_cipher;
struct backup_cipher *backup_cipher_new(const struct backup_key *key, const struct backup_salt *salt) MUST;
void backup_cipher_free(struct backup_cipher *cipher);

/* Writes the ciphertext and then the tag to `out`, which may be plain.data. */
bool backup_cipher_seal(
	struct backup_cipher *cipher, uint64_t counter, struct bytes associated, struct bytes plain, uint8_t *out) MUST;
/* Decrypts `size` bytes in place. The tag follows them. False if they are not authentic. */
bool backup_cipher_open(
	struct backup_cipher *cipher, uint64_t counter, struct bytes associated, uint8_t *data, size_t size) MUST;

#endif
