/* See storage/backup/cipher.h. A struct backup_cipher is OpenSSL's context. */
#include "storage/backup/cipher.h"

#include <openssl/evp.h>

#include "base/pack.h"

enum { NONCE_SIZE = 12 };

struct backup_cipher *backup_cipher_new(const struct backup_key *key, const struct backup_salt *salt)
{
	struct backup_key object_key = backup_key_object(key, salt);
	EVP_CIPHER_CTX *context = EVP_CIPHER_CTX_new();

	if (context && EVP_CipherInit_ex(context, EVP_aes_256_gcm(), NULL, object_key.bytes, NULL, 1) != 1) {
		EVP_CIPHER_CTX_free(context);
		context = NULL;
	}
	backup_wipe(&object_key, sizeof(object_key));
	return (struct backup_cipher *)context;
}

void backup_cipher_free(struct backup_cipher *cipher)
{
	EVP_CIPHER_CTX_free((EVP_CIPHER_CTX *)cipher);
}

static bool transform(
	EVP_CIPHER_CTX *context, bool encrypt, uint64_t counter, struct bytes associated, struct bytes in, uint8_t *out)
{
	uint8_t nonce[NONCE_SIZE] = { 0 };
	struct packer packer;
	int size;

	pack_init(&packer, nonce, sizeof(nonce));
	pack_u64(&packer, counter);
	return EVP_CipherInit_ex(context, NULL, NULL, NULL, nonce, encrypt) == 1 &&
	       EVP_CipherUpdate(context, NULL, &size, associated.data, (int)associated.size) == 1 &&
	       (in.size == 0 || EVP_CipherUpdate(context, out, &size, in.data, (int)in.size) == 1);
}

bool backup_cipher_seal(
	struct backup_cipher *cipher, uint64_t counter, struct bytes associated, struct bytes plain, uint8_t *out)
{
	EVP_CIPHER_CTX *context = (EVP_CIPHER_CTX *)cipher;
	int size;

	return transform(context, true, counter, associated, plain, out) &&
	       EVP_CipherFinal_ex(context, out + plain.size, &size) == 1 &&
	       EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_GCM_GET_TAG, BACKUP_TAG_SIZE, out + plain.size) == 1;
}

bool backup_cipher_open(
	struct backup_cipher *cipher, uint64_t counter, struct bytes associated, uint8_t *data, size_t size)
{
	EVP_CIPHER_CTX *context = (EVP_CIPHER_CTX *)cipher;
	int final_size;

	return transform(context, false, counter, associated, bytes_of(data, size), data) &&
	       EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_GCM_SET_TAG, BACKUP_TAG_SIZE, data + size) == 1 &&
	       EVP_CipherFinal_ex(context, data + size, &final_size) == 1;
}
