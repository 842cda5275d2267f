/* See cipher.h. A struct cipher is OpenSSL's context. Once that has a key, counter mode allocates nothing and cannot
 * fail. */
#include "storage/encryption/cipher.h"

#include <assert.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <pthread.h>

enum { STEP_MAX = 1 << 30 }; /* OpenSSL counts bytes in an int. */

static EVP_CIPHER *algorithm;

/* Without this, OpenSSL 3 looks the algorithm up for each new context. */
static void fetch_algorithm(void)
{
	algorithm = EVP_CIPHER_fetch(NULL, "AES-256-CTR", NULL);
}

struct cipher *cipher_new(const struct cipher_secret *secret)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	pthread_once(&once, fetch_algorithm);
	EVP_CIPHER_CTX *context = algorithm ? EVP_CIPHER_CTX_new() : NULL;
	if (context && EVP_EncryptInit_ex2(context, algorithm, secret->bytes, NULL, NULL) != 1) {
		EVP_CIPHER_CTX_free(context);
		context = NULL;
	}
	return (struct cipher *)context;
}

void cipher_free(struct cipher *cipher)
{
	EVP_CIPHER_CTX_free((EVP_CIPHER_CTX *)cipher);
}

void cipher_seek(struct cipher *cipher, const struct cipher_nonce *nonce, uint64_t offset)
{
	struct cipher_nonce counter = *nonce;
	uint8_t skipped[CIPHER_BLOCK_SIZE] = { 0 };

	cipher_nonce_add(&counter, offset / CIPHER_BLOCK_SIZE);
	const int set = EVP_EncryptInit_ex2((EVP_CIPHER_CTX *)cipher, NULL, NULL, counter.bytes, NULL);
	assert(set == 1);
	cipher_apply(cipher, skipped, skipped, offset % CIPHER_BLOCK_SIZE);
}

void cipher_apply(struct cipher *cipher, const uint8_t *in, uint8_t *out, size_t size)
{
	for (size_t done = 0; done < size;) {
		const int step = size - done < STEP_MAX ? (int)(size - done) : STEP_MAX;
		int written = 0;
		const int applied = EVP_EncryptUpdate((EVP_CIPHER_CTX *)cipher, out + done, &written, in + done, step);

		assert(applied == 1);
		assert(written == step);
		done += (size_t)step;
	}
}

void cipher_nonce_add(struct cipher_nonce *nonce, uint64_t blocks)
{
	for (size_t i = CIPHER_BLOCK_SIZE; i > 0 && blocks != 0; i--) {
		const unsigned sum = nonce->bytes[i - 1] + (unsigned)(blocks & 0xff);

		nonce->bytes[i - 1] = (uint8_t)sum;
		blocks = (blocks >> 8) + (sum >> 8);
	}
}

void cipher_wipe(void *secret, size_t size)
{
	OPENSSL_cleanse(secret, size);
}
