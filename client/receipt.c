#include "client/receipt.h"

#include <assert.h>
#include <inttypes.h>
#include <openssl/x509.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/text.h"
#include "wire/certificate.h"

struct bytes receipt_statement(struct bytes signed_part, uint8_t out[ERASE_STATEMENT_MAX])
{
	uint8_t digest[SHA256_SIZE];
	struct packer packer;

	sha256_of(signed_part, digest);
	pack_init(&packer, out, ERASE_STATEMENT_MAX);
	pack_text(&packer, "domicile erasure receipt");
	pack_raw(&packer, digest, sizeof(digest));
	assert(!packer.overflow);
	return pack_result(&packer);
}

static void encode_signed_part(const struct receipt *receipt, struct bytes certificate, struct packer *packer)
{
	pack_u8(packer, RECEIPT_VERSION);
	pack_bytes(packer, receipt->encoded_request);
	pack_raw(packer, receipt->salt, sizeof(receipt->salt));
	pack_u64(packer, receipt->deleted);
	for (uint32_t i = 0; i < receipt->request.node_count; i++)
		erase_outcome_encode(&receipt->outcomes[i], packer);
	pack_bytes(packer, certificate);
}

static enum status seal_with(
	const struct receipt *receipt, struct bytes certificate, EVP_PKEY *key, uint8_t **evidence, size_t *size)
{
	uint8_t statement[ERASE_STATEMENT_MAX], signature[ERASE_SIGNATURE_MAX];
	size_t signature_size;
	struct packer packer;

	pack_init(&packer, NULL, 0);
	encode_signed_part(receipt, certificate, &packer);
	const size_t capacity = packer.size + sizeof(uint32_t) + sizeof(signature);
	uint8_t *data = malloc(capacity);
	if (data == NULL)
		return STATUS_NO_MEMORY;
	pack_init(&packer, data, capacity);
	encode_signed_part(receipt, certificate, &packer);
	const enum status status = certificate_sign(
		key, receipt_statement(pack_result(&packer), statement), signature, sizeof(signature), &signature_size);
	if (status != STATUS_OK) {
		free(data);
		return status;
	}
	pack_bytes(&packer, bytes_of(signature, signature_size));
	*evidence = data;
	*size = packer.size;
	return STATUS_OK;
}

enum status receipt_seal(
	const struct receipt *receipt, X509 *certificate, EVP_PKEY *key, uint8_t **evidence, size_t *size)
{
	unsigned char *der = NULL;
	const int der_size = certificate == NULL || key == NULL ? 0 : i2d_X509(certificate, &der);
	enum status status = STATUS_INVALID;

	if (der_size > 0 && der_size <= ERASE_CERTIFICATE_MAX)
		status = seal_with(receipt, bytes_of(der, (size_t)der_size), key, evidence, size);
	OPENSSL_free(der);
	return status;
}

enum status receipt_decode(struct bytes evidence, struct receipt *receipt)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, evidence);
	if (unpack_u8(&unpacker) != RECEIPT_VERSION)
		return STATUS_INVALID;
	receipt->encoded_request = unpack_bytes(&unpacker, evidence.size);
	const struct bytes salt = unpack_raw(&unpacker, ERASE_SALT_SIZE);
	if (unpacker.bad || erase_request_decode(receipt->encoded_request, &receipt->request) != STATUS_OK)
		return STATUS_INVALID;
	memcpy(receipt->salt, salt.data, ERASE_SALT_SIZE);
	receipt->deleted = unpack_u64(&unpacker);
	for (uint32_t i = 0; i < receipt->request.node_count; i++)
		erase_outcome_decode(&unpacker, &receipt->outcomes[i]);
	receipt->certificate = unpack_bytes(&unpacker, ERASE_CERTIFICATE_MAX);
	receipt->signature = unpack_bytes(&unpacker, ERASE_SIGNATURE_MAX);
	if (!unpack_end(&unpacker) || (receipt->deleted > INT64_MAX && receipt->deleted != RECEIPT_UNCOUNTED))
		return STATUS_INVALID;
	receipt->signed_part = bytes_of(evidence.data, evidence.size - sizeof(uint32_t) - receipt->signature.size);
	return STATUS_OK;
}

uint32_t receipt_unconfirmed(const struct receipt *receipt)
{
	uint32_t count = 0;

	for (uint32_t i = 0; i < receipt->request.node_count; i++)
		count += !receipt->outcomes[i].confirmed;
	return count;
}

/* Walks what the nodes state about backup targets. */
struct target_walk {
	const struct receipt *receipt;
	uint32_t node; /* The next one. */
	struct unpacker entries;
};

static bool next_target(struct target_walk *walk, struct erase_backups *entry)
{
	while (!erase_backups_next(&walk->entries, entry)) {
		if (walk->node == walk->receipt->request.node_count)
			return false;
		const struct erase_outcome *outcome = &walk->receipt->outcomes[walk->node++];

		unpack_init(&walk->entries, outcome->confirmed ? outcome->confirmation.backups : bytes_of(NULL, 0));
	}
	return true;
}

bool receipt_unexcluded(const struct receipt *receipt, struct erase_backups *target)
{
	for (struct target_walk walk = { .receipt = receipt }; next_target(&walk, target);)
		if (!target->excluded)
			return true;
	return false;
}

/* Combines the statements about the first target whose name sorts after `after`. It has the exclusion only if no node
 * says otherwise, and the longest list of backups counts. False if there is no such target. */
static bool merge_target(const struct receipt *receipt, struct bytes after, struct erase_backups *merged)
{
	struct erase_backups entry;
	bool found = false;

	for (struct target_walk walk = { .receipt = receipt }; next_target(&walk, &entry);) {
		const int order = found ? bytes_compare(entry.target, merged->target) : -1;

		if (order > 0 || bytes_compare(entry.target, after) <= 0)
			continue;
		const bool excluded = entry.excluded && (order < 0 || merged->excluded);
		const struct bytes problem = order < 0 || !entry.excluded ? entry.problem : merged->problem;

		if (order < 0 || (entry.listed && (!merged->listed || entry.count > merged->count)))
			*merged = entry;
		merged->excluded = excluded;
		merged->problem = problem;
		found = true;
	}
	return found;
}

/* --- JSON --- */

static void print_text(FILE *out, const char *before, struct bytes text)
{
	fprintf(out, "%s\"", before);
	for (size_t i = 0; i < text.size; i++) {
		const uint8_t byte = ((const uint8_t *)text.data)[i];

		if (byte < ' ' || byte > '~' || byte == '"' || byte == '\\')
			fprintf(out, "\\u%04x", byte);
		else
			fputc(byte, out);
	}
	fputc('"', out);
}

static void print_hex(FILE *out, const char *before, const uint8_t *data, size_t size)
{
	char hex[2 * SHA256_SIZE + 1];

	hex_encode(hex, sizeof(hex), bytes_of(data, size));
	fprintf(out, "%s\"%s\"", before, hex);
}

static void print_time(FILE *out, const char *before, uint64_t wall_us)
{
	const time_t seconds = (time_t)(wall_us / 1000000);
	char text[64] = "";
	struct tm parts;

	if (gmtime_r(&seconds, &parts) != NULL)
		strftime(text, sizeof(text), "%Y-%m-%dT%H:%M:%S", &parts);
	fprintf(out, "%s\"%s.%06uZ\"", before, text, (unsigned)(wall_us % 1000000));
}

static void print_policies(FILE *out, const struct erase_request *request)
{
	fputs(",\n  \"policies\": [", out);
	for (uint32_t i = 0; i < request->policy_count; i++) {
		const struct erase_policy *policy = &request->policies[i];

		fprintf(out, "%s\n    {\"id\": \"%" PRIu64 "\"", i > 0 ? "," : "", policy->id);
		print_text(out, ", \"name\": ", policy->name);
		if (policy->shard == 0)
			fputs(", \"shard\": null}", out);
		else
			fprintf(out, ", \"shard\": \"%" PRIu64 "\"}", policy->shard);
	}
	fputs("\n  ]", out);
}

static void print_nodes(FILE *out, const struct receipt *receipt)
{
	fputs(",\n  \"nodes\": [", out);
	for (uint32_t i = 0; i < receipt->request.node_count; i++) {
		const struct erase_outcome *outcome = &receipt->outcomes[i];

		fprintf(out, "%s\n    {\"node\": \"%" PRIu64 "\"", i > 0 ? "," : "", receipt->request.nodes[i].id);
		print_text(out, ", \"place\": ", receipt->request.nodes[i].place);
		if (outcome->confirmed) {
			fprintf(out, ", \"confirmed\": true, \"replicas\": %" PRIu32, outcome->confirmation.replicas);
			print_time(out, ", \"started_at\": ", outcome->confirmation.started_us);
			print_time(out, ", \"erased_at\": ", outcome->confirmation.erased_us);
		} else {
			print_text(out, ", \"confirmed\": false, \"reason\": ", outcome->reason);
		}
		fputc('}', out);
	}
	fputs("\n  ]", out);
}

static void print_holders(FILE *out, const struct erase_backups *target)
{
	if (!target->listed) {
		fputs(", \"count\": null, \"ids\": null, \"held_until\": null", out);
		return;
	}
	fprintf(out, ", \"count\": %" PRIu32 ", \"ids\": [", target->count);
	for (uint32_t i = 0; i < erase_backups_named(target); i++)
		print_text(out, i > 0 ? ", " : "", target->labels[i]);
	if (target->until_us == 0)
		fputs("], \"held_until\": null", out);
	else
		print_time(out, "], \"held_until\": ", target->until_us);
}

static void print_backups(FILE *out, const struct receipt *receipt)
{
	struct bytes after = { 0 };

	fputs(",\n  \"backups\": [", out);
	for (struct erase_backups target = { 0 }; merge_target(receipt, after, &target); after = target.target) {
		print_text(out, after.size > 0 ? ",\n    {\"target\": " : "\n    {\"target\": ", target.target);
		print_text(out, ", \"place\": ", target.place);
		fprintf(out, ", \"exclusion_stored\": %s", target.excluded ? "true" : "false");
		print_holders(out, &target);
		if (target.keep_s == 0)
			fputs(", \"keep_s\": null", out);
		else
			fprintf(out, ", \"keep_s\": %" PRIu32, target.keep_s);
		if (!target.excluded || !target.listed)
			print_text(out, ", \"reason\": ", target.problem);
		fputc('}', out);
	}
	fputs(after.size > 0 ? "\n  ]" : "]", out);
}

static void print_evidence(FILE *out, struct bytes evidence)
{
	enum { PIECE = 3 * 256 };
	char text[PIECE / 3 * 4 + 1];

	fputs(",\n  \"evidence\": \"", out);
	for (size_t at = 0; at < evidence.size; at += PIECE) {
		const size_t size = evidence.size - at < PIECE ? evidence.size - at : PIECE;

		base64_encode(text, sizeof(text), bytes_of((const uint8_t *)evidence.data + at, size));
		fputs(text, out);
	}
	fputc('"', out);
}

char *receipt_render(const struct receipt *receipt, struct bytes evidence)
{
	const struct erase_request *request = &receipt->request;
	struct erase_backups target;
	const bool complete = receipt_unconfirmed(receipt) == 0 && !receipt_unexcluded(receipt, &target);
	char *json = NULL;
	size_t size;
	FILE *out = open_memstream(&json, &size);

	if (out == NULL)
		return NULL;
	fprintf(out, "{\n  \"kind\": \"" RECEIPT_KIND "\",\n  \"v\": %d", RECEIPT_VERSION);
	print_text(out, ",\n  \"cluster\": ", request->cluster_name);
	print_hex(out, ",\n  \"cluster_id\": ", request->cluster, sizeof(request->cluster));
	fprintf(out, ",\n  \"complete\": %s", complete ? "true" : "false");
	print_text(out, ",\n  \"erased\": {\"kind\": ", bytes_text(erase_kind_name(request->kind)));
	print_hex(out, ", \"salt\": ", receipt->salt, sizeof(receipt->salt));
	print_hex(out, ", \"sha256\": ", request->name_digest, SHA256_SIZE);
	if (receipt->deleted == RECEIPT_UNCOUNTED)
		fputs("},\n  \"keys_deleted\": null", out);
	else
		fprintf(out, "},\n  \"keys_deleted\": %" PRIu64, receipt->deleted);
	print_text(out, ",\n  \"requested_by\": {\"place\": ", request->requester_place);
	print_text(out, ", \"name\": ", request->requester_name);
	fputc('}', out);
	print_policies(out, request);
	print_nodes(out, receipt);
	print_backups(out, receipt);
	print_evidence(out, evidence);
	fputs("\n}\n", out);
	const bool failed = ferror(out) != 0;
	if (fclose(out) != 0 || failed) {
		free(json);
		return NULL;
	}
	return json;
}
