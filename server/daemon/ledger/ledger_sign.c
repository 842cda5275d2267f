/* See server/daemon/ledger/ledger_sign.h. */
#include "server/daemon/ledger/ledger_sign.h"

#include <openssl/x509.h>

#include "policy/ledger_record.h"
#include "wire/certificate.h"

bool ledger_accepts(const struct tls_context *context, const char **why)
{
	*why = "the certificate is larger than 16 KiB; give it fewer names";
	if (i2d_X509(tls_context_certificate(context), NULL) > LEDGER_DER_MAX)
		return false;
	*why = "the key's signatures do not fit the ledger; use an EC key, or RSA with at most 4096 bits";
	return EVP_PKEY_get_size(tls_context_key(context)) <= LEDGER_SIGNATURE_MAX;
}

struct bytes ledger_certificate(const struct tls_context *context, uint8_t der[LEDGER_DER_MAX])
{
	X509 *certificate = tls_context_certificate(context);
	unsigned char *at = der;
	int size = certificate == NULL ? 0 : i2d_X509(certificate, NULL);

	if (size <= 0 || size > LEDGER_DER_MAX || i2d_X509(certificate, &at) != size)
		return bytes_of(NULL, 0);
	return bytes_of(der, (size_t)size);
}

bool ledger_sign(
	const struct tls_context *context, struct bytes text, uint8_t *signature, size_t capacity, size_t *size)
{
	EVP_PKEY *key = tls_context_key(context);

	return key != NULL && certificate_sign(key, text, signature, capacity, size) == STATUS_OK;
}
