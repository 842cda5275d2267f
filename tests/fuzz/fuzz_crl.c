/* Fuzzes the decoder of published CRLs and of their summaries, and the repair of PEM text. Random bytes are rarely
 * valid DER, so the input is also applied, as pairs of offset and value, to a valid CRL. */
#include <assert.h>
#include <openssl/x509v3.h>
#include <stdlib.h>
#include <string.h>

#include "base/pack.h"
#include "wire/crl.h"
#include "wire/pem.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Version 2, issuer CN=ca, one revoked serial, an authority key identifier, number 5 and a dummy signature. */
static const uint8_t valid[] = { 0x30, 0x81, 0x85, 0x30, 0x73, 0x02, 0x01, 0x01, 0x30, 0x0a, 0x06, 0x08, 0x2a, 0x86,
	0x48, 0xce, 0x3d, 0x04, 0x03, 0x02, 0x30, 0x0d, 0x31, 0x0b, 0x30, 0x09, 0x06, 0x03, 0x55, 0x04, 0x03, 0x0c,
	0x02, 0x63, 0x61, 0x17, 0x0d, 0x32, 0x36, 0x30, 0x31, 0x30, 0x31, 0x30, 0x30, 0x30, 0x30, 0x30, 0x30, 0x5a,
	0x17, 0x0d, 0x32, 0x36, 0x30, 0x34, 0x30, 0x31, 0x30, 0x30, 0x30, 0x30, 0x30, 0x30, 0x5a, 0x30, 0x14, 0x30,
	0x12, 0x02, 0x01, 0x07, 0x17, 0x0d, 0x32, 0x36, 0x30, 0x31, 0x30, 0x31, 0x30, 0x30, 0x30, 0x30, 0x30, 0x30,
	0x5a, 0xa0, 0x1f, 0x30, 0x1d, 0x30, 0x0f, 0x06, 0x03, 0x55, 0x1d, 0x23, 0x04, 0x08, 0x30, 0x06, 0x80, 0x04,
	0x01, 0x02, 0x03, 0x04, 0x30, 0x0a, 0x06, 0x03, 0x55, 0x1d, 0x14, 0x04, 0x03, 0x02, 0x01, 0x05, 0x30, 0x0a,
	0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x04, 0x03, 0x02, 0x03, 0x02, 0x00, 0x01 };

static void check_summary(const struct crl_summary *summary)
{
	uint8_t packed[2 * sizeof(*summary)];
	struct crl_summary again;
	struct unpacker unpacker;
	struct packer packer;

	pack_init(&packer, packed, sizeof(packed));
	crl_summary_encode(summary, &packer);
	unpack_init(&unpacker, pack_result(&packer));
	crl_summary_decode(&unpacker, &again);
	if (packer.overflow || !unpack_end(&unpacker))
		abort();
	assert(strcmp(again.number, summary->number) == 0 && again.revoked == summary->revoked);
	assert(again.issued_s == summary->issued_s && again.expires_s == summary->expires_s);
}

static bool decode(struct bytes der)
{
	const char *why = NULL;
	struct crl crl;

	if (crl_decode(der, &crl, &why) != STATUS_OK) {
		assert(why != NULL && crl.list == NULL && crl.der == NULL);
		return false;
	}
	const char *number = crl.summary.number;
	assert(bytes_equal(buffer_bytes(crl.der), der));
	/* crl_compare() relies on plain decimals without leading zeros. */
	assert(number[0] != '\0' && number[strspn(number, "0123456789")] == '\0');
	assert(number[0] != '0' || number[1] == '\0');
	for (int at = -1; (at = X509_CRL_get_ext_by_critical(crl.list, 1, at)) >= 0;)
		assert(OBJ_obj2nid(X509_EXTENSION_get_object(X509_CRL_get_ext(crl.list, at))) ==
			NID_issuing_distribution_point);
	check_summary(&crl.summary);
	crl_free(&crl);
	return true;
}

static void check_pem(struct bytes text)
{
	struct buffer *lines = pem_normalize(text);

	assert(lines->size == 0 || lines->data[lines->size - 1] == '\n');
	assert(memchr(lines->data, '\r', lines->size) == NULL && memchr(lines->data, '\0', lines->size) == NULL);
	buffer_unref(lines);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	uint8_t edited[sizeof(valid)];
	struct crl_summary summary;
	struct unpacker unpacker;

	(void)decode(bytes_of(data, size));
	check_pem(bytes_of(data, size));
	memcpy(edited, valid, sizeof(valid));
	for (size_t i = 0; i + 1 < size; i += 2)
		edited[data[i] % sizeof(edited)] = data[i + 1];
	if (!decode(bytes_of(edited, sizeof(edited))) && size < 2)
		abort(); /* The unedited CRL must be accepted. */
	unpack_init(&unpacker, bytes_of(data, size));
	crl_summary_decode(&unpacker, &summary);
	if (!unpacker.bad)
		check_summary(&summary);
	return 0;
}
