#include "tools/audit/receipt_check.h"

#include <openssl/x509.h>
#include <stdlib.h>
#include <string.h>

#include "client/receipt.h"
#include "tools/audit/cmd_audit.h"
#include "tools/cli/errors.h"
#include "tools/cli/form.h"
#include "tools/cli/output.h"
#include "tools/cli/receipt_view.h"
#include "wire/trust.h"

static const char altered[] = "get an unmodified copy of the receipt";

static bool is_receipt(const json_t *file)
{
	return strcmp(field_text(file, "kind"), RECEIPT_KIND) == 0 || json_object_get(file, "evidence") != NULL;
}

bool receipt_wanted(const struct invocation *invocation, const json_t *file)
{
	return is_receipt(file) || flag_given(invocation, "key");
}

static bool is_trusted(const struct trusted *trusted, X509 *certificate, const struct certificate_name *name)
{
	for (unsigned i = 0; i < trusted->count; i++) {
		X509 *ca = trusted->at[i].certificate;
		EVP_PKEY *key = X509_get0_pubkey(ca);

		if (key != NULL && X509_verify(certificate, key) == 1 && trust_ca_covers(ca, name))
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

static int check_signer(const struct invocation *invocation, const struct trusted *trusted, const struct signer *signer)
{
	const unsigned char *at = signer->certificate.data;
	X509 *certificate = signer->certificate.size == 0 ? NULL : d2i_X509(NULL, &at, (long)signer->certificate.size);
	const char *problem = NULL, *fix = altered, *why;
	struct certificate_name name;

	if (certificate == NULL || certificate_name_of(certificate, &name, &why) != STATUS_OK ||
		!names_signer(&name, signer)) {
		problem = "the certificate is not its own";
	} else if (certificate_signed(certificate, signer->statement, signer->signature) != STATUS_OK) {
		problem = "the signature does not match";
	} else if (!is_trusted(trusted, certificate, &name)) {
		problem = "the certificate is not signed by a trusted CA of its region";
		fix = "pass --cas the CA certificates that the cluster had when the receipt was made";
	}
	X509_free(certificate);
	if (problem == NULL)
		return EXIT_OK;
	const struct bytes who = signer->name.size > 0 ? signer->name : signer->place;
	char *text = form_encode(FORM_ESCAPE, who);
	const int code = fail(invocation, "DOM-E002", "the receipt failed verification", fix, "%s %s: %s",
		signer->name.size > 0 ? "requester" : "node", text, problem);
	free(text);
	return code;
}

static int check_signatures(
	const struct invocation *invocation, const struct trusted *trusted, const struct receipt *receipt)
{
	const struct erase_request *request = &receipt->request;
	uint8_t statement[ERASE_STATEMENT_MAX];
	int code = check_signer(invocation, trusted,
		&(struct signer){ .cluster = request->cluster_name,
			.place = request->requester_place,
			.name = request->requester_name,
			.certificate = receipt->certificate,
			.statement = receipt_statement(receipt->signed_part, statement),
			.signature = receipt->signature });

	for (uint32_t i = 0; code == EXIT_OK && i < request->node_count; i++) {
		const struct erase_confirmation *confirmation = &receipt->outcomes[i].confirmation;

		if (!receipt->outcomes[i].confirmed)
			continue;
		code = check_signer(invocation, trusted,
			&(struct signer){ .cluster = request->cluster_name,
				.place = request->nodes[i].place,
				.certificate = confirmation->certificate,
				.statement = erase_statement(
					receipt->encoded_request, request->nodes[i].id, confirmation, statement),
				.signature = confirmation->signature });
	}
	return code;
}

/* Compares JSON values, so that reformatting the file or storing it in a database does not invalidate it. */
static bool matches_evidence(const json_t *file, const struct receipt *receipt, struct bytes evidence)
{
	char *text = receipt_render(receipt, evidence);
	json_t *expected = text == NULL ? NULL : json_loads(text, 0, NULL);
	const bool equal = expected != NULL && json_equal(file, expected);

	json_decref(expected);
	free(text);
	return equal;
}

static int check_names(const struct invocation *invocation, const struct receipt *receipt)
{
	int code = EXIT_OK;

	for (int at = -1; code == EXIT_OK && (at = flag_next(invocation, "key", at)) >= 0;) {
		uint8_t digest[SHA256_SIZE];
		struct owned_bytes name;

		code = argument_key(invocation, invocation->given[at].value, &name);
		if (code != EXIT_OK)
			break;
		erase_name_digest(receipt->salt, owned(&name), digest);
		free(name.data);
		if (memcmp(digest, receipt->request.name_digest, SHA256_SIZE) != 0)
			code = fail(invocation, "DOM-E003", "the receipt is valid, but for another name",
				"give --key exactly the name that was erased", "it is not for the %s '%s'",
				erase_kind_name(receipt->request.kind), invocation->given[at].value);
	}
	return code;
}

static int report_unexcluded(const struct invocation *invocation, const struct receipt *receipt)
{
	struct erase_backups target;

	if (!receipt_unexcluded(receipt, &target))
		return EXIT_OK;
	char *name = form_encode(FORM_ESCAPE, target.target);
	const int code = fail(invocation, "DOM-E001", "the receipt is valid, but the erasure is incomplete",
		"see the `reason` of that target in the receipt, and erase again once that is resolved",
		"backup target %s did not get the exclusion", name);
	free(name);
	return code;
}

static int report_unconfirmed(const struct invocation *invocation, const json_t *file, const struct receipt *receipt)
{
	uint32_t first = 0;

	if (receipt_unconfirmed(receipt) == 0)
		return report_unexcluded(invocation, receipt);
	while (receipt->outcomes[first].confirmed)
		first++;
	return fail(invocation, "DOM-E001", "the receipt is valid, but the erasure is incomplete",
		"repeat the erasure to get a complete receipt", "%u of %u nodes did not confirm, including %s",
		receipt_unconfirmed(receipt), receipt->request.node_count,
		field_text(json_array_get(json_object_get(file, "nodes"), first), "place"));
}

static int check_evidence(const struct invocation *invocation, json_t *file, struct bytes evidence)
{
	static struct receipt receipt;
	struct trusted trusted;

	if (receipt_decode(evidence, &receipt) != STATUS_OK)
		return fail(invocation, "DOM-E002", "the receipt failed verification",
			"get an unmodified copy, or check it with the domctl version that created it",
			"its evidence is missing or malformed");
	if (!matches_evidence(file, &receipt, evidence))
		return fail(invocation, "DOM-E002", "the receipt failed verification", altered,
			"its fields differ from its signed evidence");
	int code = audit_trust(invocation, &trusted);
	if (code != EXIT_OK)
		return code;
	code = check_signatures(invocation, &trusted, &receipt);
	trusted_free(&trusted);
	if (code == EXIT_OK)
		code = check_names(invocation, &receipt);
	if (code != EXIT_OK)
		return code;
	receipt_show(invocation, file, true);
	return report_unconfirmed(invocation, file, &receipt);
}

/* What `-o json` prints around a receipt. Any other field could pass for a verified one. */
static bool is_envelope(const json_t *file)
{
	static const char *const fields[] = { "kind", "v", "cluster", "as_of", "items" };
	const size_t count = sizeof(fields) / sizeof(fields[0]);
	const json_t *items = json_object_get(file, "items");

	for (size_t i = 0; i < count; i++)
		if (json_object_get(file, fields[i]) == NULL)
			return false;
	return json_object_size(file) == count && json_array_size(items) == 1 &&
	       json_equal(json_object_get(file, "cluster"), json_object_get(json_array_get(items, 0), "cluster"));
}

int receipt_check(const struct invocation *invocation, json_t *file)
{
	json_t *receipt = is_envelope(file) ? json_array_get(json_object_get(file, "items"), 0) : file;
	struct owned_bytes evidence = { 0 };
	const char *why;

	if (!is_receipt(file))
		return fail(invocation, "DOM-U003", "--key applies only to an erasure receipt", "leave out --key",
			"%s is not a receipt", invocation->arguments[0]);
	if (!form_decode(FORM_BASE64, field_text(receipt, "evidence"), &evidence, &why))
		evidence = (struct owned_bytes){ 0 };
	const int code = check_evidence(invocation, receipt, owned(&evidence));
	free(evidence.data);
	return code;
}
