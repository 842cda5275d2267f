/* See aes.h. It uses OpenSSL's low-level interface for the same reasons as sha256.c. */
#define OPENSSL_API_COMPAT 10101
#include "base/aes.h"

#include <assert.h>
#include <openssl/aes.h>

enum { SECRET_BITS = 8 * AES_SECRET_SIZE };

struct bytes aes_wrap(const uint8_t secret[AES_SECRET_SIZE], struct bytes text, uint8_t *out)
{
	AES_KEY key;

	AES_set_encrypt_key(secret, SECRET_BITS, &key);
	const int size = AES_wrap_key(&key, NULL, out, text.data, (unsigned)text.size);
	assert((size_t)size == text.size + AES_WRAP_OVERHEAD);
	return bytes_of(out, (size_t)size);
}

struct bytes aes_unwrap(const uint8_t secret[AES_SECRET_SIZE], struct bytes wrapped, uint8_t *out)
{
	AES_KEY key;

	AES_set_decrypt_key(secret, SECRET_BITS, &key);
	const int size = AES_unwrap_key(&key, NULL, out, wrapped.data, (unsigned)wrapped.size);
	return bytes_of(out, size > 0 ? (size_t)size : 0);
}

struct bytes aes_stream(
	const uint8_t secret[AES_SECRET_SIZE], const uint8_t nonce[AES_NONCE_SIZE], struct bytes text, uint8_t *out)
{
	uint8_t feedback[AES_NONCE_SIZE];
	int used = 0;
	AES_KEY key;

	memcpy(feedback, nonce, sizeof(feedback));
	AES_set_encrypt_key(secret, SECRET_BITS, &key);
	AES_ofb128_encrypt(text.data, out, text.size, &key, feedback, &used);
	return bytes_of(out, text.size);
}
