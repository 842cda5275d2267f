/* See meta_hooks.h. */
#include "replication/meta/meta_hooks.h"

#define HOOKS_ROW(name) &meta_##name##_hooks,
static const struct meta_hooks *const features[META_HOOKS_COUNT] = { META_HOOKS_LIST(HOOKS_ROW) };

void meta_hooks_before(const struct cluster_map *map, const struct change *change, struct meta_memo memos[])
{
	for (unsigned i = 0; i < META_HOOKS_COUNT; i++) {
		if (features[i]->before != NULL)
			features[i]->before(map, change, &memos[i]);
	}
}

void meta_hooks_after(struct cluster_map *map, const struct change *change, const struct meta_memo memos[])
{
	for (unsigned i = 0; i < META_HOOKS_COUNT; i++) {
		if (features[i]->after != NULL)
			features[i]->after(map, change, &memos[i]);
	}
}

bool meta_hooks_check_policy_idle(
	const struct cluster_map *map, const struct policy *policy, struct meta_result *result)
{
	for (unsigned i = 0; i < META_HOOKS_COUNT; i++) {
		if (features[i]->check_policy_idle != NULL && !features[i]->check_policy_idle(map, policy, result))
			return false;
	}
	return true;
}

void meta_hooks_policy_abandoned(struct cluster_map *map, const struct policy *policy)
{
	for (unsigned i = 0; i < META_HOOKS_COUNT; i++) {
		if (features[i]->policy_abandoned != NULL)
			features[i]->policy_abandoned(map, policy);
	}
}

void meta_hooks_assert_invariants(const struct cluster_map *map)
{
	for (unsigned i = 0; i < META_HOOKS_COUNT; i++) {
		if (features[i]->assert_invariants != NULL)
			features[i]->assert_invariants(map);
	}
}
