/* See broken_links.h. A follower is cut off if it is stalled and the link to it is broken. Only the peer's event loop
 * takes part in the second test, so a slow or full disk never passes it, and neither does a link that delivers.
 *
 * A leader steps down if it cannot commit without followers that are cut off, and the healthy members can elect a
 * leader and commit without it. A transfer would not work, because no follower can get the whole log. Stepping down is
 * safe at any time, so no safety rule depends on these tests. */
#include "server/node/placement/broken_links.h"

#include "base/log.h"
#include "policy/quorum.h"
#include "replication/group/group_stall.h"
#include "server/node/core.h"
#include "server/node/encryption/locking.h"
#include "server/node/health/fitness.h"
#include "server/node/links.h"
#include "server/node/placement/rtt.h"
#include "server/node/residency.h"
#include "server/replica/recovery/rebuild.h"

static bool is_cut_off(const struct node *node, const struct group *group)
{
	const struct membership *membership = group_membership(group);
	member_set cut_off = 0, usable = 0;

	for (unsigned i = 0; i < membership->count; i++)
		if (group_member_stalled(group, membership->at[i].replica) &&
			links_is_broken(node, membership->at[i].node))
			cut_off |= (member_set)1 << i;
	if (cut_off == 0)
		return false;
	for (unsigned i = 0; i < membership->count; i++)
		if (!group_member_unavailable(group, &membership->at[i], node_now_ns(node)))
			usable |= (member_set)1 << i;
	return !quorum_can_commit(membership, usable & ~cut_off);
}

static bool is_healthy_peer(const struct node *node, const struct hosted *hosted, const struct member *member)
{
	const uint64_t now_ns = node_now_ns(node);

	return member->node != node_self(node) &&
	       !group_member_unavailable(driver_group(hosted->driver), member, now_ns) &&
	       liveness_may_be_elected(node_liveness(node), member->node, now_ns) &&
	       !liveness_impaired(node_liveness(node), member->node) &&
	       !locking_peer_holds(node, member->node, hosted->policy) &&
	       !driver_peer_damaged(hosted->driver, member->replica, now_ns) &&
	       (hosted->group == META_GROUP || member_is_witness(member) ||
		       residency_allows_peer(node_map_in_force(node), hosted->policy, member->node));
}

static bool others_can_take_over(struct node *node, const struct hosted *hosted)
{
	const struct group *group = driver_group(hosted->driver);
	const struct membership *membership = group_membership(group);
	member_set healthy = 0, disconnected = 0;

	if (group_status(group, node_now_ns(node)).degraded) /* Only this copy may have the committed entries. */
		return false;
	for (unsigned i = 0; i < membership->count; i++)
		if (is_healthy_peer(node, hosted, &membership->at[i]))
			healthy |= (member_set)1 << i;
	healthy &= membership_voters(membership);
	for (unsigned i = 0; i < membership->count; i++)
		for (unsigned j = 0; j < membership->count; j++)
			if (i != j && (healthy >> j & 1) != 0 &&
				rtt_link_lost(node, membership->at[i].node, membership->at[j].node))
				disconnected |= (member_set)1 << i;
	healthy &= ~disconnected;
	return quorum_elects(membership, healthy) && quorum_commits(membership, healthy);
}

/* The node becomes impaired, or a successor would transfer leadership straight back. Below level 2 it cannot say so. */
void broken_links_step_down(struct node *node)
{
	if (!node_recovery_enabled(node))
		return;
	for (size_t slot = 0; slot < node_hosted_slots(node); slot++) {
		struct hosted *hosted = node_hosted_at(node, slot);

		if (hosted == NULL || hosted->doomed || !is_cut_off(node, driver_group(hosted->driver)) ||
			!others_can_take_over(node, hosted))
			continue;
		fitness_note_broken_links(node); /* First, because that delays the election timer. */
		if (!driver_resign(hosted->driver, node_time(node)))
			continue;
		log_warn("stepping down, because heartbeats reach the followers but log entries do not; check the path "
			 "MTU",
			LOG_H("group", hosted->group));
		node_touch(node, hosted);
	}
}
