/* See base/password.h. */
#include "base/password.h"

#include <assert.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>

#include "base/random.h"

static enum status derive(const struct password_hash *hash, struct bytes secret, uint8_t digest[PASSWORD_DIGEST_SIZE])
{
	assert(hash->iterations >= 1);
	assert(hash->iterations <= PASSWORD_ITERATIONS_MAX);
	assert(secret.size <= PASSWORD_LENGTH_MAX);
	const int done = PKCS5_PBKDF2_HMAC((const char *)secret.data, (int)secret.size, hash->salt, PASSWORD_SALT_SIZE,
		(int)hash->iterations, EVP_sha256(), PASSWORD_DIGEST_SIZE, digest);

	return done == 1 ? STATUS_OK : STATUS_NO_MEMORY;
}

enum status password_hash_new(struct bytes secret, uint32_t iterations, struct password_hash *hash)
{
	const enum status status = random_bytes(hash->salt, sizeof(hash->salt));

	hash->iterations = iterations;
	return status == STATUS_OK ? derive(hash, secret, hash->digest) : status;
}

enum status password_verify(const struct password_hash *hash, struct bytes secret)
{
	uint8_t digest[PASSWORD_DIGEST_SIZE];

	/* HMAC pads its key with zero bytes, so a secret with trailing zeros would match too. */
	if (secret.size == 0 || secret.size > PASSWORD_LENGTH_MAX || memchr(secret.data, 0, secret.size) != NULL)
		return STATUS_DENIED;
	const enum status status = derive(hash, secret, digest);
	if (status != STATUS_OK)
		return status;
	return CRYPTO_memcmp(digest, hash->digest, sizeof(digest)) == 0 ? STATUS_OK : STATUS_DENIED;
}

void password_wipe(void *secret, size_t size)
{
	OPENSSL_cleanse(secret, size);
}
