/* See policy/erasure/request.h. */
#include "policy/erasure/request.h"

#include <assert.h>
#include <string.h>

#include "policy/erasure/backups.h"
#include "policy/erasure/feeds.h"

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

static void request_codec(struct codec codec, struct erase_request *request)
{
	codec_constant(codec, REQUEST_VERSION);
	CODEC_RAW(codec, request->cluster);
	codec_bytes(codec, &request->cluster_name, CLUSTER_NAME_MAX - 1);
	codec_u8(codec, &request->kind);
	CODEC_CHECK(codec, erase_kind_name(request->kind) != NULL);
	CODEC_RAW(codec, request->name_digest);
	codec_u64(codec, &request->name_hash.low);
	codec_u64(codec, &request->name_hash.high);
	codec_u32(codec, &request->prefix_size);
	CODEC_CHECK(codec, request->prefix_size <= PREFIX_SIZE_MAX);
	CODEC_CHECK(codec, (request->prefix_size > 0) == (request->kind == ERASE_PREFIX));
	codec_bytes(codec, &request->requester_place, PLACE_TEXT_MAX - 1);
	codec_bytes(codec, &request->requester_name, REQUESTER_NAME_MAX - 1);
	codec_u64(codec, &request->map_epoch);
	codec_u64(codec, &request->last_move);
	CODEC_COUNT(codec, uint32_t, request->policy_count, ERASE_POLICIES_MAX);
	for (uint32_t i = 0; i < request->policy_count; i++) {
		codec_u64(codec, &request->policies[i].id);
		codec_u64(codec, &request->policies[i].shard);
		codec_bytes(codec, &request->policies[i].name, POLICY_NAME_MAX - 1);
	}
	CODEC_COUNT(codec, uint32_t, request->node_count, MAP_NODES_MAX);
	for (uint32_t i = 0; i < request->node_count; i++) {
		codec_u64(codec, &request->nodes[i].id);
		CODEC_CHECK(codec, request->nodes[i].id > (i > 0 ? request->nodes[i - 1].id : 0));
		codec_bytes(codec, &request->nodes[i].place, PLACE_TEXT_MAX - 1);
	}
	CODEC_CHECK(codec, request->policy_count > 0 && request->node_count > 0);
}
CODEC_ENCODER(erase_request_encode, request_codec, struct erase_request)

enum status erase_request_decode(struct bytes bytes, struct erase_request *request)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, bytes);
	request_codec(codec_reader(&unpacker), request);
	return unpack_end(&unpacker) ? STATUS_OK : STATUS_INVALID;
}

/* Each form has an empty request where the one before it has the request, which is never empty. */
static void poll_codec(struct codec codec, struct bytes *request, struct erase_start *start, struct erase_query *query)
{
	struct bytes empty = { 0 };

	CODEC_CLEAR(codec, query);
	codec_bytes(codec, query->evidence ? &empty : request, REQUEST_SIZE_MAX);
	CODEC_SET(codec, query->evidence, request->size == 0);
	if (query->evidence) {
		codec_u64(codec, &query->subject.low);
		codec_u64(codec, &query->subject.high);
		codec_u64(codec, &query->home);
		codec_u64(codec, &query->waived);
		codec_bytes(codec, query->level5 ? &empty : request, REQUEST_SIZE_MAX);
		CODEC_SET(codec, query->level5, request->size == 0);
	}
	if (query->level5) {
		codec_bool(codec, &query->deleted);
		codec_bytes(codec, request, REQUEST_SIZE_MAX);
	}
	codec_u64(codec, &start->boot);
	codec_u64(codec, &start->ns);
	if (codec.in)
		query->known = unpack_raw(codec.in, codec.in->size - codec.in->at);
	else
		pack_raw(codec.out, query->known.data, query->known.size);
	CODEC_CHECK(codec, query->known.size <= PREFIX_SIZE_MAX);
}

void erase_poll_encode(
	struct bytes request, struct erase_start start, const struct erase_query *query, struct packer *packer)
{
	poll_codec(codec_writer(packer), &request, &start, (struct erase_query *)query);
}

enum status erase_poll_decode(
	struct bytes body, struct bytes *request, struct erase_start *start, struct erase_query *query)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, body);
	poll_codec(codec_reader(&unpacker), request, start, query);
	return unpack_end(&unpacker) ? STATUS_OK : STATUS_INVALID;
}

static void claims_codec(struct codec codec, struct erase_confirmation *confirmation)
{
	codec_u64(codec, &confirmation->started_us);
	codec_u64(codec, &confirmation->erased_us);
	codec_u32(codec, &confirmation->replicas);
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
	claims_codec(codec_writer(&packer), (struct erase_confirmation *)confirmation);
	sha256_of(confirmation->backups, digest);
	pack_raw(&packer, digest, sizeof(digest));
	if (confirmation->feeds.size > 0) {
		sha256_of(confirmation->feeds, digest);
		pack_raw(&packer, digest, sizeof(digest));
	}
	assert(!packer.overflow);
	return pack_result(&packer);
}

void erase_outcome_codec(struct codec codec, struct erase_outcome *outcome)
{
	struct erase_confirmation *confirmation = &outcome->confirmation;

	CODEC_CLEAR(codec, outcome);
	bool has_feeds = outcome->confirmed && confirmation->feeds.size > 0;

	CODEC_FLAGS(codec, &outcome->confirmed, &has_feeds);
	CODEC_CHECK(codec, outcome->confirmed || !has_feeds);
	if (!outcome->confirmed) {
		codec_bytes(codec, &outcome->reason, ERASE_REASON_MAX);
		assert(outcome->reason.size <= ERASE_REASON_MAX);
		return;
	}
	claims_codec(codec, confirmation);
	codec_bytes(codec, &confirmation->backups, ERASE_BACKUPS_SIZE_MAX);
	CODEC_CHECK(codec, erase_backups_valid(confirmation->backups));
	codec_bytes(codec, &confirmation->certificate, ERASE_CERTIFICATE_MAX);
	codec_bytes(codec, &confirmation->signature, ERASE_SIGNATURE_MAX);
	if (has_feeds) {
		codec_bytes(codec, &confirmation->feeds, ERASE_FEEDS_SIZE_MAX);
		CODEC_CHECK(codec, erase_feeds_valid(confirmation->feeds));
	}
}

static void answer_codec(struct codec codec, struct erase_answer *answer)
{
	CODEC_CLEAR(codec, answer);
	codec_u64(codec, &answer->map_epoch);
	codec_u64(codec, &answer->start.boot);
	codec_u64(codec, &answer->start.ns);
	codec_bool(codec, &answer->awaits_targets);
	erase_outcome_codec(codec, &answer->outcome);
	if (CODEC_TAIL(codec, answer->evidence)) {
		CODEC_SET(codec, answer->evidence, true);
		codec_u64(codec, &answer->found_in);
		codec_u64(codec, &answer->erased_in);
	}
	if (answer->evidence && CODEC_TAIL(codec, answer->needs_index || answer->on_record)) {
		CODEC_FLAGS(codec, &answer->needs_index, &answer->on_record);
		CODEC_CHECK(codec, answer->needs_index || answer->on_record);
	}
}
CODEC_ENCODER(erase_answer_encode, answer_codec, struct erase_answer)

enum status erase_answer_decode(struct bytes bytes, struct erase_answer *answer)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, bytes);
	answer_codec(codec_reader(&unpacker), answer);
	return unpack_end(&unpacker) ? STATUS_OK : STATUS_INVALID;
}
