/* Keeps the previous versions of policies, and from level 4 on a summary of those that it forgets.
 *
 * Invariant: if a version allowed data on a node that was in the cluster at the time, then the active or a kept version
 * allows it too, or the node's region is in the policy's forgotten.regions.
 *
 * Which version is forgotten must not depend on the level. The kept ones are signed, and an older domctl computes them
 * with its own copy of this code. */
#include "replication/meta/meta_internal.h"

#include <assert.h>

#include "policy/map/versions.h"

static_assert(MAP_REGIONS_MAX <= 64, "forgotten.regions has a bit for each region");

/* A place that the policy still allows needs no bit: it is checked again when that version is forgotten. */
static void note_place(
	const struct cluster_map *map, struct policy *policy, const struct policy *dropped, const struct place *place)
{
	struct site site;

	if (map_site(map, place, &site) && policy_may_store(dropped, &site) && !policy_may_store(policy, &site))
		policy->forgotten.regions |= (uint64_t)1 << (map_region_of(map, place) - map->regions);
}

static void forget_version(struct cluster_map *map, uint32_t at)
{
	const struct policy *dropped = &map->versions[at].rules, *active = map_policy_find(map, dropped->id);

	if (active != NULL && map_feature(map, FEATURE_FORGOTTEN_VERSIONS)) {
		struct policy *policy = &map->policies[active - map->policies];

		policy->forgotten.any = true;
		for (uint32_t i = 0; i < map->node_count; i++)
			note_place(map, policy, dropped, &map->nodes[i].place);
		for (uint32_t i = 0; i < map->former_count; i++)
			note_place(map, policy, dropped, &map->formers[i].place);
	}
	meta_remove_elements(map->versions, &map->version_count, sizeof(*map->versions), at, 1);
}

void meta_history_keep(struct cluster_map *map, const struct policy *policy, uint64_t now_us)
{
	uint32_t count = 0, oldest = 0;

	if (map->version_max == 0)
		return;
	for (uint32_t i = map->version_count; i-- > 0;) {
		if (map->versions[i].rules.id == policy->id) {
			count++;
			oldest = i;
		}
	}
	if (count == POLICY_VERSIONS_MAX)
		forget_version(map, oldest);
	else if (map->version_count == map->version_max)
		forget_version(map, 0);
	map->versions[map->version_count++] = (struct policy_version){
		.rules = *policy, .since_us = policy->changed_us, .until_epoch = map->epoch + 1, .until_us = now_us
	};
}

/* Shows that a version is missing even if the history has room again, because another policy was deleted. */
static bool has_shard_older_than_history(const struct cluster_map *map, const struct policy *policy)
{
	uint64_t since_us, until_us;
	uint32_t count;
	const struct map_shard *shards = map_shards_of(map, policy->id, &count);

	for (uint32_t i = 0; i < count; i++)
		if (map_policy_as_of(map, policy->id, shards[i].range_epoch, &since_us, &until_us) == NULL)
			return true;
	return false;
}

void meta_history_upgrade(struct cluster_map *map)
{
	const uint64_t all = map->region_count == 64 ? UINT64_MAX : ((uint64_t)1 << map->region_count) - 1;

	assert(!map_feature(map, FEATURE_FORGOTTEN_VERSIONS));
	for (struct policy *policy = map->policies; policy < map->policies + map->policy_count; policy++)
		if (policy_has_forgotten_versions(map, policy) || has_shard_older_than_history(map, policy))
			policy->forgotten = (struct forgotten_versions){ .any = true, .regions = all };
}

void meta_history_remove_region(struct cluster_map *map, uint32_t position)
{
	const uint64_t below = ((uint64_t)1 << position) - 1;

	for (uint32_t i = 0; i < map->policy_count; i++) {
		uint64_t *regions = &map->policies[i].forgotten.regions;

		*regions = (*regions & below) | ((*regions >> 1) & ~below);
	}
}
