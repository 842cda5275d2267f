#include "server/node/control/attest.h"

#include <openssl/x509.h>

#include "wire/certificate.h"
#include "wire/trust.h"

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

enum status attest_successor(struct bytes der, struct bytes old, const char *place, const char *cluster,
	uint8_t spki_sha256[32], const char **why)
{
	enum status status = attest_ca(der, place, cluster, spki_sha256, why);
	X509 *ca = decode(der), *before = decode(old);

	if (status == STATUS_OK && before != NULL && trust_cas_ambiguous(ca, before)) {
		*why = "the new CA has the same name as a pinned one, and their subjectKeyIdentifiers are equal or "
		       "missing; give each its own, or use a different name";
		status = STATUS_INVALID;
	}
	X509_free(ca);
	X509_free(before);
	return status;
}
