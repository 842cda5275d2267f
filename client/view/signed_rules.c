/* See client/view/signed_rules.h. */
#include "client/view/signed_rules.h"

#include <stdio.h>
#include <string.h>

#include "client/view/json.h"
#include "wire/signature.h"

bool node_rules_take(struct node_rules *node, const struct cluster_map *map, struct bytes answer, const char *why,
	struct rules_report *report)
{
	node->answered = why == NULL && rules_report_decode(answer, report);
	if (!node->answered) {
		(void)snprintf(node->detail, sizeof(node->detail), "%s", why != NULL ? why : "its answer is malformed");
		return false;
	}
	node->trusts_us = report->trusts_asker;
	node->sequence = report->sequence;
	node->agreement = rules_report_compare(report, map);
	memcpy(node->detail, report->rejection.reason, sizeof(node->detail));
	return true;
}

const char *node_rules_state(const struct node_rules *node)
{
	static const char *const names[] = { [RULES_AGREE] = "current",
		[RULES_NODE_BEHIND] = "behind",
		[RULES_NODE_AHEAD] = "ahead",
		[RULES_NODE_DIFFERS] = "differs",
		[RULES_NODE_REJECTS] = "rejecting" };
	return node->answered ? names[node->agreement] : "unreachable";
}

static json_t *node_items(const struct cluster_map *map, const struct node_rules *nodes)
{
	json_t *items = json_array();

	for (uint32_t i = 0; i < map->node_count; i++) {
		const struct node_rules *node = &nodes[i];
		json_t *item = json_object();

		set(item, "node", json_id(map->nodes[i].id));
		set(item, "place", json_string(map->nodes[i].place.text));
		set(item, "sequence", node->answered ? json_integer((json_int_t)node->sequence) : json_null());
		set(item, "state", json_string(node_rules_state(node)));
		set(item, "detail", node->detail[0] != '\0' ? json_string(node->detail) : json_null());
		json_array_append_new(items, item);
	}
	return items;
}

json_t *signed_rules_item(const struct cluster_map *map, const struct node_rules *nodes)
{
	const struct rules_statement *statement = &map->signed_rules.seal->statement;
	struct signer_identity signer;
	json_t *item = json_object();

	set(item, "required", json_boolean(statement->required));
	set(item, "sequence", json_integer((json_int_t)statement->sequence));
	set(item, "signer", rules_signer(map, signature_check, &signer) ? json_string(signer.name) : json_null());
	set(item, "nodes", node_items(map, nodes));
	return item;
}
