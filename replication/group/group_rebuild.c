/* Restarts a group from one replica after its quorum is lost for good (docs/internals/recovery.md). Both steps break
 * Raft's rules on an operator's order. The caller must have fenced the lost members and waited for their leases. */
#include "replication/group/group_internal.h"

#include <assert.h>

/* Q5: the best log of a copy within the policy is chosen, and committed whole. The lost members may have committed and
 * acknowledged any entry of it. */
void rebuild_commit_log(struct group *group, struct group_effects *out)
{
	if (group->role == GROUP_LEADER)
		resign(group, group->term, out);
	group->verified = group->last;
	commit_to(group, group->last);
}

/* The driver has moved its state to the new position, as if by a snapshot. The replica is the only voter, so it elects
 * itself as soon as its promises have run out. */
void rebuild_restart_log(struct group *group, const struct group_event *event, struct group_effects *out)
{
	assert(event->installed.term > group->term);
	assert(event->installed.index > group->last);
	assert(group->recovery.integrity != GROUP_DIVERGED);
	group->recovery.integrity = GROUP_INTACT;
	become_follower(group, event->installed.term, 0, out);
	follower_installed(group, event, out);
	election_arm(group, false);
}
