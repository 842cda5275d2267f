/* What meta's leader does to an administrator's change before proposing it. None of this may move into meta_apply():
 * replicas of different versions must reach the same map from the same log. */
#include "replication/meta/meta_internal.h"

#include "policy/placement/plan.h"
#include "policy/map/resolve.h"
#include "replication/meta/meta_consent.h"
#include "replication/meta/meta_subjects.h"

static void resolve_names(const struct cluster_map *map, struct change *change)
{
	/* A client that does not resolve names computes its plan id from the names. */
	bool plan_is_current = change->plan != 0 && change->plan == plan_id(map, change);

	for (uint32_t i = 0; i < change->policy_count; i++)
		policy_resolve_names(map, &change->policies[i]);
	if (plan_is_current)
		change->plan = plan_id(map, change);
}

bool meta_prepare_policies(const struct cluster_map *map, struct change *change, struct meta_result *result)
{
	resolve_names(map, change);
	return meta_policies_supported(map, change, result) && meta_owners_supported(map, change, result);
}

/* A stored never_in rule that has only the new region's name would not keep data out of it. */
bool meta_prepare_region(const struct cluster_map *map, struct change *change, struct meta_result *result)
{
	struct selector_finding finding;

	for (uint32_t i = 0; i < map->policy_count; i++) {
		for (unsigned cursor = 0;
			policy_next_finding(map, &change->region, &map->policies[i], &cursor, &finding);) {
			if (finding.unsafe && finding.problem == SELECTOR_REGION_NAME)
				return meta_refuse(result, STATUS_RESIDENCY_REFUSED, 0, TEXTS(finding.flaw.reason),
					TEXTS(finding.flaw.cure, ", then add the region"));
		}
	}
	return true;
}

/* A level 1 replica could not decode a prefix filter. */
static void drop_unsupported_filters(const struct cluster_map *map, struct change *change)
{
	for (uint32_t i = 0; !map_feature(map, FEATURE_PREFIX_FILTER) && i < change->binding_count; i++)
		change->bindings[i].filter = (struct prefix_filter){ 0 };
}

bool meta_prepare(const struct cluster_map *map, struct change *change, struct meta_result *result)
{
	*result = (struct meta_result){ .epoch = map->epoch };
	drop_unsupported_filters(map, change);
	if (!meta_subjects_supported(map, change, result))
		return false;
	if (!map_feature(map, FEATURE_SIGNED_RULES)) /* A level 1 replica could not decode it. */
		change->signature = (struct signature){ 0 };
	if (!meta_check_change(map, change, result))
		return false;
	const struct meta_handler *handler = meta_handler(change->kind);

	return handler->prepare == NULL || handler->prepare(map, change, result);
}
