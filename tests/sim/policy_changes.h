/* Steps for scenarios that change a policy under load. The inner policy is eu-only. */
#ifndef DOMICILE_TESTS_SIM_POLICY_CHANGES_H
#define DOMICILE_TESTS_SIM_POLICY_CHANGES_H

#include "tests/sim/story.h"

enum { EU_REGIONS = 3 };
extern const char *const eu_regions[EU_REGIONS];

void story_apply_policy(struct world *world, struct policy *policy);
void set_eu_regions(struct selectors *places, unsigned first, unsigned count);
/* The inner policy, since only that can be narrowed freely. `witness_in` may be NULL. */
void inner_policy(struct policy *policy, unsigned first, unsigned regions, const char *witness_in);
/* Whether the same sets of members commit in the leader's membership as under the policy. */
bool story_follows_policy(const struct world *world, const struct cluster_map *map, const struct map_shard *shard);
/* Waits until every shard follows its policy. */
void story_await_rules(struct world *world);
const struct map_shard *inner_shard(const struct world *world); /* The first of several. */
/* The slot of a running copy that does not lead the shard. */
unsigned story_follower_slot(struct world *world, const struct map_shard *shard);
/* They return the slot of the named leader, or of the killed follower. */
unsigned inner_apply_and_name_leader(struct world *world, struct policy *policy);
unsigned inner_apply_and_lose_follower(struct world *world, struct policy *policy);

#endif
