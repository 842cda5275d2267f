#include "policy/erase_request.h"

#include <assert.h>
#include <string.h>

#include "policy/erase_backups.h"

enum { PREFIX_SIZE_MAX = 4096, REQUEST_VERSION = 1, REQUEST_SIZE_MAX = 128 << 10, REQUESTER_NAME_MAX = 64 };

const char *erase_kind_name(uint8_t kind)
{
	static const char *const names[] = { [ERASE_KEY] = "key",
		[ERASE_PREFIX] = "prefix",
		[ERASE_SUBJECT] = "subject",
		[ERASE_OLD_HOME] = "old-home" };

	return kind < sizeof(names) / sizeof(names[0]) ? names[kind] : NULL;
}

void erase_name_digest(const uint8_t salt[ERASE_SALT_SIZE], struct bytes name, uint8_t digest[SHA256_SIZE])
{
	struct sha256 sha256;

	sha256_init(&sha256);
	sha256_add(&sha256, bytes_of(salt, ERASE_SALT_SIZE));
	sha256_add(&sha256, name);
	sha256_end(&sha256, digest);
}

void erase_request_encode(const struct erase_request *request, struct packer *packer)
{
	pack_u8(packer, REQUEST_VERSION);
	pack_raw(packer, request->cluster, sizeof(request->cluster));
	pack_bytes(packer, request->cluster_name);
	pack_u8(packer, request->kind);
	pack_raw(packer, request->name_digest, SHA256_SIZE);
	pack_u64(packer, request->name_hash.low);
	pack_u64(packer, request->name_hash.high);
	pack_u32(packer, request->prefix_size);
	pack_bytes(packer, request->requester_place);
	pack_bytes(packer, request->requester_name);
	pack_u64(packer, request->map_epoch);
	pack_u64(packer, request->last_move);
	pack_u32(packer, request->policy_count);
	for (uint32_t i = 0; i < request->policy_count; i++) {
		pack_u64(packer, request->policies[i].id);
		pack_u64(packer, request->policies[i].shard);
		pack_bytes(packer, request->policies[i].name);
	}
	pack_u32(packer, request->node_count);
	for (uint32_t i = 0; i < request->node_count; i++) {
		pack_u64(packer, request->nodes[i].id);
		pack_bytes(packer, request->nodes[i].place);
	}
}

static void unpack_array(struct unpacker *unpacker, uint8_t *out, size_t size)
{
	const struct bytes bytes = unpack_raw(unpacker, size);

	if (bytes.data != NULL && bytes.size == size)
		memcpy(out, bytes.data, size);
}

static bool decode_policies(struct unpacker *unpacker, struct erase_request *request)
{
	request->policy_count = unpack_u32(unpacker);
	if (request->policy_count == 0 || request->policy_count > ERASE_POLICIES_MAX)
		return false;
	for (uint32_t i = 0; i < request->policy_count; i++) {
		request->policies[i].id = unpack_u64(unpacker);
		request->policies[i].shard = unpack_u64(unpacker);
		request->policies[i].name = unpack_bytes(unpacker, POLICY_NAME_MAX - 1);
	}
	return true;
}

static bool decode_nodes(struct unpacker *unpacker, struct erase_request *request)
{
	request->node_count = unpack_u32(unpacker);
	if (request->node_count == 0 || request->node_count > MAP_NODES_MAX)
		return false;
	for (uint32_t i = 0; i < request->node_count; i++) {
		request->nodes[i].id = unpack_u64(unpacker);
		request->nodes[i].place = unpack_bytes(unpacker, PLACE_TEXT_MAX - 1);
		if (request->nodes[i].id <= (i > 0 ? request->nodes[i - 1].id : 0))
			return false;
	}
	return true;
}

enum status erase_request_decode(struct bytes bytes, struct erase_request *request)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, bytes);
	if (unpack_u8(&unpacker) != REQUEST_VERSION)
		return STATUS_INVALID;
	unpack_array(&unpacker, request->cluster, sizeof(request->cluster));
	request->cluster_name = unpack_bytes(&unpacker, CLUSTER_NAME_MAX - 1);
	request->kind = unpack_u8(&unpacker);
	unpack_array(&unpacker, request->name_digest, SHA256_SIZE);
	request->name_hash.low = unpack_u64(&unpacker);
	request->name_hash.high = unpack_u64(&unpacker);
	request->prefix_size = unpack_u32(&unpacker);
	if (request->prefix_size > PREFIX_SIZE_MAX || (request->prefix_size > 0) != (request->kind == ERASE_PREFIX))
		return STATUS_INVALID;
	request->requester_place = unpack_bytes(&unpacker, PLACE_TEXT_MAX - 1);
	request->requester_name = unpack_bytes(&unpacker, REQUESTER_NAME_MAX - 1);
	request->map_epoch = unpack_u64(&unpacker);
	request->last_move = unpack_u64(&unpacker);
	if (!decode_policies(&unpacker, request) || !decode_nodes(&unpacker, request))
		return STATUS_INVALID;
	return unpack_end(&unpacker) && erase_kind_name(request->kind) != NULL ? STATUS_OK : STATUS_INVALID;
}

/* The form with evidence begins with an empty request, which the earlier form never has. */
void erase_poll_encode(
	struct bytes request, struct erase_start start, const struct erase_query *query, struct packer *packer)
{
	if (query->evidence) {
		pack_bytes(packer, bytes_of(NULL, 0));
		pack_u64(packer, query->subject.low);
		pack_u64(packer, query->subject.high);
		pack_u64(packer, query->home);
		pack_u64(packer, query->waived);
	}
	pack_bytes(packer, request);
	pack_u64(packer, start.boot);
	pack_u64(packer, start.ns);
	pack_raw(packer, query->known.data, query->known.size);
}

enum status erase_poll_decode(
	struct bytes body, struct bytes *request, struct erase_start *start, struct erase_query *query)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, body);
	*request = unpack_bytes(&unpacker, REQUEST_SIZE_MAX);
	*query = (struct erase_query){ .evidence = request->size == 0 };
	if (query->evidence) {
		query->subject.low = unpack_u64(&unpacker);
		query->subject.high = unpack_u64(&unpacker);
		query->home = unpack_u64(&unpacker);
		query->waived = unpack_u64(&unpacker);
		*request = unpack_bytes(&unpacker, REQUEST_SIZE_MAX);
	}
	start->boot = unpack_u64(&unpacker);
	start->ns = unpack_u64(&unpacker);
	query->known = unpack_raw(&unpacker, unpacker.size - unpacker.at);
	return unpack_end(&unpacker) && query->known.size <= PREFIX_SIZE_MAX ? STATUS_OK : STATUS_INVALID;
}

static void encode_claims(const struct erase_confirmation *confirmation, struct packer *packer)
{
	pack_u64(packer, confirmation->started_us);
	pack_u64(packer, confirmation->erased_us);
	pack_u32(packer, confirmation->replicas);
}

struct bytes erase_statement(struct bytes request, uint64_t node, const struct erase_confirmation *confirmation,
	uint8_t out[ERASE_STATEMENT_MAX])
{
	uint8_t digest[SHA256_SIZE];
	struct packer packer;

	sha256_of(request, digest);
	pack_init(&packer, out, ERASE_STATEMENT_MAX);
	pack_text(&packer, "domicile erasure confirmation");
	pack_raw(&packer, digest, sizeof(digest));
	pack_u64(&packer, node);
	encode_claims(confirmation, &packer);
	sha256_of(confirmation->backups, digest);
	pack_raw(&packer, digest, sizeof(digest));
	assert(!packer.overflow);
	return pack_result(&packer);
}

void erase_outcome_encode(const struct erase_outcome *outcome, struct packer *packer)
{
	pack_u8(packer, outcome->confirmed);
	if (!outcome->confirmed) {
		assert(outcome->reason.size <= ERASE_REASON_MAX);
		pack_bytes(packer, outcome->reason);
		return;
	}
	encode_claims(&outcome->confirmation, packer);
	pack_bytes(packer, outcome->confirmation.backups);
	pack_bytes(packer, outcome->confirmation.certificate);
	pack_bytes(packer, outcome->confirmation.signature);
}

void erase_outcome_decode(struct unpacker *unpacker, struct erase_outcome *outcome)
{
	const uint8_t confirmed = unpack_u8(unpacker);

	*outcome = (struct erase_outcome){ .confirmed = confirmed == 1 };
	if (confirmed > 1)
		unpacker->bad = true;
	if (!outcome->confirmed) {
		outcome->reason = unpack_bytes(unpacker, ERASE_REASON_MAX);
		return;
	}
	outcome->confirmation.started_us = unpack_u64(unpacker);
	outcome->confirmation.erased_us = unpack_u64(unpacker);
	outcome->confirmation.replicas = unpack_u32(unpacker);
	outcome->confirmation.backups = unpack_bytes(unpacker, ERASE_BACKUPS_SIZE_MAX);
	if (!erase_backups_valid(outcome->confirmation.backups))
		unpacker->bad = true;
	outcome->confirmation.certificate = unpack_bytes(unpacker, ERASE_CERTIFICATE_MAX);
	outcome->confirmation.signature = unpack_bytes(unpacker, ERASE_SIGNATURE_MAX);
}

void erase_answer_encode(const struct erase_answer *answer, struct packer *packer)
{
	pack_u64(packer, answer->map_epoch);
	pack_u64(packer, answer->start.boot);
	pack_u64(packer, answer->start.ns);
	pack_u8(packer, answer->awaits_targets);
	erase_outcome_encode(&answer->outcome, packer);
	if (answer->evidence) {
		pack_u64(packer, answer->found_in);
		pack_u64(packer, answer->erased_in);
	}
}

enum status erase_answer_decode(struct bytes bytes, struct erase_answer *answer)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, bytes);
	answer->map_epoch = unpack_u64(&unpacker);
	answer->start.boot = unpack_u64(&unpacker);
	answer->start.ns = unpack_u64(&unpacker);
	const uint8_t awaits_targets = unpack_u8(&unpacker);
	answer->awaits_targets = awaits_targets == 1;
	erase_outcome_decode(&unpacker, &answer->outcome);
	answer->evidence = unpacker.at < unpacker.size;
	answer->found_in = answer->evidence ? unpack_u64(&unpacker) : 0;
	answer->erased_in = answer->evidence ? unpack_u64(&unpacker) : 0;
	return unpack_end(&unpacker) && awaits_targets <= 1 ? STATUS_OK : STATUS_INVALID;
}
