/* See host_findings.h. */
#include "client/view/host_findings.h"

#include <stdlib.h>

#include "client/view/json.h"
#include "policy/autopilot/replace.h"
#include "policy/map/host.h"

#define OR_RENAME "; if these are different machines, give each its own `host` setting"

struct crowding {
	uint32_t shards;		/* Of one policy, with several copies on one host. */
	const struct map_node *example; /* A node on such a host. */
	bool stuck;			/* The example's shard has no better placement. */
};

static void add_finding(
	const struct cluster_map *map, const struct map_node *example, json_t *subject, const char *fix, json_t *items)
{
	json_t *what = json_sprintf("%s on one host, such as %s in %s", json_string_value(subject), example->host,
		map->regions[example->region].name);

	json_array_append_new(items, json_pack("{sssossss}", "urgency", "soon", "what", what, "why",
					     "if that machine fails, they are lost together", "do", fix));
	json_decref(subject);
}

static const struct map_node *crowded_voter(const struct cluster_map *map)
{
	for (const struct map_node *node = map->nodes; node < map->nodes + map->node_count; node++) {
		for (const struct map_node *other = map->nodes; node->meta_voter && other < node; other++) {
			if (other->meta_voter && host_shared(host_id(node), host_id(other)))
				return node;
		}
	}
	return NULL;
}

static bool may_spread(struct replacer *replacer, unsigned replica, unsigned host_copies)
{
	for (uint16_t target = 0; target < replacer->map->node_count; target++) {
		if (replacer_host_copies(replacer, replica, target) < host_copies &&
			replacer_check(replacer, replica, target) != REPLACE_FORBIDDEN)
			return true;
	}
	return false;
}

static void examine_shard(struct replacer *replacer, const struct map_shard *shard, struct crowding *crowding)
{
	const struct map_node *example = NULL;
	bool movable = false;

	replacer_select(replacer, shard);
	for (unsigned i = 0; i < shard->wanted_count; i++) {
		const unsigned others = replacer_host_copies(replacer, i, replacer->nodes[i]);

		if (others == 0)
			continue;
		example = &replacer->map->nodes[replacer->nodes[i]];
		movable = movable || crowding->stuck || may_spread(replacer, i, others);
	}
	crowding->shards += example != NULL;
	if (example != NULL && !crowding->stuck) {
		crowding->example = example;
		crowding->stuck = !movable;
	}
}

static void advise_policy(const struct replacer *replacer, const struct crowding *crowding, json_t *items)
{
	const char *fix =
		"wait for the autopilot to move them. It needs room on another host, and leaves a shard alone "
		"for an hour after `shard place`";

	if (crowding->stuck)
		fix = "add a machine where the policy allows copies" OR_RENAME;
	else if (replacer->map->controller.paused)
		fix = "run `domctl autopilot resume`, which moves them to other hosts";
	add_finding(replacer->map, crowding->example,
		json_sprintf("%u shard%s of policy %s %s several copies", crowding->shards,
			crowding->shards == 1 ? "" : "s", replacer->policy->name,
			crowding->shards == 1 ? "has" : "have"),
		fix, items);
}

static uint64_t reported(const struct statuses *statuses, const struct map_node *node, const char *field)
{
	const struct node_status *status = statuses_node(statuses, node->id);

	return status == NULL ? 0 : field_u64(status->json, field);
}

/* Only the first node of a host that reports the host's memory gets the finding. */
static void advise_memory(
	const struct cluster_map *map, const struct statuses *statuses, const struct map_node *node, json_t *items)
{
	const uint64_t available = reported(statuses, node, "host_memory");
	uint64_t wanted = 0;
	unsigned count = 0;

	for (const struct map_node *other = map->nodes; other < map->nodes + map->node_count; other++) {
		if (reported(statuses, other, "host_memory") == 0 || !host_shared(host_id(node), host_id(other)))
			continue;
		if (other < node)
			return;
		wanted += reported(statuses, other, "memory_bound");
		count++;
	}
	if (available == 0 || wanted <= available)
		return;
	json_t *what = json_sprintf("%u node%s on host %s in %s may use %llu MiB of its %llu MiB", count,
		count == 1 ? "" : "s", node->host, map->regions[node->region].name, (unsigned long long)(wanted >> 20),
		(unsigned long long)(available >> 20));

	json_array_append_new(
		items, json_pack("{sssossss}", "urgency", "soon", "what", what, "why",
			       "under load, the kernel may kill a node for lack of memory", "do",
			       "set `host_nodes`, or lower `cache` and `memory`, and restart the nodes one at a time"));
}

void host_findings_advise(const struct cluster_map *map, const struct statuses *statuses, json_t *items)
{
	const struct map_node *voter = crowded_voter(map);
	struct crowding crowding = { 0 };

	for (uint32_t i = 0; i < map->node_count; i++)
		advise_memory(map, statuses, &map->nodes[i], items);
	if (voter != NULL)
		add_finding(map, voter, json_string("meta has several voters"),
			"add a machine to that region" OR_RENAME, items);
	if (!host_any_shared(map))
		return;
	struct replacer *replacer = malloc(sizeof(*replacer));

	if (replacer == NULL)
		abort();
	replacer_init(replacer, map);
	for (uint32_t i = 0; i < map->shard_count; i++) {
		examine_shard(replacer, &map->shards[i], &crowding);
		if (i + 1 < map->shard_count && map->shards[i + 1].policy == map->shards[i].policy)
			continue;
		if (crowding.shards > 0)
			advise_policy(replacer, &crowding, items);
		crowding = (struct crowding){ 0 };
	}
	free(replacer);
}
