/* See signature.h. No function leaves an error in OpenSSL's queue, where a TLS connection would find it. */
#include "wire/signature.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509.h>
#include <stdio.h>
#include <string.h>

#include "wire/certificate.h"
#include "wire/pem.h"
#include "wire/revocations.h"
#include "wire/tls.h"

static X509 *decode(struct bytes der)
{
	const unsigned char *at = der.data;
	return der.size == 0 ? NULL : d2i_X509(NULL, &at, (long)der.size);
}

static bool describe(X509 *certificate, X509 *issuer, struct signer_identity *signer)
{
	struct certificate_name name;
	const char *why;
	if (certificate_name_of(certificate, &name, &why) != STATUS_OK)
		return false;
	*signer = (struct signer_identity){ .admin = name.role == CERTIFICATE_ADMIN,
		.expires_s = certificate_ends_s(certificate) };
	(void)snprintf(signer->place, sizeof(signer->place), "%s", name.place);
	(void)snprintf(signer->name, sizeof(signer->name), "%s", name.name);
	(void)snprintf(signer->cluster, sizeof(signer->cluster), "%s", name.cluster);
	return certificate_spki_sha256(issuer, signer->issuer_key) == STATUS_OK;
}

bool signature_check(const struct signature *signature, struct bytes text, struct signer_identity *signer)
{
	X509 *certificate = decode(signature->certificate), *issuer = decode(signature->issuer);
	EVP_PKEY *issuer_key = issuer == NULL ? NULL : X509_get0_pubkey(issuer);
	const bool valid = certificate != NULL && issuer_key != NULL && X509_verify(certificate, issuer_key) == 1 &&
			   certificate_signed(certificate, text, signature->value) == STATUS_OK &&
			   describe(certificate, issuer, signer);
	X509_free(certificate);
	X509_free(issuer);
	ERR_clear_error();
	return valid;
}

static struct bytes encode(X509 *certificate, uint8_t out[SIGNATURE_CERTIFICATE_MAX])
{
	unsigned char *at = out;
	const int size = i2d_X509(certificate, NULL);
	if (size <= 0 || size > SIGNATURE_CERTIFICATE_MAX || i2d_X509(certificate, &at) != size)
		return bytes_of(NULL, 0);
	return bytes_of(out, (size_t)size);
}

enum status signature_make(const struct tls_context *context, struct bytes text, struct signature_storage *storage,
	struct signature *signature, const char **why)
{
	X509 *issuer = NULL;
	size_t size = 0;
	enum status status = tls_context_check(context, &issuer, why);
	if (status != STATUS_OK)
		return status;
	signature->certificate = encode(tls_context_certificate(context), storage->certificate);
	signature->issuer = encode(issuer, storage->issuer);
	*why = "the certificate or its CA's is larger than 4 KiB; give it fewer names or extensions";
	if (signature->certificate.size == 0 || signature->issuer.size == 0)
		return STATUS_TOO_LARGE;
	*why = "the key cannot sign; use an EC key, or RSA with at most 4096 bits";
	status = certificate_sign(tls_context_key(context), text, storage->value, sizeof(storage->value), &size);
	signature->value = bytes_of(storage->value, size);
	return status;
}

bool signature_ca_is_admins(const char *ca_file, const char *cluster, const uint8_t key[SIGNER_KEY_SIZE])
{
	BIO *file = pem_open(ca_file);
	bool found = false;
	while (file != NULL && !found) {
		X509 *ca = PEM_read_bio_X509(file, NULL, NULL, NULL);
		uint8_t own_key[SIGNER_KEY_SIZE];
		const char *why;
		if (ca == NULL)
			break;
		found = certificate_spki_sha256(ca, own_key) == STATUS_OK &&
			memcmp(own_key, key, sizeof(own_key)) == 0 &&
			certificate_check_region_ca(ca, "", cluster, &why) == STATUS_OK;
		X509_free(ca);
	}
	BIO_free(file);
	ERR_clear_error();
	return found;
}

bool signature_is_revoked(const struct signature *signature, const struct revocations *revocations)
{
	if (revocations == NULL)
		return false;
	X509 *certificate = decode(signature->certificate), *issuer = decode(signature->issuer);
	const bool revoked =
		certificate != NULL && issuer != NULL && revocations_hold(revocations, certificate, issuer);
	X509_free(certificate);
	X509_free(issuer);
	ERR_clear_error();
	return revoked;
}
