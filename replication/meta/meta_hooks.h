/* How features that keep state in the map follow changes of other kinds. Meta's core reaches them only through these
 * hooks and through the handlers of their own kinds (meta_handler.h). Internal to meta. Pure. */
#ifndef DOMICILE_REPLICATION_META_META_HOOKS_H
#define DOMICILE_REPLICATION_META_META_HOOKS_H

#include "replication/meta/meta.h"

/* Each row NAME needs a `const struct meta_hooks meta_NAME_hooks` in its feature's folder. Hooks run in this order,
 * which a release keeps, since all replicas must reach the same map. */
#define META_HOOKS_LIST(X) X(restore) X(autopilot) X(backup) X(finalization)

/* What one feature remembers of the map while a change is applied. Meta cannot allocate, so the size is fixed. */
struct meta_memo {
	uint8_t bytes[2560];
};

/* Any of them may be NULL. */
struct meta_hooks {
	/* Before every change. */
	void (*before)(const struct cluster_map *map, const struct change *change, struct meta_memo *memo);
	/* After a change that took effect, while its `away` nodes are still marked and before the epoch rises. */
	void (*after)(struct cluster_map *map, const struct change *change, const struct meta_memo *memo);
	/* Refuses to delete or abandon a policy on which the feature is working. */
	bool (*check_policy_idle)(
		const struct cluster_map *map, const struct policy *policy, struct meta_result *result);
	/* The policy has lost its shards, but stays in the map (meta_abandon.h). */
	void (*policy_abandoned)(struct cluster_map *map, const struct policy *policy);
	void (*assert_invariants)(const struct cluster_map *map);
};

#define X(name) extern const struct meta_hooks meta_##name##_hooks;
META_HOOKS_LIST(X)
#undef X

#define X(name) 0,
enum { META_HOOKS_COUNT = sizeof((char[]){ META_HOOKS_LIST(X) }) };
#undef X

/* Each calls that hook of every feature. There is one memo for each. */
void meta_hooks_before(const struct cluster_map *map, const struct change *change, struct meta_memo memos[]);
void meta_hooks_after(struct cluster_map *map, const struct change *change, const struct meta_memo memos[]);
bool meta_hooks_check_policy_idle(
	const struct cluster_map *map, const struct policy *policy, struct meta_result *result);
void meta_hooks_policy_abandoned(struct cluster_map *map, const struct policy *policy);
void meta_hooks_assert_invariants(const struct cluster_map *map);

#endif
