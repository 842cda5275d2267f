/* Salted hashes of passwords and tokens: PBKDF2-HMAC-SHA256 from OpenSSL. Safe on any thread. A hash with many
 * iterations takes about 200 ms, so an event loop must not compute one. */
#ifndef DOMICILE_BASE_PASSWORD_H
#define DOMICILE_BASE_PASSWORD_H

#include <stdint.h>

#include "base/bytes.h"
#include "base/status.h"

enum {
	PASSWORD_SALT_SIZE = 16,
	PASSWORD_DIGEST_SIZE = 32,
	PASSWORD_LENGTH_MIN = 16,
	PASSWORD_LENGTH_MAX = 256,
	PASSWORD_ITERATIONS_RANDOM = 1,	     /* 256 random bits cannot be guessed at any speed. */
	PASSWORD_ITERATIONS_CHOSEN = 600000, /* For a secret that a person may have chosen. */
	PASSWORD_ITERATIONS_MAX = 10000000,
};

struct password_hash {
	uint32_t iterations; /* 1 to PASSWORD_ITERATIONS_MAX. */
	uint8_t salt[PASSWORD_SALT_SIZE];
	uint8_t digest[PASSWORD_DIGEST_SIZE];
};

/* Hashes `secret` with a new random salt. */
enum status password_hash_new(struct bytes secret, uint32_t iterations, struct password_hash *hash) MUST;
/* OK if `secret` matches, DENIED if not, NO_MEMORY if OpenSSL fails. Compares in constant time. */
enum status password_verify(const struct password_hash *hash, struct bytes secret) MUST;
void password_wipe(void *secret, size_t size);

#endif
