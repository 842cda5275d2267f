/* `pkcs11:` keys. The token encrypts with AES-GCM, and its key never leaves it. A wrapped secret is the 12-byte IV, the
 * ciphertext and the 16-byte tag. */
#include <string.h>

#include "base/random.h"
#include "server/daemon/encryption/pkcs11_token.h"

enum {
	IV_SIZE = 12,
	TAG_SIZE = 16,
	SEALED_SIZE = CIPHER_SECRET_SIZE + TAG_SIZE,
	WRAPPED_SIZE = IV_SIZE + SEALED_SIZE,
	OUTPUT_MAX = 2 * SEALED_SIZE, /* Tokens ask for more room than they use. */
};

static enum status find_key(struct key_call *call, const struct token_session *session, CK_OBJECT_HANDLE *key)
{
	const CK_ATTRIBUTE *label = p11_kit_uri_get_attribute(session->uri, CKA_LABEL);
	const CK_ATTRIBUTE *id = p11_kit_uri_get_attribute(session->uri, CKA_ID);
	CK_OBJECT_CLASS class = CKO_SECRET_KEY;
	CK_KEY_TYPE type = CKK_AES;
	CK_ATTRIBUTE wanted[4] = { { CKA_CLASS, &class, sizeof(class) }, { CKA_KEY_TYPE, &type, sizeof(type) } };
	CK_OBJECT_HANDLE found[2];
	CK_ULONG attributes = 2, count = 0;

	if (label)
		wanted[attributes++] = *label;
	if (id)
		wanted[attributes++] = *id;
	CK_RV result = session->api->C_FindObjectsInit(session->handle, wanted, attributes);

	if (result == CKR_OK) {
		result = session->api->C_FindObjects(session->handle, found, 2, &count);
		session->api->C_FindObjectsFinal(session->handle);
	}
	if (result != CKR_OK)
		return token_fail(call, "search for the key", result);
	if (count == 0)
		return key_call_fail(call, STATUS_DENIED, "PKCS #11: the token has no such AES key");
	if (count > 1)
		return key_call_fail(call, STATUS_CANNOT_CONNECT, "PKCS #11: several keys match the URI; add id=ID");
	*key = found[0];
	return STATUS_OK;
}

static CK_GCM_PARAMS gcm_with(uint8_t iv[IV_SIZE])
{
	return (CK_GCM_PARAMS){ .pIv = iv, .ulIvLen = IV_SIZE, .ulIvBits = IV_SIZE * 8UL, .ulTagBits = TAG_SIZE * 8UL };
}

/* A token that chooses the IV itself writes it over ours, in `wrapped`. */
static CK_RV encrypt_secret(const struct token_session *session, CK_OBJECT_HANDLE key, struct cipher_secret *secret,
	uint8_t wrapped[WRAPPED_SIZE])
{
	CK_GCM_PARAMS gcm = gcm_with(wrapped);
	CK_MECHANISM mechanism = { CKM_AES_GCM, &gcm, sizeof(gcm) };
	uint8_t output[OUTPUT_MAX];
	CK_ULONG size = sizeof(output);

	if (random_bytes(wrapped, IV_SIZE) != STATUS_OK)
		return CKR_RANDOM_NO_RNG;
	CK_RV result = session->api->C_EncryptInit(session->handle, &mechanism, key);

	if (result == CKR_OK)
		result = session->api->C_Encrypt(session->handle, secret->bytes, sizeof(secret->bytes), output, &size);
	if (result == CKR_OK && size != SEALED_SIZE)
		return CKR_ENCRYPTED_DATA_LEN_RANGE;
	if (result == CKR_OK)
		memcpy(wrapped + IV_SIZE, output, SEALED_SIZE);
	return result;
}

static CK_RV decrypt_secret(const struct token_session *session, CK_OBJECT_HANDLE key, uint8_t wrapped[WRAPPED_SIZE],
	struct cipher_secret *secret)
{
	CK_GCM_PARAMS gcm = gcm_with(wrapped);
	CK_MECHANISM mechanism = { CKM_AES_GCM, &gcm, sizeof(gcm) };
	uint8_t output[OUTPUT_MAX];
	CK_ULONG size = sizeof(output);
	CK_RV result = session->api->C_DecryptInit(session->handle, &mechanism, key);

	if (result == CKR_OK)
		result = session->api->C_Decrypt(session->handle, wrapped + IV_SIZE, SEALED_SIZE, output, &size);
	if (result == CKR_OK && size != sizeof(secret->bytes))
		result = CKR_DATA_LEN_RANGE;
	if (result == CKR_OK)
		memcpy(secret->bytes, output, sizeof(secret->bytes));
	cipher_wipe(output, sizeof(output));
	return result;
}

static bool key_works(const struct token_session *session, CK_OBJECT_HANDLE key)
{
	struct cipher_secret zeros = { 0 };
	uint8_t wrapped[WRAPPED_SIZE];

	return encrypt_secret(session, key, &zeros, wrapped) == CKR_OK &&
	       decrypt_secret(session, key, wrapped, &zeros) == CKR_OK;
}

static enum status unwrap(struct key_call *call, const struct token_session *session, CK_OBJECT_HANDLE key)
{
	if (call->wrapped_size == WRAPPED_SIZE) {
		CK_RV result = decrypt_secret(session, key, call->wrapped, &call->secret);

		if (result == CKR_OK)
			return STATUS_OK;
		/* Some tokens give the same result for a wrong tag as for a fault of their own. */
		if (!key_works(session, key))
			return token_fail(call, "decrypt with AES-GCM", result);
		if (decrypt_secret(session, key, call->wrapped, &call->secret) == CKR_OK)
			return STATUS_OK;
	}
	return key_call_fail(
		call, STATUS_DENIED, "PKCS #11: this is a different key from the one that protects the data");
}

enum status pkcs11_key_call(struct key_call *call)
{
	struct token_session session;
	CK_OBJECT_HANDLE key = CK_INVALID_HANDLE;
	enum status status = token_session_open(call, &session);

	if (status == STATUS_OK)
		status = find_key(call, &session, &key);
	if (status == STATUS_OK && call->wrapping) {
		const CK_RV result = encrypt_secret(&session, key, &call->secret, call->wrapped);

		call->wrapped_size = WRAPPED_SIZE;
		if (result != CKR_OK)
			status = token_fail(call, "encrypt with AES-GCM", result);
	} else if (status == STATUS_OK) {
		status = unwrap(call, &session, key);
	}
	token_session_close(&session);
	return status;
}
