/* See base/backup_key.h. The labels are part of the backup format. */
#include "base/backup_key.h"

#include <openssl/core_names.h>
#include <openssl/crypto.h>
#include <openssl/kdf.h>
#include <openssl/params.h>
#include <stdlib.h>

#include "base/log.h"

static struct backup_key derive(struct bytes secret, const char *label, struct bytes info)
{
	struct backup_key key;
	const OSSL_PARAM parameters[] = {
		OSSL_PARAM_construct_utf8_string(OSSL_KDF_PARAM_DIGEST, (char *)"SHA256", 0),
		OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_KEY, (void *)secret.data, secret.size),
		OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_SALT, (void *)label, strlen(label)),
		OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_INFO, (void *)info.data, info.size),
		OSSL_PARAM_construct_end(),
	};
	EVP_KDF *kdf = EVP_KDF_fetch(NULL, "HKDF", NULL);
	EVP_KDF_CTX *context = kdf ? EVP_KDF_CTX_new(kdf) : NULL;

	if (!context || EVP_KDF_derive(context, key.bytes, sizeof(key.bytes), parameters) != 1) {
		log_error("OpenSSL cannot derive a key with HKDF-SHA-256", LOG_S("label", label));
		abort(); /* Anything else would encrypt with a key that is not secret. */
	}
	EVP_KDF_CTX_free(context);
	EVP_KDF_free(kdf);
	return key;
}

static struct bytes key_bytes(const struct backup_key *key)
{
	return bytes_of(key->bytes, sizeof(key->bytes));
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
	return derive(key_bytes(master), "domicile backup catalog", bytes_text(""));
}

struct backup_key backup_key_policy(const struct backup_key *master, const char *policy_name)
{
	return derive(key_bytes(master), "domicile backup policy", bytes_text(policy_name));
}

struct backup_key backup_key_object(const struct backup_key *key, const struct backup_salt *salt)
{
	return derive(key_bytes(key), "domicile backup object", bytes_of(salt->bytes, sizeof(salt->bytes)));
}

void backup_key_fingerprint(const struct backup_key *key, uint8_t fingerprint[BACKUP_FINGERPRINT_SIZE])
{
	struct backup_key derived = derive(key_bytes(key), "domicile backup fingerprint", bytes_text(""));

	memcpy(fingerprint, derived.bytes, BACKUP_FINGERPRINT_SIZE);
}

void backup_wipe(void *secret, size_t size)
{
	OPENSSL_cleanse(secret, size);
}
