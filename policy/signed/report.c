/* See report.h. */
#include "policy/signed/report.h"

#include <string.h>

void rules_report_encode(const struct rules_report *report, struct packer *packer)
{
	pack_u64(packer, report->sequence);
	pack_raw(packer, report->digest, sizeof(report->digest));
	pack_u8(packer, report->trusts_asker);
	pack_u8(packer, (uint8_t)report->rejection.fault);
	pack_text(packer, report->rejection.reason);
	pack_bytes(packer, report->moves);
}

bool rules_report_decode(struct bytes bytes, struct rules_report *report)
{
	struct unpacker unpacker;
	memset(report, 0, sizeof(*report));
	unpack_init(&unpacker, bytes);
	report->sequence = unpack_u64(&unpacker);
	const struct bytes digest = unpack_raw(&unpacker, sizeof(report->digest));
	const uint8_t trusts = unpack_u8(&unpacker), fault = unpack_u8(&unpacker);
	unpack_text(&unpacker, report->rejection.reason, sizeof(report->rejection.reason));
	report->moves = unpack_bytes(&unpacker, MAP_BINDINGS_MAX);
	if (digest.data == NULL || !unpack_end(&unpacker) || trusts > 1 || fault >= RULES_FAULTS)
		return false;
	for (const char *at = report->rejection.reason; *at != '\0'; at++) /* It is printed on terminals. */
		if (*at < ' ' || *at > '~')
			return false;
	memcpy(report->digest, digest.data, digest.size);
	report->trusts_asker = trusts == 1;
	report->rejection.fault = (enum rules_fault)fault;
	return true;
}

enum rules_agreement rules_report_compare(const struct rules_report *report, const struct cluster_map *map)
{
	const struct signed_rules *rules = &map->signed_rules;
	const uint8_t *states = report->moves.data;
	uint8_t digest[SHA256_SIZE];
	if (report->sequence > rules->seal->statement.sequence)
		return RULES_NODE_AHEAD;
	if (report->rejection.fault != RULES_OK)
		return RULES_NODE_REJECTS;
	if (report->sequence == 0)
		return signed_rules_required(rules) ? RULES_NODE_BEHIND : RULES_AGREE;
	if (report->sequence < rules->seal->statement.sequence)
		return RULES_NODE_BEHIND;
	rules_statement_digest(&rules->seal->statement, digest);
	if (memcmp(digest, report->digest, sizeof(digest)) != 0 || report->moves.size != rules->move_count)
		return RULES_NODE_DIFFERS;
	for (uint32_t i = 0; i < rules->move_count; i++) {
		const enum move_state own = rules_move_state(map, &rules->moves[i]);
		if (own != MOVE_PENDING && states[i] != MOVE_PENDING && states[i] != own)
			return RULES_NODE_DIFFERS;
	}
	return RULES_AGREE;
}

bool rules_move_failed(const struct cluster_map *map, uint32_t move)
{
	const struct rules_move *listed = &map->signed_rules.moves[move];
	return listed->to > BOUND_TO_SUBJECTS && listed->to != listed->from &&
	       rules_move_state(map, listed) == MOVE_AT_SOURCE;
}

bool rules_report_confirms_failure(
	const struct rules_report *report, const struct cluster_map *map, const struct map_node *node, uint32_t move)
{
	const struct policy *destination = map_policy_find(map, map->signed_rules.moves[move].to);
	const uint8_t *states = report->moves.data;
	struct site site;
	if (report->sequence == 0 || rules_report_compare(report, map) != RULES_AGREE || states[move] != MOVE_AT_SOURCE)
		return false;
	return destination != NULL && map_site(map, &node->place, &site) && policy_may_store(destination, &site);
}
