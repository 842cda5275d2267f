/* AES-256 in counter mode, from OpenSSL. The counter is the nonce as a 128-bit big-endian number, plus the number of
 * the 16-byte block. Encrypting and decrypting are the same operation. One thread at a time per cipher. */
#ifndef DOMICILE_STORAGE_ENCRYPTION_CIPHER_H
#define DOMICILE_STORAGE_ENCRYPTION_CIPHER_H

#include <stddef.h>
#include <stdint.h>

enum { CIPHER_SECRET_SIZE = 32, CIPHER_BLOCK_SIZE = 16 };

struct cipher_secret {
	uint8_t bytes[CIPHER_SECRET_SIZE];
};
struct cipher_nonce {
	uint8_t bytes[CIPHER_BLOCK_SIZE];
};

struct cipher;
struct cipher *cipher_new(const struct cipher_secret *secret); /* NULL if out of memory. */
void cipher_free(struct cipher *cipher);		       /* Wipes the key. Accepts NULL. */

/* Moves to byte `offset` of the key stream that begins at `nonce`. */
void cipher_seek(struct cipher *cipher, const struct cipher_nonce *nonce, uint64_t offset);
/* Transforms the next `size` bytes. `out` may be `in`. */
void cipher_apply(struct cipher *cipher, const uint8_t *in, uint8_t *out, size_t size);

void cipher_nonce_add(struct cipher_nonce *nonce, uint64_t blocks);
void cipher_wipe(void *secret, size_t size); /* A memset that the compiler cannot remove. */

#endif
