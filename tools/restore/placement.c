/* See placement.h. */
#include "tools/restore/placement.h"

#include "policy/map/reach.h"

struct policy restore_policy_for(const struct cluster_map *map, const struct policy *then)
{
	struct policy policy = *then;

	policy.id = policy.epoch = policy.changed_us = 0;
	policy.follow_auto &= map_feature(map, FEATURE_FOLLOW_READS);
	return policy;
}

static bool fits(const struct cluster_map *map, const struct policy *policy)
{
	struct meta_result result = { 0 };

	return policy_check(policy, &result.flaw) && meta_policy_placeable(map, policy, &result);
}

/* Lowers `spread`, and then `survive`, until the policy fits. */
static bool lower_spread(const struct cluster_map *map, struct policy *policy)
{
	const uint8_t survive = policy->survive;

	for (; policy->spread >= SPREAD_NODE; policy->spread--) {
		for (policy->survive = survive; policy->survive > SURVIVE_NONE; policy->survive--)
			if (fits(map, policy))
				return true;
		if (fits(map, policy))
			return true;
	}
	return false;
}

bool restore_reduce_policy(const struct cluster_map *map, struct policy *policy, struct meta_result *refusal)
{
	if (meta_policy_placeable(map, policy, refusal))
		return true;
	for (uint8_t copies = policy->copies; copies > policy->copies / 2; copies--) {
		struct policy reduced = *policy;

		reduced.copies = copies;
		reduced.copy_in_count = reduced.witness_in.count = 0; /* They may name the absent places. */
		if (lower_spread(map, &reduced)) {
			*policy = reduced;
			return true;
		}
	}
	return false;
}

/* One that is older than the restore, or was edited since, is the operator's own. */
static bool is_reduced(const struct cluster_map *map, const struct policy *now, const struct policy *full,
	const struct ancestor *source)
{
	struct policy reduced = *full;
	uint64_t since_us, until_us;

	reduced.copies = now->copies;
	reduced.spread = now->spread;
	reduced.survive = now->survive;
	reduced.copy_in_count = reduced.witness_in.count = 0;
	return !policy_equal(now, full) && policy_equal(now, &reduced) && now->copies <= full->copies &&
	       now->spread <= full->spread && now->changed_us >= source->restored_us &&
	       map_policy_as_of(map, now->id, now->epoch - 1, &since_us, &until_us) == NULL;
}

bool restore_complete_policy(
	const struct cluster_map *map, const struct cluster_map *rules, const struct policy *now, struct policy *next)
{
	const struct ancestor *source = rules != NULL ? lineage_find(&map->lineage, rules->cluster) : NULL;
	const struct policy *then = source != NULL ? map_policy_by_name(rules, now->name) : NULL;

	if (policy_is_unplaced(map, now->id)) {
		*next = restore_policy_for(map, now);
		return fits(map, next);
	}
	if (then == NULL)
		return false;
	*next = restore_policy_for(map, then);
	return is_reduced(map, now, next, source) && fits(map, next);
}
