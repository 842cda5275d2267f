#include "server/node/control/attest.h"

#include <openssl/x509v3.h>

#include "wire/certificate.h"

static X509 *decode(struct bytes der)
{
	const unsigned char *at = der.data;
	return der.size == 0 ? NULL : d2i_X509(NULL, &at, (long)der.size);
}

enum status attest_ca(
	struct bytes der, const char *place, const char *cluster, uint8_t spki_sha256[32], const char **why)
{
	X509 *ca = decode(der);
	enum status status;

	if (ca == NULL) {
		*why = "the CA is not a valid certificate; give the CA's certificate file";
		return STATUS_INVALID;
	}
	status = certificate_check_region_ca(ca, place, cluster, why);
	if (status == STATUS_OK)
		status = certificate_spki_sha256(ca, spki_sha256);
	X509_free(ca);
	return status;
}

static const ASN1_OCTET_STRING *constraints_of(const X509 *ca)
{
	X509_EXTENSION *extension = X509_get_ext(ca, X509_get_ext_by_NID(ca, NID_name_constraints, -1));

	return extension != NULL ? X509_EXTENSION_get_data(extension) : NULL;
}

/* Anyone can put another CA's public key into a certificate, so an equal key is not enough. */
static bool is_renewal(const X509 *ca, const X509 *other)
{
	const ASN1_OCTET_STRING *left = constraints_of(ca);
	const ASN1_OCTET_STRING *right = constraints_of(other);

	return X509_PUBKEY_eq(X509_get_X509_PUBKEY(ca), X509_get_X509_PUBKEY(other)) == 1 && left != NULL &&
	       right != NULL && ASN1_OCTET_STRING_cmp(left, right) == 0;
}

bool attest_ambiguous(X509 *ca, X509 *other)
{
	if (X509_NAME_cmp(X509_get_subject_name(ca), X509_get_subject_name(other)) != 0 || is_renewal(ca, other))
		return false;
	return !certificate_distinct(ca, other) ||
	       ASN1_OCTET_STRING_cmp(X509_get0_subject_key_id(ca), X509_get0_subject_key_id(other)) == 0;
}

enum status attest_successor(struct bytes der, struct bytes old, const char *place, const char *cluster,
	uint8_t spki_sha256[32], const char **why)
{
	enum status status = attest_ca(der, place, cluster, spki_sha256, why);
	X509 *ca = decode(der), *before = decode(old);

	if (status == STATUS_OK && before != NULL && attest_ambiguous(ca, before)) {
		*why = "the new CA has the same name as a pinned one, and their subjectKeyIdentifiers are equal or "
		       "missing; give each its own, or use a different name";
		status = STATUS_INVALID;
	}
	X509_free(ca);
	X509_free(before);
	return status;
}
