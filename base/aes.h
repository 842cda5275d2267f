/* AES-256 for short fields in the pure folders. It needs no heap and no source of randomness. */
#ifndef DOMICILE_BASE_AES_H
#define DOMICILE_BASE_AES_H

#include "base/bytes.h"

enum { AES_SECRET_SIZE = 32, AES_NONCE_SIZE = 16, AES_WRAP_OVERHEAD = 8 };

/* Deterministic authenticated encryption (RFC 3394). `text` has a multiple of 8 bytes, and at least 16. */
struct bytes aes_wrap(const uint8_t secret[AES_SECRET_SIZE], struct bytes text, uint8_t *out);
/* Empty if the secret is wrong or the bytes were altered. */
struct bytes aes_unwrap(const uint8_t secret[AES_SECRET_SIZE], struct bytes wrapped, uint8_t *out);
/* OFB mode, which is its own inverse. Each text needs its own nonce. `out` may be the text's bytes. */
struct bytes aes_stream(
	const uint8_t secret[AES_SECRET_SIZE], const uint8_t nonce[AES_NONCE_SIZE], struct bytes text, uint8_t *out);

#endif
