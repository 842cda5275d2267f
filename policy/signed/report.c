/* See report.h. */
#include "policy/signed/report.h"

#include <string.h>

static void report_codec(struct codec codec, struct rules_report *report)
{
	CODEC_CLEAR(codec, report);
	uint8_t fault = (uint8_t)report->rejection.fault;

	codec_u64(codec, &report->sequence);
	CODEC_RAW(codec, report->digest);
	codec_bool(codec, &report->trusts_asker);
	codec_enum(codec, &fault, RULES_OK, RULES_FAULTS - 1);
	CODEC_SET(codec, report->rejection.fault, (enum rules_fault)fault);
	CODEC_TEXT(codec, report->rejection.reason);
	for (const char *at = report->rejection.reason; *at != '\0'; at++) /* It is printed on terminals. */
		CODEC_CHECK(codec, *at >= ' ' && *at <= '~');
	codec_bytes(codec, &report->moves, MAP_BINDINGS_MAX);
}
CODEC_ENCODER(rules_report_encode, report_codec, struct rules_report)
CODEC_PARSER(rules_report_decode, report_codec, struct rules_report)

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
