/* See client/erasure/receipt_verify.h. */
#include "client/erasure/receipt_verify.h"

#include <openssl/err.h>
#include <openssl/x509.h>
#include <string.h>

#include "wire/trust.h"

struct verification {
	X509 *const *cas;
	size_t ca_count;
	struct receipt_fault *fault;
};

static bool is_trusted(const struct verification *check, X509 *certificate, const struct certificate_name *name)
{
	for (size_t i = 0; i < check->ca_count; i++) {
		EVP_PKEY *key = X509_get0_pubkey(check->cas[i]);

		if (key != NULL && trust_ca_covers(check->cas[i], name) && X509_verify(certificate, key) == 1)
			return true;
	}
	return false;
}

struct signer {
	struct bytes cluster, place;
	struct bytes name; /* Empty for a node. */
	struct bytes certificate, statement, signature;
};

static bool names_signer(const struct certificate_name *name, const struct signer *signer)
{
	return bytes_equal(signer->cluster, bytes_text(name->cluster)) &&
	       bytes_equal(signer->place, bytes_text(name->place)) &&
	       bytes_equal(signer->name, bytes_text(name->role == CERTIFICATE_NODE ? "" : name->name));
}

static bool check_signer(const struct verification *check, const struct signer *signer)
{
	const unsigned char *at = signer->certificate.data;
	X509 *certificate = signer->certificate.size == 0 ? NULL : d2i_X509(NULL, &at, (long)signer->certificate.size);
	struct receipt_fault *fault = check->fault;
	struct certificate_name name;
	const char *why;

	*fault = (struct receipt_fault){ .role = signer->name.size > 0 ? "requester" : "node",
		.who = signer->name.size > 0 ? signer->name : signer->place };
	if (certificate == NULL || certificate_name_of(certificate, &name, &why) != STATUS_OK ||
		!names_signer(&name, signer)) {
		fault->problem = "the certificate is not its own";
	} else if (certificate_signed(certificate, signer->statement, signer->signature) != STATUS_OK) {
		fault->problem = "the signature does not match";
	} else if (!is_trusted(check, certificate, &name)) {
		fault->problem = "the certificate is not signed by a trusted CA of its region";
		fault->untrusted = true;
	}
	X509_free(certificate);
	ERR_clear_error(); /* Left in the queue, they would fail this thread's next TLS call. */
	return fault->problem == NULL;
}

bool receipt_verify_signatures(
	const struct receipt *receipt, X509 *const cas[], size_t ca_count, struct receipt_fault *fault)
{
	const struct verification check = { cas, ca_count, fault };
	const struct erase_request *request = &receipt->request;
	uint8_t statement[ERASE_STATEMENT_MAX];
	bool valid = check_signer(&check, &(struct signer){ .cluster = request->cluster_name,
						  .place = request->requester_place,
						  .name = request->requester_name,
						  .certificate = receipt->certificate,
						  .statement = receipt_statement(receipt->signed_part, statement),
						  .signature = receipt->signature });

	for (uint32_t i = 0; valid && i < request->node_count; i++) {
		const struct erase_confirmation *confirmation = &receipt->outcomes[i].confirmation;

		if (!receipt->outcomes[i].confirmed)
			continue;
		valid = check_signer(&check, &(struct signer){ .cluster = request->cluster_name,
						     .place = request->nodes[i].place,
						     .certificate = confirmation->certificate,
						     .statement = erase_statement(receipt->encoded_request,
							     request->nodes[i].id, confirmation, statement),
						     .signature = confirmation->signature });
	}
	return valid;
}

bool receipt_is_for(const struct receipt *receipt, struct bytes name)
{
	uint8_t digest[SHA256_SIZE];

	erase_name_digest(receipt->salt, name, digest);
	return memcmp(digest, receipt->request.name_digest, SHA256_SIZE) == 0;
}
