#include "client/erasure/receipt.h"

#include <assert.h>
#include <openssl/x509.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/json_writer.h"
#include "base/time_units.h"
#include "policy/erasure/feeds.h"
#include "wire/certificate.h"

/* The evidence's version if nothing was found. Every other receipt keeps the format that all releases verify. */
enum { EVIDENCE_NOT_FOUND = 2 };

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

/* The certificate is apart, because a writer's receipt does not have it yet. */
static void signed_part_codec(struct codec codec, struct receipt *receipt, struct bytes *certificate)
{
	uint8_t version = receipt->found_nothing ? EVIDENCE_NOT_FOUND : RECEIPT_VERSION;

	codec_enum(codec, &version, RECEIPT_VERSION, EVIDENCE_NOT_FOUND);
	CODEC_SET(codec, receipt->found_nothing, version == EVIDENCE_NOT_FOUND);
	codec_bytes(codec, &receipt->encoded_request, UINT32_MAX);
	CODEC_CHECK(codec, erase_request_decode(receipt->encoded_request, &receipt->request) == STATUS_OK);
	CODEC_RAW(codec, receipt->salt);
	codec_u64(codec, &receipt->deleted);
	CODEC_CHECK(codec, receipt->deleted <= INT64_MAX || receipt->deleted == RECEIPT_UNCOUNTED);
	for (uint32_t i = 0; !codec_failed(codec) && i < receipt->request.node_count; i++)
		erase_outcome_codec(codec, &receipt->outcomes[i]);
	codec_bytes(codec, certificate, ERASE_CERTIFICATE_MAX);
}

static enum status seal_with(
	const struct receipt *receipt, struct bytes certificate, EVP_PKEY *key, uint8_t **evidence, size_t *size)
{
	uint8_t statement[ERASE_STATEMENT_MAX], signature[ERASE_SIGNATURE_MAX];
	size_t signature_size;
	struct packer packer;

	pack_init(&packer, NULL, 0);
	signed_part_codec(codec_writer(&packer), (struct receipt *)receipt, &certificate);
	const size_t capacity = packer.size + sizeof(uint32_t) + sizeof(signature);
	uint8_t *data = malloc(capacity);
	if (data == NULL)
		return STATUS_NO_MEMORY;
	pack_init(&packer, data, capacity);
	signed_part_codec(codec_writer(&packer), (struct receipt *)receipt, &certificate);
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
	signed_part_codec(codec_reader(&unpacker), receipt, &receipt->certificate);
	receipt->signature = unpack_bytes(&unpacker, ERASE_SIGNATURE_MAX);
	if (!unpack_end(&unpacker))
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

/* Each home lists the backups from before the subject's last erasure there, so the longest list is whole only if
 * none is missing. */
static bool all_have_listed(const struct receipt *receipt, struct bytes target)
{
	struct erase_backups entry;

	for (struct target_walk walk = { .receipt = receipt }; next_target(&walk, &entry);)
		if (!entry.listed && bytes_equal(entry.target, target))
			return false;
	return receipt_unconfirmed(receipt) == 0;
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
		if (entry.partial && !all_have_listed(receipt, entry.target)) {
			entry.listed = false;
			if (entry.excluded)
				entry.problem =
					bytes_text("a node that may know when the name was erased has not listed them");
		}
		const bool excluded = entry.excluded && (order < 0 || merged->excluded);
		const struct bytes problem = order < 0 || !entry.excluded ? entry.problem : merged->problem;

		if (order < 0 || (entry.listed && (!merged->listed || entry.count > merged->count)))
			*merged = entry;
		merged->excluded = excluded;
		if (!excluded || !merged->listed) /* Otherwise it is the note of the chosen entry. */
			merged->problem = problem;
		found = true;
	}
	return found;
}

/* Combines the statements about the feed with the lowest ID above `after`. Its ID is 0 if there is none. */
static struct erase_feed merge_feed(const struct receipt *receipt, uint64_t after)
{
	struct erase_feed merged = { 0 }, entry;
	struct unpacker entries;

	for (uint32_t i = 0; i < receipt->request.node_count; i++) {
		unpack_init(&entries, receipt->outcomes[i].confirmation.feeds);
		while (erase_feed_next(&entries, &entry)) {
			if (entry.id == merged.id)
				erase_feed_merge(&merged, &entry);
			else if (entry.id > after && (merged.id == 0 || entry.id < merged.id))
				merged = entry;
		}
	}
	return merged;
}

/* --- JSON --- */

static void write_time(struct json_writer *json, const char *name, uint64_t wall_us)
{
	const time_t seconds = (time_t)(wall_us / SECOND_US);
	char date[64] = "", text[sizeof(date) + 16];
	struct tm parts;

	if (gmtime_r(&seconds, &parts) != NULL)
		strftime(date, sizeof(date), "%Y-%m-%dT%H:%M:%S", &parts);
	snprintf(text, sizeof(text), "%s.%06uZ", date, (unsigned)(wall_us % SECOND_US));
	json_write_string(json, name, text);
}

static void write_policies(struct json_writer *json, const struct erase_request *request)
{
	json_begin_array(json, "policies");
	for (uint32_t i = 0; i < request->policy_count; i++) {
		const struct erase_policy *policy = &request->policies[i];

		json_begin_object(json, NULL);
		json_write_id(json, "id", policy->id);
		json_write_bytes(json, "name", policy->name);
		if (policy->shard == 0)
			json_write_null(json, "shard");
		else
			json_write_id(json, "shard", policy->shard);
		json_end(json);
	}
	json_end(json);
}

static void write_nodes(struct json_writer *json, const struct receipt *receipt)
{
	json_begin_array(json, "nodes");
	for (uint32_t i = 0; i < receipt->request.node_count; i++) {
		const struct erase_outcome *outcome = &receipt->outcomes[i];

		json_begin_object(json, NULL);
		json_write_id(json, "node", receipt->request.nodes[i].id);
		json_write_bytes(json, "place", receipt->request.nodes[i].place);
		json_write_bool(json, "confirmed", outcome->confirmed);
		if (outcome->confirmed) {
			json_write_u64(json, "replicas", outcome->confirmation.replicas);
			write_time(json, "started_at", outcome->confirmation.started_us);
			write_time(json, "erased_at", outcome->confirmation.erased_us);
		} else {
			json_write_bytes(json, "reason", outcome->reason);
		}
		json_end(json);
	}
	json_end(json);
}

static void write_holders(struct json_writer *json, const struct erase_backups *target)
{
	if (target->listed) {
		json_write_u64(json, "count", target->count);
		json_begin_array(json, "ids");
		for (uint32_t i = 0; i < erase_backups_named(target); i++)
			json_write_bytes(json, NULL, target->labels[i]);
		json_end(json);
	} else {
		json_write_null(json, "count");
		json_write_null(json, "ids");
	}
	if (target->listed && target->until_us != 0)
		write_time(json, "held_until", target->until_us);
	else
		json_write_null(json, "held_until");
}

static void write_backups(struct json_writer *json, const struct receipt *receipt)
{
	struct bytes after = { 0 };

	json_begin_array(json, "backups");
	for (struct erase_backups target = { 0 }; merge_target(receipt, after, &target); after = target.target) {
		json_begin_object(json, NULL);
		json_write_bytes(json, "target", target.target);
		json_write_bytes(json, "place", target.place);
		json_write_bool(json, "exclusion_stored", target.excluded && !target.removed);
		if (target.removed)
			json_write_bool(json, "removed", true);
		write_holders(json, &target);
		if (target.keep_s == 0)
			json_write_null(json, "keep_s");
		else
			json_write_u64(json, "keep_s", target.keep_s);
		if (!target.excluded || !target.listed)
			json_write_bytes(json, "reason", target.problem);
		else if (target.problem.size > 0)
			json_write_bytes(json, "note", target.problem);
		json_end(json);
	}
	json_end(json);
}

/* Without feeds the field is left out, so that such a receipt is the same in every release. */
static void write_feeds(struct json_writer *json, const struct receipt *receipt)
{
	struct erase_feed feed = merge_feed(receipt, 0);

	if (feed.id == 0)
		return;
	json_begin_array(json, "feeds");
	for (; feed.id != 0; feed = merge_feed(receipt, feed.id)) {
		json_begin_object(json, NULL);
		json_write_id(json, "id", feed.id);
		json_write_bytes(json, "name", feed.name);
		/* A node that has not confirmed may have the shard that matters. */
		json_write_bool(
			json, "acknowledged", erase_feed_acknowledged(&feed) && receipt_unconfirmed(receipt) == 0);
		json_write_bool(json, "lost", feed.lost);
		if (feed.kept_until_us != 0)
			write_time(json, "name_kept_until", feed.kept_until_us);
		else
			json_write_null(json, "name_kept_until");
		json_end(json);
	}
	json_end(json);
}

char *receipt_render(const struct receipt *receipt, struct bytes evidence)
{
	const struct erase_request *request = &receipt->request;
	struct erase_backups target;
	struct text text = { 0 };
	struct json_writer json = { .text = &text, .grows = true, .indented = true, .escapes = JSON_ESCAPES_BYTES };

	json_begin_object(&json, NULL);
	json_write_string(&json, "kind", RECEIPT_KIND);
	json_write_u64(&json, "v", RECEIPT_VERSION);
	json_write_bytes(&json, "cluster", request->cluster_name);
	json_write_hex(&json, "cluster_id", bytes_of(request->cluster, sizeof(request->cluster)));
	json_write_bool(&json, "complete", receipt_unconfirmed(receipt) == 0 && !receipt_unexcluded(receipt, &target));
	json_begin_object(&json, "erased");
	json_write_bytes(&json, "kind", bytes_text(erase_kind_name(request->kind)));
	json_write_hex(&json, "salt", bytes_of(receipt->salt, sizeof(receipt->salt)));
	json_write_hex(&json, "sha256", bytes_of(request->name_digest, SHA256_SIZE));
	json_end(&json);
	if (receipt->deleted == RECEIPT_UNCOUNTED)
		json_write_null(&json, "keys_deleted");
	else
		json_write_u64(&json, "keys_deleted", receipt->deleted);
	if (receipt->found_nothing)
		json_write_bool(&json, "found", false);
	json_begin_object(&json, "requested_by");
	json_write_bytes(&json, "place", request->requester_place);
	json_write_bytes(&json, "name", request->requester_name);
	json_end(&json);
	write_policies(&json, request);
	write_nodes(&json, receipt);
	write_backups(&json, receipt);
	write_feeds(&json, receipt);
	json_write_base64(&json, "evidence", evidence);
	json_end(&json);
	if (!json.out_of_memory)
		return text.data;
	free(text.data);
	return NULL;
}
