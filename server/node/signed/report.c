/* See report.h. */
#include "server/node/signed/report.h"

#include <assert.h>

#include "policy/signed/report.h"
#include "server/metrics/metrics.h"
#include "server/node/core.h"
#include "server/node/map_gate.h"
#include "server/node/reply.h"
#include "server/node/verbs.h"

void rules_status_requested(struct node *node, const struct verb_call *call)
{
	const struct cluster_map *map = map_gate_state(node)->verified;
	const struct signed_rules *rules = &map->signed_rules;
	uint8_t states[MAP_BINDINGS_MAX], bytes[MAP_BINDINGS_MAX + sizeof(struct rules_report)];
	struct message reply;
	struct packer packer;
	struct rules_report report = { .sequence = rules->seal->statement.sequence,
		.trusts_asker = map_gate_trusts_ca(node, call->who->issuer_spki_sha256),
		.rejection = map_gate_state(node)->rejection,
		.moves = bytes_of(states, rules->move_count) };
	rules_statement_digest(&rules->seal->statement, report.digest);
	for (uint32_t i = 0; i < rules->move_count; i++)
		states[i] = (uint8_t)rules_move_state(map, &rules->moves[i]);
	pack_init(&packer, bytes, sizeof(bytes));
	rules_report_encode(&report, &packer);
	assert(!packer.overflow);
	gateway_reply_begin(node, &reply, call->request, STATUS_OK);
	reply.reply.detail = pack_result(&packer);
	node_reply(node, call->connection, &reply);
}

void signed_rules_metrics(const struct node *node, struct metrics *metrics)
{
	const struct map_gate *gate = map_gate_state(node);
	metrics_family(metrics, METRIC_RULES_SEQUENCE);
	metrics_add(metrics, gate->active ? (double)gate->verified->signed_rules.seal->statement.sequence : 0, NULL);
	metrics_family(metrics, METRIC_MAPS_REJECTED);
	for (unsigned i = RULES_OK + 1; i < RULES_FAULTS; i++)
		metrics_add(
			metrics, (double)gate->rejections[i], "reason", rules_fault_name((enum rules_fault)i), NULL);
}
