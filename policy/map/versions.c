/* See policy/map/versions.h. */
#include "policy/map/versions.h"

bool policy_has_forgotten_versions(const struct cluster_map *map, const struct policy *policy)
{
	uint32_t count = 0;

	if (map_feature(map, FEATURE_FORGOTTEN_VERSIONS))
		return policy->forgotten.any;
	for (uint32_t i = 0; i < map->version_count; i++)
		count += map->versions[i].rules.id == policy->id;
	return count >= POLICY_VERSIONS_MAX || map->version_count >= map->version_max;
}

static bool known_version_stores(const struct cluster_map *map, const struct policy *policy, const struct site *site)
{
	for (uint32_t i = 0; i < map->version_count; i++)
		if (map->versions[i].rules.id == policy->id && policy_may_store(&map->versions[i].rules, site))
			return true;
	return policy_may_store(policy, site);
}

bool policy_may_have_stored(const struct cluster_map *map, const struct policy *policy, const struct site *site)
{
	if (known_version_stores(map, policy, site))
		return true;
	if (!map_feature(map, FEATURE_FORGOTTEN_VERSIONS))
		return policy_has_forgotten_versions(map, policy);
	const struct map_region *region = map_region_of(map, &site->place);

	return region == NULL || ((policy->forgotten.regions >> (region - map->regions)) & 1) != 0;
}
