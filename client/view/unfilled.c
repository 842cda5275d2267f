/* See unfilled.h. */
#include "client/view/unfilled.h"

#include <stdio.h>

#include "base/text.h"
#include "policy/backup/need.h"
#include "policy/map/inventory.h"
#include "policy/map/reach.h"
#include "policy/map/restore_table.h"
#include "policy/restore/unfilled.h"

enum { NAMES_SHOWN = 4 };

static bool is_left_unplaced(const struct cluster_map *map, const struct policy *policy)
{
	return map_feature(map, FEATURE_UNFILLED) && policy_is_unplaced(map, policy->id) &&
	       !policy_is_unfilled(map, policy->name) && backup_need_of(map, policy->id) != BACKUP_NEED_NONE;
}

const struct policy *unplaced_policy(const struct cluster_map *map)
{
	for (const struct policy *at = map->policies; at < map->policies + map->policy_count; at++)
		if (is_left_unplaced(map, at))
			return at;
	return NULL;
}

static bool name_unfilled(const struct cluster_map *map, char out[UNFILLED_PROBLEM_MAX])
{
	char buffer[NAMES_SHOWN * (POLICY_NAME_MAX + 2)];
	struct text names;
	uint32_t count = 0;

	if (!map_has_unfilled_policy(map))
		return false;
	if (map->restores->all_unfilled) {
		snprintf(out, UNFILLED_PROBLEM_MAX, "no policy is restored yet");
		return true;
	}
	text_init(&names, buffer, sizeof(buffer));
	for (uint32_t i = 0; i < map->inventory->policy_count; i++) {
		const struct inherited_policy *policy = &map->inventory->policies[i];

		if (!policy->unfilled || !policy_is_unfilled(map, policy->name) || ++count > NAMES_SHOWN)
			continue;
		text_add(&names, count > 1 ? ", " : "");
		text_add(&names, policy->name);
	}
	if (count > NAMES_SHOWN)
		snprintf(out, UNFILLED_PROBLEM_MAX, "policies %s and %u more are not restored yet", buffer,
			count - NAMES_SHOWN);
	else
		snprintf(out, UNFILLED_PROBLEM_MAX, "%s %s %s not restored yet", count == 1 ? "policy" : "policies",
			buffer, count == 1 ? "is" : "are");
	return true;
}

bool unfilled_problem(const struct cluster_map *map, char out[UNFILLED_PROBLEM_MAX])
{
	if (name_unfilled(map, out))
		return true;
	const struct policy *unplaced = unplaced_policy(map);

	if (unplaced != NULL)
		snprintf(out, UNFILLED_PROBLEM_MAX, "policy %s has no shards", unplaced->name);
	return unplaced != NULL;
}

void unfilled_advise(const struct cluster_map *map, json_t *unavailable)
{
	char problem[UNFILLED_PROBLEM_MAX];

	if (name_unfilled(map, problem))
		json_array_append_new(unavailable,
			json_pack("{ss ss ss ss}", "urgency", "unavailable", "what", problem, "why",
				"a policy refuses reads and writes, and is not backed up, until its keys are restored",
				"do", unfilled_fix(map)));
	for (const struct policy *at = map->policies; at < map->policies + map->policy_count; at++)
		if (is_left_unplaced(map, at))
			json_array_append_new(unavailable,
				json_pack("{ss so ss ss}", "urgency", "unavailable", "what",
					json_sprintf("policy %s has no shards", at->name), "why",
					"the restore found too few nodes for it, so it refuses reads and writes", "do",
					UNPLACED_FIX));
}
