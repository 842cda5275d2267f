/* See base/backup_key.h. The labels are part of the backup format. */
#include "base/backup_key.h"

#include <assert.h>
#include <openssl/core_names.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/kdf.h>
#include <openssl/params.h>
#include <stdlib.h>

#include "base/log.h"

enum { WRAP_OVERHEAD = 8 }; /* Bytes that AES key wrap adds. */

static void hkdf(struct bytes secret, const char *label, struct bytes info, uint8_t out[BACKUP_KEY_SIZE])
{
	const OSSL_PARAM parameters[] = {
		OSSL_PARAM_construct_utf8_string(OSSL_KDF_PARAM_DIGEST, (char *)"SHA256", 0),
		OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_KEY, (void *)secret.data, secret.size),
		OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_SALT, (void *)label, strlen(label)),
		OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_INFO, (void *)info.data, info.size),
		OSSL_PARAM_construct_end(),
	};
	EVP_KDF *kdf = EVP_KDF_fetch(NULL, "HKDF", NULL);
	EVP_KDF_CTX *context = kdf ? EVP_KDF_CTX_new(kdf) : NULL;

	if (!context || EVP_KDF_derive(context, out, BACKUP_KEY_SIZE, parameters) != 1) {
		log_error("OpenSSL cannot derive a key with HKDF-SHA-256", LOG_S("label", label));
		abort(); /* Anything else would encrypt with a key that is not secret. */
	}
	EVP_KDF_CTX_free(context);
	EVP_KDF_free(kdf);
}

static struct backup_key derive(struct bytes secret, const char *label, struct bytes info)
{
	struct backup_key key = { 0 };

	hkdf(secret, label, info, key.bytes);
	return key;
}

static struct bytes key_bytes(const struct backup_key *key)
{
	return bytes_of(key->bytes, sizeof(key->bytes));
}

static const uint8_t *generation_bytes(const struct backup_key *key, uint32_t generation)
{
	assert(generation <= key->other_count && key->other_count <= BACKUP_OTHER_KEYS_MAX);
	return generation == 0 ? key->bytes : key->others[generation - 1];
}

static struct backup_key derive_all(const struct backup_key *master, const char *label, struct bytes info)
{
	struct backup_key key = derive(key_bytes(master), label, info);

	for (; key.other_count < master->other_count; key.other_count++)
		hkdf(bytes_of(generation_bytes(master, key.other_count + 1), BACKUP_KEY_SIZE), label, info,
			key.others[key.other_count]);
	return key;
}

struct backup_key backup_key_master(struct bytes key_file, const uint8_t target_salt[BACKUP_TARGET_SALT_SIZE])
{
	const uint8_t *text = key_file.data;

	/* Editors and secret stores add or drop the final newline. */
	while (key_file.size > 1 && (text[key_file.size - 1] == '\n' || text[key_file.size - 1] == '\r'))
		key_file.size--;
	return derive(key_file, "domicile backup master", bytes_of(target_salt, BACKUP_TARGET_SALT_SIZE));
}

struct backup_key backup_key_catalog(const struct backup_key *master)
{
	return derive_all(master, "domicile backup catalog", bytes_text(""));
}

struct backup_key backup_key_policy(const struct backup_key *master, const char *policy_name)
{
	return derive_all(master, "domicile backup policy", bytes_text(policy_name));
}

struct backup_key backup_key_object(const struct backup_key *key, const struct backup_salt *salt)
{
	return derive(key_bytes(key), "domicile backup object", bytes_of(salt->bytes, sizeof(salt->bytes)));
}

static void fingerprint_of(const uint8_t key[BACKUP_KEY_SIZE], uint8_t fingerprint[BACKUP_FINGERPRINT_SIZE])
{
	uint8_t derived[BACKUP_KEY_SIZE];

	hkdf(bytes_of(key, BACKUP_KEY_SIZE), "domicile backup fingerprint", bytes_text(""), derived);
	memcpy(fingerprint, derived, BACKUP_FINGERPRINT_SIZE);
}

void backup_key_fingerprint(const struct backup_key *key, uint8_t fingerprint[BACKUP_FINGERPRINT_SIZE])
{
	fingerprint_of(key->bytes, fingerprint);
}

struct backup_key backup_key_generation(const struct backup_key *key, uint32_t generation)
{
	struct backup_key alone = { 0 };

	memcpy(alone.bytes, generation_bytes(key, generation), BACKUP_KEY_SIZE);
	return alone;
}

bool backup_key_find(
	const struct backup_key *key, const uint8_t fingerprint[BACKUP_FINGERPRINT_SIZE], uint32_t *generation)
{
	for (uint32_t i = 0; i <= key->other_count; i++) {
		uint8_t own[BACKUP_FINGERPRINT_SIZE];

		fingerprint_of(generation_bytes(key, i), own);
		if (memcmp(own, fingerprint, sizeof(own)) != 0)
			continue;
		if (generation)
			*generation = i;
		return true;
	}
	return false;
}

static bool has_generation(const struct backup_key *key, const uint8_t wanted[BACKUP_KEY_SIZE])
{
	for (uint32_t i = 0; i <= key->other_count; i++)
		if (CRYPTO_memcmp(generation_bytes(key, i), wanted, BACKUP_KEY_SIZE) == 0)
			return true;
	return false;
}

bool backup_key_includes(const struct backup_key *key, const struct backup_key *other)
{
	for (uint32_t i = 0; i <= other->other_count; i++)
		if (!has_generation(key, generation_bytes(other, i)))
			return false;
	return true;
}

bool backup_key_equal(const struct backup_key *a, const struct backup_key *b)
{
	return a->other_count == b->other_count && CRYPTO_memcmp(a->bytes, b->bytes, BACKUP_KEY_SIZE) == 0 &&
	       CRYPTO_memcmp(a->others, b->others, (size_t)a->other_count * BACKUP_KEY_SIZE) == 0;
}

bool backup_key_extend(struct backup_key *key, const struct backup_key *other)
{
	for (uint32_t i = 0; i <= other->other_count; i++) {
		if (has_generation(key, generation_bytes(other, i)))
			continue;
		if (key->other_count == BACKUP_OTHER_KEYS_MAX)
			return false;
		memcpy(key->others[key->other_count++], generation_bytes(other, i), BACKUP_KEY_SIZE);
	}
	return true;
}

/* Returns the size of the output, or 0 on failure. */
static size_t key_wrap(const struct backup_key *master, bool wrap, struct bytes in, uint8_t *out)
{
	EVP_CIPHER_CTX *context = EVP_CIPHER_CTX_new();
	uint8_t key[BACKUP_KEY_SIZE];
	int size = 0;

	hkdf(key_bytes(master), "domicile backup history", bytes_text(""), key);
	const bool done = context && EVP_CipherInit_ex(context, EVP_aes_256_wrap(), NULL, key, NULL, wrap) == 1 &&
			  EVP_CipherUpdate(context, out, &size, in.data, (int)in.size) == 1;

	EVP_CIPHER_CTX_free(context);
	backup_wipe(key, sizeof(key));
	return done && size > 0 ? (size_t)size : 0;
}

size_t backup_key_wrap_history(const struct backup_key *master, uint8_t out[BACKUP_HISTORY_MAX])
{
	assert(master->other_count >= 1 && master->other_count <= BACKUP_ROTATIONS_MAX);
	const struct bytes earlier = bytes_of(master->others, (size_t)master->other_count * BACKUP_KEY_SIZE);

	if (key_wrap(master, true, earlier, out) != earlier.size + WRAP_OVERHEAD) {
		log_error("OpenSSL cannot wrap a key", LOG_S("cipher", "AES-256-WRAP"));
		abort(); /* Without the history, the new key would not open the earlier backups. */
	}
	return earlier.size + WRAP_OVERHEAD;
}

bool backup_key_unwrap_history(struct backup_key *master, struct bytes history)
{
	uint8_t earlier[BACKUP_HISTORY_MAX];

	if (history.size <= WRAP_OVERHEAD || history.size > BACKUP_HISTORY_MAX ||
		history.size % BACKUP_KEY_SIZE != WRAP_OVERHEAD)
		return false;
	const size_t size = history.size - WRAP_OVERHEAD;
	const bool authentic = key_wrap(master, false, history, earlier) == size;

	if (authentic) {
		memcpy(master->others, earlier, size);
		master->other_count = (uint32_t)(size / BACKUP_KEY_SIZE);
	}
	backup_wipe(earlier, sizeof(earlier));
	return authentic;
}

void backup_wipe(void *secret, size_t size)
{
	OPENSSL_cleanse(secret, size);
}
