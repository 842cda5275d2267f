/* See wire/crl.h. */
#include "wire/crl.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <time.h>

#include "base/codec.h"
#include "wire/certificate.h"
#include "wire/revocations.h"

static void summary_codec(struct codec codec, struct crl_summary *summary)
{
	CODEC_CLEAR(codec, summary);
	CODEC_RAW(codec, summary->digest);
	CODEC_TEXT(codec, summary->number);
	codec_u64(codec, &summary->issued_s);
	codec_u64(codec, &summary->expires_s);
	codec_u32(codec, &summary->revoked);
}
CODEC_ENCODER(crl_summary_encode, summary_codec, struct crl_summary)
CODEC_DECODER(crl_summary_decode, summary_codec, struct crl_summary)

static uint64_t seconds_of(const ASN1_TIME *time)
{
	struct tm parts;

	if (time == NULL || ASN1_TIME_to_tm(time, &parts) != 1)
		return 0;
	const time_t seconds = timegm(&parts);
	return seconds > 0 ? (uint64_t)seconds : 0;
}

static bool read_number(const X509_CRL *list, char text[CRL_NUMBER_TEXT_MAX])
{
	enum { NUMBER_BITS_MAX = 160 }; /* RFC 5280, section 5.2.3. */
	ASN1_INTEGER *integer = X509_CRL_get_ext_d2i(list, NID_crl_number, NULL, NULL);
	BIGNUM *number = integer != NULL ? ASN1_INTEGER_to_BN(integer, NULL) : NULL;
	const bool fits = number != NULL && !BN_is_negative(number) && BN_num_bits(number) <= NUMBER_BITS_MAX;
	char *decimal = fits ? BN_bn2dec(number) : NULL;
	const bool read = decimal != NULL;

	if (read)
		snprintf(text, CRL_NUMBER_TEXT_MAX, "%s", decimal);
	OPENSSL_free(decimal);
	BN_free(number);
	ASN1_INTEGER_free(integer);
	return read;
}

/* Without the key identifier, the CRL could be taken for a forgery by a successor CA of the same name. */
static const char *flaw_of(struct crl *crl)
{
	AUTHORITY_KEYID *key = X509_CRL_get_ext_d2i(crl->list, NID_authority_key_identifier, NULL, NULL);
	const bool has_key = key != NULL && key->keyid != NULL;
	const char *why;

	AUTHORITY_KEYID_free(key);
	if (!revocations_usable(crl->list, &why))
		return why;
	if (!has_key)
		return "the CRL has no authorityKeyIdentifier; with OpenSSL, add it in crl_extensions";
	if (!read_number(crl->list, crl->summary.number))
		return "the CRL has no valid CRL number; with OpenSSL, set crlnumber in the CA's configuration";
	return NULL;
}

enum status crl_decode(struct bytes der, struct crl *crl, const char **why)
{
	const unsigned char *end = der.data;

	*crl = (struct crl){ 0 };
	*why = "the CRL is larger than 1 MiB; give it to the nodes as a file in the `crl` setting, or replace the CA";
	if (der.size > CRL_SIZE_MAX)
		return STATUS_TOO_LARGE;
	crl->list = der.size > 0 ? d2i_X509_CRL(NULL, &end, (long)der.size) : NULL;
	if (crl->list == NULL || end != (const unsigned char *)der.data + der.size)
		*why = "the CRL is malformed; issue it again";
	else if ((*why = flaw_of(crl)) == NULL && (crl->der = buffer_copy(der)) == NULL)
		*why = "out of memory";
	ERR_clear_error();
	if (*why != NULL) {
		crl_free(crl);
		return STATUS_INVALID;
	}
	const STACK_OF(X509_REVOKED) *entries = X509_CRL_get_REVOKED(crl->list);
	sha256_of(der, crl->summary.digest);
	crl->summary.issued_s = seconds_of(X509_CRL_get0_lastUpdate(crl->list));
	crl->summary.expires_s = seconds_of(X509_CRL_get0_nextUpdate(crl->list));
	crl->summary.revoked = entries != NULL ? (uint32_t)sk_X509_REVOKED_num(entries) : 0;
	return STATUS_OK;
}

enum status crl_from_list(X509_CRL *list, struct crl *crl, const char **why)
{
	unsigned char *der = NULL;
	const int size = i2d_X509_CRL(list, &der);
	const enum status status = crl_decode(bytes_of(der, size > 0 ? (size_t)size : 0), crl, why);

	OPENSSL_free(der);
	return status;
}

void crl_free(struct crl *crl)
{
	X509_CRL_free(crl->list);
	buffer_unref(crl->der);
	*crl = (struct crl){ 0 };
}

bool crl_find_signer(const struct crl *crl, X509_STORE *store, uint8_t spki_sha256[SHA256_SIZE])
{
	STACK_OF(X509) *cas = X509_STORE_get1_all_certs(store);
	bool found = false;

	for (int i = 0; i < sk_X509_num(cas) && !found; i++) {
		X509 *ca = sk_X509_value(cas, i);

		found = revocations_signed_by(crl->list, ca) && certificate_spki_sha256(ca, spki_sha256) == STATUS_OK;
	}
	sk_X509_pop_free(cas, X509_free);
	ERR_clear_error();
	return found;
}

bool crl_needs_level3(const struct crl *crl)
{
	return X509_CRL_get_ext_by_critical(crl->list, 1, -1) >= 0;
}

int crl_compare(const struct crl *a, const struct crl *b)
{
	const size_t left = strlen(a->summary.number);
	const size_t right = strlen(b->summary.number);

	return left != right ? (left > right) - (left < right) : strcmp(a->summary.number, b->summary.number);
}
