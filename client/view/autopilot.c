/* See autopilot.h. Everything comes from the map. */
#include "client/view/autopilot.h"

#include "client/view/json.h"
#include "policy/autopilot/describe.h"
#include "policy/autopilot/waiting.h"

static const struct {
	const char *name, *reason, *fix;
} waits[WAIT_REASONS] = {
	[WAIT_NO_NODE] = { "no_node", "no other node can take it within the policy",
		"start a node in the same region as the dead one, or restart the dead one" },
	[WAIT_NO_QUORUM] = { "no_quorum", "half or more of the shard's voters are dead",
		"restart one of the dead nodes; if they are lost for good, run `domctl shard recover --all`" },
	[WAIT_PAUSED] = { "paused", "the autopilot is paused", "domctl autopilot resume" },
	[WAIT_HOLDING] = { "holding", "too many nodes are unreachable at once",
		"restore the nodes; if they are lost for good, run domctl node drain or domctl region fence" },
	[WAIT_QUEUED] = { "queued", "waiting for a reachable destination with a free slot and enough disk space",
		"check that the other nodes are up and have disk space (domctl doctor), or raise autopilot.moves" },
};

static json_t *id_or_null(uint64_t id)
{
	return id == 0 ? json_null() : json_id(id);
}

/* policy NULL: the node's vote in meta. */
static json_t *wait_item(const struct cluster_map *map, const struct map_node *node, const struct policy *policy,
	enum wait_reason reason, uint32_t count)
{
	json_t *item = json_object();
	const char *why = waits[reason].reason;
	struct placement placement;
	struct flaw flaw;

	if (reason == WAIT_NO_NODE && policy == NULL)
		why = "every other usable node already votes";
	else if (reason == WAIT_NO_NODE && !placement_choose(map, policy, NULL, &placement, &flaw))
		why = flaw.reason;
	set(item, "node", json_id(node->id));
	set(item, "place", json_string(node->place.text));
	set(item, "policy", policy == NULL ? json_null() : json_string(policy->name));
	set(item, "replicas", json_integer(count));
	set(item, "cause", json_string(waits[reason].name));
	set(item, "reason", json_string(why));
	set(item, "fix", json_string(waits[reason].fix));
	return item;
}

/* One item per dead node and reason, for the shards from *at that belong to one policy. */
static void add_policy_waits(struct replacer *replacer, uint32_t *at, json_t *items)
{
	const struct cluster_map *map = replacer->map;
	const uint64_t policy = map->shards[*at].policy;
	uint32_t counts[MAP_NODES_MAX][WAIT_REASONS] = { { 0 } };

	for (; *at < map->shard_count && map->shards[*at].policy == policy; (*at)++) {
		const struct map_shard *shard = &map->shards[*at];

		for (unsigned i = 0; i < shard->wanted_count; i++) {
			if (controller_dead(&map->controller, shard->wanted[i].node) == NULL)
				continue;
			replacer_select(replacer, shard);
			counts[replacer->nodes[i]][replica_wait_reason(replacer, i)]++;
		}
	}
	for (uint32_t node = 0; node < map->node_count; node++) {
		for (enum wait_reason reason = 0; reason < WAIT_REASONS; reason++) {
			if (counts[node][reason] > 0)
				json_array_append_new(items, wait_item(map, &map->nodes[node], replacer->policy, reason,
								     counts[node][reason]));
		}
	}
}

static json_t *wait_items(const struct cluster_map *map)
{
	json_t *items = json_array();
	struct replacer replacer;

	if (map->controller.dead_count == 0)
		return items;
	replacer_init(&replacer, map);
	for (uint32_t i = 0; i < map->node_count; i++) {
		if (map->nodes[i].meta_voter && controller_dead(&map->controller, map->nodes[i].id) != NULL)
			json_array_append_new(items, wait_item(map, &map->nodes[i], NULL, vote_wait_reason(map), 1));
	}
	for (uint32_t at = 0; at < map->shard_count;)
		add_policy_waits(&replacer, &at, items);
	return items;
}

static json_t *dead_item(const struct cluster_map *map, const struct map_node *node, const struct dead_node *dead)
{
	json_t *item = json_object();
	json_int_t replicas = 0;

	for (uint32_t i = 0; i < map->shard_count; i++)
		replicas += map_replica_on(map->shards[i].replicas, map->shards[i].replica_count, node->id) != NULL;
	set(item, "node", json_id(node->id));
	set(item, "place", json_string(node->place.text));
	set(item, "since", json_time_us(dead->since_us));
	set(item, "replicas", json_integer(replicas));
	return item;
}

static json_t *outcome_of(const struct cluster_map *map, const struct decision *decision)
{
	const struct map_operation *operation = map_operation_find(map, decision->operation);

	if (operation == NULL)
		return json_null();
	if (operation->state == OPERATION_RUNNING)
		return json_string("running");
	return json_string(operation->state == OPERATION_DONE ? "done" : "failed");
}

static json_t *decision_item(const struct cluster_map *map, const struct decision *decision)
{
	json_t *item = json_object();
	char words[DECISION_TEXT_MAX];
	struct text text;

	set(item, "at", json_time_us(decision->time_us));
	set(item, "kind", json_string(decision_name(decision->kind)));
	text_init(&text, words, sizeof(words));
	decision_action(map, decision, &text);
	set(item, "action", json_string(words));
	text_init(&text, words, sizeof(words));
	decision_reason(map, decision, &text);
	set(item, "reason", json_string(words));
	set(item, "shard", id_or_null(decision->shard));
	set(item, "from", id_or_null(decision->from));
	set(item, "to", id_or_null(decision->to));
	set(item, "operation", id_or_null(decision->operation));
	set(item, "outcome", outcome_of(map, decision));
	return item;
}

static const char *state_name(const struct cluster_map *map)
{
	if (!map_feature(map, FEATURE_AUTOPILOT))
		return "unavailable";
	if (map->controller.paused)
		return "paused";
	return map->controller.holding ? "holding" : "active";
}

json_t *autopilot_items(const struct cluster_map *map, const struct statuses *statuses)
{
	const struct controller_state *state = &map->controller;
	json_t *items = json_array(), *item = json_object(), *dead_nodes = json_array(), *decisions = json_array();

	(void)statuses;
	for (uint32_t i = 0; i < map->node_count; i++) {
		const struct dead_node *dead = controller_dead(state, map->nodes[i].id);

		if (dead != NULL)
			json_array_append_new(dead_nodes, dead_item(map, &map->nodes[i], dead));
	}
	for (unsigned i = state->decision_count; i-- > 0;)
		json_array_append_new(decisions, decision_item(map, &state->decisions[i]));
	set(item, "state", json_string(state_name(map)));
	set(item, "dead_nodes", dead_nodes);
	set(item, "waiting", wait_items(map));
	set(item, "decisions", decisions);
	json_array_append_new(items, item);
	return items;
}
