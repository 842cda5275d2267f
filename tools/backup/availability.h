/* Which nodes, policies and backup targets an outage affects, so that a command can leave them out instead of waiting
 * for them. It is a snapshot, and no safety rule rests on it. */
#ifndef DOMICILE_TOOLS_BACKUP_AVAILABILITY_H
#define DOMICILE_TOOLS_BACKUP_AVAILABILITY_H

#include "policy/map/outage.h"
#include "tools/cli/session.h"

enum { AVAILABILITY_TEXT_MAX = 400 };

struct availability {
	const struct session *session; /* Positions are those of its map. */
	struct outage nodes;
	bool policy_down[MAP_POLICIES_MAX]; /* By position: none of its shards can elect a leader. */
	bool meta_down; /* Meta has no leader, and the other nodes do not hear its missing voters either. */
};

/* Asks every node, and waits up to 2.5 s for those that the others still hear. */
void availability_survey(struct session *session, struct availability *availability);
/* For a command that has the statuses already. */
void availability_from_statuses(
	const struct session *session, const struct statuses *statuses, struct availability *availability);
bool availability_is_silent(const struct availability *availability, uint32_t position); /* Of a node. */
/* False for a policy that the map does not have. */
bool availability_is_down(const struct availability *availability, const char *policy);
bool target_is_used(const struct cluster_map *map, const struct backup_target *target);
/* Whether the cluster backs the policy up to the target. A target that the cluster has not used, such as a new or
 * read-only one, may hold any policy that allows its place. */
bool target_may_hold(const struct cluster_map *map, const struct backup_target *target, const struct policy *policy);
/* A target is stranded if a policy that it may hold is down, and every node in its place is unreachable or locked. The
 * storage may be down with them. Returns the name of that policy, or NULL. */
const char *availability_strands(const struct availability *availability, const struct backup_target *target);
/* How long a command waits for a stranded target that it can do without: 3 s, unless --timeout is given. */
uint32_t availability_stranded_timeout_ms(const struct availability *availability);
/* Writes and returns a phrase that names the policy (NULL: meta) and the regions that it waits for. */
const char *availability_describe(
	const struct availability *availability, const char *policy, char out[AVAILABILITY_TEXT_MAX]);

#endif
