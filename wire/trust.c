/* See wire/trust.h. */
#include "wire/trust.h"

#include <openssl/x509v3.h>
#include <string.h>

#include "wire/certificate_fault.h"

/* Removes the last component of a place. False if nothing is left. */
static bool place_to_parent(char *place)
{
	char *slash = strrchr(place, '/');
	if (slash)
		*slash = '\0';
	return slash != NULL;
}

bool trust_ca_covers(X509 *ca, const struct certificate_name *name)
{
	char region[sizeof(name->place)];
	const char *why;
	memcpy(region, name->place, sizeof(region));
	if (name->role == CERTIFICATE_NODE)
		for (unsigned i = 0; i < 2; i++) /* The node and its zone. */
			if (!place_to_parent(region))
				return false;
	while (certificate_check_region_ca(ca, region, name->cluster, &why) != STATUS_OK)
		if (name->role != CERTIFICATE_CLIENT || !place_to_parent(region)) /* A client may name a zone. */
			return false;
	return true;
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

bool trust_cas_ambiguous(X509 *ca, X509 *other)
{
	if (X509_NAME_cmp(X509_get_subject_name(ca), X509_get_subject_name(other)) != 0 || is_renewal(ca, other))
		return false;
	return !certificate_distinct(ca, other) ||
	       ASN1_OCTET_STRING_cmp(X509_get0_subject_key_id(ca), X509_get0_subject_key_id(other)) == 0;
}

bool trust_verify(X509_STORE_CTX *check)
{
	struct certificate_name name;
	const char *why;
	X509_STORE_CTX_set_flags(check, X509_V_FLAG_PARTIAL_CHAIN | X509_V_FLAG_TRUSTED_FIRST);
	if (X509_verify_cert(check) != 1)
		return false;
	if (certificate_name_of(X509_STORE_CTX_get0_cert(check), &name, &why) != STATUS_OK ||
		name.role == CERTIFICATE_ADMIN)
		return true;
	X509 *issuer = sk_X509_value(X509_STORE_CTX_get0_chain(check), 1);
	bool issuer_is_anchor = issuer && X509_STORE_CTX_get_num_untrusted(check) == 1;
	if (issuer_is_anchor && trust_ca_covers(issuer, &name))
		return true;
	X509_STORE_CTX_set_error(check, issuer_is_anchor ? X509_V_ERR_CERT_REJECTED : X509_V_ERR_CERT_UNTRUSTED);
	return false;
}

const char *trust_error_text(long error)
{
	if (error == X509_V_ERR_CERT_REJECTED)
		return "its issuer is not constrained to its region; have the region's CA sign it";
	if (error == X509_V_ERR_CERT_UNTRUSTED)
		return "its direct issuer is not in cas.pem; a root or parent CA is not enough";
	return X509_verify_cert_error_string(error);
}

enum certificate_fault certificate_fault_of(const char *why)
{
	const char *refusal = strstr(why, TLS_CERTIFICATE_REFUSED);
	if (strstr(why, TLS_CERTIFICATE_EXPIRED))
		return CERTIFICATE_FAULT_EXPIRED;
	if (!refusal)
		return CERTIFICATE_FAULT_NONE;
	if (strstr(refusal, trust_error_text(X509_V_ERR_CERT_HAS_EXPIRED)))
		return CERTIFICATE_FAULT_EXPIRED;
	if (strstr(refusal, trust_error_text(X509_V_ERR_CERT_NOT_YET_VALID)))
		return CERTIFICATE_FAULT_NOT_YET_VALID;
	return CERTIFICATE_FAULT_OTHER;
}

bool trust_admin_issuer(
	X509_STORE *store, const uint8_t issuer_spki_sha256[32], const struct certificate_name *name, const char **why)
{
	STACK_OF(X509) *cas = X509_STORE_get1_all_certs(store);
	bool covered = false, only_roots = cas != NULL;
	for (int i = 0; i < sk_X509_num(cas); i++) {
		X509 *ca = sk_X509_value(cas, i);
		uint8_t key[32];
		if (X509_self_signed(ca, 0) != 1)
			only_roots = false;
		if (certificate_spki_sha256(ca, key) == STATUS_OK && memcmp(key, issuer_spki_sha256, sizeof(key)) == 0)
			covered = covered || trust_ca_covers(ca, name);
	}
	sk_X509_pop_free(cas, X509_free);
	*why = "the admin certificate's direct issuer must be in cas.pem and constrained to admin.CLUSTER";
	return covered || only_roots;
}
