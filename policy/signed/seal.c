/* Encodes and copies the signed part of the map. Decoding checks form only; verify.c checks what it says. */
#include "policy/signed/seal.h"

#include <assert.h>
#include <string.h>

#include "policy/map_delta.h"
#include "policy/signed/statement.h"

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

void signature_encode(const struct signature *signature, struct packer *packer)
{
	pack_bytes(packer, signature->certificate);
	pack_bytes(packer, signature->issuer);
	pack_bytes(packer, signature->value);
}

void signature_decode(struct unpacker *unpacker, struct signature *signature)
{
	signature->certificate = unpack_bytes(unpacker, SIGNATURE_CERTIFICATE_MAX);
	signature->issuer = unpack_bytes(unpacker, SIGNATURE_CERTIFICATE_MAX);
	signature->value = unpack_bytes(unpacker, SIGNATURE_VALUE_MAX);
}

static void pack_list(struct packer *packer, const void *items, uint8_t count, size_t item_size)
{
	pack_u8(packer, count);
	pack_raw(packer, items, count * item_size);
}

static uint8_t unpack_list(struct unpacker *unpacker, void *items, size_t capacity, size_t item_size)
{
	const uint8_t count = unpack_u8(unpacker);
	const struct bytes bytes = unpack_raw(unpacker, count * item_size);
	if (bytes.size > capacity)
		unpacker->bad = true;
	if (unpacker->bad)
		return 0;
	fill(items, capacity, bytes);
	return count;
}

void rules_statement_encode(const struct rules_statement *statement, struct packer *packer)
{
	const struct rules_authority *authority = &statement->authority;
	pack_u64(packer, statement->sequence);
	pack_u8(packer, statement->required);
	pack_list(packer, statement->sections, RULES_SECTIONS, SHA256_SIZE);
	pack_list(packer, statement->history, statement->history_count, SHA256_SIZE);
	pack_list(packer, authority->cas, authority->ca_count, SIGNER_KEY_SIZE);
	pack_list(packer, authority->signers, authority->signer_count, RULES_SIGNER_SIZE);
}

static void statement_decode(struct unpacker *unpacker, struct rules_statement *statement)
{
	struct rules_authority *authority = &statement->authority;
	statement->sequence = unpack_u64(unpacker);
	const uint8_t required = unpack_u8(unpacker);
	const uint8_t sections = unpack_list(unpacker, statement->sections, sizeof(statement->sections), SHA256_SIZE);
	statement->required = required == 1;
	statement->history_count = unpack_list(unpacker, statement->history, sizeof(statement->history), SHA256_SIZE);
	authority->ca_count = unpack_list(unpacker, authority->cas, sizeof(authority->cas), SIGNER_KEY_SIZE);
	authority->signer_count =
		unpack_list(unpacker, authority->signers, sizeof(authority->signers), RULES_SIGNER_SIZE);
	if (statement->sequence == 0 || required > 1 || sections != RULES_SECTIONS)
		unpacker->bad = true;
}

static void seal_encode(const struct rules_seal *seal, struct packer *packer)
{
	const struct signature signature = rules_seal_signature(seal);
	rules_statement_encode(&seal->statement, packer);
	signature_encode(&signature, packer);
}

static void seal_decode(struct unpacker *unpacker, struct rules_seal *seal)
{
	struct signature signature;
	memset(seal, 0, sizeof(*seal));
	statement_decode(unpacker, &seal->statement);
	signature_decode(unpacker, &signature);
	if (unpacker->bad || !rules_seal_set_signature(seal, &signature))
		unpacker->bad = true;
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

static void end_piece(struct map_cutter *cutter, struct packer *packer)
{
	if (cutter != NULL)
		cutter->end_piece(cutter, packer);
}

void signed_rules_encode(const struct cluster_map *map, struct packer *packer, struct map_cutter *cutter)
{
	const struct signed_rules *rules = &map->signed_rules;
	end_piece(cutter, packer);
	pack_u8(packer, rules->seal->statement.sequence != 0);
	if (rules->seal->statement.sequence == 0)
		return;
	seal_encode(rules->seal, packer);
	pack_u32(packer, rules->handover_count);
	for (uint32_t i = 0; i < rules->handover_count; i++) {
		end_piece(cutter, packer);
		seal_encode(&rules->handovers[i], packer);
	}
	end_piece(cutter, packer);
	pack_u32(packer, rules->revision_count);
	for (uint32_t i = 0; i < rules->revision_count; i++) {
		pack_u64(packer, rules->revisions[i].latest);
		pack_u64(packer, rules->revisions[i].previous);
	}
	pack_u32(packer, rules->move_count);
	for (uint32_t i = 0; i < rules->move_count; i++) {
		const struct rules_move *move = &rules->moves[i];
		end_piece(cutter, packer);
		map_binding_encode(map, &move->binding, packer);
		pack_u64(packer, move->from);
		pack_u64(packer, move->to);
		pack_u64(packer, move->since);
	}
	end_piece(cutter, packer);
}

static uint32_t unpack_count(struct unpacker *unpacker, uint32_t max)
{
	const uint32_t count = unpack_u32(unpacker);
	if (count > max)
		unpacker->bad = true;
	return unpacker->bad ? 0 : count;
}

void signed_rules_decode(struct unpacker *unpacker, struct cluster_map *map)
{
	struct signed_rules *rules = &map->signed_rules;
	const uint8_t present = unpack_u8(unpacker);
	if (present > 1)
		unpacker->bad = true;
	if (unpacker->bad || present == 0)
		return;
	seal_decode(unpacker, rules->seal);
	rules->handover_count = unpack_count(unpacker, RULES_HANDOVERS_MAX);
	for (uint32_t i = 0; i < rules->handover_count; i++)
		seal_decode(unpacker, &rules->handovers[i]);
	rules->revision_count = unpack_count(unpacker, map->policy_max);
	for (uint32_t i = 0; i < rules->revision_count; i++) {
		rules->revisions[i].latest = unpack_u64(unpacker);
		rules->revisions[i].previous = unpack_u64(unpacker);
	}
	rules->move_count = unpack_count(unpacker, map->binding_max);
	for (uint32_t i = 0; i < rules->move_count && !unpacker->bad; i++) {
		struct rules_move *move = &rules->moves[i];
		memset(move, 0, sizeof(*move));
		map_binding_decode(unpacker, map, &move->binding);
		move->from = unpack_u64(unpacker);
		move->to = unpack_u64(unpacker);
		move->since = unpack_u64(unpacker);
		if (i > 0 && map_binding_compare(&rules->moves[i - 1].binding, &move->binding) >= 0)
			unpacker->bad = true;
	}
}
