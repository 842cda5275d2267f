/* Encodes and copies the signed part of the map. Decoding checks form only; verify.c checks what it says. */
#include "policy/map/seal.h"

#include <assert.h>
#include <string.h>

#include "policy/map/codec.h"
#include "policy/map/statement.h"

struct signature rules_seal_signature(const struct rules_seal *seal)
{
	return (struct signature){ .certificate = bytes_of(seal->certificate, seal->certificate_size),
		.issuer = bytes_of(seal->issuer, seal->issuer_size),
		.value = bytes_of(seal->value, seal->value_size) };
}

static uint16_t fill(uint8_t *out, size_t capacity, struct bytes bytes)
{
	assert(bytes.size <= capacity);
	memset(out, 0, capacity);
	if (bytes.size > 0)
		memcpy(out, bytes.data, bytes.size);
	return (uint16_t)bytes.size;
}

bool rules_seal_set_signature(struct rules_seal *seal, const struct signature *signature)
{
	if (signature->certificate.size > sizeof(seal->certificate) || signature->issuer.size > sizeof(seal->issuer) ||
		signature->value.size > sizeof(seal->value))
		return false;
	seal->certificate_size = fill(seal->certificate, sizeof(seal->certificate), signature->certificate);
	seal->issuer_size = fill(seal->issuer, sizeof(seal->issuer), signature->issuer);
	seal->value_size = fill(seal->value, sizeof(seal->value), signature->value);
	return true;
}

void signature_codec(struct codec codec, struct signature *signature)
{
	codec_bytes(codec, &signature->certificate, SIGNATURE_CERTIFICATE_MAX);
	codec_bytes(codec, &signature->issuer, SIGNATURE_CERTIFICATE_MAX);
	codec_bytes(codec, &signature->value, SIGNATURE_VALUE_MAX);
}
CODEC_ENCODER(signature_encode, signature_codec, struct signature)
CODEC_DECODER(signature_decode, signature_codec, struct signature)

static void list_codec(struct codec codec, void *items, uint8_t *count, size_t capacity, size_t item_size)
{
	CODEC_COUNT(codec, uint8_t, *count, capacity / item_size);
	codec_raw(codec, items, *count * item_size);
}

static void statement_codec(struct codec codec, struct rules_statement *statement)
{
	struct rules_authority *authority = &statement->authority;

	codec_u64(codec, &statement->sequence);
	CODEC_CHECK(codec, statement->sequence != 0);
	codec_bool(codec, &statement->required);
	codec_constant(codec, RULES_SECTIONS);
	CODEC_RAW(codec, statement->sections);
	list_codec(codec, statement->history, &statement->history_count, sizeof(statement->history), SHA256_SIZE);
	list_codec(codec, authority->cas, &authority->ca_count, sizeof(authority->cas), SIGNER_KEY_SIZE);
	list_codec(codec, authority->signers, &authority->signer_count, sizeof(authority->signers), RULES_SIGNER_SIZE);
}
CODEC_ENCODER(rules_statement_encode, statement_codec, struct rules_statement)

static void seal_codec(struct codec codec, struct rules_seal *seal)
{
	CODEC_CLEAR(codec, seal);
	statement_codec(codec, &seal->statement);
	CODEC_BLOB(codec, seal->certificate, seal->certificate_size);
	CODEC_BLOB(codec, seal->issuer, seal->issuer_size);
	CODEC_BLOB(codec, seal->value, seal->value_size);
}

void signed_rules_clear(struct signed_rules *rules)
{
	if (rules->seal->statement.sequence != 0 || rules->seal->statement.required)
		memset(rules->seal, 0, sizeof(*rules->seal));
	rules->handover_count = rules->move_count = rules->revision_count = 0;
}

void signed_rules_copy(const struct signed_rules *rules, struct signed_rules *to)
{
	if (rules->seal->statement.sequence == 0)
		return;
	*to->seal = *rules->seal;
	to->handover_count = rules->handover_count;
	to->move_count = rules->move_count;
	to->revision_count = rules->revision_count;
	memcpy(to->handovers, rules->handovers, to->handover_count * sizeof(*to->handovers));
	memcpy(to->moves, rules->moves, to->move_count * sizeof(*to->moves));
	memcpy(to->revisions, rules->revisions, to->revision_count * sizeof(*to->revisions));
}

void signed_rules_codec(struct codec codec, struct cluster_map *map, struct map_cutter *cutter)
{
	struct signed_rules *rules = &map->signed_rules;
	bool present = rules->seal->statement.sequence != 0;

	map_end_piece(codec, cutter);
	codec_bool(codec, &present);
	if (!present || codec_failed(codec))
		return;
	seal_codec(codec, rules->seal);
	CODEC_COUNT(codec, uint32_t, rules->handover_count, RULES_HANDOVERS_MAX);
	for (uint32_t i = 0; i < rules->handover_count; i++) {
		map_end_piece(codec, cutter);
		seal_codec(codec, &rules->handovers[i]);
	}
	map_end_piece(codec, cutter);
	CODEC_COUNT(codec, uint32_t, rules->revision_count, map->policy_max);
	for (uint32_t i = 0; i < rules->revision_count; i++) {
		codec_u64(codec, &rules->revisions[i].latest);
		codec_u64(codec, &rules->revisions[i].previous);
	}
	CODEC_COUNT(codec, uint32_t, rules->move_count, map->binding_max);
	for (uint32_t i = 0; i < rules->move_count && !codec_failed(codec); i++) {
		struct rules_move *move = &rules->moves[i];

		map_end_piece(codec, cutter);
		CODEC_CLEAR(codec, move);
		map_binding_codec(codec, map, &move->binding);
		codec_u64(codec, &move->from);
		codec_u64(codec, &move->to);
		codec_u64(codec, &move->since);
		CODEC_CHECK(codec, i == 0 || map_binding_compare(&rules->moves[i - 1].binding, &move->binding) < 0);
	}
	map_end_piece(codec, cutter);
}
