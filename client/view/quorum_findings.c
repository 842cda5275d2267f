/* See quorum_findings.h. */
#include "client/view/quorum_findings.h"

#include "policy/map/jurisdiction.h"
#include "policy/map/outage.h"
#include "policy/map/subject_binding.h"

/* Finds a jurisdiction without which the group has no quorum. */
static bool find_critical_jurisdiction(const struct cluster_map *map, struct outage_group group, struct place *found)
{
	for (uint32_t region = 0; region < map->region_count; region++) {
		struct outage outage = { 0 };

		*found = place_prefix(&map->regions[region].site.place, 1);
		for (uint32_t i = 0; i < map->node_count; i++)
			if (place_within(&map->nodes[i].place, found->text))
				outage.faults[i] = NODE_FAULT_UNREACHABLE;
		if (outage_breaks_quorum(&outage, map, group))
			return true;
	}
	return false;
}

/* Adds the jurisdictions of the nodes in service that may store the policy, or of all in service if it is NULL. */
static void tally_nodes(const struct cluster_map *map, const struct policy *policy, struct jurisdiction_tally *tally)
{
	for (const struct map_node *node = map->nodes; node < map->nodes + map->node_count; node++)
		if (map_node_takes_replicas(map, node) && (policy == NULL || map_node_may_store(map, policy, node)))
			jurisdiction_tally_add(tally, jurisdiction_id(node->place.text));
}

/* Whether the policy is the directory of homes in enough jurisdictions. */
static bool is_wide_directory(const struct cluster_map *map, const struct policy *policy)
{
	struct jurisdiction_tally tally = { 0 };

	for (const struct map_binding *at = map->bindings; at < map->bindings + map->binding_count; at++) {
		if (at->subject == SUBJECT_NONE || at->directory != policy->id)
			continue;
		for (unsigned i = 0; i < at->among_count && !jurisdiction_tally_suffices(&tally); i++) {
			const struct policy *home = map_policy_find(map, at->among[i]);

			if (home != NULL)
				tally_nodes(map, home, &tally);
		}
	}
	return jurisdiction_tally_suffices(&tally);
}

static void advise_meta(const struct cluster_map *map, json_t *items)
{
	struct place critical;

	if (!find_critical_jurisdiction(map, (struct outage_group){ 0 }, &critical))
		return;
	json_array_append_new(items,
		json_pack("{sssossso}", "urgency", "soon", "what",
			json_sprintf("meta's quorum depends on jurisdiction %s", critical.text), "why",
			"while that jurisdiction is down, rights, policies and nodes cannot be changed, and no backup "
			"starts",
			"do",
			json_sprintf(
				"run %s`domctl shard rebalance` while all nodes are up, which spreads meta's voters",
				map_feature(map, FEATURE_JURISDICTIONS) ? ""
									: "`domctl cluster upgrade finalize`, then ")));
}

static void advise_directory(const struct cluster_map *map, const struct policy *directory, json_t *items)
{
	struct place critical;

	if (!find_critical_jurisdiction(map, (struct outage_group){ .policy = directory->id }, &critical))
		return;
	json_array_append_new(items,
		json_pack("{sssossso}", "urgency", "soon", "what",
			json_sprintf("the quorum of directory %s depends on jurisdiction %s", directory->name,
				critical.text),
			"why",
			"while that jurisdiction is down, no subject can be created, moved or erased in the others",
			"do",
			json_sprintf("give policy %s `copies: 3`, and one copy in each of three jurisdictions with "
				     "`store_in` and `copy_in`; see docs/operations/outages.md",
				directory->name)));
}

void quorum_findings_advise(const struct cluster_map *map, json_t *items)
{
	struct jurisdiction_tally tally = { 0 };

	tally_nodes(map, NULL, &tally);
	if (!jurisdiction_tally_suffices(&tally))
		return;
	advise_meta(map, items);
	for (const struct policy *policy = map->policies; policy < map->policies + map->policy_count; policy++)
		if (is_wide_directory(map, policy))
			advise_directory(map, policy, items);
}
